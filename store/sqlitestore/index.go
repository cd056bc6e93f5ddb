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
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

const (
	entryColumns = `job_id, step, state, worker, target, reason, since_ms, due_ms`

	// Active jobs are indexed separately (see schema.sql), so each query has one part for them and
	// one for the rest. The queries name their indexes, so that stale ANALYZE statistics can't lead
	// SQLite to a slow plan.
	fromActiveSQL = ` FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_active WHERE state = 'active' AND `

	// The queries for due jobs take the queue, the time and a limit. inQueueSQL must have the same
	// expression as the indexes. Without the plus signs, SQLite would build the queue and the limit
	// into its plan, and prepare the statement again whenever one of them changes.
	inQueueSQL = `CASE WHEN state = 'pending' THEN 2 WHEN state = 'active' AND worker = '' AND reason = '' THEN 0 ELSE 1 END = +?1`

	// dueJobsSQL is used if all targets have room. It reads only the jobs that it returns.
	dueJobsSQL = `SELECT job_id, due_ms` + fromActiveSQL + inQueueSQL + ` AND due_ms <= ?2
UNION ALL SELECT job_id, due_ms FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_due WHERE state <> 'active' AND ` + inQueueSQL + ` AND due_ms <= ?2
ORDER BY due_ms LIMIT +?3`
	anyDueSQL = `SELECT count(*) > 0 FROM (` + dueJobsSQL + `)`

	// A target without room may have a long backlog ahead of all other jobs. So dueTargetsSQL steps
	// through the index from one target to the next, and returns those that have waited longest.
	fromQueueSQL  = ` FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_target WHERE due_ms IS NOT NULL AND ` + inQueueSQL
	dueTargetsSQL = `WITH RECURSIVE targets (name) AS (
  VALUES ('') UNION ALL SELECT (SELECT target` + fromQueueSQL + ` AND target > name ORDER BY target LIMIT 1) FROM targets WHERE name IS NOT NULL)
SELECT name, (SELECT due_ms` + fromQueueSQL + ` AND target = name ORDER BY due_ms LIMIT 1) AS first_ms
FROM targets WHERE first_ms <= ?2 ORDER BY first_ms LIMIT +?3`

	// These two also take the end of the lease, and the second a target.
	leaseSQL       = `UPDATE intentlog_open_jobs SET due_ms = ?4 WHERE job_id IN (SELECT job_id FROM (` + dueJobsSQL + `)) RETURNING ` + entryColumns
	leaseTargetSQL = `UPDATE intentlog_open_jobs SET due_ms = ?4 WHERE job_id IN (
  SELECT job_id` + fromQueueSQL + ` AND target = ?5 AND due_ms <= ?2 ORDER BY due_ms LIMIT +?3) RETURNING ` + entryColumns

	listSQL = `SELECT * FROM (SELECT ` + entryColumns + fromActiveSQL + `%[1]s ORDER BY since_ms, job_id LIMIT %[2]d)
UNION ALL SELECT ` + entryColumns + ` FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_since WHERE state <> 'active' AND %[1]s
ORDER BY since_ms, job_id LIMIT %[2]d`

	groupColumns = `state, target, reason, due_ms IS NULL`
	countSQL     = `SELECT ` + groupColumns + `, count(*), min(since_ms)` + fromActiveSQL + `%[1]s GROUP BY ` + groupColumns + `
UNION ALL SELECT ` + groupColumns + `, count(*), min(since_ms) FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_groups
WHERE state <> 'active' AND %[1]s GROUP BY ` + groupColumns
)

// Due implements [store.WorkerStore]. It takes the write lock only if a job is due.
func (s *Store) Due(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) (_ []store.Entry, err error) {
	defer wrap(&err, "lease due jobs")
	switch {
	case limit <= 0:
		return nil, nil
	case len(room) > 0:
		return s.dueByTarget(ctx, queue, limit, lease, room)
	}

	var anyDue bool
	if err := s.read(ctx, into(&anyDue), anyDueSQL, int64(queue), time.Now().UnixMilli(), 1); err != nil || !anyDue {
		return nil, err
	}

	var due []store.Entry
	err = s.write(ctx, func(ctx context.Context, t *transaction) error {
		due = nil
		return eachRow(ctx, t, s.addLeased(ctx, &due), leaseSQL, int64(queue), time.Now().UnixMilli(), limit, dueMS(lease))
	})
	if err != nil {
		return nil, err
	}
	return due, nil
}

// dueByTarget is Due for a room that isn't empty. It leases the jobs of one target after another,
// because SQLite can't give a subquery a different limit for each row.
func (s *Store) dueByTarget(ctx context.Context, queue store.Queue, limit int, lease time.Duration, room map[string]int) ([]store.Entry, error) {
	roomOf := func(target string) int {
		if most, isLimited := room[target]; isLimited {
			return most
		}
		return limit
	}

	var targets []string
	err := s.read(ctx, func(r row) error {
		var target string
		err := r.scan(&target, new(any))
		if roomOf(target) > 0 {
			targets = append(targets, target)
		}
		return err
	}, dueTargetsSQL, int64(queue), time.Now().UnixMilli(), limit+len(room))
	if err != nil || len(targets) == 0 {
		return nil, err
	}

	var due []store.Entry
	err = s.write(ctx, func(ctx context.Context, t *transaction) (err error) {
		due = nil
		for i := 0; i < len(targets) && len(due) < limit && err == nil; i++ {
			most := min(roomOf(targets[i]), limit-len(due))
			err = eachRow(ctx, t, s.addLeased(ctx, &due), leaseTargetSQL, int64(queue), time.Now().UnixMilli(), most, dueMS(lease), targets[i])
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return due, nil
}

// addLeased returns a function for [eachRow] that adds an entry to due. It skips a damaged job,
// which must not block the others.
func (s *Store) addLeased(ctx context.Context, due *[]store.Entry) func(row) error {
	return func(r row) error {
		e, err := scanEntry(r)
		if err != nil {
			s.damagedJobs.FailedBadly(ctx, e.Job, "file", s.path, "error", err)
			return nil
		}
		*due = append(*due, e)
		return nil
	}
}

// Postpone implements [store.WorkerStore].
func (s *Store) Postpone(ctx context.Context, job string, events int32, wait time.Duration) (err error) {
	defer wrap(&err, "postpone job %q", job)
	return s.write(ctx, func(ctx context.Context, t *transaction) error {
		return t.exec(ctx, postponeSQL, dueMS(wait), job, events)
	})
}

const postponeSQL = `UPDATE intentlog_open_jobs SET due_ms = ? WHERE job_id = ? AND step = ?`

// postponeAll is the PostponeAll of [storeadmin.Extras].
func (s *Store) postponeAll(ctx context.Context, all []storeadmin.Postponement) (err error) {
	defer wrap(&err, "postpone %d jobs", len(all))
	return s.write(ctx, func(ctx context.Context, t *transaction) error {
		for _, p := range all {
			if err := t.exec(ctx, postponeSQL, dueMS(p.Wait), p.Job, p.Events); err != nil {
				return err
			}
		}
		return nil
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
