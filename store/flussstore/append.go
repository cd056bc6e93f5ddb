package flussstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/intentlog/intentlog/store"
)

// Append implements [store.Store]. The first event must be a STARTED, or belong to the call
// that wrote the job's last one. After an in-doubt append, a call must continue under a new
// ID.
func (s *Store) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	now, err := s.append(ctx, job, after, events, index)
	if err != nil {
		return time.Time{}, fmt.Errorf("append to job %q after %d events: %w", job, after.Events, err)
	}
	return now, nil
}

func (s *Store) append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (now time.Time, err error) {
	if err := errors.Join(s.check(ctx), store.CheckAppend(job, after, events)); err != nil {
		return now, err
	}
	if _, weak := s.durabilityCheck.now(); weak != nil && len(events) > 0 {
		return now, weak
	}
	p := s.follower(job)
	if err := s.use(ctx, p); err != nil {
		return now, err
	}
	j, err := s.find(ctx, job)
	if err == nil && (len(events) == 0 || j.Events < after.Events || s.mayHaveExpired(p, &j)) {
		j, now, err = s.current(ctx, job)
	}
	if err == nil {
		err = s.admit(ctx, job, j, after, events)
	}
	if len(events) == 0 || err != nil {
		return now, err
	}
	own := &pending{index: index, first: -1}
	if j.Events > 0 {
		own.first = j.at[0]
	}
	return s.write(ctx, p, events, own)
}

// admit returns an error unless all events would count after the known state j of their job.
func (s *Store) admit(ctx context.Context, name string, j job, after store.Head, events []store.Event) error {
	if j.Last == "" && j.Events > 0 && j.Events == after.Events { // only the log has its events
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
		if !j.counts(e) && len(events) == 1 && e.Type == store.ActionRequested { // of Worker.Enqueue
			return fmt.Errorf("%w: another call has claimed the job", store.ErrConflict)
		}
		if !j.counts(e) || i > 0 && e.Type == store.Started {
			return fmt.Errorf("event %q does not belong to the call that has claimed the job", e.EventID)
		}
		j.Events, j.claim = e.Step, claimOf(e.EventID)
	}
	return nil
}

// pending is an append of this store that waits to be read back.
type pending struct {
	index store.Index
	first int64 // offset of the job's first event; -1 for a new job

	at       int64     // offset of the last event if it counts, or else -1
	now      time.Time // commit time
	replaced bool      // the events count for a later job with the same ID
}

var errReplaced = errors.New("job was deleted and started again during the append")

// write appends events, reads them back, and returns their commit time. It returns
// store.ErrConflict if they are void. The bucket must have been restored, because a checkpoint
// that contains the events would hide them.
func (s *Store) write(ctx context.Context, p *follower, events []store.Event, own *pending) (time.Time, error) {
	last := events[len(events)-1].EventID
	s.mu.Lock()
	own.at, p.pending[last] = -1, own
	s.mu.Unlock()
	first, err := s.t.append(ctx, p.bucket, events)
	end := first + int64(len(events))
	if err == nil {
		err = s.follow(ctx, p, end)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(p.pending, last)
	switch p.synced = p.synced || err == nil; {
	case err != nil:
	case own.at != end-1:
		err = store.ErrConflict
	case own.replaced:
		err = errReplaced
	}
	return own.now, err
}

// mark appends a row without a job, and returns its commit time.
func (s *Store) mark(ctx context.Context, p *follower, typ, detail string) (time.Time, error) {
	if err := s.follow(ctx, p, 0); err != nil {
		return time.Time{}, err
	}
	e := store.Event{EventID: strings.ToLower(typ) + "/" + uuid.NewString(), Type: typ, EmittedAtMS: time.Now().UnixMilli(), Detail: detail}
	return s.write(ctx, p, []store.Event{e}, &pending{})
}

// barrier reads all records of a bucket that were acknowledged before the call, and returns
// the log's time. It appends a barrier row, because a server may report an end that is too
// low. An in-doubt barrier is harmless, so it is retried.
func (s *Store) barrier(ctx context.Context, p *follower) (now time.Time, err error) {
	began := time.Now()
	for try := 1; ; try++ {
		now, err = s.mark(ctx, p, barrierType, "")
		switch {
		case err == nil:
			return now, nil
		case try == 3 || time.Since(began) > s.timeout || ctx.Err() != nil || fatal(err):
			return now, fmt.Errorf("barrier in bucket %d: %w", p.bucket, err)
		}
	}
}

// fatal reports whether an error lasts until the store is reopened.
func fatal(err error) bool {
	return errors.Is(err, store.ErrLogRegressed) || errors.Is(err, store.ErrClosed)
}
