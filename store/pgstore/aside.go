package pgstore

import (
	"context"

	"github.com/intentlog/intentlog/store"
)

// A user's transaction that enqueues an intent locks the job until it ends. Appends to
// such a job use a separate connection and fail at once if it is still locked, so that
// they don't delay other jobs.

// isLocked reports whether a statement timed out on a lock. It then stored nothing.
func isLocked(err error) bool {
	return hasCode(err, "55P03")
}

// doAside is like do, for a job that was locked.
func (s *Store) doAside(ctx context.Context, p *pending) (nowMS int64, err error) {
	s.queue.mu.Lock()
	if s.closed.Load() {
		s.queue.mu.Unlock()
		return 0, store.ErrClosed
	}
	s.busy.Add(1)
	s.queue.mu.Unlock()
	defer s.busy.Done()
	ctx, cancel := context.WithTimeout(ctx, s.idleTimeout)
	defer cancel()
	p.impatient = true
	s.commit(ctx, s.aside, []*pending{p})
	if !isLocked(p.err) {
		s.locked.Delete(p.job)
	}
	return p.nowMS, p.err
}
