package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Request is a caller's request for an action. Its payload and headers must not be modified after
// the call, because they may be sent again.
type Request struct {
	Name            string
	history.Request                  // Action, Terms and Trace are set by the engine
	Client          *httpcall.Client // the SDK that waits for the response; may be nil
	Invalid         error            // why the SDK's request can't be recorded; wraps [intent.ErrInvalid]
	// IsSDKRetry reports that the service has already responded to the SDK within this Worker.Call.
	// The SDK follows its own backoff then, so the target's pause and breaker don't apply.
	IsSDKRetry bool

	asked *askedActions // of the run that makes the request; nil outside of a Worker.Job
}

// Do performs one action of a job and returns its outcome. If the outcome is already recorded, Do
// returns it and sends nothing. An error means that the outcome could not be determined or recorded;
// the Outcome may then still describe a hold that the call recorded.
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

	j.assume(&e.doCache)
	out, err := j.do(ctx, want)
	if j.state != nil && j.state.Open() == nil && j.state.Urgent() == nil { // Any other job is likely to change soon.
		e.doCache.put(j.state, j.clock)
	}
	return out, err
}

// afterShutdown corrects the result of a call that shutdown has interrupted. A bare ErrClosed would
// suggest that nothing will happen, but if the action is recorded, another worker will send it.
func (e *Engine) afterShutdown(ctx context.Context, action string, out Outcome, err error) (Outcome, error) {
	isInterrupted := errors.Is(err, ErrClosed) || err == nil && out.AutoResolves && e.Lifetime.Open.Err() != nil
	if !isInterrupted {
		return out, err
	}

	if out.Request.Intent.Action != action { // The call was waiting for something else.
		job, _ := ids.Split(action)
		state, readErr := e.View(ctx, job)
		if readErr != nil {
			return Outcome{}, actionError(action, ErrClosed)
		}

		// The call hasn't compared its request with the recorded one, so it must not report that
		// request's outcome. It may only warn that something is still to be sent under this name.
		a := state.Action(action)
		if a == nil || !a.Status.Open() || a.Status == history.Pending {
			return Outcome{}, actionError(action, ErrClosed)
		}
		out = Recorded(state, a)
	}
	out.Cause = ErrClosed
	return out, nil
}

func checkNames(job, name string) error {
	if err := ids.CheckAction(job, name); err != nil {
		return fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	return nil
}

// do records an action if it is new, and then resolves it. A new action takes two iterations of the
// loop. The first reaches the default case, and appends the request. The second finds the action
// recorded, and passes it to resolveFor, which sends it.
//
// If the job isn't as the journal assumed, the append fails with a conflict, and the next iteration
// reads the job. That is how a repeated call finds the recorded outcome.
func (j *journal) do(ctx context.Context, want *Request) (Outcome, error) {
	want.Action = ids.Action(j.job, want.Name)
	svc, noTarget := j.Service(ctx, want.Target)
	request, invalid := j.requestEvent(ctx, svc, want)
	invalid = cmp.Or(invalid, noTarget)
	need := certaintyFor(want, invalid)
	uncanceled := context.WithoutCancel(ctx)
	for {
		if err := j.read(uncanceled, need); err != nil {
			return Outcome{}, err
		}

		a := j.state.Action(want.Action)
		var blocker *Outcome // an earlier action that is still open or disputed
		var err error
		switch {
		case j.certainty == assumed && (a != nil || j.state.Finished):
			// Don't answer from memory without asking the store: the job may have been deleted.
			err = j.verify(uncanceled)
		case j.certainty < complete && a != nil && !a.Status.Open() && a.Status != history.Confirmed:
			// Only a confirmation is final. Late evidence may have overturned any other outcome.
			err = j.verify(uncanceled)
		case a != nil: // The action is recorded, by this call or an earlier one.
			if err := svc.checkSame(a, want); err != nil {
				return Outcome{}, err
			}
			if !a.Status.Open() || a.Disputed() {
				return Recorded(j.state, a), nil
			}
			if a == j.state.Open() && j.state.Blocker() == nil {
				return j.resolveFor(ctx, want, svc)
			}
			_, blocker, err = j.unblock(ctx) // An earlier action comes first.
		case invalid != nil:
			return Outcome{}, invalid
		case j.state.Finished:
			return Outcome{}, fmt.Errorf("action %q: %w; use a new job ID for new actions", want.Action, finishedError(j.state.End))
		case j.Lifetime.Open.Err() != nil:
			return Outcome{}, ErrClosed
		default: // The action is new.
			var ready bool
			ready, blocker, err = j.unblock(ctx)
			if ready {
				if err := want.asked.checkRenamed(j.state, svc, want); err != nil {
					return Outcome{}, err
				}
				err = j.append(uncanceled, j.workerClaim(), request)
			}
		}

		// Unless one of these cases ends the call, it has made progress or met a conflict, and the loop
		// looks at the job again.
		switch {
		case errors.Is(err, ErrJobBusy):
			return j.blocked(want.Action), nil
		case blocker != nil:
			return blocker.blocking(want.Action), actionError(want.Action, err)
		case err != nil && !errors.Is(err, errStartOver):
			return Outcome{}, actionError(want.Action, err)
		}
	}
}

// certaintyFor returns how well a call must know its job before it records a request.
//
// Usually an assumption is enough, because the append fails if it was wrong. There are two
// exceptions. Only a complete history proves that an invalid request was never recorded, and an
// intent with an expiry needs a real reading of the store's clock.
func certaintyFor(want *Request, invalid error) certainty {
	if invalid != nil || !want.Expires.IsZero() {
		return complete
	}
	return assumed
}

func actionError(action string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("action %q: %w", action, err)
}

// requestEvent returns the event that records a request. svc is nil if the target is unknown. An
// error wraps [intent.ErrInvalid].
func (e *Engine) requestEvent(ctx context.Context, svc *Service, want *Request) (event, error) {
	req := want.Request
	if err := cmp.Or(want.Invalid, req.Check()); err != nil {
		return event{}, err
	}
	if svc != nil {
		if err := svc.admit(&req); err != nil {
			return event{}, err
		}
	}

	if e.Traceparent != nil {
		req.Trace = e.Traceparent(ctx)
	}
	detail, err := req.Encode()
	return event{typ: store.ActionRequested, action: req.Action, digest: intent.Digest(req.Payload), detail: detail}, err
}

// resolveFor runs the resolver for the action that the caller asked for.
func (j *journal) resolveFor(ctx context.Context, want *Request, svc *Service) (Outcome, error) {
	s := j.newResolver(want.Action, forCaller)
	s.client = want.Client
	s.isSDKRetry = want.IsSDKRetry
	if j.state.Action(want.Action).Target() == want.Target {
		s.svc = svc
	}

	out, err := s.run(ctx)
	if errors.Is(err, ErrJobBusy) {
		return j.blocked(want.Action), nil
	}
	return out, actionError(want.Action, err)
}

// unblock reports whether the call may append a new event: the job has no open or disputed action,
// and no other worker is processing it. Otherwise unblock takes one step toward that, by resolving
// the open action or waiting for the worker. If an action still blocks the job, it is returned as
// blocker.
func (j *journal) unblock(ctx context.Context) (ready bool, blocker *Outcome, err error) {
	switch open := j.state.Open(); {
	case j.state.Blocker() != nil:
		return false, new(Recorded(j.state, j.state.Blocker())), nil
	case open != nil:
		out, err := j.newResolver(open.ID, forCaller).run(ctx)
		if out.Status.Open() {
			blocker = &out
		}
		return false, blocker, err
	case ctx.Err() != nil:
		return false, nil, j.withAppendError(ctx.Err())
	case !j.free():
		return false, nil, j.await(ctx)
	}
	return true, nil, nil
}

// Enqueue records an action for any worker to perform. It doesn't take the job from a worker that is
// processing it, so it doesn't need to wait. If the action is already recorded with the same
// request, Enqueue returns nil.
func (e *Engine) Enqueue(ctx context.Context, job, name string, in intent.Intent) error {
	if err := checkNames(job, name); err != nil {
		return err
	}

	j := e.newJournal(job) // This must precede any wait. See [journal.lostEvents].
	in.Action = ids.Action(job, name)
	want := &Request{Request: history.Request{Intent: in}}
	svc, _ := e.Service(ctx, in.Target) // Another worker may know the target.
	if _, err := e.requestEvent(ctx, svc, want); err != nil {
		return err
	}

	request, err := e.requestEvent(ctx, nil, want) // The first claim will record the terms.
	if err != nil {
		return err
	}

	j.assume(&e.enqueueCache)
	if j.state.Action(in.Action) != nil {
		j.forget() // The cached job may have been deleted.
	}

	conflicts := 0
	err = j.update(ctx, assumed, func() error {
		if a := j.state.Action(in.Action); a != nil {
			return svc.checkSame(a, want)
		}

		// If a worker may be sending a request, append under its claim. A new claim would revoke its
		// grant.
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
		e.enqueueCache.put(j.state, j.clock)
	}
	return err
}
