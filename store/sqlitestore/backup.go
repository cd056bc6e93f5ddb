package sqlitestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/store"
)

// Backup copies the database, including your own tables, to a new file with mode 0600. It doesn't
// block writers. Use it instead of copying the file, which would miss the events that are still in
// the write-ahead log.
//
// The copy contains every event acknowledged before the call. It is compacted, verified and synced
// before it appears under the name to, which must not exist yet.
//
// A restored backup is missing the requests that were sent after it was made. So the copy is marked:
// it can be read, but writes fail with [store.ErrLogRegressed] until you have followed the
// [procedure for a restore]. To move a log instead, stop every process that uses it, and copy its
// directory.
//
// [procedure for a restore]: https://github.com/intentlog/intentlog/blob/main/docs/backups.md#backup-and-restore
func (s *Store) Backup(ctx context.Context, to string) (err error) {
	defer wrap(&err, "back up log %s to %s", s.path, displayPath(to))
	path, err := locate(to)
	if err != nil {
		return err
	}

	for _, suffix := range []string{"", "-wal", "-journal", ackedSuffix} {
		if _, err := os.Lstat(path + suffix); !errors.Is(err, fs.ErrNotExist) {
			return cmp.Or(err, error(&os.PathError{Op: "create", Path: path + suffix, Err: fs.ErrExist}))
		}
	}

	return buildFile(path, func(temp string) error {
		if err := s.read(ctx, into(), "VACUUM INTO ?", temp); err != nil {
			return err
		}
		if err := markBackup(ctx, temp); err != nil {
			return err
		}

		copied, err := Open(ctx, temp, &Options{ReadOnly: true})
		if err != nil {
			return err
		}
		return errors.Join(copied.Verify(ctx), copied.Close())
	})
}

// The mark is a table that only a backup has, or another copy that is being restored. It has a row
// so that it survives tools that skip empty tables.
const (
	markSQL = `CREATE TABLE IF NOT EXISTS intentlog_backup AS SELECT 'run intentctl restored before you use this copy' AS note`

	isMarkedSQL = `SELECT count(*) > 0 FROM sqlite_schema WHERE name = 'intentlog_backup'`
	unmarkSQL   = `DROP TABLE IF EXISTS intentlog_backup`
)

var errBackup = fmt.Errorf("%w: this file is a backup or another copy, which lacks whatever was sent after it was made: "+
	"to restore it, stop all workers and run intentctl restored; "+
	"to move a log without any reviews, stop everything that uses the original, and copy its directory instead", store.ErrLogRegressed)

func markBackup(ctx context.Context, path string) error {
	db, err := openDB(path, "mode=rw")
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, markSQL)
	return errors.Join(err, db.Close())
}

// checkCopiedWhole returns an error if Open is about to write to a log that has no -acked file.
// That file is created before the log, so the log was copied without it, and probably without its
// write-ahead log too. After an exit without Close, that can hold hundreds of requests, or all of
// them, so it doesn't matter whether the log looks unused.
//
// New doesn't check, because the program's database may be copied by tools that only know SQLite's
// own files.
func (s *Store) checkCopiedWhole(ctx context.Context) error {
	if s.isBorrowed() || s.opts.ReadOnly || s.opts.UnsafeLocation {
		return nil
	}
	if _, err := os.Lstat(s.path + ackedSuffix); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	// Opening the log creates the file. The mark keeps programs out from then on, until the holds
	// are in place. If intentctl restored fails, it also lets the operator delete a damaged job.
	if sqlstore.PurposeOf(ctx) == sqlstore.Restore {
		_, err := s.reader.db.ExecContext(ctx, markSQL)
		return err
	}
	return fmt.Errorf("%w: %s is missing, so the log was probably copied without its other files, which can hold the latest requests: "+
		"stop everything that uses the original, and copy all of %s* again; if this copy is all that is left, run intentctl restored",
		store.ErrLogRegressed, s.path+ackedSuffix, filepath.Base(s.path))
}

// readLoss is the Loss of [storeadmin.Extras].
func (s *Store) readLoss(ctx context.Context) error {
	var marked bool
	if err := s.read(ctx, into(&marked), isMarkedSQL); err != nil || !marked {
		return err
	}
	return errBackup
}

// ignoreLoss is the IgnoreLoss of [storeadmin.Extras].
func (s *Store) ignoreLoss() { s.isBackup.Store(false) }

// acceptLoss is the AcceptLoss of [storeadmin.Extras]. Stores that have seen the mark keep refusing
// until they are opened again, because the operator still has to check with the services.
func (s *Store) acceptLoss(ctx context.Context) (err error) {
	defer wrap(&err, "accept the loss of events")
	return s.write(ctx, func(ctx context.Context, t *transaction) error { return t.exec(ctx, unmarkSQL) })
}
