package engine

import (
	"context"
	"errors"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// This file has the loop that takes an open action to its outcome. Do, the requests of an SDK, Run and
// takeovers all run it.

// run takes steps until the action has an outcome, or must be left to a later call.
//
// When ctx ends, run sends no further request. It still waits for a request in flight, and
// records what it has learned.
func (s *resolver) run(ctx context.Context) (Outcome, error) {
	for waitsForLog := 0; ; s.steps++ {
		done, err := s.step(ctx)
		isLogUnavailable := s.journal.state == nil && isTransient(err) // After a failed append, there is no state until a read succeeds.

		// The loop continues unless a case returns. After errStartOver it continues even if done is
		// true.
		switch {
		case errors.Is(err, errStartOver):
			// The next step reads the job again. Another call may have sent a request since the
			// lookup. An object that the lookup found still exists, but an absence proves nothing
			// any more.
			if s.lookup != nil && s.lookup.Receipt == nil {
				s.lookup = nil
			}
			s.pause = nil

		case errors.Is(err, intentlog.ErrJobDeleted) && s.response.Is(decide.Confirmed):
			return s.recordOrphan(ctx), nil

		case isLogUnavailable && ((s.response != nil && s.response.Receipt != nil) || s.keyReplaced):
			// The log is unavailable, and only this process knows the service's verdict, or that
			// the key can't make a retry safe. That is worth waiting for as long as the worker
			// lives.
			_ = backoff.Sleep(s.engine.Options.Lifetime.Log, backoff.Exponential(minBackoff, maxBackoff, waitsForLog))
			s.journal.failures.reset()
			waitsForLog++

		case errors.Is(err, errPaused), errors.Is(err, errCompareAgain) && s.want == nil:
			return s.outcome(), nil

		case done || err != nil:
			return s.outcome(), err
		}
	}
}

// step asks [decide.Next] what to do, does it, and reports whether the resolver is done. Send and
// LookUp only gather evidence, and a later step records what follows from it.
func (s *resolver) step(ctx context.Context) (done bool, err error) {
	uncanceled := context.WithoutCancel(backoff.NoteDeadline(ctx, ctx)) // Results are recorded even if the caller has left.
	if err := s.journal.read(uncanceled); err != nil {
		return true, err
	}

	a := s.journal.state.Action(s.action)
	if err := s.checkRequest(uncanceled, a); err != nil {
		return true, err
	}
	if s.steps == 0 {
		s.attempts.wasThrottled = a.Status == history.Held && a.Hold.Unsent && a.Hold.Reason == receipt.ReasonThrottled && a.Hold.From == ""
	}

	// A caller doesn't poll a pending action, because Worker.Run does that at the contract's pace.
	// It only deals with evidence that it has gathered itself.
	leavesToRun := a.Status == history.Pending && s.role == forCaller
	hasEvidence := s.response != nil || s.lookup != nil
	if leavesToRun && !hasEvidence {
		return true, nil
	}
	if err := s.findService(ctx, a); err != nil {
		return true, err
	}

	next := decide.Next(s.facts(a))
	switch {
	case next.Verb == decide.Done:
		return true, nil
	case leavesToRun && next.Verb == decide.LookUp && !s.response.Is(decide.Rejected):
		return true, nil
	case !next.HasReceipt() && !s.journal.free(): // A receipt is recorded even if the job is claimed.
		return false, s.yield(ctx)
	}

	isJustRecorded := s.steps == 0 && next.Verb == decide.Send && s.mayBegin(a) // after a check of its own
	if waitsForResume(next) && !isJustRecorded {
		if err := s.heedPause(ctx); err != nil {
			return true, err
		}
	}

	switch {
	case !s.admit(next):
		return true, ErrNoRoom
	case next.Verb == decide.Send || next.Verb == decide.LookUp:
		return s.contactService(ctx, a, next.Verb)
	case next.Verb == decide.Hold && s.awaitHold(ctx, next):
		return false, nil
	}

	// The step is Confirm, Pend, Reject or Hold.
	if err := s.record(uncanceled, a, next); err != nil {
		return true, err
	}
	if next.Resolve == history.Retry { // InDoubt has allowed another request.
		s.attempts.backoffCause = nil
		s.attempts.sends = 0
		return false, nil
	}
	return true, nil
}

// contactService sends the request or calls the lookup, unless the call must wait or stop first.
func (s *resolver) contactService(ctx context.Context, a *history.Action, verb decide.Verb) (done bool, err error) {
	if cause := s.engine.interruption(ctx); cause != nil {
		return true, errors.Join(s.leaveForLater(ctx, a), s.journal.withAppendError(cause))
	}

	switch {
	case verb == decide.Send && s.hasSentEnough():
		return true, s.leaveForLater(ctx, a)
	case s.attempts.backoffCause != nil: // The last try failed. After the wait, the next step decides again.
		return s.backOff(ctx, a)
	case verb == decide.Send:
		return false, s.send(ctx, a)
	}

	return false, s.lookUpWhenAllowed(ctx, a)
}

// lookUpWhenAllowed calls the lookup as soon as the target's rate limit allows.
func (s *resolver) lookUpWhenAllowed(ctx context.Context, a *history.Action) error {
	err := s.releasingGrantIfSlow(ctx, a, func() {
		ctx, cancel := EndWith(ctx, s.engine.Options.Lifetime.Open)
		defer cancel()

		s.setWaiting(true)
		_ = s.svc.Limiter.AwaitLookup(ctx) // An error is an interruption.
		s.setWaiting(false)
	})
	if err != nil || s.engine.interruption(ctx) != nil {
		return err
	}

	a = s.journal.state.Action(s.action)
	ctx, detach := s.engine.requestContext(ctx)
	defer detach()
	s.lookUp(ctx, a, s.lookupTimeout(a), "Target.Timeout")
	return nil
}

// lookupTimeout limits a worker's lookup. One that hangs must not use up the time in which the
// request could still be sent again.
func (s *resolver) lookupTimeout(a *history.Action) time.Duration {
	return max(maxLookup, s.facts(a).LeaveTimeForRetry(s.svc.Timeout))
}

// yield leaves the job to the worker that is processing it, and waits if the role allows that.
func (s *resolver) yield(ctx context.Context) error {
	s.lookup = nil
	if s.role == forRun {
		return s.journal.busyError()
	}
	return s.journal.await(ctx)
}
