package flussstore

import (
	"context"
	"time"

	"github.com/intentlog/intentlog/store"
)

// follower reads a bucket of the log and holds its state. Store.mu guards the fields that
// change.
type follower struct {
	bucket int
	jobs
	next     int64               // offset of the next record to apply
	last     record              // offset, ID and time of the previous record
	clock    clock               // of this bucket alone
	reading  chan struct{}       // closed when the current read ends; nil if there is none
	synced   bool                // the follower has reached an append of this store
	pending  map[string]*pending // appends that wait to be read back, by their last event ID
	indexing chan struct{}       // holds a value while reindex runs

	begun   bool  // restore has succeeded
	failed  error // of the last read, if it was in the background
	saving  bool  // a checkpoint is being written
	saved   int64 // Next of the last checkpoint
	savedMS int64 // its LastMS

	spilling bool    // a run is being written
	jitter   float64 // in [0, 1); keeps workers from writing the same run at once

	used   time.Time // last Load or Append
	named  time.Time // latest heartbeat of another worker that names the bucket
	polled time.Time // last read to the end
	lost   time.Time // last time that Due couldn't reach the bucket
	cause  error     // the error then; nil after a success
}

// follow applies the records of a bucket up to an offset. The first call restores the last
// checkpoint. One call at a time reads, and the others wait for it. A long read runs in the
// background, so that calls with a short deadline also make progress.
func (s *Store) follow(ctx context.Context, p *follower, to int64) error {
	for waited := false; ; waited = true {
		var err error
		s.mu.Lock()
		mine := false
		switch {
		case p.begun && p.next >= to:
			s.mu.Unlock()
			return nil
		case waited && p.failed != nil:
			err = p.failed
		case p.reading != nil:
		case p.begun && to-p.next <= s.every/2:
			p.reading, mine = make(chan struct{}), true
		case s.closed.Load():
			err = store.ErrClosed
		default:
			p.reading = make(chan struct{})
			s.tasks.Go(func() { s.release(p, s.catchUp(p, to)) })
		}
		reading := p.reading
		s.mu.Unlock()
		switch {
		case err != nil:
			return err
		case mine:
			err = s.readOn(ctx, p, to)
			s.release(p, nil)
			return err
		}
		select {
		case <-reading:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// release ends a read, and passes err to the waiting calls.
func (s *Store) release(p *follower, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.closed.Load() {
		err = store.ErrClosed
	}
	close(p.reading)
	p.reading, p.failed = nil, err
	s.saveLaterLocked(p)
}

// catchUp reads a bucket that is unknown or far behind, from a checkpoint if it can.
func (s *Store) catchUp(p *follower, to int64) error {
	if p.begun {
		s.skip(s.background, p)
		return s.readOn(s.background, p, to)
	}
	ctx, cancel := context.WithTimeout(s.background, s.timeout)
	defer cancel()
	err := s.restore(ctx, p)
	s.mu.Lock()
	defer s.mu.Unlock()
	p.begun = err == nil
	return err
}

// readOn reads the log. The caller has set p.reading, so nothing else changes p.next.
func (s *Store) readOn(ctx context.Context, p *follower, to int64) error {
	if p.next < to {
		err := s.t.read(ctx, p.bucket, p.next, to, func(batch []record) error { return s.apply(ctx, p, batch) })
		if err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p.next, p.polled = max(p.next, to), time.Now()
	return nil
}

// readBack applies a batch that arrived with an acknowledgement, if it is the next one.
// Otherwise, and after an error, the appends read the log themselves.
func (s *Store) readBack(ctx context.Context, bucket int, batch []record) {
	p := s.followers[bucket]
	s.mu.Lock()
	next := p.begun && p.reading == nil && batch[0].offset == p.next
	if next {
		p.reading = make(chan struct{})
	}
	s.mu.Unlock()
	if next {
		_ = s.apply(ctx, p, batch)
		s.release(p, nil)
	}
}
