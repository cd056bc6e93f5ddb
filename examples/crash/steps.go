package main

import (
	"context"
	"fmt"

	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/internal/test/proctest"
)

// A step is one part of a case's scenario.
type step func(context.Context, *supervisor) error

// killWorker starts a worker and kills it at the given moment. To prove that it died where the case
// says, the step then checks the type of the last event in the log.
func killWorker(at moment, wantLastEvent string) step {
	return func(ctx context.Context, s *supervisor) error {
		worker, err := s.start(ctx, at)
		if err != nil {
			return err
		}
		if err := worker.kill(ctx); err != nil {
			return err
		}
		s.say("%s is killed %s", worker.name, at.description)
		if _, _, err := s.observe(ctx, worker); err != nil {
			return err
		}

		events, err := s.noteInterruption(ctx)
		if err != nil {
			return err
		}
		if len(events) == 0 || events[len(events)-1].Type != wantLastEvent {
			return fmt.Errorf("the log should end with %s, but contains [%s]", wantLastEvent, eventTypes(events))
		}
		s.say("the last event in the log is %s", wantLastEvent)
		return nil
	}
}

// runWorkerToEnd starts a worker and waits for it to exit. If an earlier worker left the job
// unfinished, this one recovers it.
func runWorkerToEnd(ctx context.Context, s *supervisor) error {
	worker, err := s.start(ctx, never)
	if err != nil {
		return err
	}
	return s.awaitDecision(ctx, worker)
}

// breakLookup injects a fault into all later receipt lookups. response describes what they return.
func breakLookup(fault fakeservice.Fault, response string) step {
	return func(_ context.Context, s *supervisor) error {
		s.service.SetFault(fault)
		s.say("the lookup now returns %s", response)
		return nil
	}
}

// repairLookup undoes breakLookup.
func repairLookup(_ context.Context, s *supervisor) error {
	s.service.SetFault(fakeservice.Healthy)
	s.say("the lookup works again")
	return nil
}

// useKeyForAnotherBody creates a different follow-up under the key that the worker is going to use.
func useKeyForAnotherBody(ctx context.Context, s *supervisor) error {
	if _, _, err := s.ledger.Commit(ctx, followUpKey, []byte(`{"outcome":"another"}`)); err != nil {
		return err
	}
	s.say("another client creates a different follow-up with the same key")
	return s.noteEffects(ctx)
}

// loseResponse closes the connection after the service has created the follow-up. The worker stays
// alive, and has to find out what happened.
func loseResponse(ctx context.Context, s *supervisor) error {
	s.service.DropNext()
	worker, err := s.start(ctx, startingLookup)
	if err != nil {
		return err
	}
	s.say("%s loses its connection, and asks for the receipt", worker.name)
	if err := s.noteEffects(ctx); err != nil {
		return err
	}

	if err := worker.release(ctx); err != nil {
		return err
	}
	return s.awaitDecision(ctx, worker)
}

// deliverBeforeRetry delivers a delayed request right after the service has answered that it has no
// receipt. That answer is out of date by the time the worker acts on it.
func deliverBeforeRetry(ctx context.Context, s *supervisor) error {
	worker, lookupResponse, err := delayRequest(ctx, s)
	if err != nil {
		return err
	}

	s.say("the delayed request reaches the service")
	if err := worker.release(ctx); err != nil {
		return err
	}

	lookupResponse.Open()
	return s.awaitDecision(ctx, worker)
}

// deliverAfterRetry delivers a delayed request after its retry has succeeded.
func deliverAfterRetry(ctx context.Context, s *supervisor) error {
	worker, lookupResponse, err := delayRequest(ctx, s)
	if err != nil {
		return err
	}

	lookupResponse.Open()
	if err := s.awaitDecision(ctx, worker); err != nil {
		return err
	}

	s.say("the delayed request reaches the service")
	return worker.release(ctx)
}

// delayRequest starts a worker and blocks its request until the worker has timed out and asked for
// the receipt. Releasing the worker delivers the request, and opening the returned barrier delivers
// the lookup's response.
func delayRequest(ctx context.Context, s *supervisor) (*process, *proctest.Barrier, error) {
	lookupResponse := s.service.Catch(fakeservice.AfterLookup)
	worker, err := s.start(ctx, requestInFlight)
	if err != nil {
		return nil, nil, err
	}
	if err := worker.child.Reached(ctx, lookupResponse); err != nil {
		return nil, nil, fmt.Errorf("wait for %s to ask for the receipt: %w", worker.name, err)
	}

	s.say("%s times out, and the service has no receipt yet", worker.name)
	return worker, lookupResponse, s.noteEffects(ctx)
}

// raceTwoWorkers lets two workers read the job before either of them claims it.
func raceTwoWorkers(ctx context.Context, s *supervisor) error {
	var workers []*process
	for range 2 {
		worker, err := s.startRival(ctx, beforeClaiming)
		if err != nil {
			return err
		}
		workers = append(workers, worker)
	}
	s.say("%s and %s both read the log, and then both try to claim the job", workers[0].name, workers[1].name)

	for _, worker := range workers {
		if err := worker.release(ctx); err != nil {
			return err
		}
	}
	return s.awaitDecision(ctx, workers...)
}

// freezeWorker freezes a worker at the given moment, as a long stall of its machine would. Another
// worker takes over the job and finishes it, and then the first one wakes up.
//
// The message that is blocked at the barrier is normally delivered before the takeover. With
// deliverLate it is delivered afterward.
func freezeWorker(at moment, deliverLate bool) step {
	return func(ctx context.Context, s *supervisor) error {
		zombie, err := s.start(ctx, at)
		if err != nil {
			return err
		}
		if err := zombie.freeze(ctx); err != nil {
			return err
		}
		s.say("%s is frozen %s", zombie.name, at.description)
		if !deliverLate {
			if err := zombie.release(ctx); err != nil {
				return err
			}
		}
		if _, err := s.noteInterruption(ctx); err != nil {
			return err
		}

		rival, err := s.startRival(ctx, never)
		if err != nil {
			return err
		}
		if err := s.awaitDecision(ctx, rival); err != nil {
			return err
		}

		if err := zombie.release(ctx); err != nil {
			return err
		}
		if err := zombie.child.Continue(); err != nil {
			return err
		}
		s.say("%s wakes up", zombie.name)
		return s.awaitDecision(ctx, zombie)
	}
}
