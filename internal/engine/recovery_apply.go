package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/store"
)

// This file records the decision of a [Plan], and gets the [Claim] for its request.

// Apply records the decision, provided that the job hasn't changed since the plan was made. It
// decides again first, because time has passed. If a request is to be sent, Apply returns the claim
// for it. Otherwise it returns the action's outcome as an error.
func (p *Plan) Apply(ctx context.Context) (*Claim, error) {
	s, wasApplied := p.takeResolver()
	switch {
	case wasApplied:
		return nil, actionError(p.Request.Intent.Action, fmt.Errorf("%w: the decision was already applied; call Recover again", store.ErrConflict))
	case s == nil:
		return nil, p.heldError() // The action itself may be confirmed, as with a duplicate effect.
	case p.Decision == decide.Send && ctx.Err() != nil:
		return nil, actionError(s.action, ctx.Err())
	case p.Decision == decide.Send:
		return s.applySend(ctx, s.journal.seen, maxAfterCancel)
	}
	return s.applyPlan(ctx, ctx, p.Decision, s.journal.seen)
}

// takeResolver hands out the plan's resolver once. The plan lets go of it, because the program keeps
// all its decisions until the pass ends, and would keep the response to each retry with them.
func (p *Plan) takeResolver() (s *resolver, wasApplied bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.s == nil {
		return nil, p.applied
	}
	s = p.s
	p.s = nil
	p.applied = true
	return s, false
}

// applySend is applyPlan for a plan that sends a request.
//
// An append that is interrupted, as by a SIGTERM, may be stored anyway. Recovery would then assume
// that its claim has sent a request, and might ask for a review. So the append gets grace to finish,
// and if the caller has left by then, the claim is given back.
//
// [Engine.Record] must not do the same for its first append. That also records the request, so a
// call that has timed out on a locked log would be sent later, when otherwise it leaves no trace.
func (s *resolver) applySend(ctx context.Context, head store.Head, grace time.Duration) (*Claim, error) {
	extended, cancel := outlast(ctx, grace)
	defer cancel()

	claim, err := s.applyPlan(extended, ctx, decide.Send, head)
	switch {
	case claim != nil && ctx.Err() != nil:
		return nil, actionError(s.action, claim.giveBack(ctx, grace))
	case err != nil && extended.Err() != nil:
		return nil, actionError(s.action, fmt.Errorf("%w, and the log didn't acknowledge the write in time", ctx.Err()))
	}
	return claim, err
}

// errOutdated reports that a plan no longer fits its job.
var errOutdated = fmt.Errorf("%w: the decision is out of date; call Recover again", store.ErrConflict)

// applyPlan takes a step that was planned when the job ended at head. It returns a claim if a
// request is to be sent, and otherwise the action's outcome as an error.
//
// It works in two phases. claimPlanned appends the claim for a planned request, and recordPlanned
// then either hands that claim out or records another step. Each phase starts over after a
// conflict, and finds out with changedSince whether the plan still applies. ctx may outlast
// the context of the caller, which only ends the checks for a pause.
func (s *resolver) applyPlan(ctx, caller context.Context, planned decide.Verb, head store.Head) (*Claim, error) {
	var claim *Claim
	var err error
	if planned == decide.Send {
		err = s.claimPatiently(ctx, caller, head)
	}

	// Decide again, because the idempotency key or the intent may have expired during that append.
	if err == nil {
		err = s.journal.update(ctx, func() (err error) {
			claim, err = s.recordPlanned(ctx, planned, head)
			return err
		})
	}

	switch {
	case err != nil && !errors.Is(err, errPaused):
		return nil, actionError(s.action, err)
	case claim != nil:
		return claim, nil
	}
	return nil, s.outcome().Err()
}

// claimPatiently runs claimPlanned as a transaction. One of those gives up as soon as it can't read
// the job, which would leave a claim that is already stored in doubt.
func (s *resolver) claimPatiently(ctx, caller context.Context, head store.Head) error {
	j := s.journal
	for {
		err := j.update(ctx, func() error { return s.claimPlanned(ctx, caller, head) })
		if j.state != nil || !j.appended || !isTransient(err) {
			return err
		}

		j.failures.add()
		if j.hasFailedTooLong() || backoff.Sleep(ctx, backoff.Exponential(minBackoff, maxBackoff, j.failures.count)) != nil {
			return err
		}
	}
}

// claimPlanned appends the claim for a planned request, unless the call already has it, the
// request is no longer to be sent, or its target is paused.
func (s *resolver) claimPlanned(ctx, caller context.Context, head store.Head) error {
	a := s.journal.state.Action(s.action)
	next := decide.Next(s.facts(a))
	switch {
	case s.changedSince(head):
		return errOutdated
	case next.Verb != decide.Send:
		return nil
	case len(s.req.Missing) > 0:
		// Without its secrets, the program would send a different request than the SDK did.
		return fmt.Errorf("the request had %s, which the log doesn't keep; leave the action to a Worker that sets it in Target.Auth", strings.Join(s.req.Missing, ", "))
	}

	err := s.secureClaim(ctx, func() error {
		err := s.checkPause(caller)
		if err == nil || (s.pause == nil && caller.Err() != nil) {
			return caller.Err()
		}
		return cmp.Or(s.leavePaused(ctx), err)
	})

	// If the caller has left, its claim needs no further checks, because applySend gives it back.
	if err != nil && errors.Is(err, caller.Err()) && s.journal.state != nil && s.mayBegin(s.journal.state.Action(s.action)) {
		return nil
	}
	return err
}

// recordPlanned records the step that is due now. If that is the planned request, it returns the
// claim for it instead.
func (s *resolver) recordPlanned(ctx context.Context, planned decide.Verb, head store.Head) (*Claim, error) {
	a := s.journal.state.Action(s.action)
	next := decide.Next(s.facts(a))
	switch {
	case next.HasReceipt():
		return nil, s.record(ctx, a, next) // What the lookup has found is true whatever happened since.
	case s.lookup.Is(decide.Rejected) && next.HasFailure() && a.Grant == 0:
		return nil, s.record(ctx, a, next) // So is a failure, but it doesn't interrupt another call's request.
	case s.changedSince(head):
		return nil, errOutdated
	case next.Verb == decide.Send && planned == decide.Send && s.mayBegin(a):
		return s.newClaim(a), nil
	case next.Verb == decide.Send || next.Verb == decide.LookUp || s.facts(a).IsStaleReview(next):
		return nil, errOutdated
	case next.Verb == decide.Done:
		return nil, nil // An append whose acknowledgment was lost has recorded the step.
	}
	return nil, s.record(ctx, a, next)
}

// changedSince reports whether another call has appended to the job since it ended at head.
func (s *resolver) changedSince(head store.Head) bool {
	return s.journal.state.Head != head && !s.journal.madeClaim()
}
