// Package sqlitetest contains the tests that sqlitestore must pass with every SQLite driver.
package sqlitetest

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/store/storetest"
)

// The connection parameters that sqlitestore.New documents.
const (
	Settings      = "_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)"
	MattnSettings = "_busy_timeout=5000&_journal_mode=WAL&_synchronous=FULL"
)

// foreignKeys turns on foreign keys, in the syntax of each driver.
const foreignKeys = "&_pragma=foreign_keys(ON)&_foreign_keys=on"

// driver is a SQLite driver, and the connection parameters for it.
type driver struct{ name, settings string }

// Run tests sqlitestore.New with a driver.
func Run(t *testing.T, name, settings string) {
	d := driver{name, settings}
	for name, test := range map[string]func(*testing.T){
		"conformance": d.conformance, "outcomes": d.outcomes, "unsafe_settings": d.unsafeSettings, "own_tables": d.ownTables,
		"long_transaction": d.longTransaction, "deferred_transaction": d.deferredTransaction, "busy_log": d.busyLog,
		"full_disk": d.fullDisk, "commit_refused": d.commitRefused, "settings_by_statement": d.settingsByStatement, "pool_in_use": d.poolInUse,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

var charge = intent.POST("pay", "/charges", map[string]int{"amount": 1799})

func eventually(t *testing.T, condition func() bool) {
	t.Helper()
	require.Eventually(t, condition, time.Minute, 10*time.Millisecond)
}

func undelivered(t *testing.T, st *sqlitestore.Store) []store.UndeliveredOutcome {
	all, err := st.Undelivered(t.Context(), 1000)
	require.NoError(t, err)
	return all
}

func tempFile(t *testing.T) string { return filepath.Join(t.TempDir(), "shop.db") }

// open opens a program's database, with at most the given number of connections.
func (d driver) open(t *testing.T, path, settings string, connections int) *sql.DB {
	db, err := sql.Open(d.name, "file:"+filepath.ToSlash(path)+"?"+settings)
	require.NoError(t, err)
	db.SetMaxOpenConns(connections)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

func newStore(t *testing.T, db *sql.DB, opts *sqlitestore.Options) *sqlitestore.Store {
	t.Helper()
	st, err := sqlitestore.New(context.Background(), db, opts) // t.Context has ended in a cleanup
	require.NoError(t, err)
	t.Cleanup(func() { _ = st.Close() })
	return st
}

// execer is a database or a transaction.
type execer interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
}

func exec(t *testing.T, db execer, query string) {
	t.Helper()
	_, err := db.ExecContext(t.Context(), query)
	require.NoError(t, err)
}

func enqueue(ctx context.Context, db execer, job, action string, in intent.Intent) error {
	query, args, err := sqlitestore.Enqueue(job, action, in)
	if err == nil {
		_, err = db.ExecContext(ctx, query, args...)
	}
	return err
}

// begin appends the first event of a job.
func begin(ctx context.Context, log store.WorkerStore, job, detail string) error {
	_, err := log.Append(ctx, job, store.Head{}, []store.Event{{JobID: job, EventID: job, Step: 1, Detail: detail}}, store.Index{})
	return err
}

func (d driver) conformance(t *testing.T) {
	for _, connections := range []int{1, 8} {
		t.Run(fmt.Sprint("connections=", connections), func(t *testing.T) {
			t.Parallel()
			storetest.Run(t, func(t *testing.T) storetest.Harness {
				path := tempFile(t)
				open := func() (store.Store, error) {
					return sqlitestore.New(t.Context(), d.open(t, path, d.settings, connections), nil)
				}
				st, err := open()
				require.NoError(t, err)
				return storetest.Harness{Store: st, Reopen: open, Another: open}
			})
		})
	}
}

func (d driver) outcomes(t *testing.T) {
	sqltest.Run(t, func(t *testing.T) sqltest.Log {
		path := tempFile(t)
		db := d.open(t, path, d.settings, 1)
		exec(t, db, `CREATE TABLE customers (id TEXT PRIMARY KEY);
			CREATE TABLE orders (id TEXT, customer TEXT REFERENCES customers DEFERRABLE INITIALLY DEFERRED)`)
		transactions := &sqltest.Transactions{}
		t.Cleanup(func() { require.NoError(t, newStore(t, db, nil).Verify(context.Background())) })
		return sqltest.Log{
			Transactions: transactions,
			Open: func(onOutcome sqltest.OnOutcome, logger *slog.Logger) sqltest.Store {
				opts := &sqlitestore.Options{Logger: logger}
				if onOutcome != nil {
					opts.OnOutcome = func(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
						transactions.Add(tx)
						return onOutcome(ctx, func(row string) error {
							_, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES (?1, CASE WHEN ?1 LIKE 'dangling%' THEN ?1 END)", row)
							return err
						}, o)
					}
				}
				return newStore(t, d.open(t, path, d.settings+foreignKeys, 1), opts)
			},
			Rows: func() []string {
				var all string
				require.NoError(t, db.QueryRow("SELECT coalesce(group_concat(id, ' '), '') FROM (SELECT id FROM orders ORDER BY rowid)").Scan(&all))
				return strings.Fields(all)
			},
			Enqueue: func(job, action string, in intent.Intent) error { return enqueue(t.Context(), db, job, action, in) },
		}
	})
}

func (d driver) unsafeSettings(t *testing.T) {
	for settings, want := range map[string]string{
		strings.Replace(d.settings, "FULL", "NORMAL", 1): "synchronous is 1",
		strings.Replace(d.settings, "FULL", "OFF", 1):    "synchronous is 0",
		strings.Replace(d.settings, "WAL", "DELETE", 1):  "journal_mode is delete",
		strings.Replace(d.settings, "5000", "0", 1):      "busy_timeout is 0",
		d.settings + "&mode=memory":                      "is in memory",
	} {
		_, err := sqlitestore.New(t.Context(), d.open(t, tempFile(t), settings, 1), nil)
		require.ErrorContains(t, err, want)
	}

	db := d.open(t, tempFile(t), d.settings, 1)
	st := newStore(t, db, nil)
	require.NoError(t, begin(t.Context(), st, "before", ""))
	exec(t, db, "PRAGMA synchronous = OFF") // as for a bulk import
	require.ErrorIs(t, begin(t.Context(), st, "job", ""), store.ErrNotDurableEnough)
	exec(t, db, "PRAGMA synchronous = FULL")
	require.NoError(t, begin(t.Context(), st, "job", ""))
}

// A PRAGMA statement sets up one connection, and the others come from the data source name.
func (d driver) settingsByStatement(t *testing.T) {
	for _, tt := range []struct{ settings, statement, want string }{
		{strings.Replace(d.settings, "FULL", "NORMAL", 1), "PRAGMA synchronous = FULL", "synchronous is 1"},
		{strings.Replace(d.settings, "5000", "0", 1), "PRAGMA busy_timeout = 5000", "busy_timeout is 0"},
	} {
		for _, connections := range []int{0, 1, 2} { // 0 means no limit
			db := d.open(t, tempFile(t), tt.settings, connections)
			exec(t, db, tt.statement)
			if connections == 1 {
				require.NoError(t, begin(t.Context(), newStore(t, db, nil), "job", ""))
				continue
			}

			_, err := sqlitestore.New(t.Context(), db, nil)
			require.ErrorContains(t, err, tt.want)
			require.ErrorContains(t, err, "in the data source name")
			require.Zero(t, db.Stats().InUse)
		}
	}

	// A program that only ever needed one connection still gets the one that it has set up.
	for _, idle := range []int{1, 2} {
		db := d.open(t, tempFile(t), d.settings, 0)
		db.SetMaxIdleConns(idle)
		exec(t, db, "CREATE TEMP TABLE mine (id)")
		newStore(t, db, nil)
		exec(t, db, "DELETE FROM mine")
	}
}

// New doesn't insist on a second connection.
func (d driver) poolInUse(t *testing.T) {
	db := d.open(t, tempFile(t), d.settings, 2)
	held, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer held.Close()

	require.NoError(t, begin(t.Context(), newStore(t, db, nil), "job", ""))

	// Nor does it use up a short deadline while it waits for one. The bubble's clock stands still
	// during I/O, so a slow machine can't do that either.
	synctest.Test(t, func(t *testing.T) {
		db := d.open(t, tempFile(t), d.settings, 2)
		held, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer held.Close()

		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		st, err := sqlitestore.New(ctx, db, nil)
		require.NoError(t, err)
		require.NoError(t, st.Close())
	})
}

func (d driver) ownTables(t *testing.T) {
	path := tempFile(t)
	db := d.open(t, path, d.settings, 2)
	exec(t, db, "CREATE TABLE job_events (id TEXT); INSERT INTO job_events VALUES ('mine'); PRAGMA user_version = 7")
	_, err := sqlitestore.New(t.Context(), db, &sqlitestore.Options{MustExist: true})
	require.ErrorIs(t, err, store.ErrNotFound)
	st := newStore(t, db, nil)
	require.NoError(t, begin(t.Context(), st, "job", ""))
	copied := tempFile(t)
	require.NoError(t, st.Backup(t.Context(), copied))
	require.NoError(t, st.Close())
	for db, want := range map[*sql.DB]error{db: store.ErrConflict, d.open(t, copied, d.settings, 1): store.ErrLogRegressed} {
		var mine string
		require.NoError(t, db.QueryRow("SELECT id || user_version FROM job_events, pragma_user_version").Scan(&mine))
		require.Equal(t, "mine7", mine)
		require.ErrorIs(t, begin(t.Context(), newStore(t, db, nil), "job", ""), want)
	}

	// A volume has lost the database, and the program has made a new one.
	lost := tempFile(t)
	acked, err := os.ReadFile(path + "-acked")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(lost+"-acked", acked, 0o600))
	_, err = sqlitestore.New(t.Context(), d.open(t, lost, d.settings, 1), nil)
	require.ErrorIs(t, err, store.ErrNotFound)
}

// An append names the transaction that it waits for, and succeeds once that has ended.
func (d driver) longTransaction(t *testing.T) {
	for connections, want := range map[int]string{1: "all connections of the sql.DB were in use", 4: "another transaction kept the database locked"} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			db := d.open(t, tempFile(t), d.settings, connections)
			st := newStore(t, db, nil)
			tx, err := db.Begin()
			require.NoError(t, err)
			defer tx.Rollback()
			require.NoError(t, enqueue(t.Context(), tx, "order", "charge", charge))
			require.ErrorContains(t, begin(t.Context(), st, "job", ""), want)
			waiting := make(chan error)
			go func() { waiting <- begin(t.Context(), st, "job", "") }()
			require.NoError(t, tx.Rollback())
			require.NoError(t, <-waiting)
			require.Zero(t, sqltest.JobOf(t, st, "order").Events)
		})
	}
}

func (d driver) deferredTransaction(t *testing.T) {
	db := d.open(t, tempFile(t), d.settings+"&_txlock=deferred", 4)
	st := newStore(t, db, nil)
	for _, readsFirst := range []bool{true, false} {
		tx, err := db.Begin()
		require.NoError(t, err)
		if readsFirst {
			require.NoError(t, tx.QueryRow("SELECT count(*) FROM intentlog_job_events").Scan(new(int)))
		}

		require.NoError(t, begin(t.Context(), st, fmt.Sprint("job-", readsFirst), ""))
		if err := enqueue(t.Context(), tx, "order", "charge", charge); readsFirst {
			require.ErrorContains(t, err, "locked", "it must not write by an old snapshot")
			require.NoError(t, tx.Rollback())
		} else {
			require.NoError(t, err)
			require.NoError(t, tx.Commit())
		}
	}
	require.Len(t, sqltest.JobOf(t, st, "order").Actions, 1)
}

// The program's own writes aren't starved by continuous appends.
func (d driver) busyLog(t *testing.T) {
	db := d.open(t, tempFile(t), strings.Replace(d.settings, "5000", "30000", 1), 4)
	st := newStore(t, db, nil)
	var done atomic.Bool
	var appends atomic.Int64
	var wg sync.WaitGroup
	defer wg.Wait()
	defer done.Store(true)

	for range 32 {
		wg.Go(func() {
			for !done.Load() && assert.NoError(t, begin(t.Context(), st, fmt.Sprint("job-", appends.Add(1)), "")) {
			}
		})
	}

	for i := range 10 {
		before := appends.Load()
		eventually(t, func() bool { return appends.Load() > before+32 })
		require.NoError(t, enqueue(t.Context(), db, fmt.Sprint("order-", i), "charge", charge))
	}
}

// An append that doesn't fit says why, and fails no other append of its group.
func (d driver) fullDisk(t *testing.T) {
	db := d.open(t, tempFile(t), d.settings, 1)
	st := newStore(t, db, nil)
	exec(t, db, "PRAGMA max_page_count = 1") // SQLite raises it to the current size
	large := strings.Repeat("x", 100_000)
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() { assert.NoError(t, begin(t.Context(), st, fmt.Sprint("job-", i), "")) })
		wg.Go(func() { assert.ErrorContains(t, begin(t.Context(), st, "large", large), "disk is full") })
	}

	wg.Wait()
	exec(t, db, "PRAGMA max_page_count = 100000")
	require.NoError(t, begin(t.Context(), st, "large", large))
	require.NoError(t, st.Verify(t.Context()))
}

// A constraint that fails only at the commit is a failure of OnOutcome, and no fault of the disk.
func (d driver) commitRefused(t *testing.T) {
	db := d.open(t, tempFile(t), d.settings+foreignKeys, 1)
	exec(t, db, "CREATE TABLE orders (id TEXT PRIMARY KEY); CREATE TABLE payments (id TEXT REFERENCES orders DEFERRABLE INITIALLY DEFERRED)")
	var logged sqltest.LockedText
	st := newStore(t, db, &sqlitestore.Options{Logger: slog.New(slog.NewTextHandler(&logged, nil)), OnOutcome: func(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO payments VALUES (?)", o.Job)
		return err
	}})
	sqltest.Confirm(t, st, "order")
	eventually(t, func() bool { return undelivered(t, st)[0].Failures > 0 })
	require.Contains(t, undelivered(t, st)[0].LastError, "FOREIGN KEY")
	require.NotContains(t, logged.String(), "in doubt")
	exec(t, db, "INSERT INTO orders VALUES ('order')")
	eventually(t, func() bool { return len(undelivered(t, st)) == 0 })
}
