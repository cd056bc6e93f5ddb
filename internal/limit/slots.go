package limit

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
)

// slots is a semaphore that can shrink and grow again. It serves its waiters in order, and is safe
// for concurrent use.
//
// A [semaphore.Weighted] can't shrink, so the slots that shouldn't be used are acquired and kept.
type slots struct {
	all  *semaphore.Weighted
	size int

	mu         sync.Mutex
	withheld   int // slots that are kept free
	toWithhold int // slots that should be
}

func newSlots(size int) *slots {
	return &slots{all: semaphore.NewWeighted(int64(size)), size: size}
}

func (s *slots) acquire(ctx context.Context) error { return s.all.Acquire(ctx, 1) }

func (s *slots) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.withheld < s.toWithhold {
		s.withheld++
		return
	}
	s.all.Release(1)
}

// usable returns how many slots may be in use at once.
func (s *slots) usable() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size - s.toWithhold
}

// limit lets at most n of the slots be used. Those that are in use now are withheld when they are
// released.
func (s *slots) limit(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.toWithhold = max(s.size-n, 0)
	for s.withheld < s.toWithhold && s.all.TryAcquire(1) {
		s.withheld++
	}
	if s.withheld > s.toWithhold {
		s.all.Release(int64(s.withheld - s.toWithhold))
		s.withheld = s.toWithhold
	}
}
