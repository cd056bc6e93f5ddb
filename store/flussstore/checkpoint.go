package flussstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// ErrNoCheckpoint reports that a new job was refused because no checkpoint of its bucket could be
// written for a whole retention period. Without checkpoints, the log's TTL would eventually destroy
// open jobs. Jobs that have already started continue. The error wraps store.ErrReadOnly and the
// reason why the checkpoint failed.
var ErrNoCheckpoint = fmt.Errorf("%w for new jobs until a checkpoint can be written", store.ErrReadOnly)

// checkpoint is the state of a bucket after a given record. In the encoded form, each open job
// follows as a separate gob value, because gob buffers a whole value in memory.
type checkpoint struct {
	Version   int
	Last      anchor
	DeletedMS int64
	Ended     string // see appendSummary
	Runs      []*run
	OpenJobs  int
	Marks     *marks // nil if the writer didn't know of marks
}

// checkpointVersion must change whenever the format does, or the rule that decides which events
// count. A new field that older readers may skip doesn't change it, because they couldn't open a
// log whose TTL has passed without a checkpoint.
const checkpointVersion = 3

// anchor identifies the last record that a checkpoint covers. If the log has a different record at
// that offset, it has lost events since, and the checkpoint is invalid.
type anchor struct {
	Next     int64 // the offset after the record; 0 if there is none
	ID       key   // the hash of its event ID
	CommitMS int64
}

func anchorOf(r *logRecord) anchor { return anchor{r.offset + 1, keyOf(r.EventID), r.CommitMS} }

type openJob struct {
	FirstMS int64
	Offsets []int64
	Records []store.Record
}

// save writes a checkpoint of a bucket.
func (s *Store) save(ctx context.Context, b *bucket) error {
	_ = s.reindex(ctx, b) // a job that is not known to have ended is saved as an open one

	s.mu.Lock()
	c := checkpoint{Version: checkpointVersion, Last: b.last, DeletedMS: b.deletedMS, Runs: cloneRuns(b.runs), Marks: new(b.marks)}
	writtenRuns := b.writtenRuns
	ended := make([]byte, 0, summarySize*len(b.ended))
	for k, sum := range b.ended {
		ended = appendSummary(ended, k, sum)
	}

	open := make([]job, 0, len(b.open))
	for _, j := range b.open {
		open = append(open, *j)
	}
	s.mu.Unlock()
	if c.Last.Next == 0 {
		return nil
	}

	c.Ended = string(ended)
	c.OpenJobs = len(open)
	var content bytes.Buffer
	encoder := gob.NewEncoder(&content)
	if err := encoder.Encode(&c); err != nil {
		return err
	}

	for _, j := range open {
		if len(j.records) < len(j.offsets) { // it had ended, and the TTL will remove its first events
			switch h, err := s.history(ctx, j.name(), &j); {
			case err == nil:
				j.records = h.Records
				s.keepRecords(b, h.Records, j.offsets[0])
			case !errors.Is(err, store.ErrCorrupt): // one damaged job must not endanger the others
				return err
			}
		}
		if err := encoder.Encode(openJob{j.firstMS, j.offsets, j.records}); err != nil {
			return err
		}
	}

	if err := s.writeCheckpoint(ctx, b, c.Last.Next, content.Bytes()); err != nil {
		return fmt.Errorf("checkpoint of bucket %d: %w", b.id, err)
	}
	s.failures.checkpoints.Succeeded(ctx, b.name())

	s.mu.Lock()
	defer s.mu.Unlock()
	b.savedNext = max(b.savedNext, c.Last.Next)
	b.savedMS = c.Last.CommitMS
	b.savedRuns = writtenRuns
	return nil
}

// keepRecords puts an open job's earlier events back in memory, unless the job has been deleted and
// started again since they were read.
func (s *Store) keepRecords(b *bucket, records []store.Record, firstOffset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j := b.open[keyOf(records[0].JobID)]; j != nil && j.offsets[0] == firstOffset {
		if missing := len(j.offsets) - len(j.records); missing <= len(records) {
			j.records = slices.Concat(records[:missing], j.records)
		}
	}
}

// intervalLocked returns how many records should follow a checkpoint before the next. A large
// checkpoint is written less often, so that with short histories it adds at most about a fifth to
// the log's volume.
//
// A checkpoint copies every event of the open jobs, and an action that is retried for days has
// thousands. At a fixed interval, the total size of the checkpoints would grow with the square of
// the time. So the bucket must also have grown by half of its open events, which limits the copies
// to two for each new record. The checkpoints that protect against the TTL don't wait for this; see
// [Store.renewCheckpoint].
func (s *Store) intervalLocked(b *bucket) int64 {
	size := int64(summarySize*len(b.ended) + 1000*len(b.open))
	return max(s.checkpointEvery, size/100, int64(b.openEvents/2))
}

// hasGrownLocked reports whether enough records have followed the last checkpoint for another.
func (s *Store) hasGrownLocked(b *bucket) bool {
	return b.next >= max(b.savedNext, b.attemptedNext)+s.intervalLocked(b)
}

// saveIfGrownLocked starts a checkpoint if the bucket has grown enough.
func (s *Store) saveIfGrownLocked(b *bucket) {
	if !s.hasGrownLocked(b) || b.saving || !s.isWriter {
		return
	}

	next := b.next
	interval := s.intervalLocked(b)
	b.saving = s.startLocked(func() {
		ctx := s.background
		newest, err := s.newestCheckpoint(ctx, b)
		end, _ := s.endOf(ctx, b, pollTimeout)
		// A checkpoint beyond the end of the log covers records that the log has since lost.
		anotherSuffices := next-interval/2 < newest && newest <= end
		if err == nil && !anotherSuffices {
			err = s.save(ctx, b)
		}
		if err != nil && ctx.Err() == nil {
			s.failures.checkpoints.FailedBadly(ctx, b.name(), "error", err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		b.saving = false
		b.attemptedNext = next
	})
}

// renewalAge returns the age at which a checkpoint is renewed, even if the bucket has hardly grown.
func (s *Store) renewalAge() time.Duration { return s.retention / 8 }

// needsFinalCheckpoint reports whether the last checkpoint won't do for the next process. If Close
// always wrote one, a cron job with nothing to do would copy all of the bucket's jobs every minute.
func (s *Store) needsFinalCheckpoint(b *bucket) bool {
	isOld := s.checkpointAge(b) >= s.renewalAge()

	s.mu.Lock()
	defer s.mu.Unlock()
	return isOld || b.savedNext == 0 || b.savedNext < b.minCheckpoint || s.hasGrownLocked(b) || s.altered != nil
}

// saveFinal reads a bucket to its end and writes a checkpoint if one is needed, unless the store
// has not used the bucket.
func (s *Store) saveFinal(ctx context.Context, b *bucket) error {
	s.mu.Lock()
	used := b.restored
	s.mu.Unlock()
	if !used {
		return nil
	}
	_ = s.poll(ctx, b) // an earlier checkpoint is better than none
	s.mu.Lock()
	saved := b.last.Next <= b.savedNext
	s.mu.Unlock()
	if saved || !s.needsFinalCheckpoint(b) {
		return nil
	}
	return s.save(ctx, b)
}

// requireCheckpoint returns an error unless a bucket has a checkpoint that is recent enough to
// accept a new job. It starts refusing when the checkpoint is one retention old. The TTL is three
// times the retention, which leaves the open jobs two more retentions before they are at risk.
func (s *Store) requireCheckpoint(ctx context.Context, b *bucket) error {
	if s.retention == 0 {
		return nil
	}
	s.mu.Lock()
	caughtUp := b.caughtUp
	s.mu.Unlock()
	if !caughtUp {
		if err := s.pollStrictly(ctx, b); err != nil {
			return err
		}
	}
	if s.checkpointAge(b) < s.retention {
		return nil
	}
	return s.renewCheckpoint(ctx, b, s.retention)
}

// checkpointAge returns the age of the last record that a bucket's checkpoint covers. If there is
// no checkpoint, it returns the age of the bucket's first record.
func (s *Store) checkpointAge(b *bucket) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b.savedMS == 0 {
		return 0
	}
	return b.clock.now().Sub(time.UnixMilli(b.savedMS)).Abs() // the clock may have been set back
}

// renewCheckpoint writes a checkpoint of a bucket unless the last one is younger than age. It
// returns [ErrNoCheckpoint] if the log is writable but the checkpoint fails.
func (s *Store) renewCheckpoint(ctx context.Context, b *bucket, age time.Duration) error {
	if err := b.renewing.lock(ctx); err != nil {
		return err
	}
	defer b.renewing.unlock()
	if s.checkpointAge(b) < age {
		return nil
	}

	if err := b.renewal.recent(); err != nil {
		return err
	}
	if _, err := s.barrier(ctx, b); err != nil { // anchors the checkpoint to a record that won't expire soon
		return err
	}

	err := s.save(ctx, b)
	if err == nil || ctx.Err() != nil {
		return err
	}
	s.failures.checkpoints.FailedBadly(ctx, b.name(), "error", err,
		"new_jobs_refused_in", max(s.retention-s.checkpointAge(b), 0).Round(time.Second))
	b.renewal = failure{fmt.Errorf("%w: %w", ErrNoCheckpoint, err), time.Now()}
	return b.renewal.err
}

// restore loads the newest checkpoint that matches the log. If there is none, it checks that the
// log still contains every record that the store hasn't applied yet.
func (s *Store) restore(ctx context.Context, b *bucket) error {
	limited, cancel := context.WithTimeout(ctx, s.timeout/2)
	defer cancel()

	adopted := false
	var unchecked error // why a checkpoint could not be compared with the log
	err := s.eachCheckpoint(limited, b, func(content []byte) (more bool) {
		err := s.adopt(limited, b, content)
		adopted = err == nil
		if !adopted {
			s.logger.WarnContext(ctx, "skipping an unusable checkpoint", "bucket", b.id, "error", err)
			if !isAny(err, store.ErrCorrupt, store.ErrLogRegressed) {
				unchecked = err
			}
		}
		return !adopted
	})

	if !adopted {
		unread := cmp.Or(err, unchecked)
		switch start, err := s.log.Start(ctx, b.id); {
		case err != nil:
			return storeError(err)
		case start == 1 && b.next == 0 && beginsAtZero(s.log.Info()):
			// The log went unused for longer than its TTL, which removed only the first row.
			s.mu.Lock()
			b.next = 1
			b.marks.Begun = true
			s.mu.Unlock()
		case start > b.next && unread != nil:
			return fmt.Errorf("bucket %d begins at offset %d, and its checkpoint can't be read: %w", b.id, start, unread)
		case start > b.next:
			// A worker that has been running all along still has the open jobs in memory.
			return fmt.Errorf("%w: bucket %d begins at offset %d, and no checkpoint covers the events before that; "+
				"unless a worker is still running and writes one, %w, so drop it and create a new one; first %s",
				store.ErrCorrupt, b.id, start, storeadmin.ErrBeyondRepair, seeDropping)
		case unread != nil:
			s.logger.WarnContext(ctx, "could not read checkpoints; reading the whole bucket instead", "bucket", b.id, "error", unread)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	b.restored = true
	return nil
}

// skipAhead loads a newer checkpoint if that saves reading much of the log.
func (s *Store) skipAhead(ctx context.Context, b *bucket) {
	s.mu.Lock()
	appending := len(b.inFlight) > 0
	worthwhileFrom := b.next + s.checkpointEvery/2
	s.mu.Unlock()
	if appending { // skipping records could hide whether the append counted
		return
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout/2)
	defer cancel()
	if newest, err := s.newestCheckpoint(ctx, b); err != nil || newest < worthwhileFrom {
		return
	}
	_ = s.eachCheckpoint(ctx, b, func(content []byte) bool {
		_ = s.adopt(ctx, b, content) // after an error, the log is read instead
		return false
	})
}

// adopt replaces a bucket's state with a checkpoint, provided that the checkpoint matches the log
// and is ahead of that state. The caller must have set b.reading.
func (s *Store) adopt(ctx context.Context, b *bucket, content []byte) error {
	var c checkpoint
	decoder := gob.NewDecoder(bytes.NewReader(content))
	if err := decoder.Decode(&c); err != nil {
		return fmt.Errorf("%w: %w", store.ErrCorrupt, err)
	}
	if c.Version != checkpointVersion {
		return fmt.Errorf("%w: %d", store.ErrVersion, c.Version)
	}
	if c.Last.Next <= b.next {
		return fmt.Errorf("%w: it ends at offset %d, which is not ahead", store.ErrCorrupt, c.Last.Next)
	}
	if err := s.checkAnchor(ctx, b, c.Last); err != nil {
		return err
	}
	if err := s.loadFilters(ctx, b, c.Runs); err != nil {
		return err
	}

	state := newJobs(s.retention)
	state.ended = maps.Collect(summariesIn(c.Ended))
	state.runs = c.Runs
	state.deletedMS = c.DeletedMS
	for range c.OpenJobs {
		var o openJob
		if err := decoder.Decode(&o); err != nil {
			return fmt.Errorf("%w: %w", store.ErrCorrupt, err)
		}
		last := o.Records[len(o.Records)-1]
		j := &job{
			Events: last.Step, Last: last.EventID, claim: claimOf(last.EventID),
			firstMS: o.FirstMS, lastMS: last.CommitMS, offsets: o.Offsets, records: o.Records,
		}
		state.addOpen(keyOf(last.JobID), j)
		state.markStale(j)

		// The checkpoint's writer has just parsed this history, so doing that again now would free
		// nothing.
		state.parsedSize += sizeOf(j.records...)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for k, old := range b.open {
		if j := state.open[k]; j != nil && j.lastOffset() == old.lastOffset() && !old.stale {
			// The job hasn't changed, so keep its lease, which only this process knows.
			state.setEntry(j, old.entry, old.needsLease)
			j.lingers = old.lingers
			j.stale = false
		}
	}
	for _, call := range b.inFlight {
		if call.outcome != nil { // its events may count in the checkpoint
			call.outcome = errSkipped
		}
	}

	if c.Marks != nil {
		c.Marks.PausesNext = max(c.Marks.PausesNext, b.marks.PausesNext) // Its writer may not know of pauses.
		b.marks = *c.Marks
	} else {
		b.marks.Begun = true // The log has the checkpoint's last record, so it hasn't been emptied since.
	}

	b.jobs = state
	b.next = c.Last.Next
	b.last = c.Last
	b.savedNext = c.Last.Next
	b.savedMS = c.Last.CommitMS
	b.foreignMS = c.Last.CommitMS
	s.clock.observe(c.Last.CommitMS)
	b.clock.observe(c.Last.CommitMS)
	return nil
}

// checkAnchor returns an error unless the log contains the given record, or has expired exactly up
// to and including it.
func (s *Store) checkAnchor(ctx context.Context, b *bucket, want anchor) error {
	switch end, err := s.endOf(ctx, b, s.timeout); {
	case err != nil:
		return err
	case end < want.Next:
		return fmt.Errorf("%w: the log ends at offset %d, the checkpoint at %d", store.ErrLogRegressed, end, want.Next)
	}

	var have anchor
	err := s.read(ctx, b, want.Next-1, want.Next, func(batch []logRecord) error {
		have = cmp.Or(have, anchorOf(&batch[0]))
		return nil
	})
	if errors.Is(err, fluss.ErrExpired) {
		if start, err := s.log.Start(ctx, b.id); err != nil || start == want.Next { // no later record is gone
			return storeError(err)
		}
	}
	if err == nil && (have.Next != want.Next || have.ID != want.ID) {
		return fmt.Errorf("%w: the log and the checkpoint have different records at offset %d", store.ErrLogRegressed, want.Next-1)
	}
	return err
}

// checkpointsDescriptor defines the table of checkpoints. Each row holds one part of a checkpoint,
// and parts from several writers may be interleaved. Checkpoints contain payloads, so they expire
// like the log.
func checkpointsDescriptor(log *fluss.TableInfo, retention time.Duration) fluss.Descriptor {
	logTTL, _ := parseDuration(log.Properties[propTTL]) // checkLog refuses a malformed one
	ttl := cmp.Or(logTTL, 3*retention, 7*24*time.Hour)
	return appendOnlyTable(record.Schema{
		{Name: "checkpoint", Kind: record.STRING}, // unique
		{Name: "log_offset", Kind: record.BIGINT}, // the first offset that it doesn't cover
		{Name: "part", Kind: record.INT},          // from 1
		{Name: "parts", Kind: record.INT},
		{Name: "first", Kind: record.BIGINT},    // the offset of part 1; -1 in part 1
		{Name: "checksum", Kind: record.BIGINT}, // of all parts
		{Name: "data", Kind: record.BYTES},
	}, log.Buckets, replicasOf(log), fmt.Sprint(ttl.Milliseconds(), "ms"), "what workers start from")
}

// checkpointPart is a row of the table of checkpoints.
type checkpointPart struct {
	offset                             int64
	id                                 string
	next, part, parts, first, checksum int64
	data                               string
}

const partSize = 1 << 20

func (s *Store) writeCheckpoint(ctx context.Context, b *bucket, next int64, content []byte) error {
	parts := slices.Collect(slices.Chunk(content, partSize))
	sum := checksum(content)
	return s.checkpoints.use(ctx, true, func(t table) error {
		id := ids.Random()
		first := int64(-1)
		for i, data := range parts {
			offset, err := t.Append(ctx, b.id, []record.Row{{
				record.String(id), record.Bigint(next), record.Int(int32(i + 1)), record.Int(int32(len(parts))),
				record.Bigint(first), record.Bigint(sum), record.Bytes(string(data)),
			}})
			if err != nil {
				return err
			}
			if i == 0 {
				first = offset
			}
		}
		return nil
	})
}

// newestCheckpoint returns the offset that the last complete checkpoint of a bucket reaches, or 0.
func (s *Store) newestCheckpoint(ctx context.Context, b *bucket) (next int64, err error) {
	err = s.eachLastPart(ctx, b, func(_ table, last checkpointPart) (bool, error) {
		next = last.next
		return false, nil
	})
	return next, err
}

// eachCheckpoint calls fn with the undamaged checkpoints of a bucket, newest first, until it
// returns false.
func (s *Store) eachCheckpoint(ctx context.Context, b *bucket, fn func(content []byte) (more bool)) error {
	return s.eachLastPart(ctx, b, func(t table, last checkpointPart) (more bool, err error) {
		var content []byte
		if 0 <= last.first && last.first < last.offset {
			content = make([]byte, 0, min(last.offset-last.first, max(last.parts, 0), 256)*partSize+int64(len(last.data)))
			want := int64(1)
			err = readParts(ctx, t, b, last.first, last.offset, func(p checkpointPart) {
				if p.id == last.id && p.part == want {
					content = append(content, p.data...)
					want++
				}
			})
		}
		content = append(content, last.data...)
		if err != nil || checksum(content) != last.checksum {
			return true, err
		}
		return fn(content), nil
	})
}

// eachLastPart calls fn with the last part of each checkpoint, newest first, until it returns false
// or an error.
func (s *Store) eachLastPart(ctx context.Context, b *bucket, fn func(table, checkpointPart) (more bool, err error)) error {
	err := s.checkpoints.use(ctx, false, func(t table) error {
		start, err := t.Start(ctx, b.id)
		if err != nil {
			return err
		}
		end, err := t.End(ctx, b.id)
		for offset, more := end-1, true; more && err == nil && offset >= start; offset-- {
			var p checkpointPart
			err = readParts(ctx, t, b, offset, offset+1, func(part checkpointPart) { p = part })
			if err == nil && p.id != "" && p.part == p.parts {
				more, err = fn(t, p)
			}
		}
		return err
	})
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	return err
}

// readParts calls fn for each part in the range [from, to), skipping damaged and expired ones.
func readParts(ctx context.Context, t table, b *bucket, from, to int64, fn func(checkpointPart)) error {
	err := t.Read(ctx, b.id, from, to, func(batch []fluss.Record) error {
		for _, r := range batch {
			if v := r.Row; r.Offset < to && !v.HasNull() {
				fn(checkpointPart{r.Offset, v[0].Text, v[1].Number, v[2].Number, v[3].Number, v[4].Number, v[5].Number, v[6].Text})
			}
		}
		return nil
	})
	if isAny(err, fluss.ErrCorrupt, fluss.ErrUnsupported, fluss.ErrExpired) {
		return nil
	}
	return err
}

func checksum(content []byte) int64 {
	sum := sha256.Sum256(content)
	return int64(binary.BigEndian.Uint64(sum[:]))
}
