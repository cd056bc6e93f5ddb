package main

import (
	"context"

	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/store"
)

// step is a part of a case's scenario.
type step func(context.Context, *supervisor) error

// The barriers at which workers are stopped.
var (
	computed     = string(fakeservice.Computed)
	unsent       = logged(store.ActionRequested)  // nothing was sent yet
	done         = string(fakeservice.Done)       // only the service knows of the effect
	received     = logging(store.ActionConfirmed) // the worker knows it too, and the log does not
	beforeLookup = string(fakeservice.BeforeLookup)
	afterLookup  = string(fakeservice.AfterLookup)
)

// script runs steps in order.
func script(steps ...step) step {
	return func(ctx context.Context, s *supervisor) error {
		for _, p := range steps {
			if err := p(ctx, s); err != nil {
				return err
			}
		}
		return nil
	}
}

// crash kills a worker at the barrier. The log must then end with an event of type
// last.
func crash(barrier, last string) step {
	return func(ctx context.Context, s *supervisor) error { return s.crash(ctx, barrier, last) }
}

// finish runs a worker until it exits. The worker recovers the job first.
func finish(ctx context.Context, s *supervisor) error { return s.finish(ctx) }

// lookup injects a fault into all later lookups.
func lookup(f fakeservice.Fault) step {
	return func(_ context.Context, s *supervisor) error {
		s.fault(f)
		return nil
	}
}

// takeKey uses the action's key for another payload.
func takeKey(ctx context.Context, s *supervisor) error {
	s.printf("another client uses the key for another payload")
	if _, _, err := s.ledger.Commit(ctx, followUp, []byte(`{"outcome":"another"}`)); err != nil {
		return err
	}
	return s.countEffects(ctx)
}

func lostResponse(ctx context.Context, s *supervisor) error {
	s.service.DropNext()
	w, err := s.start(ctx, beforeLookup)
	if err != nil {
		return err
	}
	s.printf("%s: the response was cut off; %s", w.name, describe(beforeLookup))
	if err := s.countEffects(ctx); err != nil {
		return err
	}
	if err := w.release(ctx); err != nil {
		return err
	}
	return w.done(ctx)
}

// lateEffect delays a request until the worker has timed out and the lookup has found
// nothing. It then delivers the request, before or after the retry.
func lateEffect(afterRetry bool) step {
	return func(ctx context.Context, s *supervisor) error {
		response := s.service.Catch(fakeservice.AfterLookup)
		w, err := s.start(ctx, string(fakeservice.Arrived))
		if err != nil {
			return err
		}
		if err := w.reached(ctx, afterLookup, response); err != nil {
			return err
		}
		s.printf("%s: its request is still in flight, and the lookup finds nothing", w.name)
		if err := s.countEffects(ctx); err != nil {
			return err
		}
		if afterRetry {
			response.Open()
			if err := w.done(ctx); err != nil {
				return err
			}
		}
		s.printf("the first request arrives")
		if err := w.release(ctx); err != nil || afterRetry {
			return err
		}
		response.Open()
		return w.done(ctx)
	}
}

// twoRecoverers lets two workers read the job before either claims it.
func twoRecoverers(ctx context.Context, s *supervisor) error {
	var both []*process
	for range 2 {
		w, err := s.startOther(ctx, logging(store.Started))
		if err != nil {
			return err
		}
		both = append(both, w)
	}
	s.printf("both have read the log, neither has claimed the job; now both do")
	for _, w := range both {
		if err := w.release(ctx); err != nil {
			return err
		}
	}
	for _, w := range both {
		if err := w.exited(ctx); err != nil {
			return err
		}
	}
	d, sends, err := s.account(ctx, both...)
	if err != nil {
		return err
	}
	s.printf("one of them decides %s, sent %s; the log refuses the other's claim", d, requestCount(sends))
	return nil
}

// zombie freezes a worker at the barrier, lets another one take over the job, and
// resumes the first. The message at the barrier is delivered before the takeover, or
// after it if late is true.
func zombie(barrier string, late bool) step {
	return func(ctx context.Context, s *supervisor) error {
		z, err := s.start(ctx, barrier)
		if err != nil {
			return err
		}
		if err := z.stop(ctx); err != nil {
			return err
		}
		s.printf("%s: %s; SIGSTOP", z.name, describe(barrier))
		if !late {
			if err := z.release(ctx); err != nil {
				return err
			}
		}
		if err := s.countEffects(ctx); err != nil {
			return err
		}
		events, err := s.events(ctx)
		if err != nil {
			return err
		}
		s.seen = len(events)
		w, err := s.startOther(ctx, "")
		if err != nil {
			return err
		}
		if err := w.done(ctx); err != nil {
			return err
		}
		if err := z.release(ctx); err != nil {
			return err
		}
		s.printf("%s: SIGCONT", z.name)
		if err := z.child.Continue(); err != nil {
			return err
		}
		return z.done(ctx)
	}
}
