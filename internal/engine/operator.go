package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// ResolutionOf returns the detail that records a decision about a hold.
func ResolutionOf(hold string, r intentlog.Resolution) (history.Resolution, error) {
	detail := history.Resolution{Decision: string(r.Verdict), By: r.By, Reason: r.Why, Reference: r.Reference, Hold: hold}
	if r.Response == nil {
		return detail, nil
	}

	var err error
	detail.Response, err = history.Supply(*r.Response)
	if err != nil {
		return detail, fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	return detail, nil
}

// Resolve records an operator's decision about a held action. It sends no request and calls no
// lookup. If the decision is [history.Retry], the next call to claim the job may send the recorded
// request one more time.
func (e *Engine) Resolve(ctx context.Context, r history.Resolution) error {
	job, ok := ids.Job(r.Hold)
	if !ok {
		return fmt.Errorf("%w: %s is not a hold ID; use the ID field of a Hold or a HeldError", intentlog.ErrNotHeld, ids.QuoteID(r.Hold))
	}
	if err := r.Check(); err != nil {
		return fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}

	ctx, unlock, err := e.locks.Lock(ctx, job)
	if err != nil {
		return err
	}
	defer unlock()

	j := e.newJournal(job)
	return j.update(ctx, func() error {
		a := j.state.HeldBy(r.Hold)
		switch {
		case j.madeClaim(): // An unacknowledged append was stored after all.
			return nil
		case a == nil:
			return fmt.Errorf("%w: %s was resolved or replaced, or never existed; get the current ID from the HeldError that Receipt returns", intentlog.ErrNotHeld, ids.QuoteID(r.Hold))
		}

		s := j.resolverOf(a)
		if err := s.facts(a).CheckDecision(r.Decision); err != nil {
			return actionError(a.ID, err)
		}
		if r.Response != nil {
			if err := a.CheckSupply(); err != nil {
				return invalidError(a.ID, err)
			}
		}
		if s.journal.isOtherSending(a) && !s.journal.free() {
			return s.journal.await(ctx)
		}

		events := []event{eventAbout(a, store.HoldResolved, r)}
		if a.Wrapped && r.Decision == history.Retry { // Without a hold, it would look as if a worker were about to send it.
			events = append(events, eventAbout(a, store.HoldUnknown, decide.HoldAfterRetry(a)))
		}
		return j.append(ctx, history.Claim{}, events...)
	})
}

// checkOptionalOperator returns an error unless by is empty or valid as an operator's name.
func checkOptionalOperator(by string) error {
	if err := history.CheckOperator(by); err != nil && by != "" {
		return fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	return nil
}

// Cancel rejects an action, provided that none of its requests can have arrived. Otherwise c.Stop
// makes it stop the action, and return [decide.ErrStopped]. If another call has claimed the job,
// Cancel waits for it instead of taking its claim.
//
// It doesn't wait for a call without a claim, such as one that stands in line for the target's
// limits, because that call would then always send first. Both must append before they have any
// effect, and the store accepts only one.
func (e *Engine) Cancel(ctx context.Context, job, name string, c intentlog.Cancellation) (Outcome, error) {
	if err := checkNames(job, name); err != nil {
		return Outcome{}, err
	}
	if err := checkOptionalOperator(c.By); err != nil {
		return Outcome{}, err
	}

	// The first try doesn't wait for the job's lock at all. Later ones wait only briefly, because
	// the call that has the lock may give its claim back and then stand in line.
	for patience := time.Duration(0); ; patience = min(2*patience+minBackoff, maxClaimedWait) {
		out, err := e.tryCancel(ctx, job, name, c, patience)
		if !errors.Is(err, errUsedLocally) {
			return out, err
		}
	}
}

// errUsedLocally reports that the answer depends on what a call in this process is doing.
var errUsedLocally = errors.New("another call is using the job")

// tryCancel waits for the job's lock for at most patience, and otherwise continues without it.
func (e *Engine) tryCancel(ctx context.Context, job, name string, c intentlog.Cancellation, patience time.Duration) (Outcome, error) {
	briefly, stop := context.WithTimeout(ctx, patience)
	defer stop()

	_, unlock, err := e.locks.Lock(briefly, job)
	isLocked := err == nil
	if isLocked {
		defer unlock()
	} else if ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
		return Outcome{}, err
	}

	var step decide.Step
	out, err := e.intervene(ctx, job, name, func(s *resolver, a *history.Action) (_ decide.Step, err error) {
		step, err = decide.Cancel(s.facts(a), c)
		mayAppend := (a.Status.Open() && a.Sent == 0) || step.Resolve == history.Stop
		switch {
		case mayAppend && !isLocked && !s.journal.state.Idle():
			return decide.Step{}, errUsedLocally
		case mayAppend && !s.journal.free():
			return decide.Step{}, s.journal.await(ctx)
		}
		return step, err
	})
	if err == nil && step.Resolve == history.Stop {
		return out, actionError(ids.Action(job, name), decide.ErrStopped)
	}
	if !isLocked && errors.Is(err, intentlog.ErrNotRecorded) {
		return Outcome{}, errUsedLocally // The other call may be about to record the action.
	}
	return out, err
}

// stopEvents returns the events that stop an action.
//
// The stop is a decision, because a release that doesn't know it then leaves the job alone, but
// would retry a hold with an unknown reason. A decision needs a hold to name. Another follows it,
// because SQL readers take an action's state from its last event.
func (s *resolver) stopEvents(a *history.Action, step decide.Step) []event {
	hold := eventAbout(a, store.HoldUnknown, s.facts(a).HoldAfterStop(step))
	stop := history.Resolution{
		Decision: history.Stop, By: cmp.Or(step.By, history.ByProgram), Reason: cmp.Or(strings.TrimSpace(step.Message), "no reason given"), Hold: a.HoldID,
	}
	if a.Status == history.Held {
		return []event{eventAbout(a, store.HoldResolved, stop), hold}
	}

	stop.Hold = s.journal.nextID()
	return []event{hold, eventAbout(a, store.HoldResolved, stop), hold}
}

// HoldRestored holds the actions of a job that appear to be unsent or in flight. Call it after
// restoring the log from a backup, because they may have been sent after the backup was made. No
// worker may be running.
func (e *Engine) HoldRestored(ctx context.Context, job string) error {
	hold := history.Hold{Reason: receipt.ReasonRestored, Message: "the log was restored from an older copy", Manual: true, MayHaveArrived: true}
	j := e.newJournal(job)
	return j.update(ctx, func() error {
		for actions := range slices.Chunk(j.state.ToHoldAfterRestore(), store.MaxEvents-1) {
			var events []event
			for _, a := range actions {
				events = append(events, eventAbout(a, store.HoldUnknown, hold))
			}
			if err := j.append(ctx, history.Claim{}, events...); err != nil {
				return err
			}
		}

		return nil
	})
}
