package engine

import (
	"context"
	"fmt"
	"sync"

	"github.com/intentlog/intentlog"
)

// jobLocks serializes the calls for each job within a process, and detects deadlocks between jobs.
// Between separate calls it only avoids conflicts that the store would otherwise detect, as it does
// between processes. Within a [Program] it also guards the journal that the run's goroutines share.
// The zero value is ready to use.
type jobLocks struct {
	open <-chan struct{} // closed when shutdown begins, which ends all waits

	mu   sync.Mutex
	held map[string]*lock
	// nested maps each waiter whose caller already holds a lock to the name that it is waiting for.
	nested map[*lock]string
}

// lock is the lock of one job. Calls with a context from [jobLocks.Lock] are nested in it.
type lock struct {
	in   *lock         // the lock that its caller holds, or nil
	free chan struct{} // closed when the lock is released
}

// lockKey is the context key for the innermost lock. The context is how a lock is passed through
// user functions to nested calls.
type lockKey struct{}

// inside reports whether l is other, or nested in it.
func (l *lock) inside(other *lock) bool {
	for ; l != nil; l = l.in {
		if l == other {
			return true
		}
	}
	return false
}

// Lock waits for the lock with the given name. The caller must use the returned context, and
// call unlock. If shutdown begins during the wait, Lock returns [intentlog.ErrClosed].
func (s *jobLocks) Lock(ctx context.Context, name string) (_ context.Context, unlock func(), err error) {
	return s.lock(ctx, name, s.open)
}

// LockPatiently is like Lock, but keeps waiting during shutdown. Cleanup code uses it.
func (s *jobLocks) LockPatiently(ctx context.Context, name string) (_ context.Context, unlock func(), err error) {
	return s.lock(ctx, name, nil)
}

func (s *jobLocks) lock(ctx context.Context, name string, open <-chan struct{}) (_ context.Context, unlock func(), err error) {
	outer, _ := ctx.Value(lockKey{}).(*lock)
	own := &lock{in: outer, free: make(chan struct{})}
	for {
		s.mu.Lock()
		other := s.held[name]
		if other == nil {
			if s.held == nil {
				s.held = map[string]*lock{}
				s.nested = map[*lock]string{}
			}
			s.held[name] = own
			s.mu.Unlock()
			return context.WithValue(ctx, lockKey{}, own), func() { s.unlock(name, own) }, nil
		}

		if outer != nil {
			if s.waitsFor(other, outer, map[*lock]bool{}) {
				s.mu.Unlock()
				return ctx, nil, fmt.Errorf("job %q: %w; don't nest Worker.Job calls for the same job, or for two jobs in opposite orders", name, intentlog.ErrJobCycle)
			}
			s.nested[own] = name
		}

		s.mu.Unlock()
		select {
		case <-other.free:
		case <-ctx.Done():
			err = ctx.Err()
		case <-open:
			err = intentlog.ErrClosed
		}

		if outer != nil {
			s.mu.Lock()
			delete(s.nested, own)
			s.mu.Unlock()
		}
		if err != nil {
			return ctx, nil, err
		}
	}
}

// waitsFor reports whether held can't be released until mine is, in which case waiting for it would
// deadlock. It follows the chain of waiters, and seen keeps it from looping.
func (s *jobLocks) waitsFor(held, mine *lock, seen map[*lock]bool) bool {
	if held == nil || seen[held] {
		return false
	}

	seen[held] = true
	if mine.inside(held) {
		return true
	}

	for waiting, name := range s.nested {
		if waiting.in.inside(held) && s.waitsFor(s.held[name], mine, seen) {
			return true
		}
	}
	return false
}

func (s *jobLocks) unlock(name string, l *lock) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.held, name)
	close(l.free)
}

// Held reports whether the lock is held.
func (s *jobLocks) Held(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[name] != nil
}

// runLock returns the name of the lock that a run holds from Begin to End. It differs from the
// job's own lock, which is held for one step at a time, and it isn't a valid job ID.
func runLock(job string) string { return "code of " + job }
