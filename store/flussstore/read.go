package flussstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Load implements [store.Store]. It appends a barrier.
func (s *Store) Load(ctx context.Context, job string) (store.History, error) {
	h, err := s.load(ctx, job)
	if err != nil {
		return store.History{}, fmt.Errorf("load job %q: %w", job, err)
	}
	return h, nil
}

func (s *Store) load(ctx context.Context, name string) (h store.History, err error) {
	if err := s.check(ctx); err != nil {
		return h, err
	}
	if err := s.use(ctx, s.follower(name)); err != nil {
		return h, err
	}
	j, now, err := s.current(ctx, name)
	if err != nil {
		return h, err
	}
	h, err = s.history(ctx, name, &j)
	h.Now = now
	return h, err
}

// current returns the state of a job after a barrier, and the barrier's commit time. It first
// deletes the job if it has expired.
func (s *Store) current(ctx context.Context, name string) (j job, now time.Time, err error) {
	p := s.follower(name)
	if now, err = s.barrier(ctx, p); err != nil {
		return j, now, err
	}
	if j, err = s.find(ctx, name); err != nil {
		return j, now, err
	}
	if expired, err := s.hasExpired(ctx, name, &j, now); !expired {
		return j, now, err
	}
	if err := s.writeDeletion(ctx, p, []tombstone{{keyOf(name), j.lastOffset()}}); err != nil {
		return j, now, err
	}
	j, err = s.find(ctx, name)
	return j, now, err
}

// View implements [store.Store]. While the job's bucket is unreachable, it returns the last
// known history.
func (s *Store) View(ctx context.Context, job string) (store.History, error) {
	h, err := s.view(ctx, job)
	if err != nil {
		return store.History{}, fmt.Errorf("view job %q: %w", job, err)
	}
	return h, nil
}

func (s *Store) view(ctx context.Context, name string) (h store.History, err error) {
	if err := s.check(ctx); err != nil {
		return h, err
	}
	if err := s.poll(ctx, s.follower(name)); err != nil {
		return h, err
	}
	j, err := s.find(ctx, name)
	if err != nil {
		return h, err
	}
	expired, err := s.hasExpired(ctx, name, &j, s.now(s.follower(name)))
	if err != nil {
		return h, err
	}
	if expired {
		j = job{lastMS: j.lastMS}
	}
	return s.history(ctx, name, &j)
}

// history returns the events of a job in the state j. It reads those that are not in memory.
func (s *Store) history(ctx context.Context, name string, j *job) (store.History, error) {
	s.mu.Lock()
	h := store.History{Job: name, Head: j.Head, Now: s.clock.now()}
	for _, p := range s.followers { // at least the job's own bucket is current
		if ms := max(p.deleted, j.lastMS); j.Events == 0 && ms > 0 && ms > h.Deleted.UnixMilli() {
			h.Deleted = time.UnixMilli(ms)
		}
	}
	s.mu.Unlock()
	h.Records = slices.Grow(h.Records, len(j.at))
	for missing := j.at[:len(j.at)-len(j.records)]; len(missing) > 0; {
		next := missing[0]
		err := s.t.read(ctx, s.follower(name).bucket, next, next+1, func(batch []record) error {
			for i := range batch {
				if r := &batch[i]; len(missing) > 0 && r.offset == missing[0] {
					detach(&r.Event)
					h.Records, missing = appendRecord(h.Records, r.Record), missing[1:]
				}
			}
			return nil
		})
		if err == nil && len(missing) > 0 && missing[0] == next {
			err = store.ErrCorrupt
		}
		if err != nil {
			return h, fmt.Errorf("event at offset %d: %w", next, err)
		}
	}
	for _, r := range j.records {
		h.Records = appendRecord(h.Records, r)
	}
	if n := len(h.Records); n > 0 {
		h.Last = h.Records[n-1].EventID
	}
	return h, h.CheckWhole()
}

// appendRecord appends a record to those of its job. The clock of a new leader may be
// behind.
func appendRecord(records []store.Record, r store.Record) []store.Record {
	if n := len(records); n > 0 {
		r.CommitMS = max(r.CommitMS, records[n-1].CommitMS)
	}
	return append(records, r)
}
