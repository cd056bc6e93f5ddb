package sqlitestore

import (
	"context"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/store"
)

const (
	// outcomeTimeout limits a call of OnOutcome. It is well below lockTimeout, so that the
	// appends of other processes outlast a call that hangs.
	outcomeTimeout = 2 * time.Second

	// outcomeBatch lets one batch deliver all the outcomes that one group of appends has recorded.
	outcomeBatch = groupWrites
)

const (
	firstOfJobSQL = `NOT EXISTS (SELECT 1 FROM intentlog_undelivered_outcomes WHERE job_id = o.job_id AND step < o.step)`

	// Outcomes that have failed come last, so that they don't delay the others. See also
	// [sqlstore.MinDueMS].
	dueOutcomesSQL = `SELECT job_id, step, action, failures FROM intentlog_undelivered_outcomes o INDEXED BY intentlog_undelivered_outcomes_due
WHERE (failures, due_ms) >= (0, ?) AND due_ms <= ? AND ` + firstOfJobSQL + ` ORDER BY failures, due_ms LIMIT ?`
	anyUndeliveredSQL = `SELECT count(*) > 0 FROM (` + dueOutcomesSQL + `)`

	actionEventsSQL  = allEventsSQL + ` WHERE e.job_id = ? AND e.step <= ? AND action_id = ? ORDER BY e.step`
	deleteOutcomeSQL = `DELETE FROM intentlog_undelivered_outcomes WHERE job_id = ? AND step = ?`

	// The job's later outcomes are postponed too, so that a search for due rows doesn't visit them.
	postponeOutcomeSQL = `UPDATE intentlog_undelivered_outcomes SET due_ms = ?3, failures = failures + (step = ?2),
  last_error = CASE step WHEN ?2 THEN ?4 ELSE last_error END WHERE job_id = ?1`

	savepointSQL = `SAVEPOINT intentlog_outcome`
	releaseSQL   = `RELEASE intentlog_outcome`
	undoSQL      = `ROLLBACK TO intentlog_outcome`
)

// startDispatcher makes the log queue outcomes from now on, and starts delivering them.
func (s *Store) startDispatcher(ctx context.Context) error {
	err := s.writer.write(ctx, func(ctx context.Context, t *transaction) error {
		return t.exec(ctx, `UPDATE intentlog_log SET on_outcome = 1`)
	})
	if err != nil {
		return err
	}

	s.dispatcher = &sqlstore.Dispatcher{
		Begin:    s.beginBatch,
		Postpone: s.postponeOutcome,
		MaxBatch: outcomeBatch,
		Timeout:  outcomeTimeout,
		Logger:   s.opts.Logger,
	}
	s.dispatcher.Start(1)
	return nil
}

// beginBatch is the Begin of [sqlstore.Dispatcher]. It takes the write lock only if an outcome is
// due.
func (s *Store) beginBatch(ctx context.Context, limit int, onlyRetries bool) (sqlstore.Batch, []sqlstore.Delivery, error) {
	minDueMS := sqlstore.MinDueMS(onlyRetries)
	var anyDue bool
	if err := s.read(ctx, into(&anyDue), anyUndeliveredSQL, minDueMS, time.Now().UnixMilli(), 1); err != nil || !anyDue {
		return nil, nil, err
	}

	if wait := time.Until(s.nextBatch); wait > 0 {
		if err := backoff.Sleep(ctx, wait); err != nil {
			return nil, nil, err
		}
	}

	t, err := s.writer.begin(ctx)
	if err != nil {
		return nil, nil, err
	}

	var due []sqlstore.Delivery
	err = eachRow(ctx, t, func(r row) error {
		var d sqlstore.Delivery
		err := r.scan(&d.Job, &d.Step, &d.Action, &d.Failures)
		due = append(due, d)
		return err
	}, dueOutcomesSQL, minDueMS, time.Now().UnixMilli(), limit)
	if err != nil || len(due) == 0 { // another process may have been faster
		t.end()
		return nil, nil, err
	}
	return &batch{s: s, t: t}, due, nil
}

// batch implements [sqlstore.Batch]. Its own statements are short, and run without cancellation,
// because SQLite rolls the whole transaction back when a write is interrupted.
type batch struct {
	s *Store
	t *transaction
}

// Start deletes the outcome's row before the function runs. Even if the function wrongly commits
// the transaction, its writes and the deletion then stay together.
func (b *batch) Start(ctx context.Context, d sqlstore.Delivery) ([]store.Record, error) {
	ctx = context.WithoutCancel(ctx)
	if err := b.t.exec(ctx, savepointSQL); err != nil {
		return nil, err
	}
	if err := b.t.exec(ctx, deleteOutcomeSQL, d.Job, d.Step); err != nil {
		return nil, err
	}

	var events []store.Record
	err := eachRow(ctx, b.t, func(r row) error {
		e := scanEvent(r)
		events = append(events, e.Record)
		return e.err
	}, actionEventsSQL, d.Job, d.Step, ids.Action(d.Job, d.Action))
	return events, err
}

func (b *batch) OnOutcome(ctx context.Context, o store.Outcome) error {
	return b.s.opts.OnOutcome(ctx, b.t.tx, o)
}

func (b *batch) Keep(ctx context.Context, _ sqlstore.Delivery) error {
	if err := b.t.exec(context.WithoutCancel(ctx), releaseSQL); err != nil {
		return fmt.Errorf("the transaction ended during OnOutcome, which must not commit it, roll it back or ignore its errors: %w", err)
	}
	return nil
}

func (b *batch) Undo(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	if err := b.t.exec(ctx, undoSQL); err != nil {
		return err
	}
	return b.t.exec(ctx, releaseSQL)
}

func (b *batch) Commit(ctx context.Context, failures []sqlstore.Failure) error {
	for _, f := range failures {
		if err := recordFailure(context.WithoutCancel(ctx), b.t, f); err != nil {
			return err
		}
	}
	return b.t.commit()
}

func (b *batch) Close(context.Context) {
	b.delayNextBatch()
	b.t.end()
}

// Abandon doesn't wait for the rollback, because database/sql first waits for a statement that
// the function is still running.
func (b *batch) Abandon() {
	b.delayNextBatch()
	go b.t.end()
}

// delayNextBatch waits after a slow batch, so that appends get the write lock half of the time.
func (b *batch) delayNextBatch() {
	if held := time.Since(b.t.locked); held > 2*sqlstore.BatchTime {
		b.s.nextBatch = time.Now().Add(min(held, outcomeTimeout))
	}
}

// postponeOutcome is the Postpone of [sqlstore.Dispatcher].
func (s *Store) postponeOutcome(ctx context.Context, f sqlstore.Failure) error {
	return s.write(ctx, func(ctx context.Context, t *transaction) error {
		return recordFailure(ctx, t, f)
	})
}

func recordFailure(ctx context.Context, t *transaction, f sqlstore.Failure) error {
	return t.exec(ctx, postponeOutcomeSQL, f.Job, f.Step, dueMS(f.Wait), f.Cause)
}

// Undelivered implements [store.UndeliveredLister].
func (s *Store) Undelivered(ctx context.Context, limit int) (all []store.UndeliveredOutcome, err error) {
	defer wrap(&err, "list undelivered outcomes")
	err = s.read(ctx, func(r row) error {
		var o store.UndeliveredOutcome
		var sinceMS int64
		err := r.scan(&o.Job, &o.Name, &sinceMS, &o.Failures, &o.LastError)
		o.Since = time.UnixMilli(sinceMS)
		all = append(all, o)
		return err
	}, `SELECT job_id, action, since_ms, failures, last_error FROM intentlog_undelivered_outcomes o WHERE `+firstOfJobSQL+` ORDER BY since_ms, job_id LIMIT ?`, max(limit, 0))
	return all, err
}
