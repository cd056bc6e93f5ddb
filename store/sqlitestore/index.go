package sqlitestore

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"time"

	"github.com/intentlog/intentlog/store"
)

// These queries select jobs first, idle ones from an index, and then fetch their rows.
const (
	selectList = `SELECT o.* FROM (SELECT idle, job_id, since_ms FROM open_jobs WHERE idle = 0` + filter + `
  UNION ALL SELECT idle, job_id, since_ms FROM open_jobs INDEXED BY open_jobs_since WHERE idle = 1` + filter + `
  ORDER BY since_ms, job_id LIMIT ?10) CROSS JOIN open_jobs o USING (idle, job_id) ORDER BY o.since_ms, o.job_id`
	filter = ` AND (since_ms, job_id) > (?1, ?2) AND since_ms <= ?9 AND ?3 >> state & 1 AND (?4 = '' OR target = ?4) AND (?5 = '' OR reason = ?5)
  AND (?6 = '' OR worker = ?6) AND (?7 = 0 OR due_ms IS NULL) AND (?8 = '' OR instr(job_id, ?8) > 0)`

	selectDue = `SELECT o.* FROM (SELECT idle, job_id, due_ms FROM open_jobs WHERE idle = 0` + ready + `
  UNION ALL SELECT idle, job_id, due_ms FROM open_jobs INDEXED BY open_jobs_due WHERE idle = 1` + ready + `
  ORDER BY due_ms LIMIT ?3) CROSS JOIN open_jobs o USING (idle, job_id) ORDER BY o.due_ms`
	ready = ` AND due_ms <= ?1 AND target NOT IN (SELECT value FROM json_each(?2))`

	selectGroups = `SELECT state, due_ms IS NULL, target, reason, since_ms FROM open_jobs WHERE idle = 0` + filter + `
  UNION ALL SELECT state, due_ms IS NULL, target, reason, since_ms FROM open_jobs INDEXED BY open_jobs_since WHERE idle = 1` + filter
)

// filterArgs returns the parameters of the SQL in filter.
func filterArgs(f *store.Filter) []any {
	states, manual, until := int64(0), int64(0), int64(math.MaxInt64)
	for _, state := range f.States {
		states |= 1 << state
	}
	if len(f.States) == 0 {
		states = -1
	}
	if f.Manual {
		manual = 1
	}
	if !f.Until.IsZero() {
		until = f.Until.UnixMilli()
	}
	return []any{f.After.Since.UnixMilli(), f.After.Job, states, f.Target, f.Reason, f.Worker, manual, f.Contains, until}
}

// List implements [store.Store].
func (s *Store) List(ctx context.Context, f store.Filter) (page []store.Entry, err error) {
	defer wrap(&err, "list open jobs")
	err = s.view(ctx, func(c *conn) error {
		for r := c.query(selectList, append(filterArgs(&f), int64(cmp.Or(f.Limit, 100)))...); r.next(); {
			page = append(page, r.entry(idle).Entry)
		}
		return nil
	})
	return page, err
}

// Count implements [store.Store].
func (s *Store) Count(ctx context.Context, f store.Filter) (groups []store.Group, err error) {
	defer wrap(&err, "count open jobs")
	err = s.view(ctx, func(c *conn) error {
		type key struct {
			state, manual  int64
			target, reason string
		}
		known := map[key]int{}
		for r := c.query(selectGroups, filterArgs(&f)...); r.next(); {
			k, since := key{r.int(0), r.int(1), r.text(2), r.text(3)}, time.UnixMilli(r.int(4))
			i, ok := known[k]
			if !ok {
				i, known[k] = len(groups), len(groups)
				groups = append(groups, store.Group{State: store.State(k.state), Target: k.target, Reason: k.reason, Manual: k.manual != 0, Oldest: since})
			}
			groups[i].Jobs++
			if since.Before(groups[i].Oldest) {
				groups[i].Oldest = since
			}
		}
		return nil
	})
	return groups, err
}

// Due implements [store.Store]. Its search does not block appends.
func (s *Store) Due(ctx context.Context, limit int, lease time.Duration, skip []string) (due []store.Entry, err error) {
	defer wrap(&err, "lease due jobs")
	targets, err := json.Marshal(append([]string{}, skip...))
	if err != nil {
		return nil, err
	}
	var found []entry
	err = s.view(ctx, func(c *conn) error {
		for r := c.query(selectDue, time.Now().UnixMilli(), string(targets), int64(max(limit, 0))); r.next(); {
			e := r.entry(idle)
			if err := c.takeErr(nil); err != nil { // a damaged job must not block the others
				s.opts.Logger.Error("damaged job skipped", "file", s.files.db, "error", err)
				continue
			}
			found = append(found, e)
		}
		return nil
	})
	if err != nil || len(found) == 0 {
		return nil, err
	}
	leased := make([]store.Entry, 0, len(found)) // not the result, because the write can outlive the call
	err = s.write(ctx, 0, func(c *conn) error {
		leased = leased[:0]
		for _, e := range found {
			if now := c.find(e.Job, e.kind); now.last == e.last && now.Due.Equal(e.Due) {
				now.dueAfter(lease)
				c.put(&now)
				leased = append(leased, now.Entry)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return leased, nil
}

// Postpone implements [store.Store].
func (s *Store) Postpone(ctx context.Context, job string, events int32, wait time.Duration) (err error) {
	defer wrap(&err, "postpone job %q", job)
	return s.write(ctx, 0, func(c *conn) error {
		if e := c.find(job, active, idle); c.err == nil && e.last != 0 && e.Events == events {
			e.dueAfter(wait)
			c.put(&e)
		}
		return nil
	})
}
