package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/ids"
)

// form has the operator's input and its validation error. The input is shown again
// after an error.
type form struct {
	Decision, Why, Reference, Scope, Count string

	Holds        []string // the selected ones
	Field, Error string   // which field is wrong, and how
	Risks        []string // of a retry, including those beyond the rows of the page
	Notice       string   // result of the last operation

	skipped int // holds in the list that allow no decision
}

// At returns the error message for a field.
func (f form) At(field string) string {
	if f.Field != field {
		return ""
	}
	return f.Error
}

func formOf(r *http.Request) form {
	return form{
		Decision: r.FormValue("decision"), Why: strings.TrimSpace(r.FormValue("why")), Scope: r.FormValue("scope"),
		Count: strings.TrimSpace(r.FormValue("count")), Holds: r.Form["hold"], Reference: strings.TrimSpace(r.FormValue("reference")),
	}
}

// check validates the form, and reports the first missing value.
func (f *form) check() {
	wrong := func(field, text string) { f.Field, f.Error = field, "Nothing was done. "+text }
	switch d := intentlog.Resolution(f.Decision); {
	case len(f.Holds) == 0 && f.Scope != "all":
		wrong("scope", "Select at least one request, or choose all.")
	case d != intentlog.Confirm && d != intentlog.Reject && d != intentlog.Retry:
		wrong("decision", "Choose what happened.")
	case f.Reference != "" && (d != intentlog.Confirm || f.Scope != ""):
		wrong("reference", "An ID from the service means that it happened. Choose that, or clear this field.")
	case !detail.IsReference(f.Reference):
		wrong("reference", "This is too long for an ID, or is not plain text.")
	case f.Why == "":
		wrong("why", "Say what you saw, and where.")
	case len(f.Why) > 8000:
		wrong("why", "This is too long.")
	}
}

// jobs returns the jobs of the selected holds.
func (f *form) jobs() (jobs []string) {
	for _, hold := range f.Holds {
		job, _ := ids.Job(hold)
		jobs = append(jobs, job)
	}
	return jobs
}

// checkWarned refuses a retry with a risk that the form did not show. The request may be on
// another page, or its key may have expired while the page was open.
func (f *form) checkWarned(r *http.Request, risks map[string]int) {
	unseen := 0
	for risk, n := range risks {
		if f.Risks = append(f.Risks, risk); !strings.Contains(r.FormValue("warned"), risk) {
			unseen += n
		}
	}
	if unseen > 0 && f.Decision == string(intentlog.Retry) {
		f.Field, f.Error = "decision", "Nothing was done. "+explain.Count(unseen, "request", "requests")+" can happen twice. Read the new warning, then save again."
	}
}

// decide records a decision about one hold, or about many.
func (p *page) decide(w http.ResponseWriter, r *http.Request) {
	f := formOf(r)
	f.check()
	if f.Error == "" && f.Scope != "all" {
		p.checkSelected(r, &f)
	}
	if f.Scope == "" {
		p.decideOne(w, r, f)
		return
	}
	if f.Error == "" {
		want := len(f.Holds)
		if f.Scope == "all" {
			want, _ = strconv.Atoi(r.FormValue("shown"))
		}
		if typed, err := strconv.Atoi(strings.NewReplacer(",", "", " ", "").Replace(f.Count)); err != nil || typed != want {
			f.Field, f.Error = "count", fmt.Sprintf("Nothing was done. This decision is about %s. Type that number.", explain.Count(want, "request", "requests"))
		}
	}
	if f.Error == "" && f.Scope == "all" {
		if err := p.pickAll(r, &f); err != nil {
			p.failed(w, r, err)
			return
		}
	}
	if f.Error != "" {
		p.list(w, r, http.StatusUnprocessableEntity, f)
		return
	}
	p.decideMany(w, r, f)
}

// checkSelected compares the selected holds with the log.
func (p *page) checkSelected(r *http.Request, f *form) {
	var selected explain.Selection
	for _, s := range explain.ReadAll(r.Context(), p.log, f.jobs()...) {
		if c := s.Case(); c != nil && slices.Contains(f.Holds, c.ID) {
			selected.Add(c)
		}
	}
	f.checkWarned(r, selected.Risks)
	if changed := len(f.Holds) - len(selected.Holds); changed > 0 && f.Scope != "" { // decideOne has its own message
		f.Field, f.Count = "scope", ""
		f.Error = "Nothing was done. " + explain.Count(changed, "selected request has", "selected requests have") + " changed. Review the list, then save again."
	}
}

// pickAll selects the holds that matched the query when the page was shown. It fails
// if their number has changed, because the operator has not seen the new selection.
func (p *page) pickAll(r *http.Request, f *form) error {
	q, err := queryOf(r)
	if err != nil {
		return err
	}
	shown, _ := strconv.Atoi(r.FormValue("shown"))
	until, _ := strconv.ParseInt(r.FormValue("until"), 10, 64)
	all, there, err := q.Select(r.Context(), p.log, until)
	if f.Holds = nil; there != shown {
		f.Field, f.Count, f.Error = "count", "", fmt.Sprintf("Nothing was done. You saw %s, and %s unchanged. Review the list, then save again.",
			explain.Count(shown, "request", "requests"), explain.Count(there, "is", "are"))
		return err
	}
	if f.checkWarned(r, all.Risks); f.Error == "" {
		f.Holds, f.skipped = all.Holds, there-len(all.Holds)
	}
	return err
}

// atOnce is the number of decisions between two progress reports.
const atOnce = 1000

func (p *page) decideMany(w http.ResponseWriter, r *http.Request, f form) {
	ctx, sum := context.WithoutCancel(r.Context()), &explain.Saved{Of: len(f.Holds) + f.skipped}
	t := &task{frame: p.frame(r, "", "Saving the decision"), Of: len(f.Holds)}
	t.Each = func(from int) (to int) {
		to = min(from+atOnce, len(f.Holds))
		sum.Add(p.worker.ResolveAll(ctx, f.Holds[from:to], intentlog.Resolution(f.Decision), t.User, f.Why))
		return to
	}
	t.End = func() result {
		res := result{Title: sum.String(), Lines: sum.Lines()}
		if f.skipped > 0 {
			res.Lines = append(res.Lines, explain.Tally{N: f.skipped, What: "No decision is possible", Then: "They stay on hold."})
		}
		if sum.Saved > 0 {
			if f.Decision == string(intentlog.Retry) {
				res.Text = "A running worker sends these requests now. "
			}
			res.Text += explain.IfWrong(f.Decision, "the service")
		}
		return res
	}
	p.run(w, r, t)
}

func (p *page) decideOne(w http.ResponseWriter, r *http.Request, f form) {
	if len(f.Holds) != 1 {
		p.sorry(w, r, http.StatusBadRequest, "Nothing was done", "The form must name one request.")
		return
	}
	job := f.jobs()[0]
	if f.Error != "" {
		p.job(w, r, http.StatusUnprocessableEntity, job, f)
		return
	}
	var err error
	if ctx := context.WithoutCancel(r.Context()); f.Reference != "" {
		err = p.worker.Confirm(ctx, f.Holds[0], f.Reference, p.user(r), f.Why)
	} else {
		err = p.worker.ResolveAll(ctx, f.Holds[:1], intentlog.Resolution(f.Decision), p.user(r), f.Why)[0]
	}
	switch {
	case errors.Is(err, engine.ErrNotHeld):
		f.Field, f.Error = "decision", "Nothing was done. This hold has changed since you opened the page. Review it, then save again."
		p.job(w, r, http.StatusConflict, job, f)
		return
	case err != nil:
		f.Field, f.Error = "decision", "The decision may not have been saved. Reload the page before you repeat it. "+explain.Line(err.Error(), 300)
		p.job(w, r, http.StatusServiceUnavailable, job, f)
		return
	case f.Decision == string(intentlog.Retry): // retry now instead of waiting for Run
		patiently(r, "", func(ctx context.Context) string { _, _ = p.worker.Recover(ctx, job); return "" })
	}
	follow(w, jobLink(job)+"&saved=1")
}

// patiently returns the result of fn. After ten seconds it returns fallback instead, and fn
// keeps running.
func patiently(r *http.Request, fallback string, fn func(context.Context) string) string {
	done, ctx := make(chan string, 1), context.WithoutCancel(r.Context())
	go func() { done <- fn(ctx) }()
	select {
	case said := <-done:
		return said
	case <-time.After(10 * time.Second):
		return fallback
	}
}
