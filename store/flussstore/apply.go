package flussstore

import (
	"context"
	"strings"
	"time"

	"github.com/intentlog/intentlog/store"
)

// apply adds a batch of records to the state of a bucket, atomically.
func (s *Store) apply(ctx context.Context, p *follower, batch []record) error {
	if err := s.lockKeys(ctx, p, func() []key { return p.keysOf(batch) }); err != nil {
		return err
	}
	for i := range batch {
		s.applyLocked(p, &batch[i])
	}
	r := &batch[len(batch)-1]
	p.next, p.last = r.offset+1, record{r.offset, store.Record{CommitMS: r.CommitMS, Event: store.Event{EventID: strings.Clone(r.EventID)}}}
	s.clock.hear(r.CommitMS)
	if p.pending[r.EventID] != nil { // this time is current, even if the clock was set back
		p.clock = clock{r.CommitMS, time.Now()}
	} else {
		p.clock.hear(r.CommitMS)
	}
	s.spillLaterLocked(p)
	size := p.size
	s.mu.Unlock()
	if size > maxStale {
		_ = s.reindex(ctx, p) // the remaining jobs stay stale
	}
	return nil
}

func (s *Store) applyLocked(p *follower, r *record) {
	var j *job
	switch {
	case r.JobID != "":
		if s.follower(r.JobID) != p {
			return
		}
		if j = p.add(r); j == nil {
			return
		}
	case r.Type == deletionType:
		p.remove(r.Detail)
	}
	own := p.pending[r.EventID]
	if own == nil {
		return
	}
	own.at, own.now = r.offset, time.UnixMilli(r.CommitMS)
	if own.replaced = j != nil && own.first >= 0 && own.first != j.at[0]; j == nil || own.replaced {
		return
	}
	if s.jobsWriter != nil {
		s.jobsWriter.add(rowOf(r.JobID, j.records, r.offset, own.index))
	}
	p.list(j, own.index)
}

// keysOf returns the keys of the jobs that a batch concerns, except for open ones.
func (m *jobs) keysOf(batch []record) (keys []key) {
	for i := range batch {
		switch r := &batch[i]; {
		case r.JobID == "" && r.Type == deletionType:
			for _, t := range decodeTombstones(r.Detail) {
				keys = append(keys, t.key)
			}
		case r.JobID != "" && (i == 0 || r.JobID != batch[i-1].JobID) && m.open[r.JobID] == nil:
			keys = append(keys, m.keyOf(r.JobID))
		}
	}
	return keys
}

// maxStale limits the size of the events whose jobs have no current index entry.
const maxStale = 512 << 10

// reindex derives the index entries of the jobs to which other stores have appended.
func (s *Store) reindex(ctx context.Context, p *follower) (err error) {
	select {
	case p.indexing <- struct{}{}:
		defer func() { <-p.indexing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	stale := p.stale
	p.stale, p.size = nil, 0
	for _, j := range stale {
		if !j.stale {
			continue
		}
		known, name := *j, j.records[0].JobID
		var x store.Index
		failed := err != nil && len(known.records) < len(known.at) // don't wait for the log again
		if !failed {
			s.mu.Unlock()
			h, unread := s.history(ctx, name, &known)
			if failed = unread != nil; failed {
				err = unread
			} else {
				x = s.indexOf(ctx, &h)
			}
			s.mu.Lock()
		}
		switch {
		case p.open[name] != j: // a checkpoint has replaced it
		case !j.stale: // this store has appended to it meanwhile, or it was deleted
		case !failed && j.Events == known.Events:
			p.list(j, x)
		default:
			p.stale = append(p.stale, j)
		}
	}
	return err
}

// indexOf derives a job's index entry. If that fails, the job is due at once, so that a worker
// loads it and reports the error.
func (s *Store) indexOf(ctx context.Context, h *store.History) store.Index {
	x, err := s.indexer(h)
	if err != nil {
		s.log.WarnContext(ctx, "index not derived", "job", h.Job, "error", err)
		return store.Index{}
	}
	return x
}
