package sqlitestore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog/store"
)

// deleteStep limits the jobs that one transaction deletes, because appends wait for it.
const deleteStep = 200

const (
	// keptSQL is true for a job e that must not be deleted.
	keptSQL = `(EXISTS (SELECT 1 FROM intentlog_open_jobs WHERE job_id = e.job_id) OR EXISTS (SELECT 1 FROM intentlog_undelivered_outcomes WHERE job_id = e.job_id))`

	// activeSQL selects the jobs in a list that must not be deleted. A job whose last event doesn't
	// end it counts as open, even if it has lost its index entry.
	activeSQL = `SELECT job_id FROM (SELECT value AS job_id FROM json_each(?)) e
WHERE ` + keptSQL + ` OR NOT (SELECT ends FROM intentlog_job_events WHERE job_id = e.job_id ORDER BY step DESC LIMIT 1)`

	expiredSQL = `SELECT job_id FROM intentlog_job_events e INDEXED BY intentlog_job_events_ends
WHERE ends AND commit_ms <= ? AND NOT EXISTS (SELECT 1 FROM intentlog_job_events WHERE job_id = e.job_id AND step > e.step) AND NOT ` + keptSQL + `
ORDER BY commit_ms LIMIT ?`

	// forgetSQL updates the log's totals before jobs are deleted. It subtracts the number of events
	// that they should have, rather than the number found, so that the total is correct again once
	// a damaged job is gone.
	forgetSQL = `UPDATE intentlog_log SET
  deleted_ms = max(deleted_ms, coalesce((SELECT max(commit_ms) FROM intentlog_job_events WHERE job_id IN (SELECT value FROM json_each(?1))), 0)),
  events = events - (SELECT sum(max(
    coalesce((SELECT max(step) FROM intentlog_job_events WHERE job_id = value), 0),
    coalesce((SELECT step FROM intentlog_open_jobs WHERE job_id = value), 0))) FROM json_each(?1))`
)

// Delete implements [store.WorkerStore]. If the log was opened with [Open], the deleted data is
// overwritten; with [New], set PRAGMA secure_delete to get the same effect. Copies can remain in
// both the main file and the write-ahead log until the last connection is closed.
func (s *Store) Delete(ctx context.Context, jobs ...string) (err error) {
	defer wrap(&err, "delete jobs")
	var kept []string
	for step := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(jobs))), deleteStep) {
		var active []string
		err := s.write(ctx, func(ctx context.Context, t *transaction) (err error) {
			active, err = queryJobs(ctx, t, activeSQL, jsonList(step))
			if err != nil {
				return err
			}
			return deleteJobs(ctx, t, slices.DeleteFunc(slices.Clone(step), func(job string) bool { return slices.Contains(active, job) }))
		})
		if err != nil {
			return err
		}
		kept = append(kept, active...)
	}

	if len(kept) > 0 {
		return fmt.Errorf("%w, or has an outcome that is not yet delivered to OnOutcome: %q", store.ErrJobOpen, kept)
	}
	return nil
}

// Expire implements [store.WorkerStore]. One call deletes up to 200 jobs, oldest first. The
// file does not shrink; later appends reuse the free pages.
func (s *Store) Expire(ctx context.Context, age time.Duration) (_ int, err error) {
	defer wrap(&err, "expire jobs")
	var expired []string
	err = s.write(ctx, func(ctx context.Context, t *transaction) (err error) {
		expired, err = queryJobs(ctx, t, expiredSQL, time.Now().Add(-age).UnixMilli(), deleteStep)
		if err != nil {
			return err
		}
		return deleteJobs(ctx, t, expired)
	})
	if err != nil {
		return 0, err
	}
	return len(expired), nil
}

// Purge implements [store.Purger].
func (s *Store) Purge(ctx context.Context, job string) (err error) {
	defer wrap(&err, "purge job %q", job)
	return s.write(ctx, func(ctx context.Context, t *transaction) error {
		// A corrupted timestamp far in the future must not end up in deleted_ms.
		if err := t.exec(ctx, `UPDATE intentlog_job_events SET commit_ms = min(commit_ms, ?) WHERE job_id = ?`, time.Now().UnixMilli(), job); err != nil {
			return err
		}
		if err := deleteJobs(ctx, t, []string{job}); err != nil {
			return err
		}

		if err := t.exec(ctx, deleteOpenSQL, job); err != nil {
			return err
		}
		return t.exec(ctx, `DELETE FROM intentlog_undelivered_outcomes WHERE job_id = ?`, job)
	})
}

// queryJobs returns the first column of a query.
func queryJobs(ctx context.Context, t *transaction, query string, args ...any) (jobs []string, err error) {
	err = eachRow(ctx, t, func(r row) error {
		jobs = append(jobs, "")
		return r.scan(&jobs[len(jobs)-1])
	}, query, args...)
	return jobs, err
}

// deleteJobs deletes the events of jobs.
func deleteJobs(ctx context.Context, t *transaction, jobs []string) error {
	if len(jobs) == 0 {
		return nil
	}
	if err := t.exec(ctx, forgetSQL, jsonList(jobs)); err != nil {
		return err
	}
	return t.exec(ctx, `DELETE FROM intentlog_job_events WHERE job_id IN (SELECT value FROM json_each(?))`, jsonList(jobs))
}
