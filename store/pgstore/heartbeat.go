package pgstore

import (
	"context"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/store"
)

// heartbeatSQL runs without waiting for the disk, since a lost heartbeat is soon replaced. It also
// removes workers that have been silent for a week, and resets heartbeats that lie in the future
// because the clock was set back.
const heartbeatSQL = `WITH me AS (
  INSERT INTO {schema}.workers (incarnation, worker, seen_ms, note) SELECT $1::text, $2::text, {now}, $4::text WHERE NOT $3::boolean
  ON CONFLICT (incarnation) DO UPDATE SET seen_ms = excluded.seen_ms, note = excluded.note
), over AS (
  DELETE FROM {schema}.workers WHERE incarnation = $1 AND $3 OR incarnation <> $1 AND seen_ms < {now} - 604800000
), ahead AS (
  UPDATE {schema}.workers SET seen_ms = {now} WHERE incarnation = ANY(ARRAY(
    SELECT incarnation FROM {schema}.workers WHERE incarnation <> $1 AND seen_ms > {now} + 60000 FOR UPDATE SKIP LOCKED))
)
SELECT {server}, incarnation, worker, {now} - seen_ms, note FROM {schema}.workers WHERE incarnation <> $1 AND seen_ms >= {now} - 604800000`

// Heartbeat implements [store.WorkerStore]. Silence is measured by the server's clock, and includes
// any time that the server was down. Heartbeat returns [store.ErrLogRegressed] if another process
// has found that the log lost events.
func (s *Store) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	// Without other workers, heartbeatSQL returns no row in which {server} could be checked.
	if err := s.ping(ctx); err != nil {
		return nil, fmt.Errorf("heartbeat of worker %q: %w", me.Worker, err)
	}

	others, err := s.queryWorkers(ctx, step{sql: async}, step{heartbeatSQL, []any{me.ID, me.Worker, me.Closed, me.Note}})
	if err != nil {
		return nil, fmt.Errorf("heartbeat of worker %q: %w", me.Worker, err)
	}
	return others, nil
}

const workersSQL = `SELECT {server}, incarnation, worker, {now} - seen_ms, note FROM {schema}.workers`

// listWorkers implements the Workers function of [storeadmin.Extras].
func (s *Store) listWorkers(ctx context.Context) ([]store.Incarnation, error) {
	workers, err := s.queryWorkers(ctx, step{sql: workersSQL})
	if err != nil {
		return nil, fmt.Errorf("list workers: %w", err)
	}
	return workers, nil
}

// queryWorkers runs steps whose result is rows of the workers table.
func (s *Store) queryWorkers(ctx context.Context, steps ...step) ([]store.Incarnation, error) {
	var workers []store.Incarnation
	err := s.run(ctx, s.readers, func(r row) error {
		var worker store.Incarnation
		var silentMS int64
		err := r.scan(&worker.ID, &worker.Worker, &silentMS, &worker.Note)
		worker.Silent = time.Duration(max(0, silentMS)) * time.Millisecond
		workers = append(workers, worker)
		return err
	}, steps...)
	return workers, err
}
