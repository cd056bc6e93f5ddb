package flussstore

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog/store"
)

// deletionType is the type of the rows that delete jobs. Such a row has no job, and its detail
// is a list of tombstones. A tombstone has no effect if its job has a later event. So all
// readers agree on the result, even if the row arrives late.
const deletionType = "DELETED"

// maxDeletions limits the tombstones of a row, to about 30 KB.
const maxDeletions = 1000

// tombstone identifies a job to delete.
type tombstone struct {
	key  key
	last int64 // the offset of its last event
}

func encodeTombstones(list []tombstone) string {
	var b []byte
	for _, v := range list {
		b = binary.AppendUvarint(append(b, v.key[:]...), uint64(v.last))
	}
	return base64.RawStdEncoding.EncodeToString(b)
}

// decodeTombstones decodes a list of tombstones, up to the first damaged one.
func decodeTombstones(text string) (list []tombstone) {
	b, _ := base64.RawStdEncoding.DecodeString(text)
	for len(b) > len(key{}) {
		v := tombstone{key: key(b)}
		last, n := binary.Uvarint(b[len(v.key):])
		if n <= 0 {
			break
		}
		v.last, b = int64(last), b[len(v.key)+n:]
		list = append(list, v)
	}
	return list
}

// remove applies a deletion row.
func (m *jobs) remove(detail string) {
	var open map[key]string // rarely needed
	for _, v := range decodeTombstones(detail) {
		if sum, ok := m.ended[v.key]; ok {
			if j := sum.job(); j.lastOffset() == v.last {
				delete(m.ended, v.key)
				m.deleted = max(m.deleted, j.lastMS)
			}
			continue
		}
		if open == nil {
			open = make(map[key]string, len(m.open))
			for name := range m.open {
				open[keyOf(name)] = name
			}
		}
		if j := m.open[open[v.key]]; j != nil && j.lastOffset() == v.last {
			j.stale = false
			delete(m.open, open[v.key])
			m.deleted = max(m.deleted, j.lastMS)
		}
	}
}

// Delete implements [store.Store]. It hides the events of the jobs from all readers.
// They stay in the table until its TTL removes them.
func (s *Store) Delete(ctx context.Context, names ...string) error {
	err := s.check(ctx)
	if err == nil {
		err = s.each(func(p *follower) error {
			mine := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return s.follower(name) != p })
			var errs []error
			for some := range slices.Chunk(mine, maxDeletions) {
				active, err := s.deleteFrom(ctx, p, some)
				if errs = append(append(errs, active...), err); err != nil {
					break
				}
			}
			return errors.Join(errs...)
		})
	}
	if err != nil {
		return fmt.Errorf("delete jobs: %w", err)
	}
	return nil
}

// deleteFrom deletes jobs of a bucket. It returns an error in active for each open one.
func (s *Store) deleteFrom(ctx context.Context, p *follower, names []string) (active []error, err error) {
	if _, err := s.barrier(ctx, p); err != nil {
		return nil, err
	}
	if err := s.reindex(ctx, p); err != nil {
		return nil, err
	}
	var list []tombstone
	firsts := map[string]int64{}
	if err := s.lock(ctx, p, names...); err != nil {
		return nil, err
	}
	for _, name := range names {
		switch j := p.find(name); {
		case j.Events == 0:
		case !j.hasEnded():
			active = append(active, fmt.Errorf("job %q: %w", name, store.ErrJobActive))
		default:
			firsts[name] = j.at[0]
			list = append(list, tombstone{keyOf(name), j.lastOffset()})
		}
	}
	s.mu.Unlock()
	err = s.writeDeletion(ctx, p, list)
	if err == nil {
		err = s.lock(ctx, p, names...)
	}
	if err != nil {
		return active, err
	}
	defer s.mu.Unlock()
	for name, first := range firsts {
		if j := p.find(name); j.Events > 0 && j.at[0] == first { // the job has a new event
			active = append(active, fmt.Errorf("job %q: %w", name, store.ErrJobActive))
		}
	}
	return active, nil
}

func (s *Store) writeDeletion(ctx context.Context, p *follower, list []tombstone) error {
	if len(list) == 0 {
		return nil
	}
	_, err := s.mark(ctx, p, deletionType, encodeTombstones(list))
	return err
}

// Expire implements [store.Store]. It deletes up to 1,000 jobs of each bucket, and skips
// buckets that only other workers use. Concurrent calls may count the same job.
func (s *Store) Expire(ctx context.Context, age time.Duration) (int, error) {
	if s.retention > 0 && age > s.retention {
		return 0, fmt.Errorf("expire: the log keeps jobs for %v, not %v: see Options.Retention", s.retention, age)
	}
	if err := s.check(ctx); err != nil {
		return 0, fmt.Errorf("expire: %w", err)
	}
	counts := make([]int, len(s.followers))
	err := s.each(func(p *follower) error {
		if s.leftToOthers(ctx, p) {
			return nil
		}
		if err := errors.Join(s.poll(ctx, p), s.reindex(ctx, p)); err != nil {
			return err
		}
		list, err := s.olderThan(ctx, p, age)
		if err == nil {
			err = s.writeDeletion(ctx, p, list)
		}
		if err == nil {
			counts[p.bucket] = len(list)
		}
		return err
	})
	n := 0
	for _, c := range counts {
		n += c
	}
	if err != nil {
		return n, fmt.Errorf("expire: %w", err)
	}
	return n, nil
}

// olderThan returns up to maxDeletions jobs of a bucket that ended more than age ago. A barrier
// confirms the time, because the estimate stays ahead after a server's clock is set back.
func (s *Store) olderThan(ctx context.Context, p *follower, age time.Duration) ([]tombstone, error) {
	estimate := s.now(p)
	list, err := s.endedBefore(ctx, p, estimate.Add(-age).UnixMilli())
	if err != nil || len(list) == 0 {
		return nil, err
	}
	now, err := s.barrier(ctx, p)
	if err != nil {
		return nil, err
	}
	if now.Before(estimate) {
		return s.endedBefore(ctx, p, now.Add(-age).UnixMilli())
	}
	return list, nil
}

// endedBefore returns up to maxDeletions jobs of a bucket that ended before a time.
func (s *Store) endedBefore(ctx context.Context, p *follower, ms int64) (list []tombstone, err error) {
	add := func(k key, sum summary) bool {
		if sum.lastMS() < ms && len(list) < maxDeletions {
			j := sum.job()
			list = append(list, tombstone{k, j.lastOffset()})
		}
		return len(list) < maxDeletions
	}
	s.mu.Lock()
	for k, sum := range p.ended {
		if !add(k, sum) {
			break
		}
	}
	for name, j := range p.open {
		if j.over {
			add(keyOf(name), j.summary())
		}
	}
	var old []*run
	for _, r := range p.runs {
		if r.OldestMS < ms {
			old = append(old, r.clone())
		}
	}
	s.mu.Unlock()
	err = s.walk(ctx, p, old, add)
	return list, err
}
