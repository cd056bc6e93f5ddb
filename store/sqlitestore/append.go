package sqlitestore

import (
	"context"
	"slices"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Append implements [store.Store].
func (s *Store) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (now time.Time, err error) {
	if err := store.CheckAppend(job, after, events); err != nil {
		return now, err
	}
	defer wrap(&err, "append to job %q", job)
	if len(events) == 0 {
		return time.Now(), s.checkEnd(ctx, job, after)
	}
	events = slices.Clone(events) // the write can outlive the call
	checksums, size := make([]int64, len(events)), 0
	for i := range events {
		e := &events[i]
		checksums[i] = e.Checksum()
		size += 200 + len(e.JobID) + len(e.EventID) + len(e.ActionID) + len(e.Detail)
	}
	var commitMS int64
	err = s.write(ctx, size, func(c *conn) (err error) {
		commitMS, err = s.add(c, job, after, events, checksums, index)
		return err
	})
	if err != nil {
		return now, err
	}
	return time.UnixMilli(commitMS), nil
}

// checkEnd returns [store.ErrConflict] unless the job's history ends at after.
func (s *Store) checkEnd(ctx context.Context, job string, after store.Head) error {
	if err := s.drain(ctx); err != nil {
		return err
	}
	return s.view(ctx, func(c *conn) error {
		e := s.find(c, job, active, idle, ended)
		c.loadHead(&e.position)
		return e.check(after)
	})
}

// add appends events in the open transaction and returns their commit time.
func (s *Store) add(c *conn, job string, after store.Head, events []store.Event, checksums []int64, index store.Index) (int64, error) {
	was, cached := s.jobs[job]
	pending := indexOf(s.tail.pending, job)
	if !cached && pending >= 0 {
		was = s.tail.pending[pending].position
	} else if !cached && (job <= s.highest || s.rowsLost.Load()) {
		was = s.unlessLost(c, c.find(job, idle, ended)).position
	}
	c.loadHead(&was)
	if err := was.check(after); c.err != nil || err != nil {
		return 0, err
	}
	end := &events[len(events)-1]
	now := newEntry(job, position{
		last: s.state.seq + int64(len(events)), head: store.Head{Events: end.Step, Last: end.EventID}, commitMS: max(time.Now().UnixMilli(), was.commitMS),
	}, index)
	row := ""
	if was.last == 0 || pending >= 0 {
		row = now.encode()
	}
	if row == "" && pending >= 0 {
		s.flush(c)
	}
	if was.last != 0 {
		s.state.rows.add(was.kind, -1)
		if was.kind != now.kind && row == "" {
			c.drop(job, was.kind)
		}
	}
	s.state.rows.add(now.kind, 1)
	before := was.last
	for i := range events {
		s.state.seq++
		e := event{s.state.seq, before, s.state.rows, "", store.Record{CommitMS: now.commitMS, Event: events[i]}}
		if e.seq == now.last {
			e.pending = row
		}
		c.insert(&e, checksums[i])
		before, s.tail.events, s.tail.size = e.seq, s.tail.events+1, s.tail.size+len(e.Detail)
	}
	s.changes = append(s.changes, change{job, was})
	s.set(job, now.position)
	if row == "" {
		c.put(now)
	} else {
		s.tail.pending = with(s.tail.pending, now)
	}
	if s.tail.events >= tailEvents || s.tail.size >= tailBytes {
		s.flush(c)
	}
	return now.commitMS, nil
}

// change is a job's position before the open transaction, kept for a rollback.
type change struct {
	job string
	position
}

// set caches the position of an active job. For other jobs it tracks only the highest ID,
// so that new jobs with ascending IDs need no search.
func (s *Store) set(job string, p position) {
	if p.last != 0 && p.kind == active {
		s.jobs[job] = p
		return
	}
	delete(s.jobs, job)
	s.highest = max(s.highest, job)
}
