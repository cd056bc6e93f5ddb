package explain

import (
	"context"
	"errors"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// Selection is a set of holds to which one decision is applied.
type Selection struct {
	Decision string // a decision of package history, or [CheckNow]
	Holds    []Hold
	Skipped  int            // holds that don't allow the decision
	Changed  int            // holds that were asked for, but had already ended or been replaced
	Risks    map[string]int // number of holds, by the reason why a retry could take effect twice
	Mix      Mix            // the failures of Holds
	Later    Later          // what waits behind Holds
}

// Later counts the open requests that follow the selected ones in their jobs.
type Later struct {
	Requests int
	Example  string // the ID of one
}

func (l *Later) add(a *history.Action) {
	if !a.Status.Open() {
		return
	}

	l.Requests++
	if l.Example == "" {
		l.Example = strings.Clone(a.ID)
	}
}

// Hold identifies a hold. It is kept small, because a selection can contain hundreds of thousands.
type Hold struct {
	ID, Job string
	events  int32
}

// Add selects c, the hold of the job t. If the hold doesn't allow the decision, Add counts it as
// skipped.
func (s *Selection) Add(t *Timeline, c *Case) {
	if !c.Allows(s.Decision) {
		s.Skipped++
		return
	}

	// Clone the IDs so that they don't keep the job's events in memory.
	s.Holds = append(s.Holds, Hold{strings.Clone(c.ID), strings.Clone(t.ID), t.Job.Events})
	s.Mix.add(t.Failure(), t.ID)
	for _, a := range t.Job.After(t.Subject()) {
		s.Later.add(&a)
	}

	if s.Risks == nil {
		s.Risks = map[string]int{}
	}
	if c.Risk != "" {
		s.Risks[c.Risk]++
	}
}

// Resolve records the selection's decision for each hold, with the operator and reason in r. See
// [Selection.each] for how it uses ctx and progress.
func (s *Selection) Resolve(ctx context.Context, resolve func(context.Context, history.Resolution) error, r history.Resolution, progress func(int)) *Tally {
	return s.each(ctx, progress, func(ctx context.Context, h Hold) error {
		own := r
		own.Decision = s.Decision
		own.Hold = h.ID
		return resolve(ctx, own)
	})
}

// MakeDue asks running workers to check the holds now. It skips jobs that have changed since they
// were selected. If [HasSchedule] is false, the request reaches no worker.
func (s *Selection) MakeDue(ctx context.Context, log store.WorkerStore, progress func(int)) *Tally {
	return s.each(ctx, progress, func(ctx context.Context, h Hold) error { return log.Postpone(ctx, h.Job, h.events, 0) })
}

// each calls fn for every hold, in concurrent batches, and reports the number processed to progress
// after each batch. If ctx is canceled, it still finishes the current batch. Otherwise a decision
// could be saved without being counted.
func (s *Selection) each(ctx context.Context, progress func(int), fn func(context.Context, Hold) error) *Tally {
	tally := &Tally{selection: s, changed: s.Changed}
	for batch := range slices.Chunk(s.Holds, 1000) {
		if ctx.Err() != nil {
			break
		}

		errs := make([]error, len(batch))
		var calls errgroup.Group
		calls.SetLimit(256) // stores commit concurrent appends together
		for i, h := range batch {
			calls.Go(func() error {
				errs[i] = fn(context.WithoutCancel(ctx), h)
				return nil
			})
		}
		_ = calls.Wait() // The errors are in errs.

		for _, err := range errs {
			tally.add(err)
		}
		progress(tally.Saved + tally.changed - s.Changed + tally.failed)
	}
	return tally
}

// Tally is the result of applying a decision to a [Selection].
type Tally struct {
	Saved int

	selection *Selection
	changed   int   // holds that had already ended or been replaced
	failed    int   // writes that returned an error, but may still have succeeded
	err       error // of the last failure
}

func (t *Tally) add(err error) {
	switch {
	case err == nil:
		t.Saved++
	case errors.Is(err, intentlog.ErrNotHeld):
		t.changed++
	default:
		t.failed++
		t.err = err
	}
}

// String returns a one-line summary.
func (t *Tally) String() string {
	text := Count(t.Saved, "decision", "decisions") + " saved"
	if t.selection.Decision == CheckNow {
		text = Count(t.Saved, "check", "checks") + " requested"
	}
	if rest := len(t.selection.Holds) + t.selection.Skipped + t.selection.Changed - t.Saved - t.failed; rest > 0 {
		text += ", " + Number(rest) + " skipped"
	}
	if t.failed > 0 {
		text += ", " + Number(t.failed) + " failed"
	}
	return text
}

// MayBeSaved is shown if the holds of a bulk decision have changed. The cause may be a double
// click, of which the operator sees only the second answer.
const MayBeSaved = "The decision may already be saved, if you submitted it twice."

// Notes explains why any holds were left unchanged, and what happens next.
func (t *Tally) Notes() (notes []string) {
	s := t.selection
	if s.Skipped > 0 && s.Decision == CheckNow {
		notes = append(notes, Count(s.Skipped, "request needs", "requests need")+" a decision, because a worker can't find out what happened. Confirm or reject them instead.")
	} else if s.Skipped > 0 {
		notes = append(notes, "This decision is not possible for "+Requests(s.Skipped)+". They stay on hold; review them one at a time to see what is possible.")
	}
	if t.changed > 0 {
		notes = append(notes, Count(t.changed, "hold has", "holds have")+" changed in the meantime. Review the list again: those requests may now be on hold for another reason.")
	}
	if t.changed > 0 && s.Decision != CheckNow {
		notes = append(notes, MayBeSaved)
	}
	if t.failed > 0 {
		notes = append(notes, "Some of the failed ones may have been saved anyway, so check what is still on hold. The error was: "+Line(t.err.Error(), 300)+".")
	}

	switch {
	case t.Saved == 0:
	case s.Decision == CheckNow:
		notes = append(notes, "A running worker will now ask the service, record any results, and retry where that is safe. "+LoopKeepsSchedule, CheckMayFail)
	default:
		notes = append(notes, IfWrong(s.Decision, "the service"))
	}
	return notes
}
