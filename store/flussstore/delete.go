package flussstore

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// deletionType is the event type of the rows that delete jobs. Such a row belongs to no job, and
// its detail is a list of tombstones. A tombstone names the last event of its job, and has no
// effect if the job has a later one. That way all readers agree on the result, even if the row
// arrives late.
const deletionType = "DELETED"

// maxTombstones limits a row to about 30 KB.
const maxTombstones = 1000

// tombstone identifies a job to delete.
type tombstone struct {
	key        key
	lastOffset int64
}

func (s *Store) appendTombstones(ctx context.Context, b *bucket, list []tombstone) error {
	if len(list) == 0 {
		return nil
	}
	var data []byte
	for _, t := range list {
		data = binary.AppendUvarint(append(data, t.key[:]...), uint64(t.lastOffset))
	}
	_, err := s.appendMark(ctx, b, deletionType, base64.RawStdEncoding.EncodeToString(data))
	return err
}

// decodeTombstones decodes a list of tombstones, up to the first damaged one.
func decodeTombstones(text string) (list []tombstone) {
	data, _ := base64.RawStdEncoding.DecodeString(text)
	for len(data) > len(key{}) {
		offset, size := binary.Uvarint(data[len(key{}):])
		if size <= 0 {
			break
		}
		list = append(list, tombstone{key(data), int64(offset)})
		data = data[len(key{})+size:]
	}
	return list
}

// remove applies a deletion row.
func (m *jobs) remove(r *logRecord) {
	for _, t := range decodeTombstones(r.Detail) {
		j := m.find(t.key)
		if j.Events == 0 || j.lastOffset() != t.lastOffset {
			continue
		}
		m.removeOpen(t.key)
		delete(m.ended, t.key)
		latestMS := min(j.lastMS+maxEarly.Milliseconds(), r.CommitMS) // lastMS may be a lower bound
		m.deletedMS = max(m.deletedMS, j.lastMS, latestMS)
	}
}

// Delete implements [store.WorkerStore]. It hides the events of the jobs from this library, but not
// from SQL. They can stay in the table forever: there is no TTL by default, and rows can outlast a
// TTL. See Options.Retention.
func (s *Store) Delete(ctx context.Context, jobs ...string) error {
	err := s.usable(ctx)
	if err == nil {
		err = s.eachBucket(func(b *bucket) error {
			names := slices.DeleteFunc(slices.Clone(jobs), func(name string) bool { return s.bucketOf(name) != b })
			var errs []error
			for chunk := range slices.Chunk(names, maxTombstones) {
				kept, err := s.deleteFrom(ctx, b, chunk, (*job).hasEnded)
				if err != nil {
					return err
				}
				for _, name := range kept {
					errs = append(errs, fmt.Errorf("job %q: %w", name, store.ErrJobOpen))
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

// Purge implements [store.Purger]. Like Delete, it only hides the events.
func (s *Store) Purge(ctx context.Context, name string) error {
	var kept []string
	err := s.usable(ctx)
	if err == nil {
		kept, err = s.deleteFrom(ctx, s.bucketOf(name), []string{name}, func(j *job) bool { return j.Events > 0 })
	}
	if err == nil && len(kept) > 0 { // an event was appended in the meantime
		err = store.ErrConflict
	}
	if err != nil {
		return fmt.Errorf("purge job %q: %w", name, err)
	}
	return nil
}

// deleteFrom deletes those of the named jobs for which deletable returns true, and returns the
// names of the jobs that remain.
func (s *Store) deleteFrom(ctx context.Context, b *bucket, names []string, deletable func(*job) bool) (kept []string, err error) {
	if _, err := s.barrier(ctx, b); err != nil {
		return nil, err
	}
	if err := s.reindex(ctx, b); err != nil {
		return nil, err
	}

	keys := make([]key, len(names))
	for i, name := range names {
		keys[i] = keyOf(name)
	}
	if err := s.lockJobs(ctx, b, keys); err != nil {
		return nil, err
	}

	var list []tombstone
	before := make([]job, len(keys))
	for i, k := range keys {
		before[i] = b.find(k)
		if deletable(&before[i]) {
			list = append(list, tombstone{k, before[i].lastOffset()})
		}
	}
	s.mu.Unlock()

	if err := s.appendTombstones(ctx, b, list); err != nil {
		return nil, err
	}
	if err := s.lockJobs(ctx, b, keys); err != nil {
		return nil, err
	}
	defer s.mu.Unlock()
	for i, k := range keys { // an ended job may have received a new event before its tombstone
		if j := b.find(k); j.Events > 0 && before[i].Events > 0 && j.offsets[0] == before[i].offsets[0] {
			kept = append(kept, names[i])
		}
	}
	return kept, nil
}

// Expire implements [store.WorkerStore]. It deletes up to 1,000 jobs of each bucket, and skips
// buckets that only other workers use. Concurrent calls may count the same job.
func (s *Store) Expire(ctx context.Context, age time.Duration) (int, error) {
	if s.retention > 0 && age > s.retention {
		return 0, fmt.Errorf("expire: the log keeps jobs for %v, not %v; use a shorter age, or see Options.Retention", s.retention, age)
	}
	if err := s.usable(ctx); err != nil {
		return 0, fmt.Errorf("expire: %w", err)
	}

	var deleted atomic.Int64
	err := s.eachBucket(func(b *bucket) error {
		if s.isLeftToOthers(ctx, b) {
			return nil
		}
		if err := errors.Join(s.poll(ctx, b), s.reindex(ctx, b)); err != nil {
			return err
		}
		list, err := s.olderThan(ctx, b, age)
		if err == nil {
			err = s.appendTombstones(ctx, b, list)
		}
		if err == nil {
			deleted.Add(int64(len(list)))
		}
		return err
	})
	if err != nil {
		err = fmt.Errorf("expire: %w", err)
	}
	return int(deleted.Load()), err
}

// olderThan returns some of a bucket's jobs that ended more than age ago. It confirms the time with
// a barrier, because the store's estimate stays too far ahead after a server's clock is set back.
func (s *Store) olderThan(ctx context.Context, b *bucket, age time.Duration) ([]tombstone, error) {
	estimate := s.now(b)
	list, err := s.endedBefore(ctx, b, estimate.Add(-age).UnixMilli())
	if err != nil || len(list) == 0 {
		return nil, err
	}
	now, err := s.barrier(ctx, b)
	if err != nil {
		return nil, err
	}
	if now.Before(estimate) {
		return s.endedBefore(ctx, b, now.Add(-age).UnixMilli())
	}
	return list, nil
}

// endedBefore returns up to maxTombstones jobs of a bucket that ended before a time.
func (s *Store) endedBefore(ctx context.Context, b *bucket, ms int64) (list []tombstone, err error) {
	consider := func(k key, sum summary) (more bool) {
		if sum.lastMS() < ms && len(list) < maxTombstones {
			list = append(list, tombstone{k, sum.job().lastOffset()})
		}
		return len(list) < maxTombstones
	}

	s.mu.Lock()
	for k, sum := range b.ended {
		consider(k, sum)
	}
	for k, j := range b.open {
		if j.lingers {
			consider(k, j.summary())
		}
	}

	runs := cloneRuns(slices.DeleteFunc(slices.Clone(b.runs), func(r *run) bool { return r.OldestMS >= ms }))
	s.mu.Unlock()
	err = s.walkRuns(ctx, b, runs, consider)
	return list, err
}

// CheckRetention implements [store.RetentionChecker]. It returns [ErrUnfit] unless d is zero or
// the retention of the log. It also does so if the table has a retention that Options would refuse.
func (s *Store) CheckRetention(d time.Duration) error {
	if s.retention > 0 && s.retention < history.MinRetention {
		err := unfit(s.log.Info(), propRetention, s.retention.String(), "at least "+history.MinRetention.String())
		return fmt.Errorf("%w: change the property and the table's TTL as docs/fluss.md describes, or create a new log", err)
	}
	if _, err := retentionOf(s.log.Info(), d); err != nil {
		return fmt.Errorf("%w: leave the worker's Retention zero, or set it to the same value as in flussstore.Options", err)
	}
	return nil
}

// isPastRetention reports whether the last event of a job is older than the retention.
func (s *Store) isPastRetention(j *job, now time.Time) bool {
	return s.retention > 0 && j.Events > 0 && j.lastMS < now.Add(-s.retention).UnixMilli()
}

// mayHaveExpired is a quick check that makes no request. If it returns true, call hasExpired.
func (s *Store) mayHaveExpired(b *bucket, j *job) bool {
	return (j.stale || j.hasEnded()) && s.isPastRetention(j, s.now(b))
}

// hasExpired reports whether a job ended more than the retention before now.
func (s *Store) hasExpired(ctx context.Context, j *job, now time.Time) (bool, error) {
	if old := s.isPastRetention(j, now); !old || !j.stale {
		return old && j.hasEnded(), nil
	}
	h, err := s.history(ctx, j.name(), j)
	return err == nil && s.indexOf(ctx, j, &h).State == store.Ended, err
}

// maintain keeps the table's TTL from damaging jobs, and runs until the store is closed. Four times
// per retention period, it renews the checkpoints and deletes expired jobs. The first round runs
// soon after startup, because most processes live for much less than a retention period.
func (s *Store) maintain() {
	ctx := s.background
	for wait := 10 * time.Second; backoff.Sleep(ctx, min(wait, s.retention/4)) == nil; {
		err := s.eachBucket(func(b *bucket) error {
			if err := s.poll(ctx, b); err != nil {
				return err
			}
			return s.renewCheckpoint(ctx, b, s.renewalAge())
		})
		for deleted := 1; deleted > 0; {
			var expireErr error
			deleted, expireErr = s.Expire(ctx, s.retention)
			err = errors.Join(err, expireErr)
		}
		wait = s.retention / 4
		if err == nil {
			s.failures.maintenance.Succeeded(ctx, "")
		} else if !s.closed.Load() {
			s.failures.maintenance.Failed(ctx, "", "error", err)
			wait = time.Minute
		}
	}
}
