package pgstore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/store"
)

var (
	viewAllSQL = `SELECT {server}, h.n, h.state, e.* FROM (
  SELECT job, n, ` + fmt.Sprintf(stateSQL, "job") + ` AS state FROM unnest($1::text[]) WITH ORDINALITY j (job, n) OFFSET 0) h
LEFT JOIN LATERAL (SELECT {event} FROM {schema}.job_events WHERE job_id = h.job ORDER BY step) e ON true`

	// resolvedSQL repeats the conditions of the indexes job_events_resolved and job_events_by.
	resolvedSQL = `SELECT {server}, NULL::bytea, {event} FROM (
  (SELECT {event} FROM {schema}.job_events WHERE event_type = 'HOLD_RESOLVED' AND commit_ms >= $1 ORDER BY commit_ms DESC)
  UNION ALL
  (SELECT {event} FROM {schema}.job_events
   WHERE event_type IN ('ACTION_REJECTED', 'ACTION_CONFIRMED', 'ACTION_PENDING', 'HOLD_UNKNOWN', 'COMPLETED') AND position('"by"'::bytea IN detail) > 0
     AND commit_ms >= $1 ORDER BY commit_ms DESC)
) e ORDER BY commit_ms DESC`
)

// viewAll is the ViewAll of [storeadmin.Extras].
func (s *Store) viewAll(ctx context.Context, jobs []string) ([]store.History, error) {
	readers := make([]reader, len(jobs))
	all := make([]store.History, len(jobs))
	err := s.run(ctx, s.readers, func(r row) error {
		var n int64
		e, err := scanEvent(r, &n)
		if err != nil {
			return err
		}
		return readers[n-1].add(&e)
	}, step{viewAllSQL, []any{jobs}})
	for i := 0; i < len(jobs) && err == nil; i++ {
		readers[i].h.Job = jobs[i]
		err = readers[i].finish()
		all[i] = readers[i].h
	}
	if err != nil {
		return nil, fmt.Errorf("load %d jobs: %w", len(jobs), err)
	}
	return all, nil
}

// scanResolved is the ScanResolved of [storeadmin.Extras].
func (s *Store) scanResolved(ctx context.Context, since time.Time, fn func(store.Record) error) error {
	return s.run(ctx, s.readers, func(r row) error {
		e, err := scanEvent(r)
		if err := cmp.Or(err, e.check()); err != nil {
			return err
		}
		return fn(e.Record)
	}, step{sql: noStatementTimeout}, step{resolvedSQL, []any{since.UnixMilli()}})
}
