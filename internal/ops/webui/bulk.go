package webui

import (
	"cmp"
	"context"
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
)

type workView struct {
	frame
	Of       int
	Delay    string
	Pauses   []backlog.Pause
	Progress iter.Seq[progress] // does the work, and then sets the fields below

	Tally   *rulings.Tally
	Remains []remainder // after a cancellation
}

// remainder is a list of the requests that are still open with some filter.
type remainder struct{ Text, Link string }

// applyToList applies a decision or a check to the selected requests of a list, or to all of them.
func (srv *server) applyToList(w http.ResponseWriter, r *http.Request, f form) error {
	// If a decision for the whole list has a typo, checking its requests can wait, because the form
	// keeps its time. Selected ones are checked now, or the next page would silently untick those
	// that have changed.
	if f.uncounted && f.Scope == scopeAll && f.Decision != explain.CheckNow {
		f.invalid("scope", "The requests are now counted. Check them below, then save again.")
	}
	if f.Scope == scopeAll {
		f.validateScope()
		if f.Error != "" {
			return srv.list(w, r, f)
		}
	}

	q, o, err := srv.query(r, listParameters)
	if typo, _ := typoIn(err); typo != "" {
		return err
	}
	if f.Decision == jobs.Cancel && f.Scope == scopeAll && q.HasLiveMessages() {
		f.invalid("scope", "Filter the list for requests that are older than your queue's redelivery time: "+explain.CancelNeedsAge+".")
		return srv.list(w, r, f)
	}

	var s *rulings.Selection
	if err == nil {
		s, err = srv.selectFromList(r.Context(), q, f)
	}
	if err != nil {
		srv.noteReadError(r.Context(), &f, err)
		return srv.list(w, r, f)
	}
	if !f.checkSelection(r.Context(), srv.log, s) {
		return srv.list(w, r, f)
	}

	v := &workView{frame: srv.frame(r, "", "Working on it"), Of: s.Ready(), Delay: s.Delay(), Pauses: o.Pauses(q.Target)}
	v.Progress = srv.withProgress(w, func(report func(progress)) {
		ctx := context.WithoutCancel(r.Context()) // Finish even if the browser disconnects.
		done := func(n int) { report(progress{N: n}) }
		if f.Decision == explain.CheckNow {
			v.Tally = s.MakeDue(ctx, srv.log, done)
			return
		}

		v.Tally = s.Apply(ctx, srv.writer, done)

		// The decision has changed which jobs are open, and which of them wait for a pause.
		after, err := backlog.ReadOverview(ctx, srv.log)
		if err == nil {
			v.Pauses = after.Pauses(q.Target)
		}
		switch {
		case f.Decision != jobs.Cancel:
		case err != nil:
			v.Remains = unknownRemainders
		default:
			v.Remains = srv.remainders(ctx, q, after)
		}
	})
	srv.stream(w, r, http.StatusOK, "work", v)
	return nil
}

// selectFromList selects the requests that a list's form means.
func (srv *server) selectFromList(ctx context.Context, q backlog.Query, f form) (*rulings.Selection, error) {
	b := rulings.Batch{Query: q}
	expected := 0
	if f.Decision != explain.CheckNow { // A check is harmless, even for a new hold.
		b.Seen = time.UnixMilli(f.until)
		expected = f.expected()
	}
	if f.Scope == scopeAll {
		return b.Select(ctx, srv.log, f.ruling(), expected)
	}
	return b.SelectMarks(ctx, srv.log, f.ruling(), f.Holds)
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

	b := v.batch
	b.Seen = time.UnixMilli(v.Until)
	s, err := b.DryRun(ctx, srv.log, rulings.Ruling{Verdict: rulings.AnyVerdict})
	if err != nil {
		v.Error = "The requests cannot be counted: " + display.Line(err.Error(), 300)
		return
	}

	v.Uncounted = false
	v.Batch = s
	if !v.Form.isUnderWay() || v.Form.uncounted {
		v.Shown = s.Ready() + s.Impossible
		v.Resolving = s.Resolving
	}
}

var unknownRemainders = []remainder{{Text: "unknown, because the log could not be read"}}

// remainders says how many requests still match the filter of q, with a link for each state.
func (srv *server) remainders(ctx context.Context, q backlog.Query, o *backlog.Overview) (all []remainder) {
	open, err := q.StillOpen(ctx, srv.log, o)
	if err != nil {
		return unknownRemainders
	}
	for _, r := range open {
		all = append(all, remainder{display.Requests(r.Requests) + " " + stateInWords(r.State), "list?" + valuesOf(r.Query).Encode()})
	}

	switch {
	case len(all) > 0:
		return all
	case q.SpansStates():
		return []remainder{{Text: "nothing"}}
	}
	return []remainder{{Text: "nothing " + stateInWords(q.State)}}
}

// stateInWords returns the state of a query as part of a sentence, such as "on hold".
func stateInWords(state jobs.State) string {
	return strings.ToLower(string(cmp.Or(state, jobs.OnHold)))
}
