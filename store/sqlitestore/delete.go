package sqlitestore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	sqlite3 "modernc.org/sqlite/lib"

	"github.com/intentlog/intentlog/store"
)

// deleteBatch limits the jobs that one transaction deletes, because appends wait for it.
const deleteBatch = 200

// Delete implements [store.Store]. It overwrites the deleted data in the main file.
// Copies in the write-ahead log remain until that log is reused or the store is closed.
func (s *Store) Delete(ctx context.Context, jobs ...string) error {
	var all error
	for step := range slices.Chunk(jobs, deleteBatch) {
		_, err := s.remove(ctx, step, time.Time{})
		all = errors.Join(all, err)
	}
	return all
}

// Expire implements [store.Store]. One call deletes up to 200 jobs, oldest first. The
// file does not shrink; later appends reuse the free pages.
func (s *Store) Expire(ctx context.Context, age time.Duration) (n int, err error) {
	defer wrap(&err, "expire jobs")
	if err := s.write(ctx, 0, func(c *conn) error { s.flush(c); return nil }); err != nil {
		return 0, err
	}
	for {
		from, before := s.expired.Load(), time.Now().Add(-age)
		jobs, next, err := s.oldJobs(ctx, from, before)
		if err == nil {
			s.expired.Store(next)
			n, err = s.remove(ctx, jobs, before)
		}
		if n > 0 || err != nil || from == 0 && next == 0 {
			return n, err
		}
	}
}

// oldJobs returns the next jobs that ended before the given time. next is the seq to
// continue from, or 0 at the end.
func (s *Store) oldJobs(ctx context.Context, from int64, before time.Time) (jobs []string, next int64, err error) {
	err = s.view(ctx, func(c *conn) error {
		// The last column is the time of the last event, or NULL if the job is open.
		r := c.query(`SELECT seq, commit_ms, job_id, (SELECT l.commit_ms FROM ended_jobs j JOIN job_events l ON l.seq = j.last
  WHERE j.job_id = e.job_id) FROM job_events e WHERE seq > ? AND before = 0 ORDER BY seq`, from)
		defer r.reset()
		for r.next() && len(jobs) < deleteBatch {
			next = r.int(0)
			if begun := time.UnixMilli(r.int(1)); begun.After(before) && begun.Before(time.Now()) {
				next = 0 // all later jobs are too new as well, unless the clock was set back
				return nil
			}
			if !r.is(3, sqlite3.SQLITE_NULL) && !time.UnixMilli(r.int(3)).After(before) {
				jobs = append(jobs, r.text(2))
			}
		}
		if len(jobs) < deleteBatch {
			next = 0
		}
		return nil
	})
	return jobs, next, err
}

// remove deletes ended jobs in one transaction. If before is not zero, it skips jobs
// with a later event. The error names the jobs that are open or damaged.
func (s *Store) remove(ctx context.Context, jobs []string, before time.Time) (int, error) {
	if len(jobs) == 0 {
		return 0, nil
	}
	var deleted int
	var kept error
	err := s.write(ctx, 0, func(c *conn) error {
		if s.flush(c); s.tail.damaged {
			return errRowsLost
		}
		deleted, kept = 0, nil
		for _, job := range jobs {
			e := s.unlessLost(c, c.find(job, ended, idle, active))
			if c.err == nil && e.last != 0 && e.kind != ended {
				kept = errors.Join(kept, fmt.Errorf("delete job %q: %w", job, store.ErrJobActive))
				continue
			}
			events := c.events(job, e.last)
			if err := c.takeErr(nil); fatal(err) {
				return err
			} else if err != nil {
				kept = errors.Join(kept, fmt.Errorf("delete job %q: %w", job, err))
				continue
			}
			if len(events) == 0 || !before.IsZero() && time.UnixMilli(events[0].CommitMS).After(before) {
				continue
			}
			for _, ev := range events {
				c.run(`DELETE FROM job_events WHERE seq = ?`, ev.seq)
			}
			c.drop(job, ended)
			deleted++
			s.state.rows.add(ended, -1)
			s.state.deletedMS = max(s.state.deletedMS, events[0].CommitMS)
		}
		if deleted > 0 {
			c.putState(&s.state)
		}
		return nil
	})
	if err != nil { // if ctx has ended, the transaction may still be running
		return 0, fmt.Errorf("delete jobs: %w", err)
	}
	return deleted, kept
}
