package pgstore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/multitracer"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/store"
)

const (
	// dispatchers is the maximum number of concurrent calls to OnOutcome.
	dispatchers = 4

	// outcomeBatch keeps a batch well below 64 subtransactions. With more, the snapshots of all
	// other sessions become slower.
	outcomeBatch = 32
)

const (
	useOnOutcomeSQL = `UPDATE {schema}.log SET on_outcome = true WHERE NOT on_outcome RETURNING {server}`

	// firstOfJobSQL keeps a job's outcomes in order. A row that another transaction is delivering
	// remains visible, and so blocks the later rows of its job.
	firstOfJobSQL = `step = (SELECT min(step) FROM {schema}.undelivered_outcomes WHERE job_id = o.job_id)`

	// Outcomes that have failed come last, so that they don't delay the others. See also
	// [sqlstore.MinDueMS].
	takeUndeliveredSQL = `SELECT job_id, step, action, failures FROM {schema}.undelivered_outcomes o
WHERE (failures, due_ms) >= (0, $2::bigint) AND due_ms <= {now} AND ` + firstOfJobSQL + `
ORDER BY failures, due_ms, since_ms LIMIT $1 FOR UPDATE SKIP LOCKED`

	// The first two columns stand for those that scanEvent expects. The inner ORDER BY makes the
	// planner read each action by the primary key.
	actionEventsSQL = `SELECT NULL, NULL::bytea, e.* FROM unnest($1::text[], $2::int[], $3::text[]) AS o(job, last, action),
LATERAL (SELECT {event} FROM {schema}.job_events WHERE job_id = o.job AND step <= o.last AND action_id = o.action ORDER BY step) e
ORDER BY e.step`

	deleteDeliveredSQL = `DELETE FROM {schema}.undelivered_outcomes WHERE job_id = ANY($1::text[])
  AND step = ($2::int[])[array_position($1::text[], job_id)]`

	savepointSQL = `SAVEPOINT intentlog_outcome`
	releaseSQL   = `RELEASE intentlog_outcome`
	undoSQL      = `ROLLBACK TO intentlog_outcome`

	// Once a batch holds the locks of one outcome, waiting for those of another could deadlock
	// with a transaction that takes them in the opposite order. So it yields instead.
	yieldSQL = `SET LOCAL lock_timeout = '10ms'`

	postponeUndeliveredSQL = `UPDATE {schema}.undelivered_outcomes SET due_ms = {now} + $3, failures = failures + (step = $2)::int,
  last_error = CASE step WHEN $2 THEN $4 ELSE last_error END WHERE job_id = $1 RETURNING {server}`

	undeliveredSQL = `SELECT {server}, job_id, action, since_ms, failures, last_error FROM {schema}.undelivered_outcomes o
WHERE ` + firstOfJobSQL + ` ORDER BY since_ms, job_id LIMIT $1`
)

// startDispatcher makes the log queue outcomes from now on, and starts delivering them. config is
// the caller's configuration, without the log's session settings.
func (s *Store) startDispatcher(ctx context.Context, config *pgxpool.Config) (err error) {
	if err := s.run(ctx, s.readers, ignore, step{sql: useOnOutcomeSQL}); err != nil {
		return err
	}
	config.MaxConns = min(config.MaxConns, dispatchers)
	config.MinConns = 0
	config.MinIdleConns = 0
	if mode := &config.ConnConfig.DefaultQueryExecMode; s.opts.PgBouncer && *mode == pgx.QueryExecModeCacheStatement {
		*mode = pgx.QueryExecModeCacheDescribe
	}

	tracers := []pgx.QueryTracer{updateTracer{}}
	if theirs := config.ConnConfig.Tracer; theirs != nil {
		tracers = []pgx.QueryTracer{theirs, updateTracer{}}
	}
	config.ConnConfig.Tracer = multitracer.New(tracers...)

	s.callbacks, err = pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}

	s.dispatcher = &sqlstore.Dispatcher{
		Begin:    s.beginBatch,
		Postpone: s.postponeOutcome,
		MaxBatch: outcomeBatch,
		Timeout:  s.opts.Timeout,
		Logger:   s.opts.Logger,
	}
	s.dispatcher.Start(int(config.MaxConns))
	return nil
}

// beginBatch is the Begin of [sqlstore.Dispatcher].
func (s *Store) beginBatch(ctx context.Context, limit int, onlyRetries bool) (sqlstore.Batch, []sqlstore.Delivery, error) {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()

	conn, err := s.acquireWithinLimit(ctx, s.callbacks)
	if err != nil {
		return nil, nil, err
	}

	// If this process freezes, the timeout releases its rows so that another can deliver them.
	begin := fmt.Sprintf("BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = %d", s.idleTimeout.Milliseconds())
	tx, err := conn.BeginTx(ctx, pgx.TxOptions{BeginQuery: begin})
	if err != nil {
		conn.Release()
		return nil, nil, err
	}

	b := &batch{s: s, conn: conn, socket: conn.Conn().PgConn().Conn(), tx: tx}
	if err := b.take(ctx, limit, onlyRetries); err != nil || len(b.due) == 0 {
		if isReadOnly(err) { // this pool doesn't run checkServer, so it can connect to a standby
			s.callbacks.Reset()
		}
		b.Close(ctx)
		return nil, nil, err
	}
	return b, b.due, nil
}

// batch implements [sqlstore.Batch]. Its commit needs no care for durability: if it is lost, the
// outcomes are undelivered again.
//
// Its statements are not prepared, because a plan made for an empty table would be slow later.
type batch struct {
	s      *Store
	conn   *pgxpool.Conn
	socket net.Conn // of conn; the only part of it that is safe for concurrent use
	tx     pgx.Tx

	due       []sqlstore.Delivery
	events    map[string][]eventRow // by job
	delivered []sqlstore.Delivery
	savepoint bool // a savepoint is set, and nothing was written since
}

// take locks the rows that are due, and reads the events of their actions.
func (b *batch) take(ctx context.Context, limit int, onlyRetries bool) (err error) {
	rows, _ := b.tx.Query(ctx, b.s.text(takeUndeliveredSQL), pgx.QueryExecModeExec, limit, sqlstore.MinDueMS(onlyRetries)) // rows has the error
	b.due, err = pgx.CollectRows(rows, pgx.RowToStructByPos[sqlstore.Delivery])
	if err != nil || len(b.due) == 0 {
		return err
	}

	jobs, steps := keysOf(b.due)
	actions := column(b.due, func(d sqlstore.Delivery) string { return ids.Action(d.Job, d.Action) })

	// Unlike QueryExecModeExec, this mode gets binary results. As text, the column detail would
	// depend on the setting bytea_output, and pgx can read only one of its formats.
	rows, _ = b.tx.Query(ctx, b.s.text(actionEventsSQL), pgx.QueryExecModeDescribeExec, jobs, steps, actions)
	defer rows.Close()

	b.events = map[string][]eventRow{}
	for rows.Next() {
		e, err := scanEvent(row{rows})
		if err != nil {
			return err
		}
		b.events[e.JobID] = append(b.events[e.JobID], e)
	}
	return rows.Err()
}

func keysOf(all []sqlstore.Delivery) (jobs []string, steps []int32) {
	for _, d := range all {
		jobs = append(jobs, d.Job)
		steps = append(steps, d.Step)
	}
	return jobs, steps
}

// exec runs a statement of the batch. One without arguments may consist of several.
func (b *batch) exec(ctx context.Context, sql string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, b.s.opts.Timeout)
	defer cancel()

	if len(args) > 0 {
		args = append([]any{pgx.QueryExecModeExec}, args...)
	}
	_, err := b.tx.Exec(ctx, b.s.text(sql), args...)
	return err
}

func (b *batch) Start(ctx context.Context, d sqlstore.Delivery) ([]store.Record, error) {
	if !b.savepoint {
		if err := b.exec(ctx, savepointSQL); err != nil {
			return nil, err
		}
		b.savepoint = true
	}

	var events []store.Record
	for _, e := range b.events[d.Job] {
		if err := e.check(); err != nil {
			return nil, err
		}
		events = append(events, e.Record)
	}
	return events, nil
}

func (b *batch) OnOutcome(ctx context.Context, o store.Outcome) error {
	holdsLocks := len(b.delivered) > 0
	err := watchUpdates(b.tx.Conn(), func() error { return b.s.opts.OnOutcome(ctx, sharedTx{b.tx}, o) })
	if holdsLocks && !sqlstore.IsNilPointer(err) && isLocked(err) {
		return sqlstore.ErrYield
	}
	return err
}

// Keep also sets the savepoint of the next outcome, which saves a round trip.
func (b *batch) Keep(ctx context.Context, d sqlstore.Delivery) error {
	more := d != b.due[len(b.due)-1]
	sql := releaseSQL
	if more {
		sql += "; " + yieldSQL + "; " + savepointSQL
	}
	if err := b.exec(ctx, sql); err != nil {
		return fmt.Errorf("OnOutcome returned nil, but its transaction has failed: return the errors of its statements, and close its rows: %w", err)
	}

	b.savepoint = more
	b.delivered = append(b.delivered, d)
	return nil
}

func (b *batch) Undo(ctx context.Context) error {
	return b.exec(ctx, undoSQL)
}

func (b *batch) Commit(ctx context.Context, failures []sqlstore.Failure) error {
	// Changing a row in a subtransaction, after its parent has locked it, would allocate a
	// multixact for each row.
	if b.savepoint {
		if err := b.exec(ctx, releaseSQL); err != nil {
			return err
		}
	}

	if len(b.delivered) > 0 {
		jobs, steps := keysOf(b.delivered)
		if err := b.exec(ctx, deleteDeliveredSQL, jobs, steps); err != nil {
			return err
		}
	}

	for _, f := range failures {
		if err := b.exec(ctx, postponeUndeliveredSQL, failureParams(f)...); err != nil {
			return err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, b.s.opts.Timeout)
	defer cancel()
	return b.tx.Commit(ctx)
}

func (b *batch) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, b.s.opts.Timeout)
	defer cancel()

	_ = b.tx.Rollback(ctx) // if this fails, the pool discards the connection
	b.conn.Release()
}

// Abandon takes the connection out of its pool, so that neither the next batch nor Close waits
// for it. Closing the socket makes the server roll back. If the function is waiting for a
// statement, pgx then also asks the server to cancel it.
func (b *batch) Abandon() {
	b.conn.Hijack()
	go func() { _ = b.socket.Close() }() // TLS first writes a message, which can block
}

// sharedTx is the transaction that OnOutcome gets. It also holds the writes for other outcomes,
// so the function can't end it.
type sharedTx struct{ pgx.Tx }

var errSharedTx = errors.New("OnOutcome must not end its transaction: return nil to commit, or an error to roll back")

func (sharedTx) Commit(context.Context) error   { return errSharedTx }
func (sharedTx) Rollback(context.Context) error { return errSharedTx }

// postponeOutcome is the Postpone of [sqlstore.Dispatcher].
func (s *Store) postponeOutcome(ctx context.Context, f sqlstore.Failure) error {
	return s.run(ctx, s.readers, ignore, step{sql: async}, step{postponeUndeliveredSQL, failureParams(f)})
}

// failureParams returns the parameters of postponeUndeliveredSQL.
func failureParams(f sqlstore.Failure) []any {
	return []any{f.Job, f.Step, f.Wait.Milliseconds(), f.Cause}
}

// Undelivered implements [store.UndeliveredLister].
func (s *Store) Undelivered(ctx context.Context, limit int) (all []store.UndeliveredOutcome, err error) {
	err = s.run(ctx, s.readers, func(r row) error {
		var o store.UndeliveredOutcome
		var sinceMS int64
		err := r.scan(&o.Job, &o.Name, &sinceMS, &o.Failures, &o.LastError)
		o.Since = time.UnixMilli(sinceMS)
		all = append(all, o)
		return err
	}, step{undeliveredSQL, []any{max(limit, 0)}})
	if err != nil {
		return nil, fmt.Errorf("list undelivered outcomes: %w", err)
	}
	return all, nil
}
