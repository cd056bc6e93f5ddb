package pgstore

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Group commit: a group costs little more than one append. A caller that finds no commit in
// progress commits by itself. Appends that arrive meanwhile are queued, and one goroutine
// commits them together. A second one joins it while there are enough for two large groups,
// so that the server works while the other group waits for the disk.
const (
	groupEvents = 256
	groupBytes  = 8 << 20 // unless one append has more

	largeGroup = 16 // appends; more aren't worth a wait
	maxGather  = 10 * time.Millisecond
	maxMisses  = 10
)

// queue has the appends that wait for a commit.
type queue struct {
	mu      sync.Mutex
	waiting []*pending
	running bool          // a commit is in progress or about to start; if false, nothing waits
	second  bool          // commitLarge is running
	want    int           // length of waiting that ends the last gather; zero once reached
	full    chan struct{} // closed at that length

	// Owned by commitQueue.
	misses int // recent gathers that timed out
	skip   int // groups to commit before the next gather
}

// do appends p, or waits until another goroutine has. It returns the results in p.
func (s *Store) do(ctx context.Context, p *pending) (nowMS int64, err error) {
	if _, aside := s.locked.Load(p.job); aside {
		return s.doAside(ctx, p)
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
	if q.waiting = append(q.waiting, p); len(q.waiting) == q.want {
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
	if q.running = len(q.waiting) > 0; q.running {
		s.busy.Go(s.commitQueue)
	}
	s.busy.Done()
}

// commitQueue commits groups until the queue is empty.
func (s *Store) commitQueue() {
	q := &s.queue
	for group := q.take(1, &q.running); group != nil; group = q.take(1, &q.running) {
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
	for group := q.take(largeGroup, &q.second); group != nil; group = q.take(largeGroup, &q.second) {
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
	if q.skip = max(q.skip-1, 0); q.skip > 0 || want <= max(len(q.waiting), 1) {
		return nil
	}
	q.want, q.full = want, make(chan struct{})
	return q.full
}

// gather gives the callers of the last group a moment to return with their next appends.
// Otherwise busy callers split into small groups that take turns. If they don't return,
// as with a slow service, it is tried less and less often.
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
		q.skip, q.misses = 1<<q.misses, min(q.misses+1, maxMisses)
	}
}

// take removes a group from the queue: each job once, in the order of the job IDs, in
// which all groups lock their rows. If fewer than least appends wait, it clears the
// caller's flag and returns nil.
func (q *queue) take(least int, running *bool) []*pending {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) < least {
		*running = false
		return nil
	}
	n := min(len(q.waiting), groupEvents)
	group, jobs := make([]*pending, 0, n), make(map[string]bool, n)
	events, size := 0, 0
	q.waiting = slices.DeleteFunc(q.waiting, func(p *pending) bool {
		isFull := events >= groupEvents || events > 0 && size+p.size > groupBytes
		if isFull || jobs[p.job] {
			return false
		}
		jobs[p.job], events, size = true, events+len(p.events), size+p.size
		p.events = slices.Clone(p.events) // the caller may return early
		group = append(group, p)
		return true
	})
	slices.SortFunc(group, func(a, b *pending) int { return strings.Compare(a.job, b.job) })
	return group
}
