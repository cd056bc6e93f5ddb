package sqlitestore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/store"
)

// changedSinceFormat1 names the indexes that format 1 defines differently than format 2. Its tables
// are the same, and format 3 replaces its trigger.
var changedSinceFormat1 = []string{"intentlog_open_jobs_active", "intentlog_open_jobs_due", "intentlog_open_jobs_target"}

var errTooOld = fmt.Errorf("%w: the log is too old to upgrade, because it was written by a version from before 2026-12-27: "+
	"finish its jobs with that version, and start a new log in another file once they can no longer be redelivered", store.ErrVersion)

// noTablesError returns the error for a database without the log's tables. Before format 1, a log
// had other tables, and was known by a number in the file's header.
func (s *Store) noTablesError(ctx context.Context) error {
	const earliestLogs = 0x694C6F67
	var application int64
	if err := eachRow(ctx, &s.reader, into(&application), `PRAGMA application_id`); err != nil {
		return err
	}
	if application == earliestLogs {
		return errTooOld
	}
	return errNoTables
}

// upgrade brings a log from an older format to the current one. It uses one transaction, so a
// process that is killed leaves the old format behind.
func (s *Store) upgrade(ctx context.Context, version int) error {
	// The first logs of format 1 lack this index. Their events may mean something else.
	types, err := readTypes(ctx, &s.reader)
	if err != nil {
		return err
	}
	if version < 1 || types["intentlog_open_jobs_target"] == "" {
		return errTooOld
	}

	if s.opts.ReadOnly || sqlstore.PurposeOf(ctx) == sqlstore.Operate {
		return fmt.Errorf("%w: the log is in format %d, and this version reads %d: use the version that your program runs; "+
			"or read the upgrade steps in the changelog, and then start your upgraded program or run intentctl migrate, after which the older version can't open the log",
			store.ErrVersion, version, formatVersion)
	}

	// Another process may be upgrading a large log, and hold the lock for longer than the busy
	// timeout.
	deadline := time.Now().Add(time.Minute)
	for {
		err := changeSchema(ctx, s.reader.db, s.upgradeLocked)
		if codeOf(err) != codeBusy || time.Now().After(deadline) {
			return err
		}
	}
}

// upgradeLocked does the work of upgrade. Workers of format 2 may keep running, because all their
// statements still work.
func (s *Store) upgradeLocked(ctx context.Context, conn *sql.Conn) error {
	var version int
	if err := conn.QueryRowContext(ctx, `SELECT version FROM intentlog_log`).Scan(&version); err != nil || version >= formatVersion {
		return err // Another process has just upgraded it.
	}

	if version == 1 {
		if err := s.upgradeFormat1(ctx, conn); err != nil {
			return err
		}
	}
	_, err := conn.ExecContext(ctx, format3)
	return err
}

func (s *Store) upgradeFormat1(ctx context.Context, conn *sql.Conn) error {
	if err := s.checkNoWorkers(ctx, conn); err != nil {
		return err
	}

	var statements strings.Builder
	statements.WriteString("DROP INDEX IF EXISTS intentlog_open_jobs_pending;\n")
	for _, o := range objects() {
		if slices.Contains(changedSinceFormat1, o.name) {
			fmt.Fprintf(&statements, "DROP %s IF EXISTS %s;\n%s\n", o.typ, o.name, o.sql)
		}
	}
	_, err := conn.ExecContext(ctx, statements.String())
	return err
}

// checkNoWorkers returns an error if a Worker is using the log. Those of format 1 name an index
// that the upgrade drops, and would stop recovering jobs.
func (s *Store) checkNoWorkers(ctx context.Context, conn *sql.Conn) error {
	locks := workerLocks{path: s.path}
	return eachRow(ctx, connection{conn}, func(r row) error {
		worker, err := scanWorker(r, 0)
		if err != nil || locks.hasDied(worker.ID) {
			return err
		}
		return fmt.Errorf("%w: the log needs an upgrade from format 1, but worker %q of the older version is still running: stop it first",
			store.ErrVersion, worker.Worker)
	}, workersSQL)
}
