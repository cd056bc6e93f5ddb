package flussstore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Scan implements [store.Store]. It appends a barrier to each bucket. With all, it reads the
// log from the first event of the oldest job, and needs about 100 bytes for each job of a
// bucket.
func (s *Store) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	var stopped error
	err := s.scan(ctx, all, func(h store.History, _ *job) error {
		stopped = fn(h)
		return stopped
	})
	if err != nil && stopped == nil {
		return fmt.Errorf("scan: %w", err)
	}
	return stopped
}

// snapshot is a copy of the state of a bucket.
type snapshot struct {
	now   time.Time
	next  int64
	open  []job
	ended map[key]summary
	runs  []*run
}

func (s *Store) scan(ctx context.Context, all bool, fn func(store.History, *job) error) error {
	if err := s.check(ctx); err != nil {
		return err
	}
	snapshots := make([]snapshot, len(s.followers))
	err := s.each(func(p *follower) (err error) {
		snapshots[p.bucket].now, err = s.barrier(ctx, p)
		return err
	})
	if err != nil {
		return err
	}
	s.mu.Lock()
	for i, p := range s.followers {
		snap := &snapshots[i]
		for _, j := range p.open {
			snap.open = append(snap.open, *j)
		}
		if all {
			snap.next, snap.ended, snap.runs = p.next, maps.Clone(p.ended), p.cloneRuns()
		}
	}
	s.mu.Unlock()
	for i, snap := range snapshots {
		snapshots[i] = snapshot{} // release its memory after use
		for _, j := range snap.open {
			h, err := s.history(ctx, j.records[0].JobID, &j)
			if err != nil {
				return err
			}
			if (!all || s.isOld(&j, snap.now)) && (j.over || j.stale && s.indexOf(ctx, &h).State == store.Ended) {
				continue
			}
			if err := fn(h, &j); err != nil {
				return err
			}
		}
		if err := s.scanEnded(ctx, s.followers[i], snap, fn); err != nil {
			return err
		}
	}
	return nil
}

// scanEnded reads the events of a snapshot's ended jobs from the log.
func (s *Store) scanEnded(ctx context.Context, p *follower, snap snapshot, fn func(store.History, *job) error) error {
	err := s.walk(ctx, p, snap.runs, func(k key, sum summary) bool { snap.ended[k] = sum; return true })
	from := snap.next
	for k, sum := range snap.ended {
		if j := sum.job(); s.isOld(&j, snap.now) {
			delete(snap.ended, k)
		} else {
			from = min(from, j.at[0])
		}
	}
	if err != nil || len(snap.ended) == 0 {
		return err
	}
	partial := map[key][]store.Record{}
	err = s.t.read(ctx, p.bucket, from, snap.next, func(batch []record) error {
		for i := range batch {
			r, k := &batch[i], keyOf(batch[i].JobID)
			j := snap.ended[k].job()
			if _, counts := slices.BinarySearch(j.at, r.offset); !counts {
				continue
			}
			detach(&r.Event)
			if partial[k] = appendRecord(partial[k], r.Record); r.offset < j.lastOffset() {
				continue
			}
			h := store.History{Job: r.JobID, Head: store.Head{Events: j.Events, Last: r.EventID}, Records: partial[k], Now: s.now(p)}
			delete(partial, k)
			delete(snap.ended, k)
			if err := h.CheckWhole(); err != nil {
				return err
			}
			if err := fn(h, &j); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && len(snap.ended) > 0 {
		return fmt.Errorf("%w: bucket %d lacks events of %d jobs", store.ErrCorrupt, p.bucket, len(snap.ended))
	}
	return err
}
