package flussstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
			if x.Worker != "" && (x.State == store.Active || x.State == store.Held) {
				b.setEntry(j, j.entry, true)
			}
		}
	}

	b.parsedSize = parsedSize
	return readErr
}

// refreshAll brings the index of every bucket up to date.
func (s *Store) refreshAll(ctx context.Context) error {
	if err := s.usable(ctx); err != nil {
		return err
	}
	return s.eachBucket(func(b *bucket) error {
		_, err := s.pollToAnswer(ctx, b)
		return errors.Join(err, s.reindex(ctx, b))
	})
}

// indexedLocked is an iterator over the jobs in the index.
func (s *Store) indexedLocked(yield func(*job) bool) {
	for _, b := range s.buckets {
		for _, j := range b.open {
			if j.entry.Job != "" && !yield(j) {
				return
			}
		}
	}
}

// pageLocked returns the first entries that match a filter, in the order of List.
func (s *Store) pageLocked(f store.Filter) (page []*store.Entry) {
	limit := cmp.Or(max(f.Limit, 0), 100)
	order := func(a, b *store.Entry) int {
		return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Job, b.Job))
	}

	// Sorting all matches would hold the lock for too long, so keep at most two pages of them.
	var last *store.Entry // of the best page so far
	for j := range s.indexedLocked {
		if !f.Match(&j.entry) || (last != nil && order(&j.entry, last) > 0) {
			continue
		}

		page = append(page, &j.entry)
		if len(page)/2 == limit {
			slices.SortFunc(page, order)
			page = page[:limit]
			last = page[limit-1]
		}
	}

	slices.SortFunc(page, order)
	return page[:min(len(page), limit)]
}

// List implements [store.WorkerStore]. It fails if a bucket stays unreachable for Options.Timeout.
// But if Due was called within the last minute, List uses the last known state of such a bucket.
func (s *Store) List(ctx context.Context, f store.Filter) (entries []store.Entry, err error) {
	if err := s.refreshAll(ctx); err != nil {
		return nil, fmt.Errorf("list: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	now := s.clock.now() // the clock that Due uses, so that both agree on which jobs are due
	for _, e := range s.pageLocked(f) {
		entry := *e
		if !entry.Due.IsZero() {
			entry.Wait = max(entry.Due.Sub(now), 0)
		}
		entries = append(entries, entry)
	}
	return entries, nil
}

// Count implements [store.WorkerStore]. It treats an unreachable bucket as [Store.List] does.
func (s *Store) Count(ctx context.Context, f store.Filter) (groups []store.Group, err error) {
	if err := s.refreshAll(ctx); err != nil {
		return nil, fmt.Errorf("count: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	positions := map[store.Group]int{} // the position of each kind in groups
	for j := range s.indexedLocked {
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
