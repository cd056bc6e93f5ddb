package sqlitestore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/store"
)

const (
	entryColumns = `job_id, step, state, worker, target, reason, since_ms, due_ms`

	// Active jobs are indexed separately (see schema.sql), so each query has one part for them and
	// one for the rest. The queries name their indexes, so that stale ANALYZE statistics can't lead
	// SQLite to a slow plan.
	fromActiveSQL = ` FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_active WHERE state = 'active' AND `

	// The two queries for due jobs take the time, the targets to skip and the limit. This one
	// is for an empty list of targets, and reads only the jobs that it returns.
	dueJobsSQL = `SELECT job_id, 0 AS pending, due_ms FROM (
  SELECT job_id, due_ms` + fromActiveSQL + `due_ms <= ?1
  UNION ALL SELECT job_id, due_ms FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_due WHERE state <> 'active' AND state <> 'pending' AND due_ms <= ?1
  ORDER BY due_ms LIMIT ?3)
UNION ALL SELECT job_id, 1, due_ms FROM (
  SELECT job_id, due_ms FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_pending WHERE state = 'pending' AND due_ms <= ?1
  ORDER BY due_ms LIMIT ?3)
ORDER BY pending, due_ms LIMIT ?3`

	// A skipped target may have a long backlog ahead of all other jobs. So this query steps
	// through the index from one target to the next, picks the targets that have waited longest,
	// and reads only their first jobs.
	fromQueueSQL   = ` FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_target WHERE due_ms IS NOT NULL AND (state = 'pending') = q.pending AND `
	dueByTargetSQL = `WITH RECURSIVE queues (pending, name) AS (
  VALUES (0, ''), (1, '')
  UNION ALL SELECT pending, (SELECT target` + fromQueueSQL + `target > q.name ORDER BY target LIMIT 1) FROM queues q WHERE name IS NOT NULL),
oldest AS (
  SELECT pending, name, (SELECT due_ms` + fromQueueSQL + `target = q.name ORDER BY due_ms LIMIT 1) AS first_ms
  FROM queues q WHERE name NOT IN (SELECT value FROM json_each(?2)) AND first_ms <= ?1 ORDER BY pending, first_ms LIMIT ?3)
SELECT o.job_id FROM oldest q CROSS JOIN intentlog_open_jobs o
WHERE o.job_id IN (SELECT job_id` + fromQueueSQL + `target = q.name AND due_ms <= ?1 ORDER BY due_ms LIMIT ?3)
ORDER BY q.pending, o.due_ms LIMIT ?3`

	anyDueSQL         = `SELECT count(*) > 0 FROM (` + dueJobsSQL + `)`
	anyDueByTargetSQL = `SELECT count(*) > 0 FROM (` + dueByTargetSQL + `)`

	leaseSQL = `UPDATE intentlog_open_jobs SET due_ms = ?4 WHERE job_id IN (SELECT job_id FROM (%s)) RETURNING ` + entryColumns

	listSQL = `SELECT * FROM (SELECT ` + entryColumns + fromActiveSQL + `%[1]s ORDER BY since_ms, job_id LIMIT %[2]d)
UNION ALL SELECT ` + entryColumns + ` FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_since WHERE state <> 'active' AND %[1]s
ORDER BY since_ms, job_id LIMIT %[2]d`

	groupColumns = `state, target, reason, due_ms IS NULL`
	countSQL     = `SELECT ` + groupColumns + `, count(*), min(since_ms)` + fromActiveSQL + `%[1]s GROUP BY ` + groupColumns + `
UNION ALL SELECT ` + groupColumns + `, count(*), min(since_ms) FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_groups
WHERE state <> 'active' AND %[1]s GROUP BY ` + groupColumns
)

// Due implements [store.WorkerStore]. It takes the write lock only if a job is due.
func (s *Store) Due(ctx context.Context, limit int, lease time.Duration, skip []string) (_ []store.Entry, err error) {
	defer wrap(&err, "lease due jobs")
	if limit <= 0 {
		return nil, nil
	}

	probe := anyDueSQL
	query := dueJobsSQL
	if len(skip) > 0 {
		probe = anyDueByTargetSQL
		query = dueByTargetSQL
	}
	skipped := jsonList(skip)

	var anyDue bool
	if err := s.read(ctx, into(&anyDue), probe, time.Now().UnixMilli(), skipped, 1); err != nil || !anyDue {
		return nil, err
	}

	var due []store.Entry
	err = s.write(ctx, func(ctx context.Context, t *transaction) error {
		due = nil
		return eachRow(ctx, t, func(r row) error {
			e, err := scanEntry(r)
			if err != nil { // a damaged job must not block the others
				s.damagedJobs.FailedBadly(ctx, e.Job, "file", s.path, "error", err)
				return nil
			}
			due = append(due, e)
			return nil
		}, fmt.Sprintf(leaseSQL, query), time.Now().UnixMilli(), skipped, limit, dueMS(lease))
	})
	if err != nil {
		return nil, err
	}
	return due, nil
}

// Postpone implements [store.WorkerStore].
func (s *Store) Postpone(ctx context.Context, job string, events int32, wait time.Duration) (err error) {
	defer wrap(&err, "postpone job %q", job)
	return s.write(ctx, func(ctx context.Context, t *transaction) error {
		return t.exec(ctx, `UPDATE intentlog_open_jobs SET due_ms = ? WHERE job_id = ? AND step = ?`, dueMS(wait), job, events)
	})
}

// List implements [store.WorkerStore].
func (s *Store) List(ctx context.Context, f store.Filter) (page []store.Entry, err error) {
	defer wrap(&err, "list open jobs")
	conditions, args := where(&f)
	err = s.read(ctx, func(r row) error {
		e, err := scanEntry(r)
		page = append(page, e)
		return err
	}, fmt.Sprintf(listSQL, conditions, cmp.Or(max(f.Limit, 0), 100)), slices.Concat(args, args)...)
	return page, err
}

// Count implements [store.WorkerStore].
func (s *Store) Count(ctx context.Context, f store.Filter) (groups []store.Group, err error) {
	defer wrap(&err, "count open jobs")
	conditions, args := where(&f)
	err = s.read(ctx, func(r row) (err error) {
		var g store.Group
		var state string
		var oldestMS int64
		if err := r.scan(&state, &g.Target, &g.Reason, &g.Manual, &g.Jobs, &oldestMS); err != nil {
			return err
		}

		g.State, err = sqlstore.ParseState(state)
		g.Oldest = time.UnixMilli(oldestMS)
		groups = append(groups, g)
		return err
	}, fmt.Sprintf(countSQL, conditions), slices.Concat(args, args)...)
	return groups, err
}

// where builds the SQL conditions for a filter. It omits unused ones, because SQLite would evaluate
// them for every row.
func where(f *store.Filter) (conditions string, args []any) {
	conditions = "1"
	and := func(used bool, condition string, values ...any) {
		if used {
			conditions += " AND " + condition
			args = append(args, values...)
		}
	}

	var states []string
	for _, state := range f.States {
		states = append(states, "'"+state.String()+"'")
	}

	and(f.Contains != "", "instr(job_id, ?) > 0", f.Contains)
	and(f.Target != "", "target = ?", f.Target)
	and(f.Reason != "", "reason = ?", f.Reason)
	and(f.Worker != "", "worker = ?", f.Worker)
	and(f.Manual, "due_ms IS NULL")
	and(len(states) > 0, "state IN ("+strings.Join(states, ", ")+")")
	and(!f.Until.IsZero(), "since_ms <= ?", f.Until.UnixMilli())
	and(!f.After.Since.IsZero(), "(since_ms, job_id) > (?, ?)", f.After.Since.UnixMilli(), f.After.Job)
	return conditions, args
}

// scanEntry reads a row with entryColumns.
func scanEntry(r row) (e store.Entry, err error) {
	var state string
	var sinceMS int64
	var dueMS sql.NullInt64
	if err := r.scan(&e.Job, &e.Events, &state, &e.Worker, &e.Target, &e.Reason, &sinceMS, &dueMS); err != nil {
		return e, err
	}

	e.Since = time.UnixMilli(sinceMS)
	e.Wait = store.Never
	if dueMS.Valid {
		e.Due = time.UnixMilli(dueMS.Int64)
		e.Wait = max(0, time.Until(e.Due))
	}
	e.State, err = sqlstore.ParseState(state)
	return e, err
}
