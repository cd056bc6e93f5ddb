package rulings

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Apply writes the ruling wherever it lands. It reports the number of requests processed to
// progress. If ctx ends, it still finishes the writes that it has begun, so that they are counted.
func (s *Selection) Apply(ctx context.Context, w Writer, progress func(int)) *Tally {
	deadline := time.Now().Add(patience)
	defer s.NameEnded(ctx, w.Log) // That can be slow, and workers keep sending until a cancellation is written.
	return s.each(ctx, progress, func(r selected) (Answer, error) {
		own := deadline
		if r.result == Lands && time.Now().After(own) { // A hold may have been renewed while others were written.
			own = time.Now().Add(time.Second)
		}
		return w.land(ctx, r.Point, s.Ruling, Answer{Result: r.result, hold: r.hold}, own)
	})
}

// MakeDue asks running workers to check the holds now. It skips jobs that have changed since they
// were selected. If [jobs.HasSchedule] is false, the request reaches no worker.
func (s *Selection) MakeDue(ctx context.Context, log store.WorkerStore, progress func(int)) *Tally {
	return s.each(ctx, progress, func(r selected) (Answer, error) {
		return Answer{Result: Saved}, log.Postpone(context.WithoutCancel(ctx), r.Job, r.latest, 0)
	})
}

// each calls fn for every request, for many jobs at once.
func (s *Selection) each(ctx context.Context, progress func(int), fn func(selected) (Answer, error)) *Tally {
	const reportEvery = 1000
	tally := &Tally{Answers: s.clone(), selection: s}
	var mu sync.Mutex
	count := func(r selected) {
		answer, err := fn(r)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			tally.failed = append(tally.failed, r.id())
			tally.err = err
			return
		}
		tally.add(r.id(), answer)
		if answer.Result == Saved && r.isWrapped {
			tally.wrapped = append(tally.wrapped, r.Action)
		}
		if answer.Result == Saved && r.lacksResponse {
			tally.lacking = append(tally.lacking, r)
		}
	}

	// A job whose worker was killed takes as long as its lease. All of those wait at once, and they
	// don't hold up the others, which workers are sending in the meantime.
	var free, claimed errgroup.Group
	free.SetLimit(256) // stores commit concurrent appends together
	begun := 0
	for begun < len(s.ready) && ctx.Err() == nil {
		rest := s.ready[begun:]
		n := slices.IndexFunc(rest, func(r selected) bool { return r.Job != rest[0].Job })
		if n < 0 {
			n = len(rest)
		}
		jobs := &free
		if rest[0].waits {
			jobs = &claimed
		}
		jobs.Go(func() error {
			// Start with the job's last request. Ending the first would let a worker send the second.
			for _, r := range slices.Backward(rest[:n]) {
				count(r)
			}
			return nil
		})

		if (begun+n)/reportEvery > begun/reportEvery {
			progress(begun + n)
		}
		begun += n
	}
	_ = free.Wait() // The errors are counted.
	_ = claimed.Wait()

	progress(begun)
	for _, r := range s.ready[begun:] {
		tally.notBegun = append(tally.notBegun, r.id())
	}
	return tally
}

// Tally is the result of applying a ruling to a [Selection]. Its Answers include those of the
// selection.
type Tally struct {
	Answers

	selection *Selection
	notBegun  []string // because of an interruption
	failed    []string // writes that returned an error, but may still have succeeded
	err       error    // of the last failure

	// Of the requests for which the ruling was saved, these need more before their programs continue.
	wrapped []string
	lacking []selected
}

// Complete reports whether the ruling is saved for every request that was approved, or on which
// it seemed to land.
func (t *Tally) Complete() bool {
	return t.Saved+t.Yours == max(t.selection.Ready()+t.selection.Yours, t.selection.approved)
}

// IsUnfinished reports whether repeating the ruling could save more.
func (t *Tally) IsUnfinished() bool { return t.Busy+len(t.notBegun)+len(t.failed) > 0 }

// String returns a one-line summary.
func (t *Tally) String() string {
	text := cmp.Or(map[string]string{
		explain.CheckNow: display.Count(t.Saved, "check", "checks") + " requested",
		jobs.Cancel:      display.Requests(t.Saved-t.savedStops) + " canceled",
	}[t.selection.Verdict], display.Count(t.Saved, "decision", "decisions")+" saved")

	if t.savedStops > 0 {
		text += ", " + display.Number(t.savedStops) + " stopped"
	}
	if t.Yours > 0 {
		text += ", " + display.Number(t.Yours) + " already saved"
	}
	if n := t.skipped(); n > 0 {
		text += ", " + display.Number(n) + " skipped"
	}
	if n := len(t.failed); n > 0 {
		text += ", " + display.Number(n) + " failed"
	}
	return text
}

// Skipped returns the IDs of the requests that were skipped for any reason but an interruption, as
// far as they are known.
func (t *Tally) Skipped() []string { return t.skippedWith(t.selection.ended) }

// IsPartial reports whether any request was skipped, or may not have been saved.
func (t *Tally) IsPartial() bool { return t.skipped()+len(t.failed) > 0 }

func (t *Tally) skipped() int { return len(t.skips) + t.selection.missing() + len(t.notBegun) }

// LeftOut returns a sentence for each reason why the ruling doesn't apply to some of the matches.
func (s *Selection) LeftOut() []string { return s.leftOut(s.Verdict) }

// Delay returns a sentence that says what applying the ruling has to wait for, or "".
func (s *Selection) Delay() string {
	if s.claimed == 0 {
		return ""
	}
	return "Waiting for the workers that are busy with " + display.Requests(s.claimed) + ". If one was killed, that takes about a minute."
}

// Notes explains why any requests were left unchanged, and what happens next.
func (t *Tally) Notes() []string {
	s := t.selection
	notes := append(t.explain(s), t.leftOut(s.Verdict)...)
	if n := t.savedStops + t.yourStops; n > 0 {
		notes = append(notes, display.Count(n, "stopped request", "stopped requests")+" may have reached the service, but won't be sent again. "+
			"Each stays on hold until a lookup or an operator finds out whether it took effect.")
	}
	if n := len(t.notBegun); n > 0 {
		notes = append(notes, "The interruption has left "+display.Requests(n)+" untouched."+affected(t.notBegun, n))
	}
	if n := len(t.failed); n > 0 {
		notes = append(notes, "Some of the failed ones may have been saved anyway. Repeating the decision is safe, and tells you which. The error was: "+display.Line(t.err.Error(), 300)+"."+affected(t.failed, n))
	}
	if s.Newer > 0 {
		notes = append(notes, display.Count(s.Newer, "newer request matches", "newer requests match")+" too, and can still be sent.")
	}
	if s.Verdict == jobs.Cancel && s.Later.Requests > 0 {
		notes = append(notes, s.Later.String())
	}

	switch {
	case t.Saved == 0, s.Verdict == jobs.Cancel, s.Verdict == history.Retry && !s.inDoubt:
	case s.Verdict == explain.CheckNow && len(t.wrapped) == t.Saved:
		notes = append(notes, "A running worker will now ask the service if it can, and record any results.", explain.CheckMayFail)
	case s.Verdict == explain.CheckNow:
		notes = append(notes, "A running worker will now ask the service, record any results, and retry where that is safe. "+explain.LoopKeepsSchedule, explain.CheckMayFail)
	case s.contradiction == receipt.ReasonDuplicateEffect:
		notes = append(notes, explain.IfDuplicateRemains("the service"))
	default:
		notes = append(notes, explain.IfWrong(s.Verdict, "the service"))
	}
	return append(notes, t.callerNotes()...)
}

// callerNotes says what the programs that have made the requests still need.
func (t *Tally) callerNotes() (notes []string) {
	if n := len(t.wrapped); n > 0 {
		notes = append(notes, explain.AwaitCalls(n)+affected(t.wrapped, n))
	}
	if t.lacking != nil {
		notes = append(notes, lackNote(t.lacking))
	}

	switch {
	case t.selection.HasResponse() && t.Saved > 0:
		notes = append(notes, explain.ResponseSaved)
	case t.response != "" && t.Yours == 0:
		notes = append(notes, t.response)
	}
	return notes
}
