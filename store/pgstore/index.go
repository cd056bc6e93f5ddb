package pgstore

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/store"
)

const entrySQL = `job_id, step, state, worker, target, reason, since_ms, due_ms, {now}`

const filterSQL = ` FROM {schema}.open_jobs
WHERE (cardinality($1::text[]) = 0 OR state = ANY($1)) AND ($2 = '' OR target = $2) AND ($3 = '' OR reason = $3) AND ($4 = '' OR worker = $4)
  AND (NOT $5 OR due_ms IS NULL) AND ($6 = '' OR strpos(job_id, $6) > 0) AND (since_ms, job_id) > ($7, $8) AND since_ms <= $9`

const (
	// The two statements that lease due jobs skip the rows that another caller has locked. They
	// don't check {server}, because discarding their result after a restart would leave the jobs
	// leased to nobody. Each job is loaded, and the server checked, before anything is sent.
	leaseSQL  = `UPDATE {schema}.open_jobs SET due_ms = {now} + $3 WHERE job_id = ANY(ARRAY(`
	leasedSQL = `)) RETURNING NULL, ` + entrySQL

	// fromQueueSQL must have the same expression as the indexes.
	fromQueueSQL = ` FROM {schema}.open_jobs
  WHERE CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END = $1::int AND due_ms IS NOT NULL`

	// dueSQL is used if all targets have room. It reads only the jobs that it returns.
	dueSQL = leaseSQL + `SELECT job_id` + fromQueueSQL + ` AND length(job_id) >= 0 AND due_ms <= {now}
  ORDER BY due_ms, job_id LIMIT $2::int FOR UPDATE SKIP LOCKED` + leasedSQL

	// A target without room may have a long backlog ahead of all other jobs. So dueByTargetSQL
	// steps through the index from one target to the next, picks the targets that have waited
	// longest, and reads only their first jobs.
	byTargetSQL    = fromQueueSQL + ` AND length(target) >= 0 AND `
	dueOfTargetSQL = byTargetSQL + `target = name AND due_ms <= {now} ORDER BY due_ms`
	dueByTargetSQL = `WITH RECURSIVE targets (name) AS (
  VALUES ('' COLLATE "C") UNION ALL SELECT (SELECT target` + byTargetSQL + `target > name ORDER BY target LIMIT 1) FROM targets WHERE name IS NOT NULL),
oldest AS MATERIALIZED (
  SELECT name, room FROM targets, least(((SELECT $4::text::jsonb) ->> name)::int, $2::int) room, LATERAL (SELECT due_ms` + dueOfTargetSQL + ` LIMIT 1) first
  WHERE room > 0 ORDER BY due_ms LIMIT $2)
` + leaseSQL + `SELECT job_id FROM oldest, LATERAL (SELECT job_id, due_ms` + dueOfTargetSQL + ` LIMIT room FOR UPDATE SKIP LOCKED) jobs
  ORDER BY due_ms LIMIT $2` + leasedSQL

	postponeSQL = `UPDATE {schema}.open_jobs SET due_ms = {now} + $3::bigint WHERE job_id = $1 AND step = $2 RETURNING {server}`

	listSQL = `SELECT {server}, ` + entrySQL + filterSQL + ` ORDER BY since_ms, job_id LIMIT $10`

	countSQL = `SELECT {server}, state, target, reason, due_ms IS NULL, count(*), min(since_ms)` + filterSQL + `
GROUP BY state, target, reason, due_ms IS NULL`

	// A count reads most of the table, which is slow through an index or with a sort. A plan
	// for the given values also drops the conditions that are not in use.
	wholeTable = `SELECT set_config('enable_seqscan', 'on', true), set_config('enable_indexscan', 'off', true),
  set_config('enable_sort', 'off', true), set_config('plan_cache_mode', 'force_custom_plan', true)`
)

// Due implements [store.WorkerStore].
func (s *Store) Due(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error) {
	query := step{dueSQL, []any{int(queue), limit, lease.Milliseconds()}}
	if len(room) > 0 {
		text, _ := json.Marshal(room) // Strings and numbers always encode.
		query = step{dueByTargetSQL, append(query.args, string(text))}
	}

	entries, err := s.entries(ctx, step{sql: async}, query)
	if err != nil {
		return nil, fmt.Errorf("due jobs: %w", err)
	}
	return entries, nil
}

// Postpone implements [store.WorkerStore].
func (s *Store) Postpone(ctx context.Context, job string, events int32, wait time.Duration) error {
	var ms *int64 // NULL for never
	if wait != store.Never {
		ms = new(wait.Milliseconds())
	}

	args := []any{job, events, ms}
	if err := s.run(ctx, s.readers, ignore, step{sql: async}, step{postponeSQL, args}); err != nil {
		return fmt.Errorf("postpone job %q: %w", job, err)
	}
	return nil
}

// filterParams returns the parameters of filterSQL.
func filterParams(f *store.Filter) []any {
	until := int64(math.MaxInt64)
	if !f.Until.IsZero() {
		until = f.Until.UnixMilli()
	}
	return []any{column(f.States, store.State.String), f.Target, f.Reason, f.Worker, f.Manual, f.Contains, sinceMS(f.After.Since), f.After.Job, until}
}

// List implements [store.WorkerStore].
func (s *Store) List(ctx context.Context, f store.Filter) ([]store.Entry, error) {
	if f.Limit <= 0 {
		f.Limit = 100
	}
	entries, err := s.entries(ctx, step{listSQL, append(filterParams(&f), f.Limit)})
	if err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	return entries, nil
}

func (s *Store) entries(ctx context.Context, steps ...step) (all []store.Entry, err error) {
	err = s.run(ctx, s.readers, func(r row) (err error) {
		var e store.Entry
		var state string
		var sinceMS, nowMS int64
		var dueMS *int64
		if err := r.scan(&e.Job, &e.Events, &state, &e.Worker, &e.Target, &e.Reason, &sinceMS, &dueMS, &nowMS); err != nil {
			return err
		}

		e.Since = time.UnixMilli(sinceMS)
		e.Wait = store.Never
		if dueMS != nil {
			e.Due = time.UnixMilli(*dueMS)
			e.Wait = max(0, time.Duration(*dueMS-nowMS)*time.Millisecond)
		}
		e.State, err = sqlstore.ParseState(state)
		all = append(all, e)
		return err
	}, steps...)
	return all, err
}

// Count implements [store.WorkerStore].
func (s *Store) Count(ctx context.Context, f store.Filter) ([]store.Group, error) {
	var all []store.Group
	err := s.run(ctx, s.readers, func(r row) (err error) {
		var g store.Group
		var state string
		var oldestMS int64
		if err := r.scan(&state, &g.Target, &g.Reason, &g.Manual, &g.Jobs, &oldestMS); err != nil {
			return err
		}

		g.State, err = sqlstore.ParseState(state)
		g.Oldest = time.UnixMilli(oldestMS)
		all = append(all, g)
		return err
	}, step{sql: wholeTable}, step{countSQL, filterParams(&f)})
	if err != nil {
		return nil, fmt.Errorf("count jobs: %w", err)
	}
	return all, nil
}

// waitMS encodes a wait for open_jobs. It returns -1 for [store.Never].
func waitMS(wait time.Duration) int64 {
	if wait == store.Never {
		return -1
	}
	return max(0, wait.Milliseconds())
}

// sinceMS is a time, or 0 for none.
func sinceMS(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}
