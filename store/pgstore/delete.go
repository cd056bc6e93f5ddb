package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/intentlog/intentlog/store"
)

// deleteStep limits the jobs that one transaction deletes.
const deleteStep = 200

// anyAge matches all jobs, even if the server's clock was set back.
const anyAge = -1 << 50

var (
	// oldSQL finds ended jobs that are old enough to expire. It goes through them by start time,
	// which is indexed and roughly matches the order in which they ended.
	oldSQL = fmt.Sprintf(`SELECT {server}, job_id, commit_ms FROM {schema}.job_events e
WHERE step = 1 AND commit_ms <= {now} - $1 AND (commit_ms, job_id) > ($2, $3) AND (SELECT true FROM {schema}.open_jobs o WHERE o.job_id = e.job_id) IS NULL
  AND (SELECT true FROM {schema}.undelivered_outcomes o WHERE o.job_id = e.job_id LIMIT 1) IS NULL
  AND (SELECT l.commit_ms FROM {schema}.job_events l WHERE l.job_id = e.job_id ORDER BY l.step DESC LIMIT 1) <= {now} - $1
ORDER BY commit_ms, job_id LIMIT %d`, deleteStep)

	// deleteSQL must run after lockSQL, as a separate statement. An append to an ended job takes
	// the same lock, so the snapshot of deleteSQL then includes any such append.
	deleteSQL = `WITH j AS MATERIALIZED (
  SELECT job, coalesce((SELECT true FROM {schema}.open_jobs o WHERE o.job_id = job), (SELECT true FROM {schema}.undelivered_outcomes o WHERE o.job_id = job LIMIT 1)) AS open,
    (SELECT l.commit_ms FROM {schema}.job_events l WHERE l.job_id = job ORDER BY l.step DESC LIMIT 1) AS ms
  FROM unnest($1::text[]) job),
d AS (DELETE FROM {schema}.job_events WHERE job_id = ANY(ARRAY(SELECT job FROM j WHERE open IS NULL AND ms <= {now} - $2))
  RETURNING job_id, step),
u AS (UPDATE {schema}.log SET deleted_ms = greatest(deleted_ms, (SELECT max(ms) FROM j WHERE job IN (SELECT job_id FROM d)))
  WHERE EXISTS (SELECT FROM d))
SELECT {server}, job, open IS NOT NULL FROM j WHERE open OR job IN (SELECT job_id FROM d)`

	// Purge deletes the row in open_jobs first. That waits for any append in progress, so that
	// purgeSQL sees its events. purgeSQL caps the commit time, so that a corrupted timestamp far in
	// the future doesn't end up in deleted_ms.
	purgeOpenSQL = `DELETE FROM {schema}.open_jobs WHERE job_id = $1`
	purgeSQL     = `WITH d AS (DELETE FROM {schema}.job_events WHERE job_id = $1 RETURNING least(commit_ms, {now}) AS ms),
i AS (DELETE FROM {schema}.open_jobs WHERE job_id = $1),
o AS (DELETE FROM {schema}.undelivered_outcomes WHERE job_id = $1)
UPDATE {schema}.log SET deleted_ms = greatest(deleted_ms, (SELECT max(ms) FROM d)) RETURNING {server}`
)

// Delete implements [store.WorkerStore]. It needs the privileges granted by
// [MigrateOptions.Delete].
func (s *Store) Delete(ctx context.Context, jobs ...string) error {
	var active []string
	var err error
	for step := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(jobs))), deleteStep) {
		if err == nil {
			_, err = s.delete(ctx, step, anyAge, &active)
		}
	}
	if err == nil && len(active) > 0 {
		err = fmt.Errorf("%w, or has an outcome that is not yet delivered to OnOutcome: %q", store.ErrJobOpen, active)
	}
	if err != nil {
		return fmt.Errorf("delete jobs: %w", err)
	}
	return nil
}

// Expire implements [store.WorkerStore]. It needs the privileges granted by
// [MigrateOptions.Delete].
func (s *Store) Expire(ctx context.Context, age time.Duration) (int, error) {
	n, err := s.expire(ctx, age.Milliseconds())
	if err != nil {
		return 0, fmt.Errorf("expire jobs: %w", err)
	}
	return n, nil
}

// cursor is the position of the search for old jobs, in the order of their first events.
type cursor struct {
	commitMS int64
	job      string
}

// expire continues where the previous call stopped. Starting over each time would rescan long-lived
// jobs, and dead rows that haven't been vacuumed yet.
func (s *Store) expire(ctx context.Context, ageMS int64) (int, error) {
	for {
		var old []string
		from := *s.expired.Load()
		next := cursor{} // wraps around after the last job
		err := s.run(ctx, s.readers, func(r row) error {
			err := r.scan(&next.job, &next.commitMS)
			old = append(old, next.job)
			return err
		}, step{oldSQL, []any{ageMS, from.commitMS, from.job}})
		if err != nil || (len(old) == 0 && from == next) {
			return 0, err
		}

		s.expired.Store(&next)
		slices.Sort(old)
		if n, err := s.delete(ctx, old, ageMS, new([]string)); err != nil || n > 0 {
			return n, err
		}
	}
}

// delete deletes the given jobs that ended long enough ago, and appends the open ones
// to active.
func (s *Store) delete(ctx context.Context, jobs []string, ageMS int64, active *[]string) (n int, err error) {
	err = s.run(ctx, s.readers, func(r row) error {
		var job string
		var open bool
		err := r.scan(&job, &open)
		if open {
			*active = append(*active, job)
		} else {
			n++
		}
		return err
	}, step{lockSQL, []any{jobs}}, step{deleteSQL, []any{jobs, ageMS}})
	return n, mayNotDelete(err)
}

// Purge implements [store.Purger]. It needs the privileges granted by [MigrateOptions.Delete].
func (s *Store) Purge(ctx context.Context, job string) error {
	err := s.run(ctx, s.readers, ignore, step{lockSQL, []any{[]string{job}}}, step{purgeOpenSQL, []any{job}}, step{purgeSQL, []any{job}})
	if err != nil {
		return fmt.Errorf("purge job %q: %w", job, mayNotDelete(err))
	}
	return nil
}

// mayNotDelete replaces the general hint on a permission error with one about deleting.
func mayNotDelete(err error) error {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42501" {
		return fmt.Errorf("this role may not delete jobs, or erase them: set MigrateOptions.Delete, or use intentctl migrate --delete: %w", e)
	}
	return err
}
