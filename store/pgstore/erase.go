package pgstore

import (
	"context"
	"fmt"

	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// eraseSQL must run after lockSQL, as a separate statement. It deletes and inserts rows instead of
// updating them, so that it needs only the privileges of Delete. The rows keep their commit times,
// which keeps the trigger queue_outcome from delivering their outcomes again.
var eraseSQL = `WITH ended AS MATERIALIZED (` + fmt.Sprintf(endedSQL, "$1::text", "$2::int", "$3::bigint") + `),
passed AS MATERIALIZED (SELECT ms FROM ended WHERE (SELECT true FROM {schema}.undelivered_outcomes WHERE job_id = $1 LIMIT 1) IS NULL),
old AS (DELETE FROM {schema}.job_events WHERE job_id = $1 AND step = ANY($4::int[]) AND EXISTS (SELECT FROM passed) RETURNING *),
blank AS (INSERT INTO {schema}.job_events ({event})
  SELECT job_id, step, event_id, attempt, event_type, action_id, n.digest, emitted_at_ms, n.detail, n.checksum, commit_ms
  FROM old JOIN unnest($4, $5::text[], $6::bytea[], $7::bigint[]) n (step, digest, detail, checksum) USING (step)),
added AS (INSERT INTO {schema}.job_events ({event})
  SELECT $1, $2 + 1, $8::text, $9::int, $10::text, '', '', $11::bigint, $12::bytea, $13::bigint, ms FROM passed)
SELECT {server}, EXISTS (SELECT FROM ended), EXISTS (SELECT FROM passed)`

// jobsBetweenSQL compares bytes whatever the database's locale, because the column's collation is
// "C". An empty range gives one row with an empty ID, so that {server} is checked then too.
const jobsBetweenSQL = `SELECT {server}, coalesce(e.job_id, '') FROM (SELECT {barrier} OFFSET 0) b
LEFT JOIN LATERAL (SELECT DISTINCT job_id FROM {schema}.job_events WHERE job_id >= $1 AND job_id < $2 ORDER BY job_id) e ON true`

// jobsBetween is the JobsBetween of [storeadmin.Extras].
func (s *Store) jobsBetween(ctx context.Context, from, to string) ([]string, error) {
	var jobs []string
	err := s.run(ctx, s.readers, func(r row) error {
		var job string
		err := r.scan(&job)
		if job != "" {
			jobs = append(jobs, job)
		}
		return err
	}, step{sql: noStatementTimeout}, step{jobsBetweenSQL, []any{from, to}})
	if err != nil {
		return nil, fmt.Errorf("list jobs from %q: %w", from, err)
	}
	return jobs, nil
}

// erase is the Erase of [storeadmin.Extras].
func (s *Store) erase(ctx context.Context, after store.Head, replaced []store.Event, last store.Event) error {
	var steps []int32
	var digests []string
	var details [][]byte
	var sums []int64
	for _, e := range replaced {
		steps = append(steps, e.Step)
		digests = append(digests, e.PayloadDigest)
		details = append(details, []byte(e.Detail))
		sums = append(sums, sqlstore.Checksum(&e))
	}

	args := []any{
		last.JobID, after.Events, tagOf(after.Last), steps, digests, details, sums,
		last.EventID, last.Attempt, last.Type, last.EmittedAtMS, []byte(last.Detail), sqlstore.Checksum(&last),
	}
	var unchanged, erased bool
	err := s.run(ctx, s.readers, func(r row) error { return r.scan(&unchanged, &erased) },
		step{lockSQL, []any{[]string{last.JobID}}}, step{eraseSQL, args})

	switch {
	case err != nil:
		err = mayNotDelete(err)
	case !unchanged:
		err = store.ErrConflict
	case !erased:
		err = storeadmin.ErrUndelivered
	default:
		return nil
	}
	return fmt.Errorf("erase job %q: %w", last.JobID, err)
}
