package flussstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/store"
)

// indexOf returns the index entry of a job whose history is h. If the entry can't be derived,
// indexOf makes the job due immediately, so that a worker loads it and reports the error.
func (s *Store) indexOf(ctx context.Context, j *job, h *store.History) store.Index {
	switch {
	case j.hasEnded():
		return store.Index{State: store.Ended}
	case !j.stale:
		return j.entry.Index
	}
	x, err := s.indexer(h)
	if err != nil {
		s.logger.WarnContext(ctx, "could not derive a job's state; making it due now", "job", h.Job, "error", err)
		return store.Index{}
	}
	return x
}

// reindex derives the index entries of the jobs to which other stores have appended.
func (s *Store) reindex(ctx context.Context, b *bucket) (readErr error) {
	if err := b.indexing.lock(ctx); err != nil {
		return err
	}
	defer b.indexing.unlock()
	s.mu.Lock()
	defer s.mu.Unlock()

	stale := b.stale
	b.stale = nil
	b.staleSize = 0
	parsedSize := 0
	for _, j := range stale {
		k := keyOf(j.name())
		if !j.stale || b.open[k] != j {
			continue
		}
		if readErr != nil && len(j.records) < len(j.offsets) { // don't wait for the log again
			b.stale = append(b.stale, j)
			continue
		}

		// Reading the history may need a request, so work on a copy without holding the lock.
		known := *j
		s.mu.Unlock()
		var x store.Index
		h, err := s.history(ctx, known.name(), &known)
		if err == nil {
			x = s.indexOf(ctx, &known, &h)
		} else if errors.Is(err, store.ErrCorrupt) { // this must not keep other jobs from being listed
			s.logger.ErrorContext(ctx, "job is damaged; inspect it with intentctl trace", "job", h.Job, "error", err)
			err = nil
		}
		if x.State != store.Ended { // an ended job won't be parsed again
			parsedSize += sizeOf(h.Records...)
		}

		s.mu.Lock()
		readErr = cmp.Or(readErr, err)
		switch {
		case b.open[k] != j: // it was deleted, or a checkpoint has replaced it
		case !j.stale: // this store has appended to it meanwhile
		case err != nil || j.Events != known.Events:
			b.stale = append(b.stale, j)
		default:
			b.setIndex(k, j, x, time.UnixMilli(j.lastMS))
			j.needsLease = x.Worker != "" && (x.State == store.Active || x.State == store.Held)
		}
	}

	b.parsedSize = parsedSize
	return readErr
}

// refresh brings the index of a bucket up to date.
func (s *Store) refresh(ctx context.Context, b *bucket) error {
	return errors.Join(s.poll(ctx, b), s.reindex(ctx, b))
}

func (s *Store) refreshAll(ctx context.Context) error {
	if err := s.usable(ctx); err != nil {
		return err
	}
	return s.eachBucket(func(b *bucket) error { return s.refresh(ctx, b) })
}

// indexedLocked is an iterator over the jobs in the index.
func (s *Store) indexedLocked(yield func(*bucket, *job) bool) {
	for _, b := range s.buckets {
		for _, j := range b.open {
			if j.entry.Job != "" && !yield(b, j) {
				return
			}
		}
	}
}

// insertSorted inserts an entry into a sorted page, and truncates the page to limit entries.
func insertSorted(page []*store.Entry, e *store.Entry, limit int, order func(a, b *store.Entry) int) []*store.Entry {
	if limit > 0 && len(page) == limit && order(e, page[limit-1]) > 0 {
		return page // This is the usual case in a long backlog.
	}

	if i, _ := slices.BinarySearchFunc(page, e, order); i < limit {
		page = slices.Insert(page, i, e)
	}
	return page[:min(len(page), max(limit, 0))]
}

// List implements [store.WorkerStore].
func (s *Store) List(ctx context.Context, f store.Filter) (entries []store.Entry, err error) {
	if err := s.refreshAll(ctx); err != nil {
		return nil, fmt.Errorf("list: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	var page []*store.Entry
	for _, j := range s.indexedLocked {
		if f.Match(&j.entry) {
			page = insertSorted(page, &j.entry, cmp.Or(f.Limit, 100), func(a, b *store.Entry) int {
				return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Job, b.Job))
			})
		}
	}

	now := s.clock.now() // the clock that Due uses, so that both agree on which jobs are due
	for _, e := range page {
		entry := *e
		if !entry.Due.IsZero() {
			entry.Wait = max(entry.Due.Sub(now), 0)
		}
		entries = append(entries, entry)
	}
	return entries, nil
}

// Count implements [store.WorkerStore].
func (s *Store) Count(ctx context.Context, f store.Filter) (groups []store.Group, err error) {
	if err := s.refreshAll(ctx); err != nil {
		return nil, fmt.Errorf("count: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	positions := map[store.Group]int{} // the position of each kind in groups
	for _, j := range s.indexedLocked {
		e := &j.entry
		if !f.Match(e) {
			continue
		}
		kind := store.Group{State: e.State, Target: e.Target, Reason: e.Reason, Manual: e.Due.IsZero()}
		if _, known := positions[kind]; !known {
			positions[kind] = len(groups)
			groups = append(groups, kind)
		}
		g := &groups[positions[kind]]
		g.Jobs++
		if g.Jobs == 1 || e.Since.Before(g.Oldest) {
			g.Oldest = e.Since
		}
	}
	slices.SortFunc(groups, func(a, b store.Group) int { return a.Oldest.Compare(b.Oldest) })
	return groups, nil
}

// Due implements [store.WorkerStore]. Leases are local to the process, so several workers may get the
// same job, and each of them polls every pending action. To make that rarer, a store that has heard of other workers
// returns jobs that fell due within five seconds of each other in an order of its own. Another worker's job
// becomes due at most lease after its last event.
//
// An unreachable bucket doesn't block the others. A bucket that only other workers use is read once
// per lease for each queue, and Due returns its jobs only right after that read, since most of them will have
// ended before the next.
func (s *Store) Due(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) (entries []store.Entry, err error) {
	if err := s.usable(ctx); err != nil {
		return nil, fmt.Errorf("due: %w", err)
	}
	leftToOthers := make([]bool, len(s.buckets))
	pollErr := s.eachBucket(func(b *bucket) (err error) {
		leftToOthers[b.id], err = s.pollForDue(ctx, b, queue, lease)
		ctx, cancel := context.WithTimeout(ctx, pollTimeout)
		defer cancel()
		indexErr := s.reindex(ctx, b)
		s.note(ctx, &s.failures.indexing, b, indexErr)
		return errors.Join(err, indexErr)
	})

	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(s.buckets, (*bucket).hasReadClock) {
		return nil, fmt.Errorf("due: %w", cmp.Or(s.usable(ctx), pollErr))
	}

	s.lease = lease
	s.lastDue = time.Now()
	now := s.clock.now()
	order := s.dueOrderLocked()
	firsts := map[string][]*store.Entry{} // by target
	for b, j := range s.indexedLocked {
		e := &j.entry
		if e.Queue() != queue || e.Due.IsZero() || !b.hasReadClock() || leftToOthers[b.id] {
			continue
		}
		if j.needsLease && e.Wait > lease {
			e.Wait = lease
			e.Due = dueAfter(time.UnixMilli(j.lastMS), lease)
		}
		j.needsLease = false

		most, isLimited := room[e.Target]
		if !isLimited {
			most = limit
		}
		if most > 0 && !e.Due.After(now) {
			firsts[e.Target] = insertSorted(firsts[e.Target], e, most, order)
		}
	}

	var page []*store.Entry
	for _, ofTarget := range firsts {
		for _, e := range ofTarget {
			page = insertSorted(page, e, limit, order)
		}
	}

	for _, e := range page {
		e.Wait = lease
		e.Due = dueAfter(now, lease)
		entries = append(entries, *e)
	}
	return entries, nil
}

// dueOrderLocked returns the order in which Due picks jobs.
//
// If all workers picked the oldest, they would prepare the same requests, including a health check for each, and all
// but one would then lose the claim. So beside other workers, each store delays each job by its own random amount.
func (s *Store) dueOrderLocked() func(a, b *store.Entry) int {
	const maxShift = 5 * time.Second
	if !slices.ContainsFunc(s.buckets, s.hasOtherWorkerLocked) {
		return func(a, b *store.Entry) int { return a.Due.Compare(b.Due) }
	}

	shifted := func(e *store.Entry) time.Time {
		return e.Due.Add(time.Duration(maphash.String(s.seed, e.Job) % uint64(maxShift)))
	}
	return func(a, b *store.Entry) int { return shifted(a).Compare(shifted(b)) }
}

// hasReadClock reports whether the store has read the bucket's current time, rather than just a
// lower bound. It learns the time by appending a row and reading it back.
func (b *bucket) hasReadClock() bool { return !b.readBack.sentAt.IsZero() }

// pollForDue reads the new records of a bucket, unless it is unreachable or left to others.
func (s *Store) pollForDue(ctx context.Context, b *bucket, queue store.Queue, lease time.Duration) (leftToOthers bool, err error) {
	deadline := time.Now().Add(pollTimeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	s.mu.Lock()
	before := b.next
	polledAt := b.polledAt[queue]
	hasReadClock := b.hasReadClock()
	unreachable := b.unreachable.recent()
	s.mu.Unlock()

	switch {
	case unreachable != nil:
		return false, unreachable
	case !hasReadClock:
		_, err = s.barrier(ctx, b)
		s.note(ctx, &s.failures.barriers, b, err)
	case time.Since(polledAt) < lease && s.isLeftToOthers(ctx, b):
		return true, nil
	default:
		err = s.poll(ctx, b)
		if !time.Now().Before(deadline) { // poll hides its own timeout, which may fire just before that of ctx.
			err = cmp.Or(err, context.DeadlineExceeded)
		}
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
	return false, err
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

// Postpone implements [store.WorkerStore]. The new time is local to the process.
func (s *Store) Postpone(ctx context.Context, job string, events int32, wait time.Duration) error {
	if err := s.usable(ctx); err != nil {
		return fmt.Errorf("postpone job %q: %w", job, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if j := s.bucketOf(job).open[keyOf(job)]; j != nil && j.entry.Events == events && j.Events == events {
		j.entry.Wait = wait
		j.entry.Due = dueAfter(s.clock.now(), wait)
		j.needsLease = false
	}
	return nil
}
