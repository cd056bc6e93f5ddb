package sqlitestore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	sqlite3 "modernc.org/sqlite/lib"

	"github.com/intentlog/intentlog/store"
)

// Backup copies the log at path to a new file, without blocking the log's writer. The
// copy has every event that was acknowledged before the call. It is compacted, verified
// and synced before it appears under its name. A plain file copy would miss the events
// in the write-ahead log.
//
// A worker that continues with a restored copy doesn't know the requests that were sent
// after the backup, and may repeat them.
func Backup(ctx context.Context, path, to string) (err error) {
	defer wrap(&err, "back up log %s to %s", path, to)
	s, err := Open(ctx, path, &Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer s.Close()
	out, err := locate(to)
	if err != nil {
		return err
	}
	for _, name := range []string{out.db, out.wal, out.lock, out.db + "-journal"} {
		if found, err := exists(name); err != nil || found {
			return errors.Join(err, &os.PathError{Op: "create", Path: name, Err: fs.ErrExist})
		}
	}
	// Create the file first to set its mode. SQLite accepts an empty file.
	f, err := os.OpenFile(out.temp, os.O_RDWR|os.O_CREATE|os.O_EXCL|openNoFollow, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := errors.Join(s.copyTo(ctx, out.temp), f.Sync()); err != nil {
		return errors.Join(err, os.Remove(out.temp))
	}
	if err := os.Rename(out.temp, out.db); err != nil {
		return err
	}
	return syncDir(out.dir)
}

// copyTo copies the log to path and verifies the copy. It must have all events that the
// log had when s was opened.
func (s *Store) copyTo(ctx context.Context, path string) error {
	c, err := s.connectReader()
	if err != nil {
		return err
	}
	defer c.close()
	if err := c.withContext(ctx, func() error {
		c.run("VACUUM INTO ?", path)
		return c.takeErr(nil)
	}); err != nil {
		return err
	}
	got, err := Open(ctx, path, &Options{ReadOnly: true})
	if err != nil {
		return err
	}
	if err := errors.Join(got.Verify(ctx), got.Close()); err != nil {
		return err
	}
	if got.state.logID != s.state.logID || got.state.seq < s.state.seq {
		return fmt.Errorf("%w: the copy ends at %d, the log at %d", store.ErrLogRegressed, got.state.seq, s.state.seq)
	}
	w, err := openConn(path, sqlite3.SQLITE_OPEN_READWRITE)
	if err != nil {
		return err
	}
	// The copy has no lock file, so only rows in the tables can show that it has lost its end.
	got.tail = w.tail()
	w.run("BEGIN")
	got.flush(w)
	w.run("COMMIT")
	w.run("PRAGMA journal_mode=WAL")
	return errors.Join(w.takeErr(nil), w.close())
}
