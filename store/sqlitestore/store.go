package sqlitestore

import (
	"cmp"
	"context"
	"database/sql"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gofrs/flock"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/store"
)

// Options configures [Open] and [New]. The zero value selects the defaults.
type Options struct {
	// MustExist makes Open and New return [store.ErrNotFound] instead of creating a log.
	MustExist bool

	// ReadOnly opens an existing log for reading. Methods that write return
	// [store.ErrReadOnly].
	ReadOnly bool

	// OnOutcome is called with the outcome of each action, so that your own rows follow
	// the log:
	//
	//	OnOutcome: func(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
	//		if o.Action != "charge" || o.State != store.OutcomeConfirmed {
	//			return nil
	//		}
	//		_, err := tx.ExecContext(ctx, "UPDATE orders SET paid = true WHERE id = ?", o.Job)
	//		return err
	//	},
	//
	// The log records an outcome first, and notes that it is owed. OnOutcome runs right
	// afterward, so Worker.Do may return before it. Its transaction also deletes the
	// note, so its writes through tx are committed once for each outcome. The outcomes of
	// one job arrive in order. An action has a second outcome only if a receipt arrives
	// after it was rejected or abandoned.
	//
	// After an error or a panic, OnOutcome is called again: after a second at first, then
	// up to 5 minutes apart. The logger gets each failure, and intentctl list shows those
	// that persist. A job is not deleted while it has an owed outcome.
	//
	// SQLite has one writer at a time, so appends wait while OnOutcome runs. Use only tx
	// in it, and call no other service. After 2 seconds ctx ends and tx is rolled back.
	//
	// Once a log was opened with OnOutcome, it notes the outcomes that any process
	// records, including intentctl. Any process with OnOutcome delivers them.
	OnOutcome func(ctx context.Context, tx *sql.Tx, o store.Outcome) error

	// Logger receives warnings and errors that no call returns. If nil, they are
	// discarded.
	Logger *slog.Logger
}

// Store is an open log. It is safe for concurrent use, and the processes of one host may
// share a log.
type Store struct {
	opts    Options
	path    string // of the database
	reader  pool
	writer  *writer   // nil if the store is read-only
	owned   []*sql.DB // the pools that Close closes
	locks   workerLocks
	courier *sqlstore.Courier // nil without OnOutcome

	closing sync.Once
	closed  atomic.Bool
}

var (
	_ store.Store   = (*Store)(nil)
	_ store.Browser = (*Store)(nil)
	_ store.Purger  = (*Store)(nil)
	_ store.Debtor  = (*Store)(nil)
)

// Open opens the log in the file at path. It creates the file if neither it nor leftovers of
// an earlier log exist. It never repairs or replaces a log, and adds none to an existing
// database: [New] does that. A nil opts selects the defaults.
//
// Open returns [store.ErrNotFound] if there is no log and it may not create one. It returns
// [store.ErrForeign], [store.ErrVersion], [store.ErrCorrupt] or [store.ErrLogRegressed] if
// the existing file can't be used.
//
// Open uses the driver modernc.org/sqlite. If your process has the file open with another
// driver, use New: two copies of SQLite in one process break each other's locks.
func Open(ctx context.Context, path string, opts *Options) (_ *Store, err error) {
	defer wrap(&err, "open log %s", path)
	s := newStore(opts)
	if err := s.openFile(ctx, path); err != nil {
		return nil, s.abort(err)
	}
	return s, nil
}

// New opens the log in your own database, with any driver for SQLite 3.38 or later. It creates
// the log's tables if they are missing; their names begin with intentlog_. Closing the store
// leaves db open. A nil opts selects the defaults.
//
// Every connection of db needs these settings. With modernc.org/sqlite and
// github.com/ncruces/go-sqlite3, they are:
//
//	file:shop.db?_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)
//
// Without the last two, New returns [store.ErrNotDurableEnough], and so does an append that gets
// such a connection later. Its other errors are those of [Open].
//
// The store takes a connection only for one transaction or query at a time, so a pool of one
// is enough. The function of Scan must then not use db.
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
	s.opts.Logger = cmp.Or(s.opts.Logger, slog.New(slog.DiscardHandler))
	return s
}

// abort releases a store that could not be opened, and returns the error with its cause.
func (s *Store) abort(err error) error {
	_ = s.release()
	switch codeOf(err) {
	case codeCantOpen: // SQLite doesn't say why
		return errors.Join(err, probeAccess(s.path, s.opts.ReadOnly))
	case codeError: // the statements are right, so the schema is not
		return fmt.Errorf("%w: %w", store.ErrCorrupt, err)
	}
	return err
}

// mayCreate reports whether the options allow a new log.
func (s *Store) mayCreate() bool { return !s.opts.MustExist && !s.opts.ReadOnly }

// openFile does the work of Open.
func (s *Store) openFile(ctx context.Context, path string) (err error) {
	if s.path, err = locate(path); err != nil {
		return err
	}
	if _, err := os.Lstat(s.path); errors.Is(err, fs.ErrNotExist) {
		if !s.mayCreate() {
			return store.ErrNotFound
		}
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
	at, err := s.checkLog(ctx)
	if err != nil || s.opts.ReadOnly {
		return err
	}
	// A backup has no write-ahead log yet.
	if _, err := s.reader.db.ExecContext(ctx, "PRAGMA journal_mode = WAL"); err != nil {
		return err
	}
	// One connection writes, so that its cache stays valid. It polls the write lock in short
	// steps: see [writer.begin].
	db, err := openDB(s.path, "mode=rw", "_pragma=busy_timeout(10)", "_pragma=cache_size(-8192)", "_pragma=secure_delete(ON)", "_pragma=wal_autocheckpoint(4000)")
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(1)
	s.owned = append(s.owned, db)
	return s.startWriter(ctx, db, at)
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
	// SQLite can't use a write-ahead log in a read-only directory. If there is none, the
	// main file has all events.
	if s.opts.ReadOnly && !hasData(s.path+"-wal") {
		if code := codeOf(db.PingContext(ctx)); code == codeCantOpen || code == codeReadOnly {
			_ = db.Close()
			if db, err = openDB(s.path, mode, "immutable=1"); err != nil {
				return err
			}
		}
	}
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	s.reader.db, s.owned = db, append(s.owned, db)
	return nil
}

// openDatabase does the work of New.
func (s *Store) openDatabase(ctx context.Context, db *sql.DB) error {
	s.reader.db = db
	var encoding string
	var busyTimeout int
	err := eachRow(ctx, &s.reader, into(&s.path, &encoding, &busyTimeout),
		`SELECT file, encoding, timeout FROM pragma_database_list, pragma_encoding, pragma_busy_timeout WHERE name = 'main'`)
	switch {
	case err != nil:
		return err
	case s.path == "":
		return fmt.Errorf("%w: the database is not in a file", store.ErrNotDurableEnough)
	case encoding != "UTF-8":
		return fmt.Errorf("%w: the database's encoding is %s, want UTF-8", store.ErrForeign, encoding)
	case busyTimeout == 0:
		return errors.New("busy_timeout is 0, so your own writes would fail whenever a worker writes: set it, for example to 5000")
	}
	if s.path, err = filepath.EvalSymlinks(s.path); err != nil {
		return err
	}
	if !s.opts.ReadOnly {
		if err := checkDurable(ctx, &s.reader); err != nil {
			return err
		}
	}
	leftovers := checkNoLeftovers(s.path, ackedSuffix) // first: another process may create the log meanwhile
	at, err := s.checkLog(ctx)
	if errors.Is(err, errNoTables) {
		if leftovers != nil || !s.mayCreate() {
			return cmp.Or(leftovers, store.ErrNotFound)
		}
		if err := createTables(ctx, db); err != nil {
			return err
		}
		at, err = s.checkLog(ctx)
	}
	if err != nil || s.opts.ReadOnly {
		return err
	}
	return s.startWriter(ctx, db, at)
}

//go:embed schema.sql
var schema string

// formatVersion is the version that schema writes to intentlog_log.
const formatVersion = 1

var errNoTables = fmt.Errorf("%w: the database has no table intentlog_log", store.ErrForeign)

// createTables creates the log's tables, unless another process is faster.
func createTables(ctx context.Context, db *sql.DB) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx = context.WithoutCancel(ctx) // the connection must not return to its pool in a transaction
	if _, err := conn.ExecContext(ctx, "BEGIN IMMEDIATE"); err != nil {
		return err
	}
	var exists bool
	err = conn.QueryRowContext(ctx, `SELECT count(*) FROM sqlite_schema WHERE name = 'intentlog_log'`).Scan(&exists)
	if err == nil && !exists {
		_, err = conn.ExecContext(ctx, schema)
	}
	if err == nil {
		_, err = conn.ExecContext(ctx, "COMMIT")
	}
	if err != nil {
		_, _ = conn.ExecContext(ctx, "ROLLBACK")
	}
	return err
}

// checkLog checks that the database has a log of this format, with all commits that were
// acknowledged. It returns the log's position.
func (s *Store) checkLog(ctx context.Context) (at position, err error) {
	acked := readAcked(s.path)   // first, so that the log is at least as recent
	types := map[string]string{} // by name
	err = eachRow(ctx, &s.reader, func(r row) error {
		var name, typ string
		err := r.scan(&name, &typ)
		types[name] = typ
		return err
	}, `SELECT name, type FROM sqlite_schema WHERE tbl_name LIKE 'intentlog\_%' ESCAPE '\'`)
	if err != nil {
		return at, err
	}
	if types["intentlog_log"] == "" {
		return at, errNoTables
	}
	var version int
	err = eachRow(ctx, &s.reader, into(&at.logID, &at.commits, &version), `SELECT log_id, commits, version FROM intentlog_log`)
	switch {
	case err != nil:
		return at, err
	case at.logID == "":
		return at, fmt.Errorf("%w: intentlog_log is empty", store.ErrCorrupt)
	case version != formatVersion:
		return at, fmt.Errorf("%w: the log has version %d, want %d", store.ErrVersion, version, formatVersion)
	}
	for _, m := range regexp.MustCompile(`(?m)^CREATE (\w+) (\w+)`).FindAllStringSubmatch(schema, -1) {
		if typ, name := strings.ToLower(m[1]), m[2]; types[name] != typ {
			return at, fmt.Errorf("%w: %s %s is missing", store.ErrCorrupt, typ, name)
		}
		delete(types, m[2])
	}
	for name, typ := range types {
		if typ == "trigger" { // it could change what an append does; an index can't
			return at, fmt.Errorf("%w: trigger %s is not the log's own", store.ErrForeign, name)
		}
	}
	if err := at.checkReached(acked); err != nil {
		return at, fmt.Errorf("%w, according to %s", err, s.path+ackedSuffix)
	}
	return at, s.reader.prepare(ctx, historySQL, absentSQL, headSQL, anyDueSQL, anyOwedSQL)
}

// startWriter makes the store writable. at is the log's position.
func (s *Store) startWriter(ctx context.Context, db *sql.DB, at position) (err error) {
	w := &writer{pool: pool{db: db}, borrowed: len(s.owned) == 0, path: s.path, logger: s.opts.Logger, position: at}
	s.writer = w
	w.start()
	if w.file, err = os.Stat(s.path); err != nil {
		return err
	}
	s.locks.path, s.locks.mode, s.locks.held = s.path, w.file.Mode().Perm(), map[string]*flock.Flock{}
	if w.acked, err = os.OpenFile(s.path+ackedSuffix, os.O_WRONLY|os.O_CREATE|openNoFollow, w.file.Mode().Perm()); err != nil {
		return err
	}
	if readAcked(s.path) == (position{}) {
		// On a full disk the log can still be read.
		_, _ = w.acked.WriteAt(position{logID: at.logID}.encode(), 0)
		_ = w.acked.Truncate(int64(len(at.encode())))
	}
	// After a failed sync in an earlier process, a part of the write-ahead log may be only in
	// the kernel's cache, and no later sync would report that. This copies it to the main file.
	if _, err := s.reader.db.ExecContext(ctx, "PRAGMA wal_checkpoint(PASSIVE)"); err != nil && codeOf(err) != codeFull {
		return err
	}
	if err := w.prepare(ctx, lockSQL, positionSQL, durableSQL, countEventsSQL, headSQL, insertEventSQL, oweSQL, setOpenSQL, deleteOpenSQL); err != nil {
		return err
	}
	if s.opts.OnOutcome == nil {
		return nil
	}
	err = w.write(ctx, func(ctx context.Context, t *transaction) error {
		return t.exec(ctx, `UPDATE intentlog_log SET on_outcome = 1`)
	})
	if err == nil {
		s.courier = &sqlstore.Courier{Deliver: s.deliver, Postpone: s.postponeOutcome, Logger: s.opts.Logger}
		s.courier.Start(1)
	}
	return err
}

// Close implements [store.Store]. It waits for pending appends, and calls OnOutcome for the
// outcomes that are due. After 5 seconds it cancels that call, and waits only for it to return.
func (s *Store) Close() error {
	err := store.ErrClosed
	s.closing.Do(func() {
		s.courier.Close()
		s.closed.Store(true)
		err = s.release()
	})
	return err
}

// release releases whatever was opened.
func (s *Store) release() (err error) {
	if w := s.writer; w != nil {
		w.stop()
		w.closeStatements()
		if w.acked != nil {
			err = w.acked.Close()
		}
	}
	s.locks.release(func(string) bool { return true })
	s.reader.closeStatements()
	for _, db := range s.owned {
		err = errors.Join(err, db.Close())
	}
	return err
}

// read calls fn for each row of a query.
func (s *Store) read(ctx context.Context, fn func(row) error, query string, args ...any) error {
	if s.closed.Load() {
		return store.ErrClosed
	}
	err := eachRow(ctx, &s.reader, fn, query, args...)
	if err != nil && s.closed.Load() {
		return store.ErrClosed
	}
	return err
}

// write runs do in a transaction: see [writer.write].
func (s *Store) write(ctx context.Context, do func(context.Context, *transaction) error) error {
	if err := s.checkWritable(); err != nil {
		return err
	}
	return s.writer.write(ctx, do)
}

func (s *Store) checkWritable() error {
	switch {
	case s.closed.Load():
		return store.ErrClosed
	case s.writer == nil:
		return store.ErrReadOnly
	}
	return nil
}

// settle must precede a read that proves something: see [failedCommit].
func (s *Store) settle(ctx context.Context) error {
	if s.writer == nil {
		return nil
	}
	return s.writer.settle(ctx)
}

const (
	eventColumns = `job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail`

	// selectEventsSQL returns events with the step in their job's row of intentlog_open_jobs.
	selectEventsSQL = `SELECT e.job_id, event_id, attempt, e.step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, ends, checksum, detail,
  coalesce(o.step, 0) FROM `
	allEventsSQL  = selectEventsSQL + `intentlog_job_events e LEFT JOIN intentlog_open_jobs o ON o.job_id = e.job_id`
	historySQL    = allEventsSQL + ` WHERE e.job_id = ? ORDER BY e.step`
	historiesSQL  = allEventsSQL + ` WHERE e.job_id IN (SELECT value FROM json_each(?)) ORDER BY e.job_id, e.step`
	scanAllSQL    = allEventsSQL + ` ORDER BY e.job_id, e.step`
	scanOpenSQL   = selectEventsSQL + `intentlog_open_jobs o CROSS JOIN intentlog_job_events e ON e.job_id = o.job_id ORDER BY o.job_id, e.step`
	resolvedSQL   = allEventsSQL + ` WHERE event_type = 'HOLD_RESOLVED' AND commit_ms >= ? ORDER BY commit_ms DESC`
	eventlessSQL  = `SELECT job_id FROM intentlog_open_jobs o WHERE NOT EXISTS (SELECT 1 FROM intentlog_job_events WHERE job_id = o.job_id)`
	absentSQL     = `SELECT deleted_ms, EXISTS (` + eventlessSQL + ` AND job_id = ?) FROM intentlog_log`
	lastEventSQL  = `(SELECT rowid FROM intentlog_job_events WHERE job_id = ?1 ORDER BY step DESC LIMIT 1)`
	deleteOpenSQL = `DELETE FROM intentlog_open_jobs WHERE job_id = ?`

	headSQL = `SELECT coalesce(e.step, 0), coalesce(event_id, ''), coalesce(commit_ms, 0), coalesce(ends, 1), coalesce(o.step, 0) FROM (SELECT 1)
LEFT JOIN intentlog_job_events e ON e.rowid = ` + lastEventSQL + ` LEFT JOIN intentlog_open_jobs o ON o.job_id = ?1`

	insertEventSQL = `INSERT INTO intentlog_job_events (` + eventColumns + `) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`
	oweSQL         = `INSERT INTO intentlog_owed_outcomes (job_id, step, action, since_ms) VALUES (?, ?, ?, ?)`
	setOpenSQL     = `REPLACE INTO intentlog_open_jobs (job_id, step, state, worker, target, reason, since_ms, due_ms) VALUES (?, ?, ?, ?, ?, ?, ?, ?)`
)

// Append implements [store.Store].
func (s *Store) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (_ time.Time, err error) {
	if err := store.CheckAppend(job, after, events); err != nil {
		return time.Time{}, err
	}
	defer wrap(&err, "append to job %q", job)
	if len(events) == 0 {
		var end jobEnd
		if err := s.settle(ctx); err != nil {
			return time.Time{}, err
		}
		if err := s.read(ctx, end.scan, headSQL, job); err != nil {
			return time.Time{}, err
		}
		return time.Now(), end.checkAt(after)
	}
	events = slices.Clone(events) // the write can outlive the call
	sums := make([]int64, len(events))
	for i := range events {
		sums[i] = eventSum(&events[i])
	}
	var commitMS int64
	err = s.write(ctx, func(ctx context.Context, t *transaction) error {
		var end jobEnd
		if err := eachRow(ctx, t, end.scan, headSQL, job); err != nil {
			return err
		}
		if err := end.checkAt(after); err != nil {
			return err
		}
		commitMS = max(time.Now().UnixMilli(), end.commitMS)
		for i, e := range events {
			ends := index.State == store.Ended && i == len(events)-1
			err := t.exec(ctx, insertEventSQL, job, e.EventID, int64(e.Attempt), int64(e.Step), e.Type, e.ActionID, e.PayloadDigest,
				e.EmittedAtMS, commitMS, ends, sums[i]+commitMS, e.Detail)
			if err == nil && t.onOutcome && sqlstore.MayEndAction(e.Type) {
				action, _ := ids.Name(job, e.ActionID)
				err = t.exec(ctx, oweSQL, job, int64(e.Step), action, commitMS)
			}
			if err != nil {
				return err
			}
		}
		t.added += int64(len(events))
		return setIndex(ctx, t, job, events[len(events)-1].Step, commitMS, index)
	})
	if err != nil {
		return time.Time{}, err
	}
	s.courier.Appended(events)
	return time.UnixMilli(commitMS), nil
}

// setIndex sets or deletes the row of a job, given the step and the time of its last event.
func setIndex(ctx context.Context, t *transaction, job string, step int32, commitMS int64, x store.Index) error {
	if x.State == store.Ended {
		return t.exec(ctx, deleteOpenSQL, job)
	}
	sinceMS := commitMS
	if !x.Since.IsZero() {
		sinceMS = x.Since.UnixMilli()
	}
	return t.exec(ctx, setOpenSQL, job, int64(step), x.State.String(), x.Worker, x.Target, x.Reason, sinceMS, dueMS(x.Wait))
}

// dueMS returns the value of the column due_ms for a wait.
func dueMS(wait time.Duration) any {
	if wait == store.Never {
		return nil
	}
	return time.Now().Add(wait).UnixMilli()
}

// Load implements [store.Store].
func (s *Store) Load(ctx context.Context, job string) (store.History, error) {
	if err := s.settle(ctx); err != nil {
		return store.History{}, fmt.Errorf("load job %q: %w", job, err)
	}
	return s.View(ctx, job)
}

// View implements [store.Store].
func (s *Store) View(ctx context.Context, job string) (_ store.History, err error) {
	defer wrap(&err, "load job %q", job)
	j := jobReader{History: store.History{Job: job}}
	err = s.read(ctx, func(r row) error {
		j.add(scanEvent(r))
		return nil
	}, historySQL, job)
	if err != nil {
		return store.History{}, err
	}
	if len(j.Records) > 0 {
		return j.finish()
	}
	var deletedMS int64
	var isOpen bool
	if err := s.read(ctx, into(&deletedMS, &isOpen), absentSQL, job); err != nil {
		return store.History{}, err
	}
	if isOpen {
		return store.History{}, errNoEvents
	}
	h := store.History{Job: job, Now: time.Now()}
	if deletedMS != 0 {
		h.Deleted = time.UnixMilli(deletedMS)
	}
	return h, nil
}

var errNoEvents = fmt.Errorf("%w: the job is open, and has no events", store.ErrCorrupt)

// ViewAll implements [store.Browser].
func (s *Store) ViewAll(ctx context.Context, jobs []string) (all []store.History, err error) {
	defer wrap(&err, "load %d jobs", len(jobs))
	found := map[string]store.History{}
	err = s.eachJob(ctx, func(j *jobReader) (err error) {
		found[j.Job], err = j.finish()
		return err
	}, historiesSQL, jsonList(jobs))
	all = make([]store.History, len(jobs))
	for i := 0; i < len(jobs) && err == nil; i++ {
		if all[i] = found[jobs[i]]; all[i].Events == 0 {
			all[i], err = s.View(ctx, jobs[i])
		}
	}
	return all, err
}

// jsonList encodes a list for json_each.
func jsonList(list []string) string {
	text, _ := json.Marshal(append([]string{}, list...)) // strings always encode
	return string(text)
}

// eachJob calls fn with each job of a query whose events are ordered by job and step.
func (s *Store) eachJob(ctx context.Context, fn func(*jobReader) error, query string, args ...any) error {
	var j *jobReader
	err := s.read(ctx, func(r row) error {
		e := scanEvent(r)
		if j != nil && j.Job != e.JobID {
			if err := fn(j); err != nil {
				return err
			}
			j = nil
		}
		if j == nil {
			j = &jobReader{History: store.History{Job: e.JobID}}
		}
		j.add(e)
		return nil
	}, query, args...)
	if err != nil || j == nil {
		return err
	}
	return fn(j)
}

// Scan implements [store.Store]. It skips damaged jobs, and returns an error that names
// them after it has visited all others. The write-ahead log grows while Scan runs.
func (s *Store) Scan(ctx context.Context, all bool, fn func(store.History) error) (err error) {
	query := scanOpenSQL
	if all {
		query = scanAllSQL
	}
	var damaged damagedJobs
	var fnErr error
	if err = s.settle(ctx); err == nil {
		err = s.eachJob(ctx, func(j *jobReader) error {
			if h, err := j.finish(); err != nil {
				damaged.add(j.Job, err)
			} else {
				fnErr = fn(h)
			}
			return fnErr
		}, query)
	}
	if fnErr != nil {
		return fnErr
	}
	defer wrap(&err, "scan")
	if err == nil {
		err = s.findEventless(ctx, &damaged)
	}
	return cmp.Or(err, errors.Join(damaged...))
}

// findEventless adds the open jobs that have lost all their events.
func (s *Store) findEventless(ctx context.Context, damaged *damagedJobs) error {
	return s.read(ctx, func(r row) error {
		var job string
		err := r.scan(&job)
		damaged.add(job, errNoEvents)
		return err
	}, eventlessSQL)
}

// damagedJobs has an error for each of the first hundred damaged jobs.
type damagedJobs []error

func (d *damagedJobs) add(job string, err error) {
	if len(*d) < 100 {
		*d = append(*d, fmt.Errorf("job %q: %w", job, err))
	}
}

// ScanResolved implements [store.Browser].
func (s *Store) ScanResolved(ctx context.Context, since time.Time, fn func(store.Record) error) error {
	return s.read(ctx, func(r row) error {
		e := scanEvent(r)
		if e.err != nil {
			return e.err
		}
		return fn(e.Record)
	}, resolvedSQL, since.UnixMilli())
}

const (
	entryColumns = `job_id, step, state, worker, target, reason, since_ms, due_ms`

	// Each query has a part for the active jobs, and one for the others: see schema.sql. They
	// name their indexes, so that old statistics of an ANALYZE can't mislead SQLite.
	fromActiveSQL = ` FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_active WHERE state = 'active' AND `

	isDueSQL   = `due_ms <= ?1 AND target NOT IN (SELECT value FROM json_each(?2))`
	dueJobsSQL = `SELECT job_id, 0 AS pending, due_ms FROM (
  SELECT job_id, due_ms` + fromActiveSQL + isDueSQL + `
  UNION ALL SELECT job_id, due_ms FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_due WHERE state <> 'active' AND state <> 'pending' AND ` + isDueSQL + `
  ORDER BY due_ms LIMIT ?3)
UNION ALL SELECT job_id, 1, due_ms FROM (
  SELECT job_id, due_ms FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_pending WHERE state = 'pending' AND ` + isDueSQL + `
  ORDER BY due_ms LIMIT ?3)
ORDER BY pending, due_ms LIMIT ?3`
	anyDueSQL = `SELECT count(*) > 0 FROM (` + dueJobsSQL + `)`
	leaseSQL  = `UPDATE intentlog_open_jobs SET due_ms = ?4 WHERE job_id IN (SELECT job_id FROM (` + dueJobsSQL + `)) RETURNING ` + entryColumns

	listSQL = `SELECT * FROM (SELECT ` + entryColumns + fromActiveSQL + `%[1]s ORDER BY since_ms, job_id LIMIT %[2]d)
UNION ALL SELECT ` + entryColumns + ` FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_since WHERE state <> 'active' AND %[1]s
ORDER BY since_ms, job_id LIMIT %[2]d`

	groupColumns = `state, target, reason, due_ms IS NULL`
	countSQL     = `SELECT ` + groupColumns + `, count(*), min(since_ms)` + fromActiveSQL + `%[1]s GROUP BY ` + groupColumns + `
UNION ALL SELECT ` + groupColumns + `, count(*), min(since_ms) FROM intentlog_open_jobs INDEXED BY intentlog_open_jobs_groups
WHERE state <> 'active' AND %[1]s GROUP BY ` + groupColumns
)

// Due implements [store.Store]. It takes the write lock only if a job is due.
func (s *Store) Due(ctx context.Context, limit int, lease time.Duration, skip []string) (_ []store.Entry, err error) {
	defer wrap(&err, "lease due jobs")
	skipped := jsonList(skip)
	var anyDue bool
	if err := s.read(ctx, into(&anyDue), anyDueSQL, time.Now().UnixMilli(), skipped, max(limit, 0)); err != nil || !anyDue {
		return nil, err
	}
	var due []store.Entry
	err = s.write(ctx, func(ctx context.Context, t *transaction) error {
		due = nil
		return eachRow(ctx, t, func(r row) error {
			if e, err := scanEntry(r); err != nil { // it must not block the others
				s.opts.Logger.Error("damaged job skipped", "file", s.path, "job", e.Job, "error", err)
			} else {
				due = append(due, e)
			}
			return nil
		}, leaseSQL, time.Now().UnixMilli(), skipped, limit, dueMS(lease))
	})
	if err != nil {
		return nil, err
	}
	return due, nil
}

// Postpone implements [store.Store].
func (s *Store) Postpone(ctx context.Context, job string, events int32, wait time.Duration) (err error) {
	defer wrap(&err, "postpone job %q", job)
	return s.write(ctx, func(ctx context.Context, t *transaction) error {
		return t.exec(ctx, `UPDATE intentlog_open_jobs SET due_ms = ? WHERE job_id = ? AND step = ?`, dueMS(wait), job, events)
	})
}

// List implements [store.Store].
func (s *Store) List(ctx context.Context, f store.Filter) (page []store.Entry, err error) {
	defer wrap(&err, "list open jobs")
	conditions, args := where(&f)
	err = s.read(ctx, func(r row) error {
		e, err := scanEntry(r)
		page = append(page, e)
		return err
	}, fmt.Sprintf(listSQL, conditions, cmp.Or(max(f.Limit, 0), 100)), slices.Concat(args, args)...)
	return page, err
}

// Count implements [store.Store].
func (s *Store) Count(ctx context.Context, f store.Filter) (groups []store.Group, err error) {
	defer wrap(&err, "count open jobs")
	conditions, args := where(&f)
	err = s.read(ctx, func(r row) (err error) {
		var g store.Group
		var state string
		var oldestMS int64
		if err := r.scan(&state, &g.Target, &g.Reason, &g.Manual, &g.Jobs, &oldestMS); err != nil {
			return err
		}
		g.State, err = sqlstore.ParseState(state)
		g.Oldest = time.UnixMilli(oldestMS)
		groups = append(groups, g)
		return err
	}, fmt.Sprintf(countSQL, conditions), slices.Concat(args, args)...)
	return groups, err
}

// where returns the conditions of a filter. It leaves out unused ones, because SQLite would
// evaluate them for each row.
func where(f *store.Filter) (conditions string, args []any) {
	conditions = "1"
	and := func(used bool, condition string, values ...any) {
		if used {
			conditions, args = conditions+" AND "+condition, append(args, values...)
		}
	}
	var states []string
	for _, state := range f.States {
		states = append(states, "'"+state.String()+"'")
	}
	and(f.Contains != "", "instr(job_id, ?) > 0", f.Contains)
	and(f.Target != "", "target = ?", f.Target)
	and(f.Reason != "", "reason = ?", f.Reason)
	and(f.Worker != "", "worker = ?", f.Worker)
	and(f.Manual, "due_ms IS NULL")
	and(len(states) > 0, "state IN ("+strings.Join(states, ", ")+")")
	and(!f.Until.IsZero(), "since_ms <= ?", f.Until.UnixMilli())
	and(!f.After.Since.IsZero(), "(since_ms, job_id) > (?, ?)", f.After.Since.UnixMilli(), f.After.Job)
	return conditions, args
}

// scanEntry reads a row with entryColumns.
func scanEntry(r row) (e store.Entry, err error) {
	var state string
	var sinceMS int64
	var dueMS sql.NullInt64
	if err := r.scan(&e.Job, &e.Events, &state, &e.Worker, &e.Target, &e.Reason, &sinceMS, &dueMS); err != nil {
		return e, err
	}
	if e.Since, e.Wait = time.UnixMilli(sinceMS), store.Never; dueMS.Valid {
		e.Due = time.UnixMilli(dueMS.Int64)
		e.Wait = max(0, time.Until(e.Due))
	}
	e.State, err = sqlstore.ParseState(state)
	return e, err
}

// deleteStep limits the jobs that one transaction deletes, because appends wait for it.
const deleteStep = 200

const (
	// keptSQL is true for a job e that must not be deleted.
	keptSQL = `(EXISTS (SELECT 1 FROM intentlog_open_jobs WHERE job_id = e.job_id) OR EXISTS (SELECT 1 FROM intentlog_owed_outcomes WHERE job_id = e.job_id))`

	// activeSQL returns the jobs of a list that must not be deleted. One whose last event
	// doesn't end it is open, even if it has lost its row.
	activeSQL = `SELECT job_id FROM (SELECT value AS job_id FROM json_each(?)) e
WHERE ` + keptSQL + ` OR NOT (SELECT ends FROM intentlog_job_events WHERE job_id = e.job_id ORDER BY step DESC LIMIT 1)`

	expiredSQL = `SELECT job_id FROM intentlog_job_events e INDEXED BY intentlog_job_events_ends
WHERE ends AND commit_ms <= ? AND NOT EXISTS (SELECT 1 FROM intentlog_job_events WHERE job_id = e.job_id AND step > e.step) AND NOT ` + keptSQL + `
ORDER BY commit_ms LIMIT ?`

	// forgetSQL notes the deletion of a list of jobs. It subtracts the events that they
	// should have, so that the count is right again once a damaged job is gone.
	forgetSQL = `UPDATE intentlog_log SET
  deleted_ms = max(deleted_ms, coalesce((SELECT max(commit_ms) FROM intentlog_job_events WHERE job_id IN (SELECT value FROM json_each(?1))), 0)),
  events = events - (SELECT sum(max(
    coalesce((SELECT max(step) FROM intentlog_job_events WHERE job_id = value), 0),
    coalesce((SELECT step FROM intentlog_open_jobs WHERE job_id = value), 0))) FROM json_each(?1))`
)

// Delete implements [store.Store]. In a log of [Open], it overwrites the deleted data in the
// main file; with [New], set secure_delete for that. Copies in the write-ahead log remain until
// that is reused, or until the last connection is closed.
func (s *Store) Delete(ctx context.Context, jobs ...string) (err error) {
	defer wrap(&err, "delete jobs")
	var kept []string
	for step := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(jobs))), deleteStep) {
		var active []string
		err := s.write(ctx, func(ctx context.Context, t *transaction) (err error) {
			if active, err = queryJobs(ctx, t, activeSQL, jsonList(step)); err != nil {
				return err
			}
			return deleteJobs(ctx, t, slices.DeleteFunc(slices.Clone(step), func(job string) bool { return slices.Contains(active, job) }))
		})
		if err != nil {
			return err
		}
		kept = append(kept, active...)
	}
	if len(kept) > 0 {
		return fmt.Errorf("%w, or owes an outcome to OnOutcome: %q", store.ErrJobActive, kept)
	}
	return nil
}

// Expire implements [store.Store]. One call deletes up to 200 jobs, oldest first. The
// file does not shrink; later appends reuse the free pages.
func (s *Store) Expire(ctx context.Context, age time.Duration) (_ int, err error) {
	defer wrap(&err, "expire jobs")
	var expired []string
	err = s.write(ctx, func(ctx context.Context, t *transaction) (err error) {
		if expired, err = queryJobs(ctx, t, expiredSQL, time.Now().Add(-age).UnixMilli(), deleteStep); err != nil {
			return err
		}
		return deleteJobs(ctx, t, expired)
	})
	if err != nil {
		return 0, err
	}
	return len(expired), nil
}

// Purge implements [store.Purger].
func (s *Store) Purge(ctx context.Context, job string) (err error) {
	defer wrap(&err, "purge job %q", job)
	return s.write(ctx, func(ctx context.Context, t *transaction) error {
		// A damaged time must not become that of the last deletion.
		if err := t.exec(ctx, `UPDATE intentlog_job_events SET commit_ms = min(commit_ms, ?) WHERE job_id = ?`, time.Now().UnixMilli(), job); err != nil {
			return err
		}
		if err := deleteJobs(ctx, t, []string{job}); err != nil {
			return err
		}
		if err := t.exec(ctx, deleteOpenSQL, job); err != nil {
			return err
		}
		return t.exec(ctx, `DELETE FROM intentlog_owed_outcomes WHERE job_id = ?`, job)
	})
}

// queryJobs returns the first column of a query.
func queryJobs(ctx context.Context, t *transaction, query string, args ...any) (jobs []string, err error) {
	err = eachRow(ctx, t, func(r row) error {
		jobs = append(jobs, "")
		return r.scan(&jobs[len(jobs)-1])
	}, query, args...)
	return jobs, err
}

// deleteJobs deletes the events of jobs.
func deleteJobs(ctx context.Context, t *transaction, jobs []string) error {
	if len(jobs) == 0 {
		return nil
	}
	if err := t.exec(ctx, forgetSQL, jsonList(jobs)); err != nil {
		return err
	}
	return t.exec(ctx, `DELETE FROM intentlog_job_events WHERE job_id IN (SELECT value FROM json_each(?))`, jsonList(jobs))
}

// Heartbeat implements [store.Store]. An incarnation has ended as soon as its process has,
// or its store is closed. All active jobs then become due, so that none waits for its lease.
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
		var ended []string // with me, if it has released its lock
		others = nil
		err = eachRow(ctx, t, func(r row) error {
			var other store.Incarnation
			var seenMS int64
			err := r.scan(&other.ID, &other.Worker, &seenMS, &other.Note)
			other.Silent = time.Duration(max(0, now-seenMS)) * time.Millisecond
			if s.locks.hasDied(other.ID) {
				ended = append(ended, other.ID)
			} else if other.ID != me.ID {
				others = append(others, other)
			}
			return err
		}, `SELECT incarnation, worker, seen_ms, note FROM intentlog_workers`)
		if err != nil || len(ended) == 0 {
			return err
		}
		// The index doesn't say who has leased a job. Each job of a live worker costs a read.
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

// outcomeTimeout limits a call of OnOutcome. It is well below lockTimeout.
const outcomeTimeout = 2 * time.Second

const (
	firstOfJobSQL = `NOT EXISTS (SELECT 1 FROM intentlog_owed_outcomes WHERE job_id = o.job_id AND step < o.step)`

	// Outcomes that have failed come last, so that they don't delay the others.
	nextOwedSQL = `SELECT job_id, step FROM intentlog_owed_outcomes o INDEXED BY intentlog_owed_outcomes_due
WHERE due_ms <= ? AND ` + firstOfJobSQL + ` ORDER BY failures, due_ms LIMIT 1`
	anyOwedSQL  = `SELECT EXISTS (` + nextOwedSQL + `)`
	takeOwedSQL = `DELETE FROM intentlog_owed_outcomes WHERE (job_id, step) = (` + nextOwedSQL + `) RETURNING job_id, step, action, failures`
)

// deliver is the Deliver of [sqlstore.Courier].
func (s *Store) deliver(ctx context.Context) (d sqlstore.Debt, err error) {
	var anyOwed bool
	if err := s.read(ctx, into(&anyOwed), anyOwedSQL, time.Now().UnixMilli()); err != nil || !anyOwed {
		return d, err
	}
	t, err := s.writer.begin(ctx)
	if err != nil {
		return d, err
	}
	defer func() {
		held := time.Since(t.locked)
		t.end()
		// A slow function leaves half of the time to appends.
		_ = backoff.Sleep(ctx, min(held, outcomeTimeout).Truncate(50*time.Millisecond))
	}()
	err = eachRow(ctx, t, into(&d.Job, &d.Step, &d.Action, &d.Failures), takeOwedSQL, time.Now().UnixMilli())
	if err != nil || d.Job == "" { // another process was faster
		return d, err
	}
	var events []store.Record
	err = eachRow(ctx, t, func(r row) error {
		e := scanEvent(r)
		events = append(events, e.Record)
		return e.err
	}, allEventsSQL+` WHERE e.job_id = ? AND e.step <= ? AND action_id = ? ORDER BY e.step`, d.Job, d.Step, ids.Action(d.Job, d.Action))
	if err != nil {
		return d, err
	}
	limited, cancel := context.WithTimeout(ctx, outcomeTimeout)
	defer cancel()
	keep := context.AfterFunc(limited, t.end) // even if OnOutcome ignores its context
	err = sqlstore.Call(limited, s.opts.OnOutcome, t.tx, d, events)
	switch {
	case !keep():
		return d, errors.Join(fmt.Errorf("OnOutcome took more than %v", outcomeTimeout), err)
	case err != nil:
		return d, err
	}
	return d, t.commit()
}

// postponeOutcome is the Postpone of [sqlstore.Courier].
func (s *Store) postponeOutcome(ctx context.Context, d sqlstore.Debt, wait time.Duration, cause string) error {
	return s.write(ctx, func(ctx context.Context, t *transaction) error {
		return t.exec(ctx, `UPDATE intentlog_owed_outcomes SET due_ms = ?3, failures = failures + (step = ?2),
  last_error = CASE step WHEN ?2 THEN ?4 ELSE last_error END WHERE job_id = ?1`, d.Job, d.Step, dueMS(wait), cause)
	})
}

// Owed implements [store.Debtor].
func (s *Store) Owed(ctx context.Context, limit int) (all []store.Owed, err error) {
	defer wrap(&err, "list owed outcomes")
	err = s.read(ctx, func(r row) error {
		var o store.Owed
		var sinceMS int64
		err := r.scan(&o.Job, &o.Action, &sinceMS, &o.Failures, &o.LastError)
		o.Since = time.UnixMilli(sinceMS)
		all = append(all, o)
		return err
	}, `SELECT job_id, action, since_ms, failures, last_error FROM intentlog_owed_outcomes o WHERE `+firstOfJobSQL+` ORDER BY since_ms, job_id LIMIT ?`, max(limit, 0))
	return all, err
}

// Verify checks the whole log: that SQLite's tables and indexes agree, that no event is
// altered, that every history is complete, and that no job is missing. The error names what is
// damaged.
func (s *Store) Verify(ctx context.Context) (err error) {
	defer wrap(&err, "verify log %s", s.path)
	errs := []error{s.Scan(ctx, true, func(store.History) error { return nil }), s.read(ctx, checkCount, lostEventsSQL)}
	for _, table := range []string{"intentlog_job_events", "intentlog_open_jobs", "intentlog_owed_outcomes"} {
		err := s.read(ctx, func(r row) error {
			var finding string
			if err := r.scan(&finding); err != nil || finding == "ok" {
				return err
			}
			return fmt.Errorf("%w: %s", store.ErrCorrupt, finding)
		}, `PRAGMA integrity_check(`+table+`)`)
		wrap(&err, "table %s", table)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

const lostEventsSQL = `SELECT events, (SELECT count(*) FROM intentlog_job_events) FROM intentlog_log`

// checkCount checks the row of lostEventsSQL.
func checkCount(r row) error {
	var want, got int64
	if err := r.scan(&want, &got); err != nil || got == want {
		return err
	}
	return fmt.Errorf("%w: the log has %d events, want %d", store.ErrCorrupt, got, want)
}

// Reindex rebuilds SQLite's indexes of the log, and then the index of open jobs. derive returns
// the entry for a history. Appends of other processes wait during the first step, which takes
// a few seconds for each million events.
//
// Reindex leaves damaged jobs as they are, and returns an error that names them. If there are
// none but events are missing, it reports that once, and accepts the loss. It can't tell which
// jobs have lost them. These look new or shorter, and may repeat a request.
func (s *Store) Reindex(ctx context.Context, derive func(store.History) (store.Index, error)) (err error) {
	defer wrap(&err, "reindex log %s", s.path)
	if err := s.checkWritable(); err != nil {
		return err
	}
	err = s.writer.transact(ctx, func(t *transaction) error {
		return t.exec(ctx, `REINDEX intentlog_job_events; REINDEX intentlog_open_jobs; REINDEX intentlog_owed_outcomes`)
	})
	if err != nil {
		return err
	}
	type entry struct {
		job   string
		end   jobEnd
		index store.Index
	}
	var entries []entry
	var damaged damagedJobs
	err = s.eachJob(ctx, func(j *jobReader) error {
		var index store.Index
		h, err := j.history()
		if err == nil && j.end.openStep > h.Events {
			err = j.end.check() // a new row would hide the loss
		}
		if err == nil {
			index, err = derive(h)
		}
		if err != nil {
			damaged.add(j.Job, err)
		} else if endedBefore := j.end.ends && j.end.openStep == 0; !endedBefore || index.State != store.Ended {
			entries = append(entries, entry{j.Job, j.end, index})
		}
		return nil
	}, scanAllSQL)
	if err != nil {
		return err
	}
	for step := range slices.Chunk(entries, deleteStep) {
		err := s.write(ctx, func(ctx context.Context, t *transaction) error {
			for _, e := range step {
				var now jobEnd
				if err := eachRow(ctx, t, now.scan, headSQL, e.job); err != nil {
					return err
				}
				if now.Head != e.end.Head { // an append has set the row since
					continue
				}
				if err := t.exec(ctx, `UPDATE intentlog_job_events SET ends = ?2 WHERE rowid = `+lastEventSQL, e.job, e.index.State == store.Ended); err != nil {
					return err
				}
				if err := setIndex(ctx, t, e.job, now.Events, now.commitMS, e.index); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if err := s.findEventless(ctx, &damaged); err != nil || len(damaged) > 0 {
		return cmp.Or(err, errors.Join(damaged...))
	}
	lost := s.read(ctx, checkCount, lostEventsSQL)
	if !errors.Is(lost, store.ErrCorrupt) {
		return lost
	}
	return errors.Join(lost, s.writer.transact(ctx, func(t *transaction) error {
		return t.exec(ctx, `UPDATE intentlog_log SET events = (SELECT count(*) FROM intentlog_job_events)`)
	}))
}

// Backup copies the database to a new file with mode 0600, without blocking writers. The copy
// has every event that was acknowledged before the call, and your own tables too. It is
// compacted, verified and synced before it appears under its name. A plain file copy would
// miss the events in the write-ahead log.
//
// A restored copy doesn't know the requests that were sent after the backup: see
// docs/operations.md.
func (s *Store) Backup(ctx context.Context, to string) (err error) {
	defer wrap(&err, "back up log %s to %s", s.path, to)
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
		copied, err := Open(ctx, temp, &Options{ReadOnly: true})
		if err != nil {
			return err
		}
		return errors.Join(copied.Verify(ctx), copied.Close())
	})
}
