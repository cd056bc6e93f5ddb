package flussstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/intentlog/intentlog/internal/fluss"
	"github.com/intentlog/intentlog/internal/fluss/record"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/ids"
)

// Tablet servers that lose their disks come back with empty tables, because ZooKeeper still has the
// tables' definitions. To tell such a log from a new one, each bucket begins with a row of
// restoredType or begunType, and the table's property propBegun says that those rows must be there.

// begunType is the event type of the row that begins a bucket of a table that already existed. It
// belongs to no job. Unlike the creator's row, it accepts no loss, as the table may have had one.
const begunType = "BEGUN"

func hasBegun(log *fluss.TableInfo) bool { return log.Custom[propBegun] != "" }

// begunLater is the value of propBegun in a log that got its rows of begunType after other rows.
const begunLater = "true"

// beginsAtZero reports whether the rows that begin the buckets are their first.
func beginsAtZero(log *fluss.TableInfo) bool {
	return hasBegun(log) && log.Custom[propBegun] != begunLater
}

// openLog opens the log's table. With Options.Create it creates a missing one, and reports whether
// it did.
func openLog(ctx context.Context, c client, o Options) (log table, isNew bool, err error) {
	// The coordinator's answer can't show who created the table: a request that is repeated after
	// a lost response finds its own table. So the creator recognizes it by a random value.
	d := logDescriptor(o)
	d.Custom[propBegun] = ids.Random()

	log, err = openTable(ctx, c, fluss.Path{Database: o.Database, Table: o.Table}, d, o.Create)
	if fluss.CodeOf(err) == wire.Code_INVALID_REPLICATION_FACTOR {
		return nil, false, fmt.Errorf("%w; a log with %d replicas needs as many tablet servers. For a trial on a smaller cluster, "+
			"use Replicas: 1 in flussstore.Options, or intentctl create --replicas 1; killing that server then loses events", err, o.logReplicas())
	}
	if err != nil {
		return nil, false, suggestCreate(err, "run intentctl create (or set flussstore.Options.Create) if this is the log's first run; "+
			"if the log was lost, a new one sends redelivered requests again, so first see \"Lost events\" in docs/fluss.md")
	}
	return log, log.Info().Custom[propBegun] == d.Custom[propBegun], nil
}

// existsError reports that Options.Create found the log's table.
type existsError struct{}

func (existsError) Error() string {
	return "the log already exists, and has all of its side tables; open it without flussstore.Options.Create, " +
		"which would start an empty log if this one were lost"
}

func (existsError) Is(target error) bool { return target == fs.ErrExist }

// seeDropping ends the errors that advise to drop a table, for which intentctl has no command.
const seeDropping = `see "Dropping a table" in docs/fluss.md`

// explainUnfinished adds advice to an error that has left a new table without its first rows.
func explainUnfinished(err error, isNew bool) error {
	switch {
	case !isNew:
		return err
	case errors.Is(err, ErrUnfit):
		return fmt.Errorf("%w; the table was created, so drop it before you try again; %s", err, seeDropping)
	}
	return fmt.Errorf("%w; the table was created, but isn't ready: fix the cause, and finish it with intentctl restored --yes", err)
}

// begin appends the first row to each bucket of a table that this store has created.
//
// That row accepts earlier losses. After ZooKeeper has lost its data, the new table can get the old
// one's name and ID. A process that is still running then misses its events here, and reports that.
func (s *Store) begin(ctx context.Context) error { return s.appendToAll(ctx, restoredType) }

// appendToAll appends a row without a job to each bucket, even to those that the store refuses. It
// doesn't read the buckets.
func (s *Store) appendToAll(ctx context.Context, eventType string) error {
	return s.eachBucket(func(b *bucket) error {
		_, err := s.log.Append(ctx, b.id, []record.Row{rowOf(newMark(eventType, ""))})
		return storeError(err)
	})
}

// startProtectionLocked starts protect, unless the log doesn't need it.
func (s *Store) startProtectionLocked() {
	if s.mustHaveBegun {
		return
	}

	done := make(chan struct{})
	s.protected = done
	s.startLocked(func() {
		defer close(done)
		if err := s.protect(s.background); err != nil && s.background.Err() == nil {
			s.logger.WarnContext(s.background, "could not mark the log as in use: if the servers lose their disks, it will look new",
				"table", s.log.Info().Path.String(), "error", err)
		}
	})
}

// protect gives a log that Options.Create didn't begin, such as one from [DDL], the rows and the
// property. The property comes last, so an interruption leaves a log that works as before.
func (s *Store) protect(ctx context.Context) error {
	// Another process may have protected the log since Open. If it was then emptied, new rows would
	// hide that.
	if isProtected, err := s.recheckBegun(ctx); err != nil || isProtected {
		return err
	}
	if err := s.appendToAll(ctx, begunType); err != nil {
		return fmt.Errorf("%w; the next process that writes to the log tries again", err)
	}

	path := s.log.Info().Path
	if err := s.client.SetProperty(ctx, path, propBegun, begunLater); err != nil {
		return fmt.Errorf("%w; as a user who has the ALTER permission, run once in Flink SQL: ALTER TABLE `%s`.`%s` SET ('%s' = '%s')",
			err, path.Database, path.Table, propBegun, begunLater)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.mustHaveBegun = true
	return nil
}

// awaitProtection gives protect time to finish, which a short process would otherwise never do.
func (s *Store) awaitProtection() {
	s.mu.Lock()
	done := s.protected
	s.mu.Unlock()
	if done == nil {
		return
	}

	select {
	case <-done:
	case <-time.After(3 * pollTimeout):
	}
}

// recheckBegun reports whether the log's table has propBegun by now.
func (s *Store) recheckBegun(ctx context.Context) (bool, error) {
	log, err := s.client.OpenTable(ctx, s.log.Info().Path)
	if errors.Is(err, fluss.ErrNotFound) || (err == nil && log.Info().ID != s.log.Info().ID) {
		err = fluss.ErrDropped
	}
	if err != nil {
		return false, storeError(err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.mustHaveBegun = s.mustHaveBegun || hasBegun(log.Info())
	return s.mustHaveBegun, nil
}
