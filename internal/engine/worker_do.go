package engine

import (
	"cmp"
	"context"
	"errors"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Do performs one action of a job and returns its outcome. If the outcome is already recorded, Do
// returns it and sends nothing. An error means that the outcome could not be determined or
// recorded; the Outcome may then still describe a hold that the call recorded.
//
// After ctx ends, Do starts no new request, but it waits for one in flight and records its outcome.
// Callers that must return promptly run Do in a separate goroutine.
func (e *Engine) Do(ctx context.Context, job string, want Request) (Outcome, error) {
	if err := checkNames(job, want.Name); err != nil {
		return Outcome{}, err
	}
	out, err := e.lockAndDo(ctx, job, &want)
	return e.afterShutdown(ctx, ids.Action(job, want.Name), out, err)
}

func (e *Engine) lockAndDo(ctx context.Context, job string, want *Request) (Outcome, error) {
	j := e.newJournal(job)
	ctx, unlock, err := e.locks.Lock(ctx, job)
	if err != nil {
		return Outcome{}, err
	}
	defer unlock()
	defer j.close()

	j.assume(e.doCache.takeFor(j.job, ids.Action(job, want.Name)))
	out, err := j.do(ctx, want)

	// A job with an open action must not be cached. It could be deleted before the next call, whose
	// resolver would then be working on an action that no longer exists.
	if j.state != nil && j.state.Open() == nil && j.state.Urgent() == nil {
		e.doCache.put(j.state, j.clock, j.appendedAt.IsZero())
	}
	return out, err
}

// afterShutdown corrects the result of a call that shutdown has interrupted. A bare ErrClosed would
// suggest that nothing will happen, but if the action is recorded, another worker will send it.
func (e *Engine) afterShutdown(ctx context.Context, action string, out Outcome, err error) (Outcome, error) {
	isInterrupted := errors.Is(err, intentlog.ErrClosed) || (err == nil && out.AutoResolves && e.Options.Lifetime.Open.Err() != nil)
	if !isInterrupted {
		return out, err
	}

	if out.Request.Intent.Action != action { // The call was waiting for something else.
		job, _ := ids.Split(action)
		j := e.newJournal(job)
		ctx, cancel := context.WithTimeout(ctx, maxWhileClosing)
		defer cancel()
		if err := j.read(ctx); err != nil {
			return Outcome{}, actionError(action, intentlog.ErrClosed)
		}

		// The call hasn't compared its request with the recorded one, so it must not report that
		// request's outcome. It may only warn that something is still to be sent under this name.
		a := j.state.Action(action)
		if a == nil || !a.Status.Open() || a.Status == history.Pending {
			return Outcome{}, actionError(action, intentlog.ErrClosed)
		}
		out = Recorded(j.state, a)
	}
	out.Cause = intentlog.ErrClosed
	return out, nil
}

// do records an action if it is new, and then resolves it.
//
// If the job isn't as the journal assumed, the append fails with a conflict, and the transaction
// starts over with the job as it is. That is how a repeated call finds the recorded outcome, unless
// the job is still cached.
func (j *journal) do(ctx context.Context, want *Request) (Outcome, error) {
	want.Action = ids.Action(j.job, want.Name)
	j.isImpatient = want.Client.IsWrapped()
	svc := want.Service
	var noTarget error
	if svc == nil {
		svc, noTarget = j.engine.Service(ctx, want.Target)
	}
	request, invalid := j.engine.requestEvent(ctx, svc, want)
	invalid = cmp.Or(invalid, noTarget)
	if needsRead(want, invalid) {
		j.forget()
	}

	uncanceled := context.WithoutCancel(ctx)
	return transact(uncanceled, j, func() (Outcome, error) {
		switch {
		case j.state.Action(want.Action) != nil:
			return j.doRecorded(ctx, want, svc)
		case want.WasRecorded:
			return Outcome{}, j.deletedError()
		case invalid != nil:
			return Outcome{}, invalid
		case j.state.Finished:
			return Outcome{}, newActionError(want.Action, j.state.End)
		case j.engine.Options.Lifetime.Open.Err() != nil:
			return Outcome{}, intentlog.ErrClosed
		case j.isBlocked():
			blocker, err := j.unblock(ctx, want.Action)
			return blocker, actionError(want.Action, err)
		case ctx.Err() != nil:
			return Outcome{}, actionError(want.Action, j.withAppendError(ctx.Err()))
		}

		if err := want.asked.checkRenamed(j.state, svc, want); err != nil {
			return Outcome{}, err
		}
		if err := svc.checkKeyUnused(j.state, want.Request); err != nil {
			return Outcome{}, invalidError(want.Action, err)
		}
		if err := j.appendRequest(ctx, uncanceled, want.Target, request, true); err != nil {
			return Outcome{}, actionError(want.Action, err)
		}
		return j.doMatching(ctx, want, svc, nil)
	})
}

// doRecorded continues with an action that was already recorded, provided that it is the one wanted,
// or that the call may replace its request.
func (j *journal) doRecorded(ctx context.Context, want *Request, svc *Service) (Outcome, error) {
	a := j.state.Action(want.Action)
	want.notReplacing = ""
	if want.Wrapped && a.Wrapped {
		return j.doWrapped(ctx, a, want, svc)
	}
	return j.doRepeated(ctx, a, want, svc)
}

// doRepeated continues with a recorded action if its request is the one wanted.
func (j *journal) doRepeated(ctx context.Context, a *history.Action, want *Request, svc *Service) (Outcome, error) {
	if err := svc.checkRepeated(ctx, a, want); err != nil {
		return Outcome{}, err
	}
	return j.doMatching(ctx, want, svc, nil)
}

// doMatching returns the outcome of the wanted action if it has one, and otherwise resolves it.
// replacement may be nil.
func (j *journal) doMatching(ctx context.Context, want *Request, svc *Service, replacement *replacement) (Outcome, error) {
	a := j.state.Action(want.Action)
	switch {
	case !a.Status.Open() || a.Disputed():
		return Recorded(j.state, a), nil
	case a != j.state.Open() || j.state.Blocker() != nil: // An earlier action comes first.
		blocker, err := j.unblock(ctx, want.Action)
		return blocker, actionError(want.Action, err)
	}

	s := j.newResolver(want.Action, forCaller)
	s.want = want
	s.client = want.Client
	s.isSDKRetry = want.IsSDKRetry
	s.replacement = replacement
	if a.Target() == want.Target {
		s.svc = svc
	}

	out, err := s.run(ctx)
	switch {
	case errors.Is(err, intentlog.ErrJobBusy):
		return j.blocked(want.Action), nil
	case errors.Is(err, errCompareAgain), err == nil && j.state != nil && s.isStale(j.state.Action(want.Action)):
		want.MayReplace = false // After a replacement by another call, two releases would take turns.
		return Outcome{}, errStartOver
	}
	return out, actionError(want.Action, err)
}

// isBlocked reports whether the job can't take a new step yet, because it has an open or disputed
// action, or another worker is processing it.
func (j *journal) isBlocked() bool {
	return j.state.Open() != nil || j.state.Blocker() != nil || !j.free()
}

// unblock tries to remove what blocks the job, by resolving its open action or waiting for the
// other worker. If it makes progress, it returns errStartOver. Otherwise it returns the outcome
// that the wanted action has to wait for.
func (j *journal) unblock(ctx context.Context, wanted string) (blocker Outcome, err error) {
	switch open := j.state.Open(); {
	case j.state.Blocker() != nil:
		blocker = Recorded(j.state, j.state.Blocker())
	case open != nil:
		blocker, err = j.newResolver(open.ID, forCaller).run(ctx)
	default:
		err = j.await(ctx)
	}

	switch {
	case errors.Is(err, intentlog.ErrJobBusy):
		return j.blocked(wanted), nil
	case blocker.Status.Open():
		return blocker.blocking(wanted), err
	}
	return Outcome{}, cmp.Or(err, errStartOver)
}

// Enqueue records an action for any worker to perform. It never ends another call's grant, so it
// doesn't need to wait for that call. If there is no grant, it appends a claim that names no
// worker, and a Worker.Job that is running claims the job again with its next event. If the action
// is already recorded with the same request, Enqueue returns nil.
func (e *Engine) Enqueue(ctx context.Context, job, name string, in intent.Intent) error {
	if err := checkNames(job, name); err != nil {
		return err
	}

	j := e.newJournal(job) // This must precede any wait. See [journal.lostEvents].
	in.Action = ids.Action(job, name)
	want := &Request{Intent: in}
	request, err := e.requestEvent(ctx, nil, want) // The first claim will record the terms.
	if err != nil {
		return err
	}
	svc, _ := e.Service(ctx, in.Target) // Another worker may know the target.
	_, refusal := e.requestEvent(ctx, svc, want)

	j.assume(e.enqueueCache.takeFor(j.job, in.Action))
	conflicts := 0
	err = j.update(ctx, func() error {
		switch a := j.state.Action(in.Action); {
		case a != nil && a.IsPlaceholder():
			return Recorded(j.state, a).Err()
		case a != nil: // The contract may refuse a request that is already recorded, for example by another release.
			return svc.checkRepeated(ctx, a, want)
		case refusal != nil:
			return refusal
		}
		if err := svc.checkKeyUnused(j.state, want.Request); err != nil {
			return invalidError(in.Action, err)
		}

		// If a worker may be sending a request, append under its claim. A new claim would revoke
		// its grant.
		events := []event{request}
		if a := j.state.Open(); a == nil || a.Grant == 0 {
			events = []event{{typ: store.Started, detail: encode(history.Claim{})}, request}
		}

		err := j.appendAsIs(ctx, events)
		if errors.Is(err, errStartOver) {
			conflicts++
			if conflicts > 1 { // Another writer is busy with the job.
				_ = backoff.Sleep(ctx, backoff.Exponential(minBackoff, maxBackoff, conflicts-2))
			}
		}
		return err
	})
	if err == nil {
		e.enqueueCache.put(j.state, j.clock, j.appendedAt.IsZero())
	} else if j.mayRestartJob {
		j.queueRelease()
	}
	return err
}
