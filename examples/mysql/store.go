// Package mysql keeps the log in MySQL 8 or MariaDB, and shows how to write a [store.Store] of your
// own. Its tests run on MariaDB. The file to copy is store.go.
//
//	log, err := mysql.Open(ctx, "shop:password@tcp(localhost:3306)/shop")
//	paid, err := recovery.Send(ctx, log, in, payments, nil)
//
// # What it lacks
//
// It has no protection after a restore from a backup, or after a failover that loses commits. The
// log is then missing the latest requests, nothing notices, and they can take effect a second time.
// Stop your program, and check those requests with each service before you restart it. For the same
// reason, always connect to a single primary, never to a replica.
//
// It works only with package recovery, and not with a Worker, the console or intentctl. To close a
// hold (an action that waits because its outcome is unknown), call recovery.Resolve. There is
// no retention either, so the tables grow forever.
//
// # Damaged jobs
//
// If an open job has lost some of its events, recovery.Recover holds that job and continues with
// the others. Resolve can't close such a hold. Ask the service what happened, and then take the job
// out of recovery:
//
//	UPDATE intentlog_jobs SET is_open = FALSE WHERE job_id = 'order-1729';
//
// Record keeps refusing that job. If you delete its rows from both tables instead, it becomes a new
// job, and its requests can be sent again.
package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/intentlog/intentlog/store"
)

// The columns are binary, because the default collations would treat "order-a" and "order-A" as one
// job. The foreign key prevents deleting a job's row without its events, which would hide the job
// from recovery.
var schema = []string{
	`CREATE TABLE IF NOT EXISTS intentlog_jobs (
		job_id        VARBINARY(200) PRIMARY KEY,
		event_count   INT NOT NULL DEFAULT 0,
		last_event_id VARBINARY(320) NOT NULL DEFAULT '',
		commit_ms     BIGINT NOT NULL DEFAULT 0,
		is_open       BOOLEAN NOT NULL DEFAULT TRUE,
		load_count    BIGINT NOT NULL DEFAULT 0,
		INDEX (is_open)
	) ENGINE = InnoDB`,
	`CREATE TABLE IF NOT EXISTS intentlog_events (
		job_id         VARBINARY(200) NOT NULL,
		event_id       VARBINARY(320) NOT NULL,
		attempt        INT NOT NULL,
		step           INT NOT NULL,
		event_type     VARBINARY(64) NOT NULL,
		action_id      VARBINARY(320) NOT NULL,
		payload_digest VARBINARY(64) NOT NULL,
		emitted_at_ms  BIGINT NOT NULL,
		detail         MEDIUMBLOB NOT NULL,
		commit_ms      BIGINT NOT NULL,
		PRIMARY KEY (job_id, step),
		FOREIGN KEY (job_id) REFERENCES intentlog_jobs (job_id)
	) ENGINE = InnoDB`,
}

const eventColumns = `job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, detail, commit_ms`

// timeout enforces [store.MaxAppendDelay] as far as MySQL can. After Append has given up, its
// COMMIT may spend one timeout in the network before the server drops the idle connection, and
// another waiting for a lock. No setting limits a commit on a frozen server or a stalled disk, but
// such a commit keeps the job's row locked, so no other append can overtake it.
const timeout = store.MaxAppendDelay / 3

// Store is a log in two InnoDB tables. It is safe for concurrent use, also by several processes.
type Store struct {
	db     *sql.DB
	closed atomic.Bool
}

var _ store.Store = (*Store)(nil)

// Open connects to a database, and creates the tables if they don't exist. It ignores the session
// variables and timeouts in dsn. If the server's current settings could lose a commit in a crash,
// it returns [store.ErrNotDurableEnough], and for a read-only server, [store.ErrReadOnly]. Once the
// tables exist, the user needs only SELECT, INSERT and UPDATE.
func Open(ctx context.Context, dsn string) (*Store, error) {
	cfg, err := mysql.ParseDSN(dsn)
	if err != nil {
		return nil, err
	}
	cfg.Timeout = timeout
	cfg.ReadTimeout = timeout // A context can't interrupt a commit.
	cfg.WriteTimeout = timeout
	cfg.RejectReadOnly = true // After a failover, drop the connections to the old primary.

	seconds := fmt.Sprint(timeout.Seconds())
	cfg.Params = map[string]string{
		"autocommit":               "1",
		"sql_mode":                 "'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION'", // never truncate a value
		"sql_select_limit":         "18446744073709551615",                       // or a result
		"wait_timeout":             seconds,                                      // also frees a frozen client's locks
		"lock_wait_timeout":        seconds,
		"innodb_lock_wait_timeout": seconds,
	}
	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		return nil, err
	}

	db := sql.OpenDB(connector)
	db.SetMaxOpenConns(10)
	db.SetMaxIdleConns(10)
	db.SetConnMaxIdleTime(timeout / 2) // before the server drops the connection
	if err := setUp(ctx, db); err != nil {
		db.Close()
		return nil, err
	}
	return &Store{db: db}, nil
}

// setUp checks that commits are durable, and creates the tables.
func setUp(ctx context.Context, db *sql.DB) error {
	var flush, logBin, syncBinlog int64
	var readOnly string
	row := db.QueryRowContext(ctx, `SELECT @@innodb_flush_log_at_trx_commit, @@log_bin, @@sync_binlog, @@read_only`)
	switch err := row.Scan(&flush, &logBin, &syncBinlog, &readOnly); {
	case err != nil:
		return err
	case readOnly != "0" && readOnly != "OFF":
		return fmt.Errorf("%w: connect to the primary", store.ErrReadOnly)
	case flush != 1 && flush != 3: // MariaDB's 3 syncs too.
		return fmt.Errorf("%w: commits aren't synced; set innodb_flush_log_at_trx_commit = 1 on the server", store.ErrNotDurableEnough)
	case logBin == 1 && syncBinlog != 1:
		return fmt.Errorf("%w: the binary log isn't synced; set sync_binlog = 1 on the server", store.ErrNotDurableEnough)
	}

	// CREATE TABLE IF NOT EXISTS needs the CREATE privilege even if the table exists.
	if _, err := db.ExecContext(ctx, `SELECT 1 FROM intentlog_jobs, intentlog_events LIMIT 0`); err == nil {
		return nil
	}
	for _, statement := range schema {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// Load returns the history of a job.
func (s *Store) Load(ctx context.Context, job string) (store.History, error) {
	tx, err := s.begin(ctx)
	if err != nil {
		return store.History{}, err
	}
	defer tx.Rollback()

	now, err := readClock(ctx, tx)
	if err != nil {
		return store.History{}, err
	}
	h, err := readHistory(ctx, tx, job, now)
	if err != nil || h.Events == 0 {
		return h, err
	}

	// InnoDB can show a commit to readers before it is on disk. After an Append that timed out, the
	// library could find its events here and send the request, and a crash could still erase them.
	// Committing a change of our own syncs all earlier commits too. It needs a fresh snapshot, but
	// the same connection, so that it fails if the server has crashed since the read.
	if _, err := tx.ExecContext(ctx, `COMMIT AND CHAIN`); err != nil {
		return store.History{}, err
	}
	if _, err := tx.ExecContext(ctx, `UPDATE intentlog_jobs SET load_count = load_count + 1 WHERE job_id = ?`, job); err != nil {
		return store.History{}, err
	}
	return h, tx.Commit()
}

// Append adds events to a job if its history still ends at after.
func (s *Store) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	if err := store.CheckAppend(job, after, events); err != nil {
		return time.Time{}, err
	}
	tx, err := s.begin(ctx)
	if err != nil {
		return time.Time{}, err
	}
	defer tx.Rollback()

	// Lock the job's row, and create it if necessary. For a new job, SELECT FOR UPDATE would lock
	// the gap between its neighbors instead, and two new jobs in the same gap would deadlock.
	if len(events) > 0 {
		_, err := tx.ExecContext(ctx, `INSERT INTO intentlog_jobs (job_id) VALUES (?) ON DUPLICATE KEY UPDATE job_id = job_id`, job)
		if err != nil {
			return time.Time{}, err
		}
	}

	// This must be the transaction's first read, so that its snapshot is taken while it holds the
	// lock.
	head, lastCommitMS, err := readHead(ctx, tx, job)
	if err != nil {
		return time.Time{}, err
	}
	if head != after {
		return time.Time{}, store.ErrConflict
	}

	now, err := readClock(ctx, tx)
	if err != nil || len(events) == 0 {
		return now, err
	}
	commitMS := max(now.UnixMilli(), lastCommitMS) // The clock may have been set back.

	// Each event has its own statement, because together they could exceed max_allowed_packet.
	for _, e := range events {
		_, err := tx.ExecContext(ctx, `INSERT INTO intentlog_events (`+eventColumns+`) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
			e.JobID, e.EventID, e.Attempt, e.Step, e.Type, e.ActionID, e.PayloadDigest, e.EmittedAtMS, []byte(e.Detail), commitMS)
		if err != nil {
			return time.Time{}, err
		}
	}

	last := events[len(events)-1]
	_, err = tx.ExecContext(ctx, `UPDATE intentlog_jobs SET event_count = ?, last_event_id = ?, commit_ms = ?, is_open = ? WHERE job_id = ?`,
		last.Step, last.EventID, commitMS, index.State != store.Ended, job)
	if err != nil {
		return time.Time{}, err
	}
	return time.UnixMilli(commitMS), tx.Commit()
}

// Scan calls fn with the history of each open job, or of every job if all is true. It keeps a
// transaction open in the meantime, and fails if a call of fn takes longer than the timeout.
func (s *Store) Scan(ctx context.Context, all bool, fn func(store.History) error) error {
	tx, err := s.begin(ctx)
	if err != nil {
		return err
	}
	defer tx.Rollback()

	now, err := readClock(ctx, tx)
	if err != nil {
		return err
	}
	jobs, err := listJobs(ctx, tx, all)
	if err != nil {
		return err
	}

	for _, job := range jobs {
		h, err := readHistory(ctx, tx, job, now)
		if err != nil {
			return err
		}
		if err := fn(h); err != nil {
			return err
		}
	}
	return nil
}

// Close closes the store's connections.
func (s *Store) Close() error {
	s.closed.Store(true)
	return s.db.Close()
}

// begin starts a transaction whose reads all see one snapshot, whatever the server's default
// isolation is.
func (s *Store) begin(ctx context.Context) (*sql.Tx, error) {
	if s.closed.Load() {
		return nil, store.ErrClosed
	}
	return s.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
}

// readClock returns the server's time. UNIX_TIMESTAMP(NOW(3)) would convert through the session's
// time zone, and could be off by an hour when daylight saving time ends.
func readClock(ctx context.Context, tx *sql.Tx) (time.Time, error) {
	var micros int64
	err := tx.QueryRowContext(ctx, `SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(3))`).Scan(&micros)
	return time.UnixMicro(micros), err
}

// readHead returns the end of a job's history and its last commit time, or zeros if the job has no
// row.
func readHead(ctx context.Context, tx *sql.Tx, job string) (head store.Head, commitMS int64, err error) {
	row := tx.QueryRowContext(ctx, `SELECT event_count, last_event_id, commit_ms FROM intentlog_jobs WHERE job_id = ?`, job)
	err = row.Scan(&head.Events, &head.Last, &commitMS)
	if errors.Is(err, sql.ErrNoRows) {
		return store.Head{}, 0, nil
	}
	return head, commitMS, err
}

// readHistory returns a job's head and events as they are, even if they disagree. The library
// notices that and holds this one job, whereas an error from Scan would stop the recovery of all
// jobs.
func readHistory(ctx context.Context, tx *sql.Tx, job string, now time.Time) (store.History, error) {
	head, _, err := readHead(ctx, tx, job)
	if err != nil {
		return store.History{}, err
	}

	// Look for events even without a head, so that a job that has lost its row isn't mistaken for a
	// new one.
	rows, err := tx.QueryContext(ctx, `SELECT `+eventColumns+` FROM intentlog_events WHERE job_id = ? ORDER BY step`, job)
	if err != nil {
		return store.History{}, err
	}
	defer rows.Close()

	h := store.History{Job: job, Head: head, Now: now}
	for rows.Next() {
		var r store.Record
		err := rows.Scan(&r.JobID, &r.EventID, &r.Attempt, &r.Step, &r.Type, &r.ActionID, &r.PayloadDigest, &r.EmittedAtMS, &r.Detail, &r.CommitMS)
		if err != nil {
			return store.History{}, err
		}
		h.Records = append(h.Records, r)
	}
	return h, rows.Err() // A broken connection ends the loop just as the last row does.
}

// listJobs returns the IDs of the open jobs, or of all jobs. Only the latter include a job that has
// lost its row despite the foreign key, because finding one means reading the whole log.
func listJobs(ctx context.Context, tx *sql.Tx, all bool) ([]string, error) {
	query := `SELECT job_id FROM intentlog_jobs WHERE is_open = TRUE`
	if all {
		query = `SELECT job_id FROM intentlog_jobs UNION SELECT job_id FROM intentlog_events`
	}
	rows, err := tx.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	var jobs []string
	for rows.Next() {
		var job string
		if err := rows.Scan(&job); err != nil {
			return nil, err
		}
		jobs = append(jobs, job)
	}
	return jobs, rows.Err()
}
