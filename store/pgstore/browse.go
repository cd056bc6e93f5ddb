package pgstore

import (
	"context"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/store"
)

var _ store.Browser = (*Store)(nil)

var (
	viewAllSQL = &statement{"view_all", `SELECT {server}, h.n, h.state, e.* FROM (
  SELECT job, n, ` + fmt.Sprintf(stateSQL, "job") + ` AS state FROM unnest($1) WITH ORDINALITY j (job, n) OFFSET 0) h
LEFT JOIN LATERAL (SELECT {event} FROM {schema}.job_events WHERE job_id = h.job ORDER BY step) e ON true`}

	resolvedSQL = &statement{"resolved", `SELECT {server}, {event} FROM {schema}.job_events
WHERE event_type = 'HOLD_RESOLVED' AND commit_ms >= $1 ORDER BY commit_ms DESC`}
)

// ViewAll implements [store.Browser].
func (s *Store) ViewAll(ctx context.Context, jobs []string) ([]store.History, error) {
	readers, all := make([]reader, len(jobs)), make([]store.History, len(jobs))
	err := s.run(ctx, s.readers, func(c [][]byte) error { return readers[int8Of(c[0])-1].row(c[1:]) }, step{viewAllSQL, s.params().texts(jobs)})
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

// ScanResolved implements [store.Browser].
func (s *Store) ScanResolved(ctx context.Context, since time.Time, fn func(store.Record) error) error {
	var r reader
	return s.run(ctx, s.readers, func(c [][]byte) error {
		rec, err := r.record(c)
		if err != nil {
			return err
		}
		return fn(rec)
	}, step{endless, s.params()}, step{resolvedSQL, s.params().int8(since.UnixMilli())})
}
