package engine

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
)

// RenamedError adds the names of both actions to [intentlog.ErrActionRenamed].
type RenamedError struct {
	Action, Other string
	status        history.Status // of Other
}

func (e *RenamedError) Error() string {
	return fmt.Sprintf("action %q: %s: %q is %s, and this run hasn't asked for it; "+
		"names must be the same in every run, so get values such as a model's tool-call IDs from worker.Compute",
		e.Action, intentlog.ErrActionRenamed, e.Other, e.status)
}

func (e *RenamedError) Unwrap() error { return intentlog.ErrActionRenamed }

// askedActions is the set of actions that one run of a job's function has asked for.
//
// A function that runs again normally asks for its recorded actions before any new one. If it
// skips one and then makes the same request under a new name, its names aren't stable: they may
// come from a model's tool-call ID, a clock or a random number. Sending that request would repeat
// the effect, under a key that the service has never seen.
type askedActions struct {
	mu      sync.Mutex
	ids     map[string]bool
	leading int // this many of the job's first actions are in ids, so that long jobs aren't rescanned
}

func (s *askedActions) add(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.ids == nil {
		s.ids = map[string]bool{}
	}
	s.ids[id] = true
}

func (s *askedActions) has(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ids[id]
}

// skipped returns the recorded actions that may have taken effect, and that the run hasn't asked
// for.
func (s *askedActions) skipped(job *history.Job) (skipped []*history.Action) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for s.leading < len(job.Actions) && s.ids[job.Actions[s.leading].ID] {
		s.leading++
	}
	for i := s.leading; i < len(job.Actions); i++ {
		if a := &job.Actions[i]; !s.ids[a.ID] && a.Status != history.Rejected {
			skipped = append(skipped, a)
		}
	}
	return skipped
}

// checkRenamed returns [intentlog.ErrActionRenamed] if the new action want equals one that the run
// has skipped. s is nil outside of a run, where equal requests are normal.
//
// The job must have no open action. One that is still open might yet be rejected, and then the
// refusal would not be permanent.
func (s *askedActions) checkRenamed(job *history.Job, svc *Service, want *Request) error {
	if s == nil {
		return nil
	}
	for _, a := range s.skipped(job) {
		if a.Target() == want.Target && svc.checkSame(a, want) == nil {
			return &RenamedError{Action: want.Action, Other: a.ID, status: a.Status}
		}
	}
	return nil
}

// awaitOther returns nil if the run disproves a refusal within a few seconds, by asking for the
// other action too. A function may make two equal requests in parallel, and its goroutines needn't
// get to them in the same order as in the last run.
func (p *Program) awaitOther(ctx context.Context, refusal *RenamedError) error {
	const patience, interval = 3 * time.Second, 10 * time.Millisecond
	for begun := time.Now(); !p.asked.has(refusal.Other); {
		if time.Since(begun) >= patience {
			return refusal
		}
		if err := p.j.engine.sleep(ctx, interval, nil); err != nil {
			return actionError(refusal.Action, err)
		}
	}
	return nil
}
