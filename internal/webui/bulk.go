package webui

import (
	"context"
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/store"
)

type workView struct {
	frame
	Of       int
	Delay    string
	Progress iter.Seq[progress] // does the work, and then sets the fields below

	Tally   *explain.Tally
	Remains []remainder // after a cancellation
}

// remainder is a list of the requests that a cancellation has left open.
type remainder struct{ Text, Link string }

// applyToList applies a decision or a check to the selected requests of a list, or to all of them.
func (srv *server) applyToList(w http.ResponseWriter, r *http.Request, f form) error {
	// If a decision for the whole list has a typo, checking its requests can wait, because the form
	// keeps its time. Selected ones are checked now, or the next page would silently untick those
	// that have changed.
	if f.uncounted && f.Scope == scopeAll && f.Decision != explain.CheckNow {
		f.invalid("scope", "The requests are now counted. Check them below, then save again.")
	}
	f.validateScope()
	if f.Error != "" && f.Scope == scopeAll {
		return srv.list(w, r, f)
	}

	q, s, err := srv.selectFromList(r, f)
	if typo, _ := typoIn(err); typo != "" {
		return err
	}
	if err != nil {
		srv.noteReadError(r.Context(), &f, err)
		return srv.list(w, r, f)
	}
	if !f.checkSelection(r.Context(), srv.log, s) {
		return srv.list(w, r, f)
	}

	v := &workView{frame: srv.frame(r, "", "Working on it"), Of: s.Ready(), Delay: s.Delay()}
	v.Progress = srv.withProgress(w, func(report func(progress)) {
		ctx := context.WithoutCancel(r.Context()) // Finish even if the browser disconnects.
		done := func(n int) { report(progress{N: n}) }
		if f.Decision == explain.CheckNow {
			v.Tally = s.MakeDue(ctx, srv.log, done)
			return
		}

		v.Tally = s.Apply(ctx, srv.writer, done)
		if f.Decision == explain.Cancel {
			v.Remains = srv.remainders(ctx, q)
		}
	})
	srv.stream(w, r, http.StatusOK, "work", v)
	return nil
}

// selectFromList selects the requests that a list's form means.
func (srv *server) selectFromList(r *http.Request, f form) (q explain.Query, s *explain.Selection, err error) {
	q, _, err = srv.query(r, listParameters)
	if err != nil {
		return q, nil, err
	}

	expected := 0
	if f.Decision != explain.CheckNow { // A check is harmless, even for a new hold.
		q.Seen = time.UnixMilli(f.until)
		expected = f.shown
	}
	if f.Scope == scopeAll {
		s, err = q.Select(r.Context(), srv.log, f.ruling(), expected)
	} else {
		s, err = q.SelectMarks(r.Context(), srv.log, f.ruling(), f.Holds)
	}
	return q, s, err
}

// maxCounted is the length of a list up to which opening it includes a dry run. A longer one gets that
// when its form is first submitted, because the dry run reads every job.
const maxCounted = 5000

// preview does the dry run for the form of a list, unless that would take too long.
//
// It also replaces the list's own count, which is from a moment before the form's time. Otherwise a
// hold that arrives in between would make the batch larger than the one that was approved.
func (srv *server) preview(ctx context.Context, v *listView) {
	if v.Choices == nil && !v.leavesRows {
		return
	}
	v.Uncounted = true
	if v.Count > maxCounted && v.Form.Scope != scopeAll {
		return
	}

	q := v.query
	q.Seen = time.UnixMilli(v.Until)
	s, err := q.DryRun(ctx, srv.log, explain.Ruling{Verdict: explain.AnyVerdict})
	if err != nil {
		v.Error = "The requests cannot be counted: " + explain.Line(err.Error(), 300)
		return
	}

	v.Uncounted = false
	v.Batch = s
	if !v.Form.isUnderWay() || v.Form.uncounted {
		v.Shown = s.Ready() + s.Impossible
	}
}

// remainders says how many requests of a batch are still open, whatever their state, and
// including newer ones.
func (srv *server) remainders(ctx context.Context, batch explain.Query) (all []remainder) {
	o, err := explain.ReadOverview(ctx, srv.log)
	for _, state := range []store.State{store.Active, store.Held, store.Pending} {
		if err != nil {
			break
		}

		q := o.Prepare(explain.Query{State: state.String(), Target: batch.Target, Job: batch.Job, Action: batch.Action, Since: batch.Since})
		var l *explain.Listing
		l, err = q.List(ctx, srv.log, o, 1, false, func(int) {})
		if err == nil && l.Matches > 0 {
			shown, _ := explain.ParseState(q.State)
			all = append(all, remainder{explain.Requests(l.Matches) + " " + strings.ToLower(string(shown)), "list?" + valuesOf(q).Encode()})
		}
	}

	switch {
	case err != nil:
		return []remainder{{Text: "unknown, because the log could not be read"}}
	case len(all) == 0:
		return []remainder{{Text: "nothing"}}
	}
	return all
}
