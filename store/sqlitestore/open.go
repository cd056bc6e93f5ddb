package sqlitestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/google/uuid"
	sqlite3 "modernc.org/sqlite/lib"

	"github.com/intentlog/intentlog/store"
)

// openWriter locks the log, creates it if it is not there, and opens it.
func (s *Store) openWriter(ctx context.Context) error {
	found, err := exists(s.files.db)
	if err != nil {
		return err
	}
	if !found && s.opts.MustExist {
		return store.ErrNotFound
	}
	const poll = 20 * time.Millisecond // a blocking lock could not be canceled
	for s.lock, err = openLock(s.files.lock, true); s.opts.Wait && errors.Is(err, store.ErrLocked); s.lock, err = openLock(s.files.lock, true) {
		select {
		case <-time.After(poll):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
	}
	if err != nil {
		return err
	}
	// Check again, now that the lock keeps other processes from creating it.
	if found, err = exists(s.files.db); err != nil {
		return err
	}
	if !found {
		if err := s.create(); err != nil {
			return err
		}
	}
	return s.connectWriter(false)
}

// connectWriter opens the file for writing, first exclusively and then normally.
//
// After a failed sync, pages may be in the kernel's cache but not on disk, and later
// syncs don't report it. With an exclusive connection, SQLite rereads the whole
// write-ahead log, copies it to the file and syncs that. A reader can prevent this
// step, which is an error only if exclusive is true.
func (s *Store) connectWriter(exclusive bool) (err error) {
	if err := s.files.check(false); err != nil {
		return err
	}
	if s.file, err = os.Stat(s.files.db); err != nil {
		return err
	}
	busyTimeout := "PRAGMA busy_timeout=0"
	if exclusive {
		busyTimeout = "PRAGMA busy_timeout=1000"
	}
	err = s.connect(busyTimeout, "PRAGMA locking_mode=EXCLUSIVE")
	err = errors.Join(err, s.closeWriter(err == nil))
	if err != nil && (exclusive || !hasCode(err, sqlite3.SQLITE_BUSY)) {
		return err
	}
	if err := s.connect(); err != nil {
		return err
	}
	s.jobs, s.highest = map[string]position{}, ""
	for k, sql := range map[kind]string{
		active: `SELECT * FROM open_jobs WHERE idle = 0`,
		idle:   `SELECT * FROM open_jobs WHERE idle = 1 ORDER BY job_id DESC LIMIT 1`,
		ended:  `SELECT * FROM ended_jobs ORDER BY job_id DESC LIMIT 1`,
	} {
		for r := s.writer.query(sql); r.next(); {
			e := r.entry(k)
			if err := s.writer.takeErr(nil); err != nil {
				s.markRowsLost(err)
				continue
			}
			s.set(e.Job, e.position)
		}
	}
	if err := s.writer.takeErr(nil); err != nil {
		return err
	}
	s.tail = s.writer.tail()
	if err := s.writer.takeErr(nil); fatal(err) {
		return err
	} else if err != nil {
		s.markRowsLost(err)
	}
	for _, e := range s.tail.pending {
		s.set(e.Job, e.position)
	}
	// The + makes SQLite test each row of the table, so that a damaged key is not counted.
	if n := int64(len(s.jobs)) + s.writer.int(`SELECT count(*) FROM open_jobs WHERE +idle = 1`); n != s.state.rows.open {
		s.markRowsLost(fmt.Errorf("%w: %d open jobs, want %d", store.ErrCorrupt, n, s.state.rows.open))
	}
	return errors.Join(s.writer.takeErr(nil), s.lock.ack(&s.state))
}

// connect opens the write connection and checks that the log has all acknowledged
// events.
func (s *Store) connect(pragmas ...string) (err error) {
	if s.writer, err = openConn(s.files.db, sqlite3.SQLITE_OPEN_READWRITE); err != nil {
		return err
	}
	c := s.writer
	if sqlite3.Xsqlite3_db_readonly(c.tls, c.db, 0) != 0 {
		return &os.PathError{Op: "open for writing", Path: s.files.db, Err: os.ErrPermission}
	}
	for _, sql := range append(pragmas, "PRAGMA synchronous=FULL", fmt.Sprint("PRAGMA cache_size=", -cmp.Or(s.opts.CacheSize, 8<<20)>>10),
		"PRAGMA wal_autocheckpoint=0", // automatic checkpoints hide their errors
		"PRAGMA secure_delete=ON",     // overwrite deleted data
	) {
		c.run(sql)
	}
	if s.state, err = c.verify(); err != nil {
		return err
	}
	id, acked := s.lock.acked()
	if err := s.lock.check(&s.state, id, acked); err != nil {
		return err
	}
	return c.checkpoint()
}

// verify checks the file's format and returns the log's state.
func (c *conn) verify() (s state, err error) {
	c.run("PRAGMA trusted_schema=OFF")
	id, version := c.int("PRAGMA application_id"), c.int("PRAGMA user_version")
	// Triggers and views could change what an insert does. Extra indexes are harmless.
	schema := ""
	for r := c.query("SELECT sql FROM sqlite_schema WHERE type <> 'index' ORDER BY name"); r.next(); {
		schema += r.text(0)
	}
	switch {
	case c.err != nil:
		return s, c.takeErr(nil)
	case id != applicationID:
		return s, fmt.Errorf("%w: application id %#x", store.ErrForeign, id)
	case version != formatVersion:
		return s, fmt.Errorf("%w: the file has version %d, want %d", store.ErrVersion, version, formatVersion)
	case schema != createEnded+createEvents+createLog+createOpen:
		return s, fmt.Errorf("%w: unexpected schema", store.ErrForeign)
	}
	c.run("BEGIN") // the log may change meanwhile
	s = c.state()
	err = c.takeErr(nil)
	c.run("COMMIT")
	return s, c.takeErr(err)
}

// openReader opens an existing log for reading. A writer may have it open.
func (s *Store) openReader() error {
	if found, err := exists(s.files.db); err != nil || !found {
		return errors.Join(err, store.ErrNotFound)
	}
	if err := s.files.check(true); err != nil {
		return err
	}
	// Read the lock file first, so that the log is at least as recent.
	l, err := openLock(s.files.lock, false)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.lock = l
	id, acked := l.acked()
	c, err := s.connectReader()
	if err != nil {
		return err
	}
	s.state, err = c.verify()
	if err := errors.Join(err, c.close()); err != nil {
		return err
	}
	return l.check(&s.state, id, acked)
}

// create builds a log under a temporary name, syncs it and renames it, so that a crash
// can't leave a partial log.
func (s *Store) create() error {
	if s.lock.info.Size() > 0 {
		return fmt.Errorf("%w, but its lock file %s exists: restore the log, or delete that file to start a new one", store.ErrNotFound, s.files.lock)
	}
	for _, ext := range []string{"-wal", "-journal"} {
		if found, err := exists(s.files.db + ext); err != nil || found {
			return errors.Join(err, fmt.Errorf("%w, but its journal %s exists: restore the log", store.ErrNotFound, s.files.db+ext))
		}
	}
	for _, ext := range []string{"", "-wal", "-journal"} {
		if err := os.Remove(s.files.temp + ext); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	f, err := os.OpenFile(s.files.temp, os.O_RDWR|os.O_CREATE|os.O_EXCL|openNoFollow, 0o600)
	if err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	c, err := openConn(s.files.temp, sqlite3.SQLITE_OPEN_READWRITE)
	if err != nil {
		return err
	}
	for _, sql := range []string{
		fmt.Sprintf("PRAGMA page_size=%d", pageSize), "PRAGMA synchronous=EXTRA", "BEGIN",
		fmt.Sprintf("PRAGMA application_id=%d", applicationID), fmt.Sprintf("PRAGMA user_version=%d", formatVersion),
		createEnded, createEvents, createLog, createOpen, indexSince, indexDue, indexHeld, indexResolved,
		"INSERT INTO log VALUES ('', 0, 0, 0, 0, 0)",
	} {
		c.run(sql)
	}
	c.putState(&state{logID: uuid.NewString()})
	c.run("COMMIT")
	c.run("PRAGMA journal_mode=WAL") // persistent
	if err := errors.Join(c.takeErr(nil), c.close()); err != nil {
		return err
	}
	if err := os.Rename(s.files.temp, s.files.db); err != nil {
		return err
	}
	return syncDir(s.files.dir)
}

// connectReader opens a read-only connection.
func (s *Store) connectReader() (*conn, error) {
	c, err := openReadConn(s.files.db, 0)
	if !hasCode(err, sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_READONLY) {
		return c, err
	}
	// SQLite can't use a write-ahead log in a read-only directory. If there is none,
	// the main file has all events.
	if info, statErr := os.Lstat(s.files.wal); statErr == nil && info.Size() > 0 || !s.opts.ReadOnly {
		return nil, err
	}
	uri := url.URL{Scheme: "file", Path: filepath.ToSlash(s.files.db), RawQuery: "immutable=1"}
	return openReadConn(uri.String(), sqlite3.SQLITE_OPEN_URI)
}

func openReadConn(name string, flags int32) (*conn, error) {
	c, err := openConn(name, flags|sqlite3.SQLITE_OPEN_READONLY)
	if err != nil {
		return nil, err
	}
	c.run("PRAGMA cache_size=-256")             // every commit empties it
	c.run("SELECT count(*) FROM sqlite_schema") // SQLite opens the file lazily
	if err := c.takeErr(nil); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}
