package flussstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Due implements [store.WorkerStore]. Leases are local to the process, so several workers may get
// the same job, and each of them polls every pending action. To make that rarer, a store that has
// heard of other workers returns jobs that fell due at about the same time in an order of its own.
// Another worker's job becomes due at most lease after its last event.
//
// At startup, Due returns none of a bucket's jobs until it has read that bucket in the background.
// An unreachable bucket doesn't block the others. A bucket that only other workers use is read once
// per lease for each queue, and Due returns its jobs only right after that read, since most of them
// will have ended before the next.
func (s *Store) Due(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error) {
	if err := s.usable(ctx); err != nil {
		return nil, fmt.Errorf("due: %w", err)
	}

	isIncluded := make([]bool, len(s.buckets))
	startErr := s.eachBucket(func(b *bucket) error {
		isReady, err := s.startForDue(ctx, b)
		if !isReady {
			return err
		}
		leftToOthers := s.pollForDue(ctx, b, queue, lease)
		isIncluded[b.id] = !leftToOthers

		ctx, cancel := context.WithTimeout(ctx, pollTimeout)
		defer cancel()
		s.note(ctx, &s.failures.indexing, b, s.reindex(ctx, b))
		return nil
	})

	s.mu.Lock()
	defer s.mu.Unlock()
	if startErr != nil && !slices.ContainsFunc(s.buckets, func(b *bucket) bool { return b.readyForDue }) {
		return nil, fmt.Errorf("due: %w", cmp.Or(s.usable(ctx), startErr))
	}

	s.lease = lease
	s.lastDue = time.Now()
	q := dueQuery{queue: queue, limit: limit, lease: lease, room: room, now: s.clock.now()}
	if slices.ContainsFunc(s.buckets, s.hasOtherWorkerLocked) {
		q.order = dueOrder{shuffles: true, seed: s.seed}
	}

	var candidates []slot
	for _, b := range s.buckets {
		if isIncluded[b.id] {
			candidates = append(candidates, b.firstDue(q)...)
		}
	}
	return s.leaseLocked(q, candidates), nil
}

// leaseLocked leases the first of the buckets' candidates for which the query has room.
func (s *Store) leaseLocked(q dueQuery, candidates []slot) (entries []store.Entry) {
	slices.SortFunc(candidates, slot.compare)

	taken := map[string]int{} // by target
	for _, candidate := range candidates {
		j := candidate.job
		if len(entries) < q.limit && taken[j.entry.Target] < q.roomFor(j.entry.Target) {
			taken[j.entry.Target]++
			s.bucketOf(j.name()).setWait(j, q.now, q.lease)
			entries = append(entries, j.entry)
		}
	}
	return entries
}

// startForDue reports whether Due can use a bucket. If it can't yet, the error is that of the last
// attempt to read the bucket, or nil while the first attempt is still running.
//
// That read takes seconds if there is a large backlog, and lasts until the store's timeout if the
// bucket is unreachable. So it runs in the background, and calls wait only for its first moments.
func (s *Store) startForDue(ctx context.Context, b *bucket) (isReady bool, err error) {
	s.mu.Lock()
	if !b.readyForDue && b.starting == nil && b.unreachable.recent() == nil {
		wait, endWait := context.WithTimeout(s.background, pollTimeout)
		b.starting = wait.Done()
		s.startLocked(func() {
			defer endWait()
			s.readForDue(s.background, b)
		})
	}
	starting := b.starting
	s.mu.Unlock()

	if starting != nil {
		select {
		case <-starting:
		case <-ctx.Done():
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return b.readyForDue, cmp.Or(s.usable(ctx), b.unreachable.err)
}

// readForDue reads and indexes a bucket. It appends a barrier, because Due needs the bucket's
// current time, and older records give only a lower bound.
func (s *Store) readForDue(ctx context.Context, b *bucket) {
	_, err := s.barrier(ctx, b)
	s.note(ctx, &s.failures.barriers, b, err)
	if err == nil {
		s.note(ctx, &s.failures.indexing, b, s.reindex(ctx, b))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	b.starting = nil
	b.readyForDue = err == nil
	b.unreachable = failure{err, time.Now()}
}

// pollForDue reads the new records of a bucket, unless it is unreachable or left to others.
func (s *Store) pollForDue(ctx context.Context, b *bucket, queue store.Queue, lease time.Duration) (leftToOthers bool) {
	deadline := time.Now().Add(pollTimeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	s.mu.Lock()
	before := b.next
	polledAt := b.polledAt[queue]
	unreachable := b.unreachable.recent()
	s.mu.Unlock()

	if unreachable != nil {
		return false
	}
	if time.Since(polledAt) < lease && s.isLeftToOthers(ctx, b) {
		return true
	}

	err := s.poll(ctx, b)
	if !time.Now().Before(deadline) { // poll hides its own timeout, which may fire just before that of ctx.
		err = cmp.Or(err, context.DeadlineExceeded)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
		b.polledAt[queue] = time.Now()
		b.unreachable = failure{}
	case b.next == before:
		b.unreachable = failure{err, time.Now()}
	}
	return false
}

const (
	unusedAfter = time.Minute // a bucket is unused after this long without a Load or Append
	busyRecords = 1000        // this many new records show that another worker is using a bucket
)

// isLeftToOthers reports whether another worker uses a bucket and this one doesn't.
func (s *Store) isLeftToOthers(ctx context.Context, b *bucket) bool {
	s.mu.Lock()
	unused := b.caughtUp && time.Since(b.usedAt) > unusedAfter
	next := b.next
	namedAt := b.namedAt
	lease := s.lease
	s.mu.Unlock()
	switch {
	case !unused:
		return false
	case !namedAt.IsZero():
		return time.Since(namedAt) < lease
	}
	// A worker may have begun to use the bucket since its last heartbeat.
	end, err := s.endOf(ctx, b, pollTimeout)
	return err == nil && end > next+busyRecords
}

// keepsSchedule is the KeepsSchedule of [storeadmin.Extras]. Worker.Run calls Due about once a
// second, so a long gap means that it has stopped.
func (s *Store) keepsSchedule() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.lastDue) < time.Minute
}

// Postpone implements [store.WorkerStore]. The new time is local to the process.
func (s *Store) Postpone(ctx context.Context, job string, events int32, wait time.Duration) error {
	if err := s.usable(ctx); err != nil {
		return fmt.Errorf("postpone job %q: %w", job, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.bucketOf(job)
	if j := b.open[keyOf(job)]; j != nil && j.entry.Events == events && j.Events == events {
		b.setWait(j, s.clock.now(), wait)
	}
	return nil
}
