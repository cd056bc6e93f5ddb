package main

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/fluss/wire"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// lossyLog is a log that can lose its latest events.
type lossyLog struct {
	address string
	open    func() (store.WorkerStore, error)

	// keep makes the events so far look older than any later ones. lose then removes the later ones.
	keep, lose func()

	contents func() string // changes with every write
}

func lossySQLite(t *testing.T) lossyLog {
	path := filepath.Join(t.TempDir(), "intents.db")
	backup := filepath.Join(t.TempDir(), "backup.db")
	open := func() (store.WorkerStore, error) { return sqlitestore.Open(t.Context(), path, nil) }
	return lossyLog{
		address: path,
		open:    open,
		keep: func() {
			require.NoError(t, backdate(path))
			runAt(t, path, exitOK, "backup", backup)
		},
		lose: func() {
			for _, suffix := range []string{"-wal", "-shm", "-acked"} {
				require.NoError(t, os.RemoveAll(path+suffix))
			}
			require.NoError(t, os.Rename(backup, path))
		},
		contents: func() string {
			names, err := filepath.Glob(path + "*")
			require.NoError(t, err)
			data, err := os.ReadFile(path)
			require.NoError(t, err)
			return fmt.Sprint(names, data)
		},
	}
}

func lossyPostgres(t *testing.T) lossyLog {
	url := pgtest.Run(t, nil).URL("postgres")
	runAt(t, url, exitOK, "migrate")
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	exec := func(statement string) {
		_, err := conn.Exec(t.Context(), statement)
		require.NoError(t, err)
	}

	return lossyLog{
		address: url,
		open:    func() (store.WorkerStore, error) { return pgstore.Open(t.Context(), url, nil) },
		keep:    func() { exec(`UPDATE intentlog.job_events SET commit_ms = commit_ms - 120000`) },
		lose:    func() { exec(`DELETE FROM intentlog.job_events WHERE job_id LIKE 'order-%'`) },
		contents: func() (rows string) {
			require.NoError(t, conn.QueryRow(t.Context(), `SELECT string_agg(query_to_xml(
				'SELECT xmin, * FROM intentlog.' || tablename, false, false, '')::text, '' ORDER BY tablename)
				FROM pg_tables WHERE schemaname = 'intentlog'`).Scan(&rows))
			return rows
		},
	}
}

func lossyFluss(t *testing.T) lossyLog {
	fake, address := newFakeFluss(t)
	fake.SetSkew(-2 * time.Minute)
	runAt(t, address, exitOK, "create", "--retention", "30d", "--sql-tables")

	var end int64
	return lossyLog{
		address: address,
		open:    func() (store.WorkerStore, error) { return flussstore.Open(t.Context(), fake.Bootstrap(), nil) },
		keep: func() {
			end = fake.End(defaultLogPath, 0)
			fake.SetSkew(0)
		},
		lose: func() { fake.Truncate(defaultLogPath, 0, end) },
		contents: func() string {
			return fmt.Sprint(fake.Count(wire.API_PRODUCE_LOG), fake.Count(wire.API_PUT_KV), fake.Count(wire.API_CREATE_TABLE), fake.Count(wire.API_ALTER_TABLE))
		},
	}
}

// use runs a program on the log.
func (l lossyLog) use(t *testing.T, program func(store.WorkerStore)) {
	t.Helper()
	st, err := l.open()
	require.NoError(t, err)
	program(st)
	require.NoError(t, st.Close())
}

// The log loses ten whole jobs, which leaves nothing of them to put on hold.
func TestRestoredWarnsOfMissingJobs(t *testing.T) {
	t.Parallel()
	for name, newLog := range map[string]func(*testing.T) lossyLog{"SQLite": lossySQLite, "PostgreSQL": lossyPostgres, "Fluss": lossyFluss} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			log := newLog(t)
			charges := map[string]int{}
			bank := intentlog.Target{Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
				charges[r.Job]++
				if r.Job == "pending" {
					return nil, receipt.ErrPending
				}
				return nil, nil
			}}
			deliver := func(st store.WorkerStore, job string) error {
				_, err := recovery.Send(ctx, st, orderCharge.WithAction(job, "charge"), bank, nil)
				return err
			}
			deliverOrders := func(st store.WorkerStore) {
				require.NoError(t, deliver(st, "survivor"))
				for n := range 10 {
					require.NoError(t, deliver(st, fmt.Sprint("order-", n)))
				}
			}

			log.use(t, func(st store.WorkerStore) {
				for _, job := range []string{"confirmed", "rejected"} {
					_, err := recovery.Record(ctx, st, orderCharge.WithAction(job, "charge"), bank, nil)
					require.NoError(t, err)
				}
				require.ErrorIs(t, deliver(st, "pending"), receipt.ErrPending)
				require.NoError(t, deliver(st, "survivor"))
			})
			log.keep()

			var warning string
			log.use(t, func(st store.WorkerStore) {
				h, err := st.View(ctx, "survivor")
				require.NoError(t, err)
				last := time.UnixMilli(h.Records[h.Events-1].CommitMS).UTC().Format(time.RFC3339)
				warning = "Jobs begun after the last surviving event, at " + last + ", are missing from the log, and will be sent again if they are redelivered.\n"
				deliverOrders(st)
			})
			log.lose()

			before := log.contents()
			out := runAt(t, log.address, exitOK, "restored")
			require.Equal(t, before, log.contents(), "the dry run has written")
			require.Contains(t, out, warning)
			require.Contains(t, out, "2 requests would be put on hold")
			require.Contains(t, runAt(t, log.address, exitOK, "restored", "--yes"), warning)

			// The repair's own events don't move that time.
			const by = "--by=ada"
			runAt(t, log.address, exitOK, "confirm", "confirmed", by, "--why=statement")
			runAt(t, log.address, exitOK, "reject", "rejected", by, "--why=statement")
			runAt(t, log.address, exitOK, "report", "succeeded", "pending/charge", by)
			runAt(t, log.address, exitOK, "give-up", "survivor", by, "--why=statement")
			require.Contains(t, runAt(t, log.address, exitOK, "restored", "--yes"), warning)

			log.use(t, deliverOrders)
			require.Equal(t, 1, charges["survivor"])
			require.Equal(t, 2, charges["order-9"], "the warning is true")
		})
	}
}

func TestRestoredEmptyLog(t *testing.T) {
	t.Parallel()
	require.Contains(t, filled(t, 0).run(t.Context(), exitOK, "restored"), "No event has survived")
}

// Only the search for the last event reads ended jobs, and the repair doesn't depend on it.
func TestRestoredDespiteDamagedEndedJob(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	f := filled(t, 0)
	_, err := workerSending(t, f, func(receipt.Request) error { return nil }).Do(ctx, "order", "charge", orderCharge)
	require.NoError(t, err)

	db, err := sql.Open("sqlite", f.path+"?_pragma=busy_timeout(10000)")
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(ctx, "UPDATE intentlog_job_events SET checksum = 0")
	require.NoError(t, err)

	out := f.run(ctx, exitOK, "restored --yes")
	require.Contains(t, out, "will be sent again if they are redelivered")
	require.Contains(t, out, `The time of that event is unknown: scan: job "order"`)
}
