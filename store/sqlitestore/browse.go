package sqlitestore

import (
	"context"
	"time"

	"github.com/intentlog/intentlog/store"
)

var _ store.Browser = (*Store)(nil)

const selectResolved = `SELECT * FROM job_events WHERE event_type = 'HOLD_RESOLVED' AND commit_ms >= ? ORDER BY commit_ms DESC`

// ViewAll implements [store.Browser].
func (s *Store) ViewAll(ctx context.Context, jobs []string) (all []store.History, err error) {
	defer wrap(&err, "load %d jobs", len(jobs))
	all = make([]store.History, len(jobs))
	return all, s.viewJobs(ctx, func(c *conn) (err error) {
		for i := 0; i < len(jobs) && err == nil; i++ {
			e := s.find(c, jobs[i], idle, ended, active)
			all[i], err = c.history(&e)
		}
		return err
	})
}

// ScanResolved implements [store.Browser].
func (s *Store) ScanResolved(ctx context.Context, since time.Time, fn func(store.Record) error) error {
	return s.view(ctx, func(c *conn) (err error) {
		r := c.query(selectResolved, since.UnixMilli())
		defer r.reset()
		for err == nil && r.next() {
			if e := r.event(); c.err == nil {
				err = fn(e.Record)
			}
		}
		return err
	})
}
