package pgstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/intentlog/intentlog/store"
)

// Only a process that has written or read an event can notice that a failover lost it. If that
// process just stopped working, the natural response would be to restart it, and the new process
// would send the lost requests again. So the process records what it noticed in the log, in the
// column lost_event, and every process refuses the log until an operator has accepted the loss.
// That column is part of {server}, so an open connection is dropped after its next statement, and
// checkServer refuses the one that would replace it.

const (
	// The commit doesn't wait for standbys, because a newly promoted server may have none.
	localCommitSQL = `SELECT set_config('synchronous_commit', 'local', true)`
	recordLossSQL  = `UPDATE {schema}.log SET lost_event = $1 WHERE lost_event = ''`

	readLossSQL   = `SELECT {server}, lost_event FROM {schema}.log`
	acceptLossSQL = `UPDATE {schema}.log SET lost_event = '' RETURNING {server}`
)

// recordLoss marks the log as having lost an event, and returns the error to report.
func (s *Store) recordLoss(ctx context.Context, c *pgx.Conn, event string) error {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()

	var batch pgx.Batch
	batch.Queue(localCommitSQL)
	batch.Queue(s.text(recordLossSQL), event)
	if err := c.SendBatch(ctx, &batch).Close(); err != nil {
		// The next connection tries again.
		return fmt.Errorf("%w, and the loss could not be recorded for other processes: %w", lossError(event), denied(err))
	}
	return lossError(event)
}

func lossError(event string) error {
	return fmt.Errorf("%w: event %q is missing", store.ErrLogRegressed, event)
}

// readLoss is the Loss of [storeadmin.Extras].
func (s *Store) readLoss(ctx context.Context) error {
	var event string
	err := s.run(ctx, s.readers, func(r row) error { return r.scan(&event) }, step{sql: readLossSQL})
	if err != nil || event == "" {
		return err
	}
	return lossError(event)
}

// acceptLoss is the AcceptLoss of [storeadmin.Extras]. The store must have been opened with
// [Options.AllowRegressed]. If no loss is recorded, acceptLoss does nothing.
func (s *Store) acceptLoss(ctx context.Context) error {
	if err := s.run(ctx, s.readers, ignore, step{sql: acceptLossSQL}); err != nil {
		return fmt.Errorf("accept the loss of events: %w", err)
	}
	return nil
}
