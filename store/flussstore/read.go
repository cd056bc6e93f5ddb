package flussstore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Load implements [store.Store]. To be sure that it sees all acknowledged events, it appends a
// marker row, called a barrier, and reads up to it. Load therefore needs write permission.
func (s *Store) Load(ctx context.Context, job string) (store.History, error) {
	h, err := s.load(ctx, job)
	if err != nil {
		return store.History{}, fmt.Errorf("load job %q: %w", job, err)
	}
	return h, nil
}

func (s *Store) load(ctx context.Context, name string) (h store.History, err error) {
	if err := s.usable(ctx); err != nil {
		return h, err
	}
	b := s.bucketOf(name)
	if err := s.use(ctx, b, name); err != nil {
		return h, err
	}
	j, now, err := s.current(ctx, b, name)
	if err != nil {
		return h, err
	}
	h, err = s.history(ctx, name, &j)
	h.Now = now
	return h, err
}

// current appends a barrier, and returns the job's state after it and the barrier's commit time. If
// the job has expired, current deletes it first.
func (s *Store) current(ctx context.Context, b *bucket, name string) (j job, now time.Time, err error) {
	k := keyOf(name)
	isPauseCheck := k == pausesKey && storeadmin.IsPauseCheck(ctx)
	if isPauseCheck {
		now, err = s.syncPauses(ctx)
	} else {
		now, err = s.barrier(ctx, b)
	}
	if err != nil {
		return j, now, err
	}

	j, err = s.find(ctx, b, k)
	if err != nil || (isPauseCheck && !j.isSummary()) { // Old pauses stop nothing, and their bucket may be down.
		return j, now, err
	}
	if expired, err := s.hasExpired(ctx, &j, now); !expired {
		return j, now, err
	}
	if err := s.appendTombstones(ctx, b, []tombstone{{k, j.lastOffset()}}); err != nil {
		return j, now, err
	}
	j, err = s.find(ctx, b, k)
	return j, now, err
}

// View implements [store.WorkerStore]. It fails if the job's bucket stays unreachable for
// Options.Timeout. But if Due was called within the last minute, as it is while Worker.Run runs,
// View returns the last known history of a job that the store has seen.
func (s *Store) View(ctx context.Context, job string) (store.History, error) {
	h, err := s.view(ctx, job)
	if err != nil {
		return store.History{}, fmt.Errorf("view job %q: %w", job, err)
	}
	return h, nil
}

func (s *Store) view(ctx context.Context, name string) (store.History, error) {
	j, err := s.viewState(ctx, name)
	if err != nil {
		return store.History{}, err
	}
	return s.history(ctx, name, &j)
}

// viewHead is the ViewHead of [storeadmin.Extras].
func (s *Store) viewHead(ctx context.Context, name string) (store.Head, time.Time, error) {
	j, err := s.viewState(ctx, name)
	if err == nil && j.isSummary() { // a summary doesn't include the last event's ID
		h, err := s.history(ctx, name, &j)
		return h.Head, h.Now, err
	}
	return j.Head, s.now(s.bucketOf(name)), err
}

func (s *Store) viewState(ctx context.Context, name string) (j job, err error) {
	if err := s.usable(ctx); err != nil {
		return j, err
	}
	b := s.bucketOf(name)
	j, err = s.findToAnswer(ctx, b, keyOf(name))
	if err != nil {
		return j, err
	}

	expired, err := s.hasExpired(ctx, &j, s.now(b))
	if expired {
		j = job{lastMS: j.lastMS + maxEarly.Milliseconds()}
	}
	return j, err
}

// findToAnswer returns a job's state for View. Memory never shows that a job doesn't exist, since
// even a store that calls Due reads another worker's bucket only once per lease. The pauses are
// an exception, because Worker.Run views them every second.
func (s *Store) findToAnswer(ctx context.Context, b *bucket, k key) (job, error) {
	isCurrent, err := s.pollToAnswer(ctx, b)
	if err != nil {
		return job{}, err
	}
	if j, err := s.find(ctx, b, k); err != nil || isCurrent || j.Events > 0 || k == pausesKey {
		return j, err
	}

	if err := s.pollWithin(ctx, b, s.timeout); err != nil {
		return job{}, err
	}
	return s.find(ctx, b, k)
}

// history returns the history of a job whose state is j, reading from the log any events that
// aren't in memory.
func (s *Store) history(ctx context.Context, name string, j *job) (store.History, error) {
	b := s.bucketOf(name)
	s.mu.Lock()
	h := store.History{Job: name, Head: j.Head, Now: b.clock.now()}
	if j.Events == 0 {
		deletedMS := j.lastMS
		for _, b := range s.buckets { // at least the job's own bucket is current
			deletedMS = max(deletedMS, b.deletedMS)
		}
		if deletedMS > 0 {
			h.Deleted = time.UnixMilli(deletedMS)
		}
	}
	s.mu.Unlock()

	h.Records = slices.Grow(h.Records, len(j.offsets))
	for missing := j.offsets[:len(j.offsets)-len(j.records)]; len(missing) > 0; {
		offset := missing[0]
		err := s.read(ctx, b, offset, offset+1, func(batch []logRecord) error {
			for _, r := range batch {
				if len(missing) > 0 && r.offset == missing[0] {
					detach(&r.Event)
					h.Records = appendRecord(h.Records, r.Record)
					missing = missing[1:]
				}
			}
			return nil
		})
		if err == nil && slices.Contains(missing, offset) {
			err = store.ErrCorrupt
		}
		if err != nil {
			return h, fmt.Errorf("event at offset %d: %w", offset, err)
		}
	}

	for _, r := range j.records {
		h.Records = appendRecord(h.Records, r)
	}
	if n := len(h.Records); n > 0 {
		h.Last = h.Records[n-1].EventID
	}
	return h, h.CheckComplete()
}

// appendRecord appends r to a job's records. It keeps their commit times from decreasing, which can
// happen when a new leader's clock is behind.
func appendRecord(records []store.Record, r store.Record) []store.Record {
	if n := len(records); n > 0 {
		r.CommitMS = max(r.CommitMS, records[n-1].CommitMS)
	}
	return append(records, r)
}

// Scan implements [store.Store]. Like [Store.Load], it appends a barrier, one to each bucket, and
// so needs write permission. If all is true, it reads the log from the first event of the oldest
// job, and needs about 100 bytes of memory per job in a bucket.
func (s *Store) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	return s.scanHistories(ctx, s.barrier, all, fn)
}

// viewEach is the ViewEach of [storeadmin.Extras].
func (s *Store) viewEach(ctx context.Context, all bool, fn func(store.History) error) error {
	// It never answers from memory, because a search of the last known state would report that
	// recent jobs don't exist.
	readToEnd := func(ctx context.Context, b *bucket) (time.Time, error) {
		err := s.pollStrictly(ctx, b)
		return s.now(b), err
	}
	return s.scanHistories(ctx, readToEnd, all, fn)
}

// A bucketReader brings the store's state of a bucket up to date, and returns the log's time.
type bucketReader func(context.Context, *bucket) (time.Time, error)

// scanHistories is like scan, but returns an error from fn unchanged.
func (s *Store) scanHistories(ctx context.Context, update bucketReader, all bool, fn func(store.History) error) error {
	var fnErr error
	err := s.scan(ctx, update, all, func(h store.History, _ *job) error {
		fnErr = fn(h)
		return fnErr
	})
	if err != nil && fnErr == nil {
		return fmt.Errorf("scan: %w", err)
	}
	return fnErr
}

// snapshot is a copy of the state of a bucket.
type snapshot struct {
	now   time.Time
	next  int64
	open  []job
	ended map[key]summary
	runs  []*run
}

func (s *Store) scan(ctx context.Context, update bucketReader, all bool, fn func(store.History, *job) error) error {
	if err := s.usable(ctx); err != nil {
		return err
	}

	// Index what earlier calls have read. Otherwise a program that only scans would keep holding
	// and parsing the long histories that another process has ended. That can take seconds, so it
	// must not separate a snapshot from its time.
	if !all {
		_ = s.eachBucket(func(b *bucket) error { return s.reindex(ctx, b) }) // the jobs that stay stale are read again below
	}

	snapshots := make([]snapshot, len(s.buckets))
	err := s.eachBucket(func(b *bucket) (err error) {
		snapshots[b.id].now, err = update(ctx, b)
		return err
	})
	if err != nil {
		return err
	}

	s.mu.Lock()
	for i, b := range s.buckets {
		snap := &snapshots[i]
		for _, j := range b.open {
			snap.open = append(snap.open, *j)
		}
		if all {
			snap.next = b.next
			snap.ended = maps.Clone(b.ended)
			snap.runs = cloneRuns(b.runs)
		}
	}
	s.mu.Unlock()

	for i, snap := range snapshots {
		snapshots[i] = snapshot{} // release its memory after use
		for _, j := range snap.open {
			h, err := s.history(ctx, j.name(), &j)
			if err != nil {
				return err
			}
			h.Now = snap.now
			onlyIfOpen := !all || s.isPastRetention(&j, snap.now)
			if onlyIfOpen && s.indexOf(ctx, &j, &h).State == store.Ended {
				continue
			}
			if err := fn(h, &j); err != nil {
				return err
			}
		}
		if err := s.scanEnded(ctx, s.buckets[i], snap, fn); err != nil {
			return err
		}
	}
	return nil
}

// scanEnded reads the events of a snapshot's ended jobs from the log.
func (s *Store) scanEnded(ctx context.Context, b *bucket, snap snapshot, fn func(store.History, *job) error) error {
	err := s.walkRuns(ctx, b, snap.runs, func(k key, sum summary) bool {
		snap.ended[k] = sum
		return true
	})
	if err != nil {
		return err
	}
	from := snap.next
	for k, sum := range snap.ended {
		if j := sum.job(); s.isPastRetention(&j, snap.now) {
			delete(snap.ended, k)
		} else {
			from = min(from, j.offsets[0])
		}
	}

	partial := map[key][]store.Record{}
	err = s.read(ctx, b, from, snap.next, func(batch []logRecord) error {
		for _, r := range batch {
			k := keyOf(r.JobID)
			j := snap.ended[k].job()
			if _, counts := slices.BinarySearch(j.offsets, r.offset); !counts {
				continue
			}
			detach(&r.Event)
			partial[k] = appendRecord(partial[k], r.Record)
			if r.offset < j.lastOffset() {
				continue
			}
			h := store.History{Job: r.JobID, Events: j.Events, Last: r.EventID, Records: partial[k], Now: snap.now}
			delete(partial, k)
			delete(snap.ended, k)
			if err := h.CheckComplete(); err != nil {
				return err
			}
			if err := fn(h, &j); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && len(snap.ended) > 0 {
		return fmt.Errorf("%w: bucket %d is missing events of %d jobs", store.ErrCorrupt, b.id, len(snap.ended))
	}
	return err
}
