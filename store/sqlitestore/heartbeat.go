package sqlitestore

import (
	"context"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Heartbeat implements [store.WorkerStore]. It uses file locks to notice immediately that another
// worker's process has died or its store was closed. It then makes all active jobs due, so that the
// dead worker's jobs don't have to wait for their leases to run out.
func (s *Store) Heartbeat(ctx context.Context, me store.Incarnation) (_ []store.Incarnation, err error) {
	defer wrap(&err, "heartbeat of worker %q", me.Worker)
	if err := s.checkWritable(); err != nil {
		return nil, err
	}
	if me.Closed {
		s.locks.release(func(id string) bool { return id == me.ID })
	} else if err := s.locks.hold(me.ID); err != nil {
		return nil, err
	}

	var others []store.Incarnation
	err = s.write(ctx, func(ctx context.Context, t *transaction) error {
		now := time.Now().UnixMilli()
		err := t.exec(ctx, `REPLACE INTO intentlog_workers (incarnation, worker, seen_ms, note) VALUES (?, ?, ?, ?)`, me.ID, me.Worker, now, me.Note)
		if err != nil {
			return err
		}

		var ended []string // includes the caller, if it is closing
		others = nil
		err = eachRow(ctx, t, func(r row) error {
			other, err := scanWorker(r, now)
			if s.locks.hasDied(other.ID) {
				ended = append(ended, other.ID)
			} else if other.ID != me.ID {
				other.Locked = true
				others = append(others, other)
			}
			return err
		}, workersSQL)
		if err != nil || len(ended) == 0 {
			return err
		}

		// The index doesn't record who leased a job, so all active jobs become due. For those that
		// belong to a live worker, this only costs an extra read.
		err = t.exec(ctx, `UPDATE intentlog_open_jobs INDEXED BY intentlog_open_jobs_active SET due_ms = ?1 WHERE state = 'active' AND due_ms > ?1`, now)
		if err != nil {
			return err
		}
		return t.exec(ctx, `DELETE FROM intentlog_workers WHERE incarnation IN (SELECT value FROM json_each(?))`, jsonList(ended))
	})
	if err != nil {
		return nil, err
	}
	return others, nil
}

const workersSQL = `SELECT incarnation, worker, seen_ms, note FROM intentlog_workers`

// scanWorker reads a row of workersSQL.
func scanWorker(r row, nowMS int64) (store.Incarnation, error) {
	var worker store.Incarnation
	var seenMS int64
	err := r.scan(&worker.ID, &worker.Worker, &seenMS, &worker.Note)
	worker.Silent = time.Duration(max(0, nowMS-seenMS)) * time.Millisecond
	return worker, err
}

// listWorkers implements the Workers function of [storeadmin.Extras].
func (s *Store) listWorkers(ctx context.Context) (workers []store.Incarnation, err error) {
	defer wrap(&err, "list workers")

	now := time.Now().UnixMilli()
	err = s.read(ctx, func(r row) error {
		worker, err := scanWorker(r, now)
		workers = append(workers, worker)
		return err
	}, workersSQL)
	return workers, err
}
