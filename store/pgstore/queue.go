package pgstore

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Appends use group commit, because a group costs the server little more than a single append.
//
// A caller that finds no commit in progress commits its own append. Appends that arrive in the
// meantime are queued, and one goroutine commits them together. Under heavy load a second goroutine
// joins in, so that the server can work on one group while the other waits for the disk.
const (
	groupEvents = 256
	groupBytes  = 8 << 20 // a single append may exceed this

	largeGroup = 16 // number of appends beyond which it isn't worth waiting for more
	maxGather  = 10 * time.Millisecond
	maxMisses  = 10
)

// queue holds the appends that are waiting to be committed.
type queue struct {
	mu      sync.Mutex
	waiting []*pending
	running bool          // a commit is in progress or about to start; if false, nothing waits
	second  bool          // commitLarge is running
	want    int           // the queue length that gather is waiting for; zero once reached
	full    chan struct{} // closed at that length

	// Owned by commitQueue.
	misses int // recent gathers that timed out
	skip   int // groups to commit before the next gather
}

// do commits p, either directly or as part of a group, and returns its result.
func (s *Store) do(ctx context.Context, p *pending) (nowMS int64, err error) {
	if _, locked := s.locked.Load(p.job); locked {
		return s.doLocked(ctx, p)
	}
	q := &s.queue
	q.mu.Lock()
	if s.closed.Load() {
		q.mu.Unlock()
		return 0, store.ErrClosed
	}

	if !q.running {
		q.running = true
		s.busy.Add(1)
		q.mu.Unlock()
		ctx, cancel := context.WithTimeout(ctx, s.idleTimeout)
		defer cancel()

		s.commit(ctx, s.writer, []*pending{p})
		s.handOver()
		return p.nowMS, p.err
	}

	p.done = make(chan struct{})
	q.waiting = append(q.waiting, p)
	if len(q.waiting) == q.want {
		q.want = 0
		close(q.full)
	} else if len(q.waiting) > largeGroup && !q.second {
		q.second = true
		s.busy.Go(s.commitLarge)
	}
	q.mu.Unlock()

	select {
	case <-p.done:
		return p.nowMS, p.err
	case <-ctx.Done():
	}

	// The caller has given up. Withdraw the append, unless a group has already taken it.
	q.mu.Lock()
	defer q.mu.Unlock()

	if i := slices.Index(q.waiting, p); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
	return 0, ctx.Err()
}

// handOver starts a goroutine for the queued appends, if there are any.
func (s *Store) handOver() {
	q := &s.queue
	q.mu.Lock()
	defer q.mu.Unlock()

	q.running = len(q.waiting) > 0
	if q.running {
		s.busy.Go(s.commitQueue)
	}
	s.busy.Done()
}

// commitQueue commits groups until the queue is empty.
func (s *Store) commitQueue() {
	q := &s.queue
	for {
		group := q.take(1, &q.running)
		if group == nil {
			return
		}

		begun := time.Now()
		s.commitGroup(group)

		full := q.expect(len(group))
		finish(group)
		q.gather(full, min(time.Since(begun), maxGather))
	}
}

// commitLarge commits groups for as long as they are large.
func (s *Store) commitLarge() {
	q := &s.queue
	for {
		group := q.take(largeGroup, &q.second)
		if group == nil {
			return
		}

		s.commitGroup(group)
		finish(group)
	}
}

func (s *Store) commitGroup(group []*pending) {
	ctx, cancel := context.WithTimeout(context.Background(), s.idleTimeout)
	defer cancel()
	s.commit(ctx, s.writer, group)
}

func finish(group []*pending) {
	for _, p := range group {
		close(p.done)
	}
}

// expect returns a channel that is closed after n more appends, or nil if the next group
// should not wait for them.
func (q *queue) expect(n int) <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	want := min(len(q.waiting)+n, largeGroup)
	q.skip = max(q.skip-1, 0)
	if q.skip > 0 || want <= max(len(q.waiting), 1) {
		return nil
	}
	q.want = want
	q.full = make(chan struct{})
	return q.full
}

// gather waits briefly for the callers of the last group to come back with their next appends.
// Without it, busy callers would split into small alternating groups. If they don't come back in
// time, as with a slow service, gather is attempted exponentially less often.
func (q *queue) gather(full <-chan struct{}, limit time.Duration) {
	if full == nil {
		return
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()

	select {
	case <-full:
		q.misses = max(q.misses-1, 0)
	case <-timer.C:
		q.skip = 1 << q.misses
		q.misses = min(q.misses+1, maxMisses)
	}
}

// take removes the next group from the queue. A group contains each job at most once, and is sorted
// by job ID so that concurrent groups lock their rows in the same order. If fewer than least
// appends are waiting, take sets *running to false and returns nil.
func (q *queue) take(least int, running *bool) []*pending {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) < least {
		*running = false
		return nil
	}

	n := min(len(q.waiting), groupEvents)
	group := make([]*pending, 0, n)
	jobs := make(map[string]bool, n)
	events := 0
	size := 0
	q.waiting = slices.DeleteFunc(q.waiting, func(p *pending) bool {
		isFull := events >= groupEvents || (events > 0 && size+p.size > groupBytes)
		if isFull || jobs[p.job] {
			return false
		}

		jobs[p.job] = true
		events += len(p.events)
		size += p.size
		p.events = slices.Clone(p.events) // the caller may return early
		group = append(group, p)
		return true
	})
	slices.SortFunc(group, func(a, b *pending) int { return strings.Compare(a.job, b.job) })
	return group
}
