package sqlitestore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/intentlog/intentlog/store"
)

// Verify checks a snapshot of the whole log: that no event is altered, that every
// history is complete and matches the index, and that no job is missing. The error
// names what is damaged.
func (s *Store) Verify(ctx context.Context) (err error) {
	defer wrap(&err, "verify log %s", s.files.db)
	return s.view(ctx, func(c *conn) error {
		events := int64(0)
		err := s.scan(ctx, c, true, func(h store.History) error {
			events += int64(h.Events)
			return nil
		})
		if total := c.int(`SELECT count(*) FROM job_events`); err == nil && total != events {
			err = fmt.Errorf("%w: the log has %d events, but its jobs have %d", store.ErrCorrupt, total, events)
		}
		for r := c.query(`PRAGMA integrity_check(open_jobs)`); r.next(); { // with its indexes
			if text := r.text(0); text != "ok" {
				err = errors.Join(err, fmt.Errorf("%w: %s", store.ErrCorrupt, text))
			}
		}
		return errors.Join(err, c.checkRows())
	})
}

// checkRows compares the numbers of open and ended jobs with those at the last
// event.
func (c *conn) checkRows() error {
	want, got := c.state().rows, rowCounts{c.int(`SELECT count(*) FROM open_jobs`), c.int(`SELECT count(*) FROM ended_jobs`)}
	for _, e := range c.tail().pending {
		got.add(e.kind, 1)
	}
	if c.err == nil && got != want {
		return fmt.Errorf("%w: %d open and %d ended jobs, want %d and %d", store.ErrCorrupt, got.open, got.ended, want.open, want.ended)
	}
	return nil
}

// countJobs checks for lost jobs. It runs in the background, because counting millions
// of rows would delay Open.
func (s *Store) countJobs(ctx context.Context) {
	if err := s.view(ctx, (*conn).checkRows); errors.Is(err, store.ErrCorrupt) {
		s.markRowsLost(err)
	}
}

// markRowsLost records that rows are lost. From then on, a job that is not found is an error.
func (s *Store) markRowsLost(err error) {
	s.rowsLost.Store(true)
	s.opts.Logger.Error("jobs missing; refusing new jobs", "file", s.files.db, "error", err)
}

// Reindex rebuilds the tables open_jobs and ended_jobs from the log's events. derive
// returns the index entry of a job. The log must not be open for writing, and the disk
// needs free space for a copy of both tables.
//
// If jobs are damaged, Reindex rebuilds the tables and returns an error that names
// those jobs. Reading them still fails. If the rebuild fails, the tables are unchanged.
//
// If one of the last events before a crash is lost, its job is unknown. The error names the
// event's position, and the job continues without that event, so it may repeat a request.
func Reindex(ctx context.Context, path string, derive func(store.History) (store.Index, error)) (err error) {
	s, err := Open(ctx, path, &Options{MustExist: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	defer wrap(&err, "reindex log %s", path)
	var damaged error
	err = s.write(ctx, 0, func(c *conn) error {
		c.tail()
		if damaged = c.takeErr(nil); fatal(damaged) {
			return damaged
		}
		lost := c.lostEnds()
		if err := c.takeErr(nil); fatal(err) {
			return err
		}
		s.state.rows, s.tail = rowCounts{}, tail{}
		c.run(`DELETE FROM open_jobs`)
		c.run(`DELETE FROM ended_jobs`)
		for _, job := range slices.Sorted(maps.Keys(lost)) {
			damaged = errors.Join(damaged, fmt.Errorf("job %q: %w: it has no event at seq %d", job, store.ErrCorrupt, lost[job]))
			s.state.rows.add(ended, 1)
			c.put(&entry{position{last: lost[job], kind: ended}, store.Entry{Job: job}})
		}
		r := c.query(`SELECT job_id, max(seq) FROM job_events GROUP BY job_id`)
		defer r.reset()
		for r.next() {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			e := &entry{position{last: r.int(1), kind: ended}, store.Entry{Job: r.text(0)}}
			if lost[e.Job] != 0 {
				continue
			}
			if h, err := c.history(e); fatal(err) {
				return err
			} else if err != nil {
				damaged = errors.Join(damaged, fmt.Errorf("job %q: %w", e.Job, err))
			} else if index, err := derive(h); err != nil {
				return fmt.Errorf("job %q: %w", e.Job, err)
			} else {
				e = newEntry(e.Job, position{last: e.last, head: h.Head, commitMS: h.Records[len(h.Records)-1].CommitMS}, index)
			}
			s.state.rows.add(e.kind, 1)
			c.put(e)
		}
		c.putState(&s.state)
		return nil
	})
	if err != nil { // if ctx has ended, the transaction may still be running
		return err
	}
	return damaged
}

// lostEnds returns the jobs whose row is intact but whose last event is gone, with its seq.
// Without the row, such a job would look shorter or new.
func (c *conn) lostEnds() map[string]int64 {
	lost := map[string]int64{}
	for i, table := range []string{"open_jobs", "ended_jobs"} {
		for r := c.query(`SELECT * FROM ` + table + ` j WHERE job_id IS NOT (SELECT job_id FROM job_events WHERE seq = j.last)`); r.next(); {
			if e := r.entry(idle + kind(i)); c.takeErr(nil) == nil {
				lost[e.Job] = e.last
			}
		}
	}
	return lost
}
