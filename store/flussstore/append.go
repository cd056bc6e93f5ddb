package flussstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Append implements [store.Store]. The first event must be a STARTED event, or belong to the call
// that wrote the job's last event. After an append whose outcome is unknown, the call must continue
// under a new ID.
//
// The first append of a job returns [ErrNoCheckpoint] while checkpoints keep failing, and
// [ErrUnfit] while a table has been altered so that it could lose events.
func (s *Store) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	now, err := s.append(ctx, job, after, events, index)
	if err != nil {
		return time.Time{}, fmt.Errorf("append to job %q after %d events: %w", job, after.Events, err)
	}
	return now, nil
}

func (s *Store) append(ctx context.Context, name string, after store.Head, events []store.Event, index store.Index) (now time.Time, err error) {
	if err := cmp.Or(s.usable(ctx), store.CheckAppend(name, after, events)); err != nil {
		return now, err
	}
	if _, tooWeak := s.durability.current(); tooWeak != nil && len(events) > 0 {
		return now, tooWeak
	}

	b := s.bucketOf(name)
	k := keyOf(name)
	if err := s.use(ctx, b, name); err != nil {
		return now, err
	}

	j, err := s.find(ctx, b, k)
	needsBarrier := len(events) == 0 || j.Events < after.Events || s.mayHaveExpired(b, &j)
	if err == nil && needsBarrier {
		j, now, err = s.current(ctx, b, name)
	}
	if err == nil {
		err = s.admit(ctx, name, j, after, events)
	}
	if err == nil && len(events) == 0 && name == ids.Pauses && !storeadmin.IsPauseCheck(ctx) {
		err = s.announcePauses(ctx)
	}
	if err != nil || len(events) == 0 {
		return now, err
	}
	if j.Events == 0 {
		if err := s.requireFitTables(); err != nil {
			return now, err
		}
		if err := s.requireCheckpoint(ctx, b); err != nil {
			return now, err
		}
	}
	return s.submit(ctx, b, &appendCall{events: slices.Clone(events), index: index, key: k, after: j.offsets})
}

// admit returns an error unless all of the events would count if they directly followed j, the last
// known state of their job.
func (s *Store) admit(ctx context.Context, name string, j job, after store.Head, events []store.Event) error {
	if j.isSummary() && j.Events == after.Events { // a summary doesn't include the last event's ID
		h, err := s.history(ctx, name, &j)
		if err != nil {
			return err
		}
		j.Head = h.Head
	}
	if j.Head != after {
		return store.ErrConflict
	}

	for i := range events {
		e := &events[i]
		isEnqueue := len(events) == 1 && e.Type == store.ActionRequested
		switch {
		case rowOf(e).Size() > maxEventSize:
			return fmt.Errorf("%w: event %d exceeds %d bytes", store.ErrTooLarge, i+1, maxEventSize)
		case !j.counts(e) && isEnqueue:
			return fmt.Errorf("%w: another call has claimed the job", store.ErrConflict)
		case !j.counts(e), i > 0 && e.Type == store.Started: // such an append could count only in part
			return fmt.Errorf("event %q does not belong to the call that has claimed the job", e.EventID)
		}
		j.Events = e.Step
		j.claim = claimOf(e.EventID)
	}
	return nil
}

// barrierType is the event type of barrier rows, which belong to no job.
const barrierType = "BARRIER"

// barrier makes sure that the store has read every record of a bucket that was acknowledged before
// the call, and returns the log's time.
//
// Asking the server for the end of the log isn't enough, because a server that has just gained or
// lost its leadership can report an end that is too low. So barrier appends a row and reads up to
// it. A duplicate barrier is harmless, so failures are retried.
func (s *Store) barrier(ctx context.Context, b *bucket) (time.Time, error) {
	return s.barrierWith(ctx, b, "")
}

func (s *Store) barrierWith(ctx context.Context, b *bucket, detail string) (time.Time, error) {
	for attempt, began := 1, time.Now(); ; attempt++ {
		now, err := s.appendMark(ctx, b, barrierType, detail)
		if err == nil {
			return now, nil
		}
		if fluss.CodeOf(err) == wire.Code_AUTHORIZATION {
			err = fmt.Errorf("%w; a read that must see every event appends a barrier row first, so the user needs the WRITE permission as well as READ", err)
		}
		outOfTime := ctx.Err() != nil || time.Since(began) >= s.timeout
		if attempt == 3 || outOfTime || isAny(err, store.ErrLogRegressed, store.ErrClosed) {
			return now, fmt.Errorf("barrier in bucket %d: %w", b.id, err)
		}
	}
}

// appendMark appends a row without a job, and returns its commit time.
func (s *Store) appendMark(ctx context.Context, b *bucket, eventType, detail string) (time.Time, error) {
	if err := s.follow(ctx, b, 0); err != nil {
		return time.Time{}, err
	}
	return s.submit(ctx, b, &appendCall{events: []store.Event{*newMark(eventType, detail)}})
}

// newMark returns the content of a row without a job.
func newMark(eventType, detail string) *store.Event {
	id := strings.ToLower(eventType) + "/" + ids.Random()
	return &store.Event{EventID: id, Type: eventType, EmittedAtMS: time.Now().UnixMilli(), Detail: detail}
}

// appendCall is an append that is queued or in flight. Concurrent appends to a bucket share a
// batch.
type appendCall struct {
	events []store.Event
	index  store.Index
	key    key     // identifies the job
	after  []int64 // the offsets of the job's earlier events

	abandoned <-chan struct{} // closed when the caller's context ends
	done      chan struct{}   // closed when outcome is final
	sentAt    time.Time
	term      int   // the bucket's term at sentAt
	outcome   error // Store.mu guards it while the call is in flight
	commitMS  int64
}

func (c *appendCall) isMark() bool  { return c.events[0].JobID == "" }
func (c *appendCall) isClaim() bool { return c.events[0].Type == store.Started }

// needsCommitTime reports whether the call needs its exact commit time, which costs a read. An
// estimate that is too early is harmless for a job's first append, where it only makes an
// idempotency key look older, and for its last, on whose time nothing depends. In between, a claim
// or a hold starts a wait that must not end early.
func (c *appendCall) needsCommitTime() bool {
	return c.isMark() || (len(c.after) > 0 && c.index.State != store.Ended)
}

func (c *appendCall) isAbandoned() bool {
	select {
	case <-c.abandoned:
		return true
	default:
		return false
	}
}

func (c *appendCall) finish(outcome error) {
	c.outcome = outcome
	close(c.done)
}

// These errors mean that the store can't tell whether an append counted.
var (
	errReplaced = errors.New("job was deleted and started again during the append")
	errSkipped  = errors.New("store started over from a checkpoint during the append")
)

// submit queues an append, waits for it, and returns its commit time. It returns store.ErrConflict
// if the events turned out to be void, or weren't sent because they would have been.
func (s *Store) submit(ctx context.Context, b *bucket, call *appendCall) (time.Time, error) {
	call.abandoned = ctx.Done()
	call.done = make(chan struct{})
	s.mu.Lock()
	s.becomeWriterLocked()
	if !b.sending {
		b.sending = s.startLocked(func() { s.sendQueue(b) })
	}
	if !b.sending {
		s.mu.Unlock()
		return time.Time{}, store.ErrClosed
	}
	b.queue = append(b.queue, call)
	s.mu.Unlock()

	select {
	case <-call.done:
		return time.UnixMilli(call.commitMS), call.outcome
	case <-ctx.Done():
		return time.Time{}, ctx.Err()
	}
}

// batchSize is the approximate size in bytes at which a batch is full.
const batchSize = 1 << 20

// sendQueue sends the queue of a bucket, one batch at a time, until it is empty.
func (s *Store) sendQueue(b *bucket) {
	for {
		s.mu.Lock()
		b.queue = slices.DeleteFunc(b.queue, (*appendCall).isAbandoned)
		n := 0
		for size := 0; n < len(b.queue); n++ {
			for i := range b.queue[n].events {
				size += 256 + len(b.queue[n].events[i].Detail)
			}
			if size > batchSize && n > 0 {
				break
			}
		}
		calls := slices.Clone(b.queue[:n])
		b.queue = slices.Delete(b.queue, 0, n)
		b.sending = n > 0
		readFirst := s.mayBeBehindLocked(b) && slices.ContainsFunc(calls, (*appendCall).isClaim)
		s.mu.Unlock()
		if n == 0 {
			return
		}

		sent, err := s.prepare(s.background, b, calls, readFirst)
		if err == nil && len(sent) > 0 {
			err = s.send(s.background, b, sent)
		}
		if err != nil && s.background.Err() != nil {
			err = store.ErrClosed
		}
		s.mu.Lock()
		clear(b.inFlight)
		for _, call := range sent {
			if err != nil && s.sql != nil && !call.isMark() {
				s.sql.expect(call)
			}
			call.finish(cmp.Or(err, call.outcome))
		}
		s.mu.Unlock()
	}
}

// sharedFor is how long a bucket is assumed to be shared after any sign of another writer.
const sharedFor = time.Minute

// mayBeBehindLocked reports whether another writer is likely to have appended to a bucket since
// this store last did. It is only a guess: a wrong answer costs an extra request or a few void
// rows.
func (s *Store) mayBeBehindLocked(b *bucket) bool {
	otherWrote := b.clock.now().Sub(time.UnixMilli(b.foreignMS)) < sharedFor
	return otherWrote || s.hasOtherWorkerLocked(b) || !b.readBackIsFresh()
}

// hasOtherWorkerLocked reports whether a recent heartbeat shows another worker that may use a
// bucket.
func (s *Store) hasOtherWorkerLocked(b *bucket) bool {
	return time.Since(b.namedAt) < sharedFor || time.Since(s.heartbeats.unassignedAt) < sharedFor
}

// prepare marks the calls that should be sent as in flight, and returns them. If a call's job has
// changed in the meantime, as after a redelivery to another worker, prepare fails the call with a
// conflict instead of leaving void rows in the log. If it returns an error, it returns all calls.
func (s *Store) prepare(ctx context.Context, b *bucket, calls []*appendCall, readFirst bool) (toSend []*appendCall, err error) {
	if readFirst {
		if err := s.poll(ctx, b); err != nil {
			return calls, err
		}
	}
	if err := s.requireNoLoss(ctx, b); err != nil {
		return calls, err
	}

	keys := make([]key, len(calls))
	for i, call := range calls {
		keys[i] = call.key
	}
	if err := s.lockJobs(ctx, b, keys); err != nil {
		return calls, err
	}
	defer s.mu.Unlock()
	for _, call := range calls {
		switch {
		case call.isAbandoned(): // its events must not arrive later than store.MaxAppendDelay
		case !call.isMark() && !slices.Equal(b.find(call.key).offsets, call.after):
			call.finish(store.ErrConflict)
		default:
			call.sentAt = time.Now()
			call.term = s.log.Term(b.id)
			call.outcome = store.ErrConflict // until its last event counts
			for i := range call.events {
				b.inFlight[call.events[i].EventID] = call
			}
			toSend = append(toSend, call)
		}
	}
	return toSend, nil
}

// send appends the calls' events as one batch, and then applies the log up to the end of that
// batch.
func (s *Store) send(ctx context.Context, b *bucket, calls []*appendCall) error {
	var rows []record.Row
	for _, call := range calls {
		for i := range call.events {
			rows = append(rows, rowOf(&call.events[i]))
		}
	}

	base, err := s.log.Append(ctx, b.id, rows)
	if err != nil {
		return storeError(err)
	}
	if !slices.ContainsFunc(calls, (*appendCall).needsCommitTime) {
		s.applyUnread(ctx, b, calls, base)
	}

	if err := s.follow(ctx, b, base+int64(len(rows))); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b.caughtUp = true
	if s.ignoresLoss {
		return nil
	}
	// Another process may have recorded a loss just before the batch. Its events count all the
	// same, but they may repeat lost ones, so their requests must not be sent.
	return b.recordedLoss()
}

// maxEarly bounds how much too early an estimated commit time can be; see applyUnread.
const maxEarly = time.Second

// readBackIsFresh reports whether the last commit time that the store read for one of its own
// appends is less than maxEarly old.
func (b *bucket) readBackIsFresh() bool {
	// Check the wall clock too, because the monotonic one may stand still while the machine is
	// suspended.
	sentAt := b.readBack.sentAt
	return time.Since(sentAt) < maxEarly && time.Since(sentAt.Round(0)) < maxEarly
}

// applyUnread applies an acknowledged batch without reading it back, which saves a request. That is
// possible if the batch directly follows the records that the store already knows, since nobody
// else can have written in between. The usual rule still decides which of its events count.
//
// The events get the last commit time that the store has read. Commit times never decrease under
// one leader, so this is a lower bound of their real time.
func (s *Store) applyUnread(ctx context.Context, b *bucket, calls []*appendCall, base int64) {
	s.mu.Lock()
	isNext := b.restored && b.reading == nil && b.next == base
	hasLowerBound := b.readBackIsFresh() && b.readBack.term == s.log.Term(b.id)
	if !isNext || !hasLowerBound {
		s.mu.Unlock()
		return
	}

	b.reading = make(chan struct{})
	commitMS := b.readBack.commitMS
	s.mu.Unlock()
	var batch []logRecord
	for _, call := range calls {
		for _, e := range call.events {
			batch = append(batch, logRecord{base + int64(len(batch)), store.Record{CommitMS: commitMS, Event: e}})
		}
	}
	_ = s.apply(ctx, b, batch, true) // after an error, the batch is read like any other
	s.endRead(b, nil)
}

// acceptLocked completes a call whose last event has been added to job j.
func (s *Store) acceptLocked(b *bucket, call *appendCall, j *job) {
	if len(call.after) > 0 && call.after[0] != j.offsets[0] {
		call.outcome = errReplaced
		return
	}
	call.outcome = nil
	call.commitMS = j.lastMS
	if s.sql != nil {
		s.sql.add(j, call.index)
	}
	b.setIndex(call.key, j, call.index, s.clock.now())
}
