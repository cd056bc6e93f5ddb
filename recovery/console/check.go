package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/store"
)

const (
	checkTime = 20 * time.Second // no new check starts after this time
	maxJobs   = 10_000           // per form
)

// plan asks the services about held requests, and shows what a worker would do about
// each.
func (p *page) plan(w http.ResponseWriter, r *http.Request) {
	f := formOf(r)
	if len(f.Holds) == 0 && f.Scope != "all" {
		f.check()
		p.list(w, r, http.StatusUnprocessableEntity, f)
		return
	}
	jobs, total, err := p.chosen(r, f)
	if err != nil {
		p.failed(w, r, err)
		return
	}
	ctx, begun, c := context.WithoutCancel(r.Context()), time.Now(), &explain.Checked{}
	t := &task{frame: p.frame(r, "", "Checking"), Of: len(jobs)}
	t.Each = func(int) (to int) {
		if err = c.Check(ctx, p.worker, jobs); err != nil || time.Since(begun) > checkTime {
			return len(jobs)
		}
		return c.At
	}
	t.End = func() result {
		if errors.Is(err, errors.ErrUnsupported) {
			return result{
				Title: "Only a running worker can check this", Text: "It has the settings and the credentials for the service. Then it marks as done what happened, and sends again what is safe to send.",
				Safe: jobs, Button: "Have " + explain.Count(len(jobs), "request", "requests") + " checked",
			}
		}
		res := result{Title: explain.Count(c.Asked(), "request", "requests") + " checked", Text: "Nothing was sent and nothing was changed.", Lines: c.Lines(total), Found: c.Found, Safe: c.Safe}
		if err != nil {
			res.Text += " Then the check failed: " + explain.Line(err.Error(), 300) + "."
		}
		if n := len(c.Found) + len(c.Safe); n > 0 {
			res.Button = "Do this for " + explain.Count(n, "request", "requests")
		}
		return res
	}
	p.run(w, r, t)
}

// chosen returns the jobs that a form selects, and their total including those
// beyond the limit.
func (p *page) chosen(r *http.Request, f form) (jobs []string, total int, err error) {
	if f.Scope != "all" {
		for _, s := range explain.ReadAll(r.Context(), p.log, f.jobs()...) {
			if c := s.Case(); c == nil || c.Check != "" { // a worker can't check the others
				jobs = append(jobs, s.Job)
			}
		}
		return jobs, len(f.Holds), nil
	}
	q, err := queryOf(r)
	if err != nil {
		return nil, 0, err
	}
	q.After = store.Entry{}
	if total, err = q.Count(r.Context(), p.log); err != nil {
		return nil, 0, err
	}
	entries, err := q.Entries(r.Context(), p.log, maxJobs)
	// A worker can't check a job that has no due time.
	return explain.JobsOf(slices.DeleteFunc(entries, func(e store.Entry) bool { return e.Due.IsZero() })), total, err
}

// recover asks the worker to resolve exactly the jobs in a form.
func (p *page) recover(w http.ResponseWriter, r *http.Request) {
	shown := &explain.Checked{Found: r.Form["found"], Safe: r.Form["safe"]}
	jobs, ctx := slices.Concat(shown.Found, shown.Safe), context.WithoutCancel(r.Context())
	var err error
	t := &task{frame: p.frame(r, "", "Working on it"), Of: len(jobs)}
	t.Each = func(from int) (to int) {
		if to, err = shown.Apply(ctx, p.worker, from); err != nil {
			return len(jobs)
		}
		return to
	}
	t.End = func() result {
		held := len(jobs) - explain.Resolved(ctx, p.log, jobs)
		res := result{Title: explain.Number(len(jobs)-held) + " of " + explain.Count(len(jobs), "request", "requests") + " resolved"}
		if held > 0 {
			res.Text = explain.Count(held, "is", "are") + " still open. A running worker checks again, unless a decision is needed."
		}
		if err != nil {
			res.Text += " It ended early: " + explain.Line(err.Error(), 300) + "."
		}
		return res
	}
	p.run(w, r, t)
}

// checkOne asks the worker to resolve one job now.
func (p *page) checkOne(w http.ResponseWriter, r *http.Request) {
	job := r.FormValue("job")
	const later = "A running worker checks it, if it is still on hold. Reload the page to see what it found."
	said := patiently(r, later, func(ctx context.Context) string {
		switch all, err := p.worker.Recover(ctx, job); {
		case err != nil:
			return "It could not be checked: " + explain.Line(err.Error(), 300) + "."
		case len(all) == 0:
			return later
		default:
			return "Checked just now. " + explain.Recovered(all[0])
		}
	})
	p.job(w, r, http.StatusOK, job, form{Notice: said})
}
