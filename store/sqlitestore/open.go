package sqlitestore

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"
	"golang.org/x/sync/semaphore"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/faillog"
	"github.com/intentlog/intentlog/internal/safelog"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Open opens the log in the file at path. If there is none, and path is absolute, it creates one.
// opts may be nil. To add a log to an existing database, use [New] instead.
//
// Take the path from your configuration, and don't derive it from the working directory, as
// [filepath.Abs] does. A process that starts elsewhere would get an empty log, and send requests
// again. For that reason, a relative path only opens a log that exists. So does a path that ends in
// white space, which is usually left over from a line in a file of settings.
//
// Open upgrades a log in an older format, unless it is opened read-only. It never repairs or
// replaces one. Its errors include:
//
//   - [store.ErrNotFound] if the file is missing and may not be created, or if leftover files show
//     that there used to be a log at path.
//   - [store.ErrWrongLog], [store.ErrVersion], [store.ErrCorrupt] or [store.ErrLogRegressed] if the
//     existing file can't be used. That includes a log that was copied without its -acked file.
//   - [store.ErrNotDurableEnough] if the log could be lost where it is: see the package's comment.
//
// By default, Open uses modernc.org/sqlite. Its connections have only the store's settings, and
// none of the hooks, functions or collations that your program has registered with that package.
// So use New for a database with your own tables. Also use New if your process opens the file with
// another driver, because two copies of SQLite in one process break each other's locks.
func Open(ctx context.Context, path string, opts *Options) (_ *Store, err error) {
	defer wrap(&err, "open log %s", displayPath(path))
	s := newStore(opts)
	if err := s.openFile(ctx, path); err != nil {
		return nil, s.abort(err)
	}
	return s, nil
}

// New opens a log inside your own database, using any driver for SQLite 3.38 or later. If the log's
// tables are missing, it creates them with the prefix intentlog_. opts may be nil. Closing the
// store doesn't close db. Prefer SQLite 3.51.3 or later, which fixes a rare corruption known as the
// WAL-reset bug.
//
// Every connection of db needs a busy timeout, WAL mode and synchronous=FULL. Set them in the data
// source name, because a PRAGMA statement reaches only one connection of the pool. With
// modernc.org/sqlite or github.com/ncruces/go-sqlite3, use:
//
//	file:/var/lib/shop/shop.db?_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)
//
// With github.com/mattn/go-sqlite3, which GORM's driver uses, the same settings are:
//
//	file:/var/lib/shop/shop.db?_busy_timeout=5000&_journal_mode=WAL&_synchronous=FULL
//
// Give the file's absolute path, because New can't tell whether the driver has just created it in
// the wrong directory. On macOS, also add _pragma=fullfsync(ON), without which a commit doesn't
// flush the drive. With mattn's driver, set that in its ConnectHook.
//
// Don't add cache=shared. With mattn's driver, your own writes then fail with "database table is
// locked" whenever the log is writing.
//
// New checks two connections, or only one if the pool is limited to one or stays busy during a wait
// of at most a second. Without a busy timeout, it returns an error. Without WAL mode or
// synchronous=FULL, it returns [store.ErrNotDurableEnough], as does any later append that gets such
// a connection. New also checks the database's files and directory in the same way as [Open], and
// returns the same errors, except that it accepts a database without an -acked file.
//
// If no temporary directory is writable, as in a container with a read-only root file system, add
// _pragma=temp_store(MEMORY). Otherwise large queries fail with "disk I/O error (6410)". mattn's
// driver ignores _pragma, so set temp_store in its ConnectHook.
//
// The store holds a connection only for one transaction or query at a time, so a pool of one
// connection works, as long as the callback of Scan doesn't use db.
func New(ctx context.Context, db *sql.DB, opts *Options) (_ *Store, err error) {
	defer wrap(&err, "open log")
	s := newStore(opts)
	if err := s.openDatabase(ctx, db); err != nil {
		return nil, s.abort(err)
	}
	return s, nil
}

func newStore(opts *Options) *Store {
	s := &Store{opts: *cmp.Or(opts, &Options{})}
	s.opts.Logger = safelog.New(s.opts.Logger)
	s.damagedJobs = faillog.Log{Logger: s.opts.Logger, Message: "damaged job skipped", Subject: "job"}
	s.adminOffer = storeadmin.NewOffer(storeadmin.Extras{
		PostponeAll: s.postponeAll,

		ViewAll: s.viewAll, ViewHead: s.viewHead, ScanResolved: s.scanResolved, Workers: s.listWorkers, Reindex: s.reindex,
		Loss: s.readLoss, IgnoreLoss: s.ignoreLoss, AcceptLoss: s.acceptLoss,
		Erase: s.erase, JobsBetween: s.jobsBetween,
	})
	return s
}

// abort cleans up after a failure to open the store, and adds the likely cause to err.
func (s *Store) abort(err error) error {
	_ = s.release()
	switch codeOf(err) {
	case codeCantOpen: // SQLite doesn't say why
		return errors.Join(err, probeAccess(s.path, s.opts.ReadOnly))
	case codeError: // our statements are valid, so the schema must have been altered
		return fmt.Errorf("%w: %w", store.ErrCorrupt, err)
	}
	return err
}

// mayCreate reports whether the options allow a new log.
func (s *Store) mayCreate() bool { return !s.opts.MustExist && !s.opts.ReadOnly }

// isBorrowed reports whether the database is the program's own, which it has passed to [New].
func (s *Store) isBorrowed() bool { return len(s.owned) == 0 }

// openFile does the work of Open.
func (s *Store) openFile(ctx context.Context, path string) (err error) {
	s.path, err = locate(path)
	if err == nil {
		_, err = os.Lstat(s.path)
	}

	missing := errors.Is(err, fs.ErrNotExist)
	switch {
	case missing && endsInSpace(path):
		return fmt.Errorf("%w, and its name ends in white space, such as the CR of a Windows line ending: remove that from your configuration, "+
			"because a new log would send the old one's requests again", store.ErrNotFound)
	case missing && !filepath.IsAbs(path) && mayHavePassword(path):
		return errConnectionString
	case missing && !filepath.IsAbs(path):
		return relativePathError(path)
	case s.path == "" || (err != nil && !missing):
		return err
	case missing && !s.mayCreate():
		return store.ErrNotFound
	}

	if err := s.checkPlace(ctx, !missing); err != nil {
		return err
	}
	if missing {
		if err := createFile(ctx, s.path); err != nil {
			return err
		}
	}

	if err := checkFiles(s.path, s.opts.ReadOnly); err != nil {
		return err
	}
	if err := s.openReaders(ctx); err != nil {
		return err
	}

	at, err := s.openLog(ctx)
	if err != nil || s.opts.ReadOnly {
		return err
	}

	// A file restored from a backup isn't in WAL mode yet.
	if _, err := s.reader.db.ExecContext(ctx, "PRAGMA journal_mode = WAL"); err != nil {
		return err
	}

	// All writes go through one connection, so that its page cache stays valid. Its busy timeout is
	// short because [writer.begin] does its own polling for the write lock.
	db, err := openDB(s.path, "mode=rw", "_pragma=busy_timeout(10)", "_pragma=cache_size(-8192)", "_pragma=secure_delete(ON)", "_pragma=wal_autocheckpoint(4000)")
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(1)
	s.owned = append(s.owned, db)
	return s.startWriter(ctx, db, at)
}

// relativePathError returns the error for a relative path at which there is no log.
func relativePathError(path string) error {
	abs, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	return fmt.Errorf("%w at %s, and a relative path never creates one: if there is a log already, use the absolute path of that one, "+
		"because a new log would send its requests again; otherwise configure an absolute path for a new log", store.ErrNotFound, abs)
}

// checkPlace makes the checks that depend on the file system that holds the log. exists says whether
// the database does.
func (s *Store) checkPlace(ctx context.Context, exists bool) error {
	all := readMounts()
	if err := s.checkLocation(all, exists); err != nil {
		return err
	}
	return s.startSharing(ctx, all)
}

// openReaders opens the pool that Open uses for queries.
func (s *Store) openReaders(ctx context.Context) error {
	const connections = 8
	mode := "mode=rw" // the last connection to close removes the write-ahead log
	if s.opts.ReadOnly {
		mode = "mode=ro"
	}

	db, err := openDB(s.path, mode, "_pragma=busy_timeout(5000)", "_pragma=cache_size(-512)")
	if err != nil {
		return err
	}

	// In a read-only directory, SQLite can't create the files that WAL mode needs. If there is no
	// write-ahead log, all events are in the main file, and it can be read as immutable.
	if s.opts.ReadOnly && !hasData(s.path+"-wal") {
		if code := codeOf(db.PingContext(ctx)); code == codeCantOpen || code == codeReadOnly {
			_ = db.Close()
			db, err = openDB(s.path, mode, "immutable=1")
			if err != nil {
				return err
			}
		}
	}

	// One more connection is left for short reads, such as the checks before a request.
	s.scans = semaphore.NewWeighted(connections)
	db.SetMaxOpenConns(connections + 1)
	db.SetMaxIdleConns(connections + 1)
	s.reader.db = db
	s.owned = append(s.owned, db)
	return nil
}

// openDatabase does the work of New.
func (s *Store) openDatabase(ctx context.Context, db *sql.DB) error {
	s.reader.db = db
	var encoding string
	err := eachRow(ctx, &s.reader, into(&s.path, &encoding),
		`SELECT file, encoding FROM pragma_database_list, pragma_encoding WHERE name = 'main'`)
	switch {
	case err != nil:
		return err
	case s.path == "":
		return fmt.Errorf("%w: the database is in memory: use a file, or package memstore for tests", store.ErrNotDurableEnough)
	case encoding != "UTF-8":
		return fmt.Errorf("%w: the database's encoding is %s, want UTF-8", store.ErrWrongLog, encoding)
	}

	// SQLite follows a symbolic link to the database, and keeps its other files next to the target.
	resolved, err := filepath.EvalSymlinks(s.path)
	if err != nil {
		return err
	}

	s.path, err = locate(resolved)
	if err != nil {
		return err
	}

	if err := s.checkPlace(ctx, true); err != nil {
		return err
	}
	if err := s.checkPool(ctx, db); err != nil {
		return err
	}
	if err := checkFiles(s.path, s.opts.ReadOnly); err != nil {
		return err
	}

	leftovers := checkNoLeftovers(s.path, ackedSuffix) // before openLog, since another process may create the log in between
	at, err := s.openLog(ctx)
	if errors.Is(err, errNoTables) {
		if leftovers != nil || !s.mayCreate() {
			return cmp.Or(leftovers, store.ErrNotFound)
		}
		if err := createTables(ctx, db); err != nil {
			return err
		}
		at, err = s.openLog(ctx)
	}
	if err != nil || s.opts.ReadOnly {
		return err
	}
	return s.startWriter(ctx, db, at)
}

// checkPool checks the settings of two connections at once. If the program has executed a PRAGMA
// statement, only one of them has its setting. The log would then work until the pool grows.
func (s *Store) checkPool(ctx context.Context, db *sql.DB) error {
	first, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer first.Close()

	if err := s.checkSettings(ctx, connection{first}); err != nil || db.Stats().MaxOpenConnections == 1 {
		return err
	}

	waiting, cancel := context.WithTimeout(ctx, backoff.Affordable(ctx, time.Second))
	defer cancel()

	before := db.Stats().OpenConnections
	second, err := db.Conn(waiting)
	if err != nil {
		return ctx.Err() // The program may be using all the others, which is no reason to refuse.
	}
	defer second.Close()

	// A connection that was opened only for this check is discarded. In the pool, it could displace
	// the one that the program has set up, for example with PRAGMA foreign_keys.
	if db.Stats().OpenConnections > before {
		defer second.Raw(func(any) error { return driver.ErrBadConn })
	}
	return s.checkSettings(ctx, connection{second})
}

// checkSettings returns an error unless a connection has the settings that [New] asks for.
func (s *Store) checkSettings(ctx context.Context, c connection) error {
	var busyTimeout int
	switch err := eachRow(ctx, c, into(&busyTimeout), `PRAGMA busy_timeout`); {
	case err != nil:
		return err
	case busyTimeout == 0:
		return errors.New("busy_timeout is 0, so your own writes would fail whenever intentlog writes: set it, for example to 5000, " + inDataSource)
	case s.opts.ReadOnly:
		return nil
	}
	return checkDurable(ctx, c)
}

// inDataSource ends the errors about a connection's settings.
const inDataSource = "in the data source name, so that every connection has it (see sqlitestore.New)"

// startWriter makes the store writable. at is the log's position.
func (s *Store) startWriter(ctx context.Context, db *sql.DB, at position) (err error) {
	w := &writer{db: db, borrowed: s.isBorrowed(), path: s.path, sharing: &s.sharing, logger: s.opts.Logger, position: at}
	w.ackFailures = faillog.Log{Logger: s.opts.Logger, Message: "position of the log not recorded"}
	w.wal.path = s.path
	s.writer = w
	w.start()
	w.file, err = os.Stat(s.path)
	if err != nil {
		return err
	}

	s.locks.path = s.path
	s.locks.mode = w.file.Mode().Perm()
	s.locks.held = map[string]*flock.Flock{}
	w.acked, err = os.OpenFile(s.path+ackedSuffix, os.O_WRONLY|os.O_CREATE|openNoFollow, w.file.Mode().Perm())
	if err != nil {
		return err
	}
	if readAcked(s.path) == (position{}) {
		// Errors are ignored so that a log on a full disk can still be opened and read.
		_, _ = w.acked.WriteAt(position{logID: at.logID}.encode(), 0)
		_ = w.acked.Truncate(int64(len(at.encode())))
	}

	// If an earlier process had a failed fsync, part of the write-ahead log may exist only in the
	// kernel's cache, and no later fsync would report that. A checkpoint writes those pages again,
	// to the main file.
	if _, err := s.reader.db.ExecContext(ctx, "PRAGMA wal_checkpoint(PASSIVE)"); err != nil && codeOf(err) != codeFull {
		return err
	}

	err = w.prepare(ctx, lockSQL, positionSQL, durableSQL, countEventsSQL,
		headSQL, neighborsSQL, insertEventSQL, queueOutcomeSQL, setOpenSQL, deleteOpenSQL, leaseSQL, leaseTargetSQL,
		dueOutcomesSQL, savepointSQL, deleteOutcomeSQL, actionEventsSQL, releaseSQL)
	if err != nil {
		return err
	}
	if err := w.checkByReading(ctx); err != nil {
		return err
	}

	if s.opts.OnOutcome == nil {
		return nil
	}
	return s.startDispatcher(ctx)
}
