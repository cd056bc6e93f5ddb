package sqlitestore

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/store"
)

// selectList and selectDue select jobs first, idle ones from an index, and then fetch their rows.
const (
	selectList = `SELECT o.* FROM (SELECT idle, job_id, since_ms FROM open_jobs WHERE idle = 0 /*filter*/
  UNION ALL SELECT idle, job_id, since_ms FROM open_jobs INDEXED BY open_jobs_since WHERE idle = 1 /*filter*/
  ORDER BY since_ms, job_id LIMIT ?) CROSS JOIN open_jobs o USING (idle, job_id) ORDER BY o.since_ms, o.job_id`

	selectDue = `SELECT o.* FROM (SELECT idle, job_id, due_ms FROM open_jobs WHERE idle = 0` + ready + `
  UNION ALL SELECT idle, job_id, due_ms FROM open_jobs INDEXED BY open_jobs_due WHERE idle = 1` + ready + `
  ORDER BY due_ms LIMIT ?3) CROSS JOIN open_jobs o USING (idle, job_id) ORDER BY o.due_ms`
	ready = ` AND due_ms <= ?1 AND target NOT IN (SELECT value FROM json_each(?2))`

	// Holds are counted in the order of their index. Count adds up the other jobs, which is
	// faster than sorting them.
	selectGroups = `SELECT state, due_ms IS NULL, target, reason, min(since_ms), count(*) FROM open_jobs INDEXED BY open_jobs_held
    WHERE state = 1 /*filter*/ GROUP BY target, reason, due_ms IS NULL
  UNION ALL SELECT state, due_ms IS NULL, target, reason, since_ms, 1 FROM open_jobs WHERE idle = 0 /*filter*/
  UNION ALL SELECT state, due_ms IS NULL, target, reason, since_ms, 1 FROM open_jobs INDEXED BY open_jobs_since
    WHERE idle = 1 AND state <> 1 /*filter*/`
)

// filtered runs a query with the conditions of f. It leaves out unused conditions, because
// SQLite would evaluate them for each row.
func (c *conn) filtered(sql string, f *store.Filter, more ...any) *rows {
	conditions, args, states := "", []any{}, int64(0)
	and := func(used bool, condition string, values ...any) {
		if used {
			conditions, args = conditions+" AND "+condition, append(args, values...)
		}
	}
	for _, state := range f.States {
		states |= 1 << state
	}
	and(f.Contains != "", "instr(job_id, :part) > 0", f.Contains)
	and(f.Target != "", "target = :target", f.Target)
	and(f.Reason != "", "reason = :reason", f.Reason)
	and(f.Worker != "", "worker = :worker", f.Worker)
	and(f.Manual, "due_ms IS NULL")
	and(states != 0, ":states >> state & 1", states)
	and(!f.Until.IsZero(), "since_ms <= :until", f.Until.UnixMilli())
	and(!f.After.Since.IsZero(), "(since_ms, job_id) > (:since, :job)", f.After.Since.UnixMilli(), f.After.Job)
	return c.query(strings.ReplaceAll(sql, "/*filter*/", conditions), append(args, more...)...)
}

// List implements [store.Store].
func (s *Store) List(ctx context.Context, f store.Filter) (page []store.Entry, err error) {
	defer wrap(&err, "list open jobs")
	limit := cmp.Or(max(f.Limit, 0), 100)
	err = s.view(ctx, func(c *conn) error {
		for r := c.filtered(selectList, &f, int64(limit)); r.next(); {
			page = append(page, r.entry(idle).Entry)
		}
		for _, e := range c.pendingOpen(&f) {
			page = append(page, e.Entry)
		}
		return nil
	})
	slices.SortFunc(page, func(a, b store.Entry) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Job, b.Job)) })
	return page[:min(len(page), limit)], err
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
		count := func(k key, since time.Time, n int64) {
			i, ok := known[k]
			if !ok {
				i, known[k] = len(groups), len(groups)
				groups = append(groups, store.Group{State: store.State(k.state), Target: k.target, Reason: k.reason, Manual: k.manual != 0, Oldest: since})
			}
			groups[i].Jobs += int(n)
			if since.Before(groups[i].Oldest) {
				groups[i].Oldest = since
			}
		}
		for r := c.filtered(selectGroups, &f); r.next(); {
			count(key{r.int(0), r.int(1), r.text(2), r.text(3)}, time.UnixMilli(r.int(4)), r.int(5))
		}
		for _, e := range c.pendingOpen(&f) {
			count(key{state: int64(store.Active), target: e.Target}, e.Since, 1)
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
		if c.err != nil {
			return nil
		}
		for _, e := range c.pendingOpen(&store.Filter{}) {
			if e.Wait <= 0 && !slices.Contains(skip, e.Target) {
				found = append(found, *e)
			}
		}
		if err := c.takeErr(nil); err != nil {
			s.opts.Logger.Error("damaged job skipped", "file", s.files.db, "error", err)
		}
		slices.SortStableFunc(found, func(a, b entry) int { return a.Due.Compare(b.Due) })
		found = found[:min(len(found), max(limit, 0))]
		return nil
	})
	if err != nil || len(found) == 0 {
		return nil, err
	}
	leased := make([]store.Entry, 0, len(found)) // not the result, because the write can outlive the call
	err = s.write(ctx, 0, func(c *conn) error {
		s.flush(c)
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
		s.flush(c)
		if e := c.find(job, active, idle); c.err == nil && e.last != 0 && e.Events == events {
			e.dueAfter(wait)
			c.put(&e)
		}
		return nil
	})
}
