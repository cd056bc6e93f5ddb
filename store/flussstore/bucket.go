package flussstore

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// bucket is the store's view of one bucket of the log. Store.mu guards its fields.
type bucket struct {
	id int
	jobs
	next  int64  // the offset of the next record to apply
	last  anchor // the last record that was applied
	clock clock
	marks marks

	missingSince time.Time   // when the store first missed the row that begins the bucket
	reporting    mutex       // held while a loss is recorded
	isReported   atomic.Bool // the store has recorded the loss that it noticed

	restored bool          // a checkpoint was loaded, or none is needed
	caughtUp bool          // the store has read the bucket to its end at least once
	reading  chan struct{} // closed when the current read ends; nil if there is none
	readErr  error         // the error of the last read, if it ran in the background
	indexing mutex

	beganForPauses bool // the store first read the bucket because it has the pauses

	queue    []*appendCall          // appends that wait for the next batch
	sending  bool                   // a task is sending the queue
	inFlight map[string]*appendCall // the batch that was sent, by the ID of each event
	readBack struct {               // the last append of this store that it has read back
		commitMS int64
		sentAt   time.Time
		term     int
	}

	savedNext, savedMS     int64   // the end of the last checkpoint, and the commit time there
	attemptedNext          int64   // the value of next when a checkpoint was last due, even if none was written
	saving                 bool    // a task is writing a checkpoint because the log has grown
	renewing               mutex   // held while a checkpoint is written because the last one is old
	renewal                failure // the result of the last such checkpoint; renewing guards it
	spilling               bool    // a task is writing a run, or waiting to try again
	addingRun              mutex   // held while a run is written or adopted
	writtenRuns, savedRuns int     // how many runs this store has written, and how many of them before its last checkpoint
	spillJitter            float64 // in [0, 1); keeps workers from writing the same run at once

	usedAt      time.Time                 // the last Load or Append
	polledAt    map[store.Queue]time.Time // when Due last read it to the end
	foreignMS   int64                     // the commit time of the last row of another writer
	namedAt     time.Time                 // the last heartbeat of another worker that names the bucket
	unreachable failure                   // the result of the last read for Due

	readyForDue bool            // see [Store.startForDue]
	starting    <-chan struct{} // set during [Store.readForDue], and closed when Due should stop waiting for it
}

// failure records an error and when it happened. The zero value means success.
type failure struct {
	err error
	at  time.Time
}

// recent returns the error if it is too early to try again, and nil otherwise.
func (f failure) recent() error {
	if time.Since(f.at) < 10*time.Second {
		return f.err
	}
	return nil
}

func newBucket(id int, retention time.Duration) *bucket {
	return &bucket{
		id: id, jobs: newJobs(retention), clock: clock{at: time.Now()}, inFlight: map[string]*appendCall{},
		indexing: make(mutex, 1), renewing: make(mutex, 1), addingRun: make(mutex, 1), reporting: make(mutex, 1),
		spillJitter: rand.Float64(), polledAt: map[store.Queue]time.Time{},
	}
}

// logRecord is a row of the log. Its JobID is empty for unusable rows, and for those of no job,
// such as barriers.
type logRecord struct {
	offset int64
	store.Record
}

// maxEventSize is well above the size of any event that the library writes.
const maxEventSize = 2 * store.MaxDetail

// read calls fn with the records of a bucket in the range [from, to), and possibly with later ones.
// The events of one append always arrive in the same batch, except for those before from.
func (s *Store) read(ctx context.Context, b *bucket, from, to int64, fn func([]logRecord) error) error {
	var fnErr error
	err := s.log.Read(ctx, b.id, from, to, func(rows []fluss.Record) error {
		batch := make([]logRecord, len(rows))
		for i, r := range rows {
			batch[i].offset = r.Offset
			batch[i].CommitMS = r.CommitMS
			// Any client can write to the table. Every reader treats a row that can't be an event
			// as void.
			if !r.Row.HasNull() && r.Row.Size() <= maxEventSize {
				batch[i].Event = eventOf(r.Row)
			}
		}
		fnErr = fn(batch)
		return fnErr
	})
	if fnErr != nil {
		return fnErr
	}
	return storeError(err)
}

// use records that the worker has a job in a bucket, and restores the bucket's state if necessary.
// The pauses don't count, or all workers would compete for the other jobs of their bucket.
func (s *Store) use(ctx context.Context, b *bucket, name string) error {
	s.mu.Lock()
	if name != ids.Pauses {
		b.usedAt = time.Now()
	} else if !b.restored {
		b.beganForPauses = true
	}
	s.mu.Unlock()
	return s.follow(ctx, b, 0)
}

// follow returns once the store has applied all records of a bucket before the offset to.
//
// Only one caller reads at a time, and the others wait for it. A long read runs in the background,
// so that it makes progress even if every caller has a short deadline.
func (s *Store) follow(ctx context.Context, b *bucket, to int64) error {
	for waited := false; ; waited = true {
		s.mu.Lock()
		switch err := b.readErr; {
		case b.restored && b.next >= to:
			s.mu.Unlock()
			return nil
		case waited && err != nil:
			s.mu.Unlock()
			return err
		case b.reading != nil:
			// Another caller is reading, so wait for it below.
		case b.restored && to-b.next <= s.checkpointEvery/2:
			// The store isn't far behind, so read on this goroutine.
			b.reading = make(chan struct{})
			s.mu.Unlock()
			err := s.readUpTo(ctx, b, to)
			s.endRead(b, nil)
			if err != nil {
				return err
			}
			continue
		default:
			started := s.startLocked(func() { s.endRead(b, s.catchUp(b, to)) })
			if !started {
				s.mu.Unlock()
				return store.ErrClosed
			}
			b.reading = make(chan struct{})
		}

		reading := b.reading
		s.mu.Unlock()
		select {
		case <-reading:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// endRead ends a read, and passes err to the calls that wait for it.
func (s *Store) endRead(b *bucket, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.background.Err() != nil {
		err = store.ErrClosed
	}
	close(b.reading)
	b.reading = nil
	b.readErr = err
	s.saveIfGrownLocked(b)
}

// catchUp restores a bucket's state, or reads a bucket in which the store is far behind.
func (s *Store) catchUp(b *bucket, to int64) error {
	s.mu.Lock()
	restored := b.restored
	s.mu.Unlock()
	if !restored {
		return s.restore(s.background, b)
	}
	s.skipAhead(s.background, b)
	return s.readUpTo(s.background, b, to)
}

// readUpTo reads and applies a bucket's records before the offset to. The caller must have set
// b.reading, which keeps anyone else from changing b.next.
func (s *Store) readUpTo(ctx context.Context, b *bucket, to int64) error {
	var applyErr error
	err := s.read(ctx, b, b.next, to, func(batch []logRecord) error {
		applyErr = s.apply(ctx, b, batch, false)
		return applyErr
	})

	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case applyErr == nil && errors.Is(err, fluss.ErrExpired):
		// The store was frozen or idle for longer than the TTL, so it must start over from a
		// checkpoint.
		b.restored = false
	case err != nil:
		return err
	default:
		b.next = max(b.next, to) // the last batch may have no rows
	}
	return nil
}

// maxUnindexed is how many bytes of events can accumulate before their jobs' index entries are
// updated, if the histories are short. Updating an entry is what frees the events of an ended job.
const maxUnindexed = 512 << 10

// needsReindex reports whether enough events have accumulated to update their jobs' index entries.
//
// An update parses a job's whole history. A store that is catching up on long histories would parse
// all of them again for every maxUnindexed bytes, which takes minutes. So it also waits for as many
// bytes as it parsed the last time, which at most doubles the memory that those histories take
// anyway.
func (m *jobs) needsReindex() bool {
	return m.staleSize > max(maxUnindexed, m.parsedSize)
}

// apply atomically adds a batch of records to a bucket's state. If estimated is true, the batch is
// one that this store has written and not read back, and its commit times are only lower bounds.
func (s *Store) apply(ctx context.Context, b *bucket, batch []logRecord, estimated bool) error {
	keys := make([]key, len(batch)) // of each record's job
	var deleted []key
	for i := range batch {
		switch r := &batch[i]; {
		case i > 0 && r.JobID != "" && r.JobID == batch[i-1].JobID:
			keys[i] = keys[i-1]
		case r.JobID != "":
			keys[i] = keyOf(r.JobID)
		case r.Type == deletionType:
			for _, t := range decodeTombstones(r.Detail) {
				deleted = append(deleted, t.key)
			}
		}
	}

	if err := s.lockJobs(ctx, b, append(keys, deleted...)); err != nil {
		return err
	}
	if b.savedMS == 0 { // there is no checkpoint, so the TTL counts from the first record
		b.savedMS = batch[0].CommitMS
	}

	last := batch[len(batch)-1]
	b.next = last.offset + 1
	b.last = anchorOf(&last)
	s.clock.observe(last.CommitMS)
	b.clock.observe(last.CommitMS)
	for i := range batch {
		s.applyLocked(b, &batch[i], keys[i], estimated)
	}

	s.startSpillLocked(b)
	needsReindex := b.needsReindex()
	s.mu.Unlock()
	if needsReindex {
		_ = s.reindex(ctx, b) // the remaining jobs stay stale
	}
	return nil
}

func (s *Store) applyLocked(b *bucket, r *logRecord, k key, estimated bool) {
	var j *job // set if the record is an event that counts
	switch {
	case r.JobID == "" && r.Type == deletionType:
		b.remove(r)
	case r.JobID == "":
		b.marks.apply(r)
	case s.bucketOf(r.JobID) == b:
		j = b.add(k, r)
	}

	call := b.inFlight[r.EventID]
	if call == nil {
		// These rows are no sign that another worker has jobs here.
		if r.Type != begunType && r.Type != restoredType && !isPauseBarrier(&r.Event) {
			b.foreignMS = r.CommitMS
		}
		if j != nil && s.sql != nil {
			s.sql.addIfOwn(j)
		}
		return
	}
	if r.Event != call.events[len(call.events)-1] {
		return
	}
	if !estimated { // this time is current, even if the bucket's clock was set back
		b.clock = clock{r.CommitMS, time.Now()}
	}
	if !estimated && !isPauseBarrier(&r.Event) { // Otherwise not even a lone request would get its exact time.
		b.readBack.commitMS = r.CommitMS
		b.readBack.sentAt = call.sentAt
		b.readBack.term = call.term
	}
	if j != nil {
		s.acceptLocked(b, call, j)
	} else if r.JobID == "" {
		call.outcome = nil
		call.commitMS = r.CommitMS
	}
}

// now estimates the current time on the clock of a bucket's leader. Each bucket has its own
// estimate, because leaders' clocks can differ.
func (s *Store) now(b *bucket) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return b.clock.now()
}

// clock estimates the log's time. The log's clock had reached ms by the local time at.
type clock struct {
	ms int64
	at time.Time
}

func (c *clock) now() time.Time {
	return time.UnixMilli(c.ms).Add(time.Since(c.at).Truncate(time.Millisecond))
}

// observe advances the estimate, given that the log's clock has reached ms.
func (c *clock) observe(ms int64) {
	if ms > c.now().UnixMilli() {
		c.ms = ms
		c.at = time.Now()
	}
}
