package flussstore

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/store"
)

// checkpoint is the state of a bucket at an offset.
type checkpoint struct {
	Version int
	Log     int64 // the ID of the log's table
	Buckets int
	Next    int64 // offset of the first record that it doesn't cover

	// The record before Next. If the log has a different one there, the checkpoint is invalid.
	LastEvent string
	LastMS    int64

	Deleted int64
	Ended   string // see appendEntry
	Runs    []*run
	Open    []openJob
}

type openJob struct {
	At      []int64
	Records []store.Record
}

// checkpointVersion changes with the format, and with the rule that decides which events
// count.
const checkpointVersion = 2

// archive stores checkpoints.
type archive interface {
	// latest calls use for the complete checkpoints of a bucket, newest first, until it
	// returns true.
	latest(ctx context.Context, bucket int, use func(content []byte) bool) error
	// newest returns the Next of the newest complete checkpoint.
	newest(ctx context.Context, bucket int) (next int64, err error)
	// add writes a checkpoint.
	add(ctx context.Context, bucket int, next int64, content []byte) error
}

// Checkpoint writes a checkpoint of each bucket that the store has read. Calling it is
// optional: the store also writes checkpoints as the log grows.
func (s *Store) Checkpoint(ctx context.Context) error {
	err := s.check(ctx)
	if err == nil {
		err = s.each(func(p *follower) error { return s.save(ctx, p) })
	}
	if err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	return nil
}

func (s *Store) save(ctx context.Context, p *follower) error {
	_ = s.reindex(ctx, p) // a job that is not known to have ended is saved whole
	s.mu.Lock()
	c := checkpoint{
		Version: checkpointVersion, Log: s.id, Buckets: len(s.followers), Next: p.last.offset + 1, LastEvent: p.last.EventID, LastMS: p.last.CommitMS,
		Deleted: p.deleted, Runs: p.cloneRuns(),
	}
	ended := make([]byte, 0, 44*len(p.ended))
	for k, sum := range p.ended {
		ended = appendEntry(ended, k, sum)
	}
	c.Ended = string(ended)
	open := make([]job, 0, len(p.open))
	for _, j := range p.open {
		open = append(open, *j)
	}
	s.mu.Unlock()
	if c.LastEvent == "" {
		return nil // no record was read yet
	}
	for i := range open {
		h, err := s.history(ctx, open[i].records[0].JobID, &open[i])
		if err != nil {
			return err
		}
		c.Open = append(c.Open, openJob{open[i].at, h.Records})
	}
	var content bytes.Buffer
	if err := gob.NewEncoder(&content).Encode(&c); err != nil {
		return err
	}
	if err := s.archive.add(ctx, p.bucket, c.Next, content.Bytes()); err != nil {
		return fmt.Errorf("bucket %d: %w", p.bucket, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p.saved, p.savedMS = max(p.saved, c.Next), c.LastMS
	for _, o := range c.Open { // keep all events in memory, because the log's TTL may remove them
		j := p.open[o.Records[0].JobID]
		if j == nil || j.at[0] != o.At[0] {
			continue
		}
		if since := len(j.at) - len(o.At); since >= 0 && since <= len(j.records) {
			j.records = append(o.Records, j.records[len(j.records)-since:]...)
		}
	}
	return nil
}

// checkpointEvery is the minimum number of records between two checkpoints.
const checkpointEvery = 10_000

// saveLaterLocked starts a checkpoint if one is due. A large checkpoint is written less often,
// so that it adds at most about a fifth to the log's volume.
func (s *Store) saveLaterLocked(p *follower) {
	grown, size := p.next-p.saved, int64(40*len(p.ended)+1000*len(p.open))
	if s.archive == nil || p.saving || s.closed.Load() || grown < max(s.every, size/100) {
		return
	}
	p.saving = true
	saved := p.saved
	s.tasks.Go(func() {
		other, err := s.archive.newest(s.background, p.bucket)
		if err == nil && (other <= saved+grown/2 || s.isBeyondEnd(p, other)) {
			err = s.save(s.background, p)
			other = 0
		}
		if err != nil && !errors.Is(err, context.Canceled) {
			s.log.WarnContext(s.background, "checkpoint not written", "bucket", p.bucket, "error", err)
			other = saved + grown // delay the retry
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		p.saving, p.saved = false, max(p.saved, other)
	})
}

// isBeyondEnd reports whether a checkpoint covers more records than its bucket has. It is then
// of an earlier log with this name, or of records that the log has lost.
func (s *Store) isBeyondEnd(p *follower, next int64) bool {
	end, err := s.t.end(s.background, p.bucket)
	return err == nil && next > end
}
