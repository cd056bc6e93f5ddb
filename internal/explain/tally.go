package explain

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// Answers counts the answers to one ruling on many requests.
type Answers struct {
	Saved, Yours, Changed, Busy, Impossible, WasStopped int

	// Of Saved and of Yours, these are the cancellations that have become stops.
	savedStops, yourStops int

	theirs []*Bulk
}

// Bulk summarizes one decision that was applied to many requests.
type Bulk struct {
	*Decision
	N int
}

func (as *Answers) add(a Answer) {
	stops := 0
	if a.Decision != nil && a.Decision.Verdict == history.Stop {
		stops = 1
	}

	switch a.Result {
	case Saved:
		as.Saved++
		as.savedStops += stops
	case Yours:
		as.Yours++
		as.yourStops += stops
	case WasStopped:
		as.WasStopped++
	case Changed:
		as.Changed++
	case Busy:
		as.Busy++
	case Impossible:
		as.Impossible++
	default:
		i := slices.IndexFunc(as.theirs, func(b *Bulk) bool { return b.By == a.Decision.By && b.Verdict == a.Decision.Verdict })
		if i < 0 {
			i = len(as.theirs)
			as.theirs = append(as.theirs, &Bulk{Decision: a.Decision})
		}
		as.theirs[i].N++
	}
}

// Theirs returns the number of requests for which another decision was saved first.
func (as *Answers) Theirs() (n int) {
	for _, b := range as.theirs {
		n += b.N
	}
	return n
}

// explain returns a sentence for each reason why a ruling wasn't needed or came too late. missing
// counts further requests that the operator saw, and that have ended since.
func (as *Answers) explain(missing int) (sentences []string) {
	if as.Yours > 0 {
		sentences = append(sentences, "This decision was already saved for "+Requests(as.Yours)+".")
	}
	for _, b := range as.theirs {
		sentences = append(sentences, "Another decision was saved first for "+Requests(b.N)+". "+b.Decision.String()+".")
	}
	if n := as.Changed + missing; n > 0 {
		sentences = append(sentences, Count(n, "request has", "requests have")+" ended, or may have reached the service, since you looked.")
	}
	if as.Busy > 0 {
		sentences = append(sentences, "A worker is trying "+Requests(as.Busy)+" right now, so decide again in a moment.")
	}
	return sentences
}

// Apply writes the ruling wherever it lands. It reports the number of requests processed to
// progress. If ctx ends, it still finishes the writes that it has begun, so that they are counted.
func (s *Selection) Apply(ctx context.Context, w Writer, progress func(int)) *Tally {
	deadline := time.Now().Add(patience)
	return s.each(ctx, progress, func(r selected) (Answer, error) {
		own := deadline
		if r.result == Lands && time.Now().After(own) { // A hold may have been renewed while others were written.
			own = time.Now().Add(time.Second)
		}
		return w.land(ctx, r.Point, s.Ruling, Answer{Result: r.result, hold: r.hold}, own)
	})
}

// MakeDue asks running workers to check the holds now. It skips jobs that have changed since they
// were selected. If [HasSchedule] is false, the request reaches no worker.
func (s *Selection) MakeDue(ctx context.Context, log store.WorkerStore, progress func(int)) *Tally {
	return s.each(ctx, progress, func(r selected) (Answer, error) {
		return Answer{Result: Saved}, log.Postpone(context.WithoutCancel(ctx), r.Job, r.latest, 0)
	})
}

// each calls fn for every request, for many jobs at once.
func (s *Selection) each(ctx context.Context, progress func(int), fn func(selected) (Answer, error)) *Tally {
	const reportEvery = 1000
	tally := &Tally{Answers: s.Answers, selection: s}
	var mu sync.Mutex
	count := func(answer Answer, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			tally.failed++
			tally.err = err
			return
		}
		tally.add(answer)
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
				count(fn(r))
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
	tally.notBegun = len(s.ready) - begun
	return tally
}

// Tally is the result of applying a ruling to a [Selection]. Its Answers include those of the
// selection.
type Tally struct {
	Answers

	selection *Selection
	notBegun  int   // because of an interruption
	failed    int   // writes that returned an error, but may still have succeeded
	err       error // of the last failure
}

// Complete reports whether the ruling is saved for every request that was approved, or on which
// it seemed to land.
func (t *Tally) Complete() bool {
	return t.Saved+t.Yours == max(t.selection.Ready()+t.selection.Yours, t.selection.approved)
}

// IsUnfinished reports whether repeating the ruling could save more.
func (t *Tally) IsUnfinished() bool { return t.Busy+t.notBegun+t.failed > 0 }

// String returns a one-line summary.
func (t *Tally) String() string {
	text := cmp.Or(map[string]string{
		CheckNow: Count(t.Saved, "check", "checks") + " requested",
		Cancel:   Requests(t.Saved-t.savedStops) + " canceled",
	}[t.selection.Verdict], Count(t.Saved, "decision", "decisions")+" saved")

	if t.savedStops > 0 {
		text += ", " + Number(t.savedStops) + " stopped"
	}
	if t.Yours > 0 {
		text += ", " + Number(t.Yours) + " already saved"
	}
	if n := t.Theirs() + t.Changed + t.selection.missing() + t.Busy + t.Impossible + t.WasStopped + t.notBegun; n > 0 {
		text += ", " + Number(n) + " skipped"
	}
	if t.failed > 0 {
		text += ", " + Number(t.failed) + " failed"
	}
	return text
}

// leftOut explains the requests that had matched, but to which a verdict didn't apply.
func (as *Answers) leftOut(verdict string) (notes []string) {
	switch {
	case as.Impossible == 0:
	case verdict == CheckNow:
		notes = append(notes, Count(as.Impossible, "request needs", "requests need")+" a decision, because a worker can't find out what happened. Confirm or reject them instead.")
	case verdict == Cancel:
		notes = append(notes, "It is too late for "+Requests(as.Impossible)+", which the service has accepted or performed.")
	default:
		notes = append(notes, "This decision is not possible for "+Requests(as.Impossible)+". They stay on hold; review them one at a time to see what is possible.")
	}

	switch {
	case as.WasStopped == 0:
	case verdict == Cancel:
		notes = append(notes, Count(as.WasStopped, "request was", "requests were")+" stopped earlier.")
	default:
		notes = append(notes, Count(as.WasStopped, "stopped request is", "stopped requests are")+" left out. To undo a stop, retry that hold by itself, or filter by the reason canceled.")
	}
	return notes
}

// LeftOut returns a sentence for each reason why the ruling doesn't apply to some of the matches.
func (s *Selection) LeftOut() []string { return s.leftOut(s.Verdict) }

// Delay returns a sentence that says what applying the ruling has to wait for, or "".
func (s *Selection) Delay() string {
	if s.claimed == 0 {
		return ""
	}
	return "Waiting for the workers that are busy with " + Requests(s.claimed) + ". If one was killed, that takes about a minute."
}

// Notes explains why any requests were left unchanged, and what happens next.
func (t *Tally) Notes() []string {
	s := t.selection
	notes := append(t.explain(s.missing()), t.leftOut(s.Verdict)...)
	if n := t.savedStops + t.yourStops; n > 0 {
		notes = append(notes, Count(n, "stopped request", "stopped requests")+" may have reached the service, but won't be sent again. "+
			"Each stays on hold until a lookup or an operator finds out whether it took effect.")
	}
	if t.failed > 0 {
		notes = append(notes, "Some of the failed ones may have been saved anyway. Repeating the decision is safe, and tells you which. The error was: "+Line(t.err.Error(), 300)+".")
	}
	if s.Newer > 0 {
		notes = append(notes, Count(s.Newer, "newer request matches", "newer requests match")+" too, and will still be sent.")
	}
	if s.Verdict == Cancel && s.Later.Requests > 0 {
		notes = append(notes, s.Later.String())
	}

	switch {
	case t.Saved == 0, s.Verdict == Cancel, s.Verdict == history.Retry && !s.inDoubt:
	case s.Verdict == CheckNow:
		notes = append(notes, "A running worker will now ask the service, record any results, and retry where that is safe. "+LoopKeepsSchedule, CheckMayFail)
	default:
		notes = append(notes, IfWrong(s.Verdict, "the service"))
	}
	return notes
}
