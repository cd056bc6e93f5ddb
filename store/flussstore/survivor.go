package flussstore

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"github.com/intentlog/intentlog/store"
)

// lastSurvivor is the LastSurvivor of [storeadmin.Extras].
//
// Each bucket loses events by itself, and maybe unnoticed. One that is intact up to a later time
// says nothing about the others, so the earliest of their times counts.
func (s *Store) lastSurvivor(ctx context.Context, counts func(*store.Record) bool) (ms int64, err error) {
	if err := s.usable(ctx); err != nil {
		return 0, err
	}

	times := make([]int64, len(s.buckets))
	err = s.eachBucket(func(b *bucket) (err error) {
		times[b.id], err = s.lastSurvivorIn(ctx, b, counts)
		if err != nil {
			return fmt.Errorf("bucket %d: %w", b.id, err)
		}
		return nil
	})
	return slices.Min(times), err
}

// lastSurvivorIn returns the commit time of a bucket's last event that counts accepts, or else that
// of its beginning. It returns 0 if the bucket has neither.
//
// Processes that don't know of a loss keep appending until it is recorded, and their events say
// nothing about the gap before them. So an event doesn't qualify unless it is as old as what the
// loss's reporter had seen.
func (s *Store) lastSurvivorIn(ctx context.Context, b *bucket, counts func(*store.Record) bool) (ms int64, err error) {
	if err := s.followToEnd(ctx, b, s.timeout); err != nil {
		return 0, err
	}
	s.mu.Lock()
	end := b.next
	lostMS := b.marks.LostMS
	s.mu.Unlock()

	latestMS := int64(math.MaxInt64)
	if lostMS > 0 { // An append that was under way can land after the report.
		latestMS = lostMS - 1
	}

	err = s.readBackward(ctx, b, end, func(r *logRecord) (more bool) {
		var report lossReport
		if r.JobID == "" && r.Type == lostType && json.Unmarshal([]byte(r.Detail), &report) == nil {
			latestMS = min(latestMS, report.SeenMS)
		}

		isBeginning := r.offset == 0 && (r.Type == begunType || r.Type == restoredType)
		if r.CommitMS <= latestMS && (isBeginning || counts(&r.Record)) {
			ms = r.CommitMS
		}
		return ms == 0
	})
	return ms, err
}

// readBackward calls fn with a bucket's records before the offset end, the latest first, until fn
// returns false. It reads little more than that, because older segments may be out of reach.
func (s *Store) readBackward(ctx context.Context, b *bucket, end int64, fn func(*logRecord) (more bool)) error {
	start, err := s.log.Start(ctx, b.id)
	if err != nil {
		return storeError(err)
	}

	for size := int64(8); end > start; size = min(2*size, 1024) {
		from := max(end-size, start)
		var records []logRecord
		err := s.read(ctx, b, from, end, func(batch []logRecord) error {
			records = append(records, batch...)
			return nil
		})
		if err != nil {
			return err
		}

		for _, r := range slices.Backward(records) {
			if r.offset < end && !fn(&r) {
				return nil
			}
		}
		end = from
	}
	return nil
}
