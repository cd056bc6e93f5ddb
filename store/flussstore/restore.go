package flussstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"maps"

	"github.com/intentlog/intentlog/store"
)

// restore loads the newest checkpoint that matches the log. If there is none, the bucket is
// read from its first record, which must still exist.
func (s *Store) restore(ctx context.Context, p *follower) error {
	if s.archive == nil {
		return nil
	}
	found := false
	var unchecked error // why a checkpoint could not be compared with the log
	short, cancel := context.WithTimeout(ctx, s.timeout/2)
	defer cancel()
	err := s.archive.latest(short, p.bucket, func(content []byte) bool {
		err := s.adopt(short, p, content)
		if err != nil && !fatal(err) && !errors.Is(err, store.ErrCorrupt) && !errors.Is(err, store.ErrForeign) {
			unchecked = err
		}
		if err != nil {
			s.log.WarnContext(ctx, "checkpoint skipped", "bucket", p.bucket, "error", err)
		}
		found = err == nil
		return found
	})
	if found {
		return nil
	}
	err = cmp.Or(err, unchecked)
	first, unknown := s.t.first(ctx, p.bucket)
	switch {
	case unknown != nil:
		return unknown
	case first > 0 && err != nil:
		return fmt.Errorf("bucket %d begins at offset %d, and its checkpoint cannot be read: %w", p.bucket, first, err)
	case first > 0:
		return fmt.Errorf("%w: bucket %d begins at offset %d, and no checkpoint reaches it", store.ErrCorrupt, p.bucket, first)
	case err != nil && ctx.Err() == nil:
		s.log.WarnContext(ctx, "checkpoints not read", "bucket", p.bucket, "error", err)
	}
	return ctx.Err()
}

// skip loads a newer checkpoint if that saves reading much of the log.
func (s *Store) skip(ctx context.Context, p *follower) {
	s.mu.Lock()
	writing := len(p.pending) > 0
	s.mu.Unlock()
	if writing || s.archive == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout/2)
	defer cancel()
	next, err := s.archive.newest(ctx, p.bucket)
	if err != nil || next < p.next+s.every/2 {
		return
	}
	_ = s.archive.latest(ctx, p.bucket, func(content []byte) bool {
		_ = s.adopt(ctx, p, content) // after an error, the log is read instead
		return true
	})
}

// adopt replaces the state of a bucket by a checkpoint, if it matches the log.
func (s *Store) adopt(ctx context.Context, p *follower, content []byte) error {
	var c checkpoint
	if err := gob.NewDecoder(bytes.NewReader(content)).Decode(&c); err != nil {
		return fmt.Errorf("%w: %w", store.ErrCorrupt, err)
	}
	if c.Version != checkpointVersion {
		return fmt.Errorf("%w: %d", store.ErrVersion, c.Version)
	}
	if c.Log != s.id || c.Buckets != len(s.followers) || c.Next <= 0 {
		return fmt.Errorf("%w: it is of table %d with %d buckets", store.ErrForeign, c.Log, c.Buckets)
	}
	end, err := s.t.end(ctx, p.bucket)
	if err == nil && end < c.Next {
		err = fmt.Errorf("%w: the log ends at offset %d, the checkpoint at %d", store.ErrLogRegressed, end, c.Next)
	}
	if err != nil {
		return err
	}
	var last record
	err = s.t.read(ctx, p.bucket, c.Next-1, c.Next, func(batch []record) error {
		if last.EventID == "" {
			last = batch[0]
			detach(&last.Event)
		}
		return nil
	})
	if err == nil && (last.offset != c.Next-1 || last.EventID != c.LastEvent || last.CommitMS != c.LastMS) {
		err = fmt.Errorf("%w: event %q is at offset %d, the checkpoint has %q", store.ErrForeign, last.EventID, last.offset, c.LastEvent)
	}
	if err == nil {
		err = s.loadFilters(ctx, p, c.Runs)
	}
	if err != nil {
		return err
	}
	known := newJobs()
	known.span = s.retention.Milliseconds()
	known.restore(&c)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(p.pending) > 0 || p.next >= c.Next { // it could hide the events of an append
		return errors.New("checkpoint is not needed")
	}
	for name, old := range p.open {
		if j := known.open[name]; j != nil && j.Last == old.Last && !old.stale && len(old.records) == len(old.at) {
			known.open[name], j.stale = old, false // keep its lease
		}
	}
	p.jobs, p.next, p.last, p.saved, p.savedMS = known, c.Next, last, c.Next, c.LastMS
	s.clock.hear(c.LastMS)
	p.clock.hear(c.LastMS)
	return nil
}

func (m *jobs) restore(c *checkpoint) {
	m.ended, m.runs, m.deleted = maps.Collect(entries(c.Ended)), c.Runs, c.Deleted
	for _, o := range c.Open {
		last := o.Records[len(o.Records)-1]
		j := &job{
			Head:  store.Head{Events: last.Step, Last: last.EventID},
			claim: claimOf(last.EventID), firstMS: o.Records[0].CommitMS, lastMS: last.CommitMS, at: o.At, records: o.Records,
		}
		m.open[last.JobID] = j
		m.invalidate(j)
	}
}
