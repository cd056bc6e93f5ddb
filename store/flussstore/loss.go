package flussstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/store"
)

// Only a store that has written or read an event can notice that its bucket has lost it. If that
// store just stopped working, its process would be restarted, and would send the lost requests
// again, as would the other processes. So the store appends a row of lostType, and every store
// refuses the bucket until "intentctl restored" has appended a row of restoredType.

// The event types of those rows, which belong to no job.
const (
	lostType     = "LOST"
	restoredType = "RESTORED"
)

// marks is what a bucket's rows say about the bucket itself. Checkpoints store it.
type marks struct {
	Begun      bool   // there is a row of begunType or restoredType
	LostMS     int64  // the commit time of the row of lostType that is in force; 0 if there is none
	RestoredID string // the last row of restoredType
	RestoredMS int64
	PausesNext int64 // the highest offset that a barrier has announced; see [isPauseBarrier]
}

// lossReport is the detail of a row of lostType. It says how far its writer had read.
type lossReport struct {
	SeenMS     int64  `json:"seen_ms"`     // the commit time of the last record
	RestoredID string `json:"restored_id"` // the last row of restoredType
}

// apply applies a row without a job.
func (m *marks) apply(r *logRecord) {
	switch r.Type {
	case begunType:
		m.Begun = true
	case barrierType:
		next, _ := strconv.ParseInt(r.Detail, 10, 64) // Most barriers announce nothing.
		m.PausesNext = max(m.PausesNext, next)
	case restoredType:
		*m = marks{Begun: true, RestoredID: r.EventID, RestoredMS: r.CommitMS, PausesNext: m.PausesNext}
	case lostType:
		var report lossReport
		if json.Unmarshal([]byte(r.Detail), &report) == nil && m.LostMS == 0 && !m.hasAccepted(report) {
			m.LostMS = r.CommitMS
		}
	}
}

// hasAccepted reports whether an operator has accepted the loss, or created the table anew, since
// its reporter last read the bucket. A process that was left running, such as a console, may notice
// a loss long after the repair, and must not stop the workers again. Readers decide this, because
// the reporter can't read the bucket any more, and its row might arrive just after the operator's.
//
// The reporter also knows another row of restoredType than the log if the last one was itself lost.
// The log's row is then older than what the reporter has seen.
func (m *marks) hasAccepted(report lossReport) bool {
	return m.RestoredID != report.RestoredID && m.RestoredMS >= report.SeenMS
}

// recordedLoss returns an error if the rows that the store has applied report a loss.
func (b *bucket) recordedLoss() error {
	if b.marks.LostMS == 0 {
		return nil
	}
	return fmt.Errorf("%w: a process found events missing from bucket %d at %s",
		store.ErrLogRegressed, b.id, time.UnixMilli(b.marks.LostMS).UTC().Format(time.RFC3339))
}

// requireNoLoss returns an error if the store must refuse a bucket.
func (s *Store) requireNoLoss(ctx context.Context, b *bucket) error {
	s.mu.Lock()
	isUsable := s.ignoresLoss || s.looksIntactLocked(b)
	s.mu.Unlock()
	if isUsable {
		return nil
	}
	return s.findLoss(ctx, b)
}

// looksIntactLocked is a quick check that makes no request. If it returns false, call findLoss.
func (s *Store) looksIntactLocked(b *bucket) bool {
	needsNoBeginning := !s.mustHaveBegun && b.next > 0
	return b.marks.LostMS == 0 && (b.marks.Begun || needsNoBeginning)
}

// beginPatience is how long the store waits for the row that begins a bucket. A worker may start
// just as the log is created, and its alert would call for a needless repair.
const beginPatience = 3 * time.Second

// findLoss reads a bucket to its end, and returns store.ErrLogRegressed if it has a recorded loss
// or has been emptied.
func (s *Store) findLoss(ctx context.Context, b *bucket) error {
	for {
		if err := s.followToEnd(ctx, b, s.timeout); err != nil {
			return err
		}

		// An empty bucket is normal in a log without propBegun, but another process may have set
		// that since this store was opened.
		s.mu.Lock()
		mayBeOutdated := !s.mustHaveBegun && b.next == 0
		s.mu.Unlock()
		if mayBeOutdated {
			if _, err := s.recheckBegun(ctx); err != nil {
				return err
			}
		}

		s.mu.Lock()
		recorded := b.recordedLoss()
		isMissing := s.mustHaveBegun && !b.marks.Begun
		if isMissing && b.missingSince.IsZero() {
			b.missingSince = time.Now()
		}
		isOverdue := time.Since(b.missingSince) >= beginPatience
		s.mu.Unlock()

		switch {
		case recorded != nil || !isMissing:
			return recorded
		case isOverdue:
			return fmt.Errorf("%w: bucket %d lacks the row that begins it, so the servers have lost their disks, or the log's creation hasn't finished; "+
				"if that was interrupted, intentctl restored --yes finishes it", store.ErrLogRegressed, b.id)
		}
		if err := backoff.Sleep(ctx, 100*time.Millisecond); err != nil {
			return fmt.Errorf("%w: bucket %d lacks the row that begins it", err, b.id)
		}
	}
}

// loss is the Loss of [storeadmin.Extras]. It uses the last known state of a bucket that has become
// unreachable.
func (s *Store) loss(ctx context.Context) error {
	if err := s.usable(ctx); err != nil {
		return err
	}

	losses := make([]error, len(s.buckets))
	err := s.eachBucket(func(b *bucket) error {
		err := s.poll(ctx, b)

		s.mu.Lock()
		looksIntact := s.looksIntactLocked(b)
		s.mu.Unlock()
		if err == nil && !looksIntact {
			err = s.findLoss(ctx, b)
		}
		if errors.Is(err, store.ErrLogRegressed) {
			losses[b.id] = err
		}
		return err
	})
	return cmp.Or(append(losses, err)...) // One bucket's loss is enough, since the repair is the same.
}

// ignoreLoss is the IgnoreLoss of [storeadmin.Extras]. A loss that this store notices itself still
// stops it, because its state of the bucket is then wrong.
func (s *Store) ignoreLoss() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ignoresLoss = true
}

// acceptLoss is the AcceptLoss of [storeadmin.Extras]. It also appends to the buckets without a
// recorded loss, because a process that is still running may notice theirs later.
func (s *Store) acceptLoss(ctx context.Context) error {
	err := s.usable(ctx)
	if err == nil {
		err = s.appendToAll(ctx, restoredType)
	}
	if err != nil {
		return fmt.Errorf("accept the loss of events: %w", err)
	}
	return nil
}

// lossRecorder is the log's table. It records a loss before it returns the error that reveals it,
// since that error may well end the process.
type lossRecorder struct {
	table
	store *Store
}

func (l lossRecorder) Append(ctx context.Context, bucket int, rows []record.Row) (int64, error) {
	base, err := l.table.Append(ctx, bucket, rows)
	return base, l.check(ctx, bucket, err)
}

func (l lossRecorder) Read(ctx context.Context, bucket int, from, to int64, fn func([]fluss.Record) error) error {
	var fnErr error // It may be about a side table.
	err := l.table.Read(ctx, bucket, from, to, func(batch []fluss.Record) error {
		fnErr = fn(batch)
		return fnErr
	})
	if fnErr != nil {
		return fnErr
	}
	return l.check(ctx, bucket, err)
}

func (l lossRecorder) End(ctx context.Context, bucket int) (int64, error) {
	end, err := l.table.End(ctx, bucket)
	return end, l.check(ctx, bucket, err)
}

func (l lossRecorder) check(ctx context.Context, bucket int, err error) error {
	if !errors.Is(err, fluss.ErrRegressed) {
		return err
	}
	err = fmt.Errorf("%w; restart this process once intentctl restored has run, or the log has been created anew", err)
	err = errors.Join(err, l.store.recordLoss(ctx, l.store.buckets[bucket]))

	// A server that has lost one bucket's events has probably lost those of others.
	if wasNoticed := l.store.noticedLoss.Swap(true); !wasNoticed {
		l.store.checkUsedBuckets()
	}
	return err
}

// checkUsedBuckets makes a store that has written look for a loss in each bucket that it has read.
// It may be the only process that can notice, and a quiet one might never use those buckets again.
// It doesn't wait for a bucket of which it has only checked the pauses.
func (s *Store) checkUsedBuckets() {
	_ = s.eachBucket(func(b *bucket) error {
		s.mu.Lock()
		isOnlyForPauses := b.beganForPauses && b.readBack.sentAt.IsZero()
		canRecord := s.isWriter && b.next > 0 && !isOnlyForPauses
		s.mu.Unlock()
		if !canRecord {
			return nil
		}

		_, err := s.endOf(s.background, b, 2*pollTimeout) // This records a loss. Later calls report it.
		return err
	})
}

// recordFinalLoss is recordLoss for Close. Unless an earlier call has noticed a loss, and so has
// told the program, it also returns an error for one that it has recorded.
func (s *Store) recordFinalLoss(b *bucket, wasNoticed bool) error {
	if err := s.recordLoss(s.background, b); err != nil || wasNoticed || !b.isReported.Load() {
		return err
	}
	return fmt.Errorf("%w: bucket %d lacks events that this process had seen; see \"Lost events\" in docs/fluss.md, "+
		"unless the log has since been repaired or created anew", store.ErrLogRegressed, b.id)
}

// recordLoss appends a row of lostType if the store has noticed a loss in a bucket, and hasn't
// recorded it yet. A store that hasn't written doesn't, because its user may only be looking. After
// a failure, the next call for the bucket tries again, and so does Close.
func (s *Store) recordLoss(ctx context.Context, b *bucket) error {
	s.mu.Lock()
	isWriter := s.isWriter
	report, _ := json.Marshal(lossReport{b.last.CommitMS, b.marks.RestoredID}) // strings and numbers can't fail
	s.mu.Unlock()
	if !isWriter || b.reporting.lock(ctx) != nil {
		return nil
	}
	defer b.reporting.unlock()
	if b.isReported.Load() {
		return nil
	}

	// The caller's deadline may be too short for two appends.
	ctx, cancel := context.WithTimeout(s.background, closeTimeout)
	defer cancel()
	isReported, err := s.log.AppendIfLost(ctx, b.id, rowOf(newMark(barrierType, "")), rowOf(newMark(lostType, string(report))))
	b.isReported.Store(isReported)
	if err != nil {
		return fmt.Errorf("the loss in bucket %d could not be recorded, so stop the other processes yourself: %v", b.id, err)
	}
	return nil
}
