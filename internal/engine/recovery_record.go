package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// This file serves recovery.Record, which gets a [Claim] by recording a new action.

// Record records a new action, and returns the claim for its first request. If another call has
// already recorded the action, Record returns its outcome instead. An error is the one that Do
// would return: the outcome of an action that has expired, for example, or that of an earlier
// action which is still open.
func (e *Engine) Record(ctx context.Context, in intent.Intent, svc *Service) (_ *Claim, before *Outcome, err error) {
	in.Action = strings.Clone(in.Action) // The events keep it. See [Engine.newJournal].
	job, name := ids.Split(in.Action)
	if err := checkNames(job, name); err != nil {
		if !strings.Contains(in.Action, "/") { // WithAction always adds a slash, so it wasn't called.
			err = fmt.Errorf("%w: name the action with Intent.WithAction", err)
		}
		return nil, nil, decide.Mark(err, intentlog.ErrNoEffect)
	}
	want := &Request{Intent: in}
	request, invalid := e.requestEvent(ctx, svc, want)

	// Assume that the job is new. If it isn't, the append fails, and update reads the job.
	j := e.newJournal(job)
	j.lease = svc.leaseFor(decide.Facts{Action: &history.Action{}, Terms: want.Terms, Expires: in.Expires, Now: time.Now()})
	if !needsRead(want, invalid) {
		j.assume(&history.Job{ID: job}, clock{})
	}
	err = j.update(ctx, func() error {
		switch a, open := j.state.Action(in.Action), j.state.Open(); {
		case j.madeClaim(): // An unacknowledged append was stored after all.
			return nil
		case a != nil:
			before = new(j.withPause(ctx, a))
			return svc.checkRepeated(ctx, a, want)
		case invalid != nil:
			return decide.Mark(invalid, intentlog.ErrNoEffect)
		case j.state.Finished:
			return newActionError(in.Action, j.state.End)
		case !j.free():
			return j.blocked(in.Action).Err()
		case j.state.Blocker() != nil:
			return Recorded(j.state, j.state.Blocker()).blocking(in.Action).Err()
		case open != nil:
			return j.withPause(ctx, open).blocking(in.Action).Err()
		}

		if err := svc.checkKeyUnused(j.state, want.Request); err != nil {
			return decide.Mark(invalidError(in.Action, err), intentlog.ErrNoEffect)
		}

		// A crash during Ready must neither lose the request nor leave it in doubt, so the check comes
		// between the request and its claim.
		return actionError(in.Action, j.appendRequest(ctx, ctx, in.Target, request, svc.Ready == nil))
	})
	if err != nil || before != nil {
		return nil, before, err
	}

	// Continue as if a plan had said Send. There is no earlier head to compare with, so the zero
	// Head makes the plan apply only for as long as this call has the claim.
	s := j.resolverOf(j.state.Action(in.Action))
	s.svc = svc
	s.isRecording = true
	s.checkBeforeClaim(ctx)

	claim, err := s.applySend(ctx, store.Head{}, maxStoreCall)

	// Recovery or an operator may have taken the request, or even finished it.
	isConfirmed := claim == nil && err == nil
	if isConfirmed || (errors.Is(err, errOutdated) && j.state != nil) {
		return nil, new(j.withPause(ctx, j.state.Action(in.Action))), nil
	}
	return claim, nil, err
}

// readiness is the result of a check before a claim. The zero value is out of date.
type readiness struct {
	notSent *decide.Result
	took    time.Duration
	at      time.Time
}

// checkBeforeClaim checks the target of a request that [Engine.Record] has appended, unless a pause
// keeps that from being sent anyway.
func (s *resolver) checkBeforeClaim(ctx context.Context) {
	if s.svc.Ready == nil {
		return
	}
	if pause, err := s.journal.pauseOf(ctx, s.req.Target); pause != nil || err != nil {
		return // The claim finds that too.
	}

	begun := time.Now()
	notSent := s.svc.checkReady(ctx)
	s.readiness = readiness{notSent, elapsed(begun), time.Now()}
}

// checkClaimsTarget is like [Service.checkReady], but uses the result of a check that has just ended,
// unless that has taken more than its half of the time until ctx ends.
func (s *resolver) checkClaimsTarget(ctx context.Context) (notSent *decide.Result) {
	const lifetime = time.Second

	last := s.readiness
	deadline, hasDeadline := ctx.Deadline()
	if elapsed(last.at) <= lifetime && (!hasDeadline || last.took <= time.Until(deadline)) {
		return last.notSent
	}
	return s.svc.checkReady(ctx)
}
