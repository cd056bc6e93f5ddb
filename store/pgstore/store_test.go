package pgstore_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

func TestOpenRefused(t *testing.T) {
	t.Parallel()
	s := run(t)
	admin := s.URL("postgres")
	url := asRole(s.URL("postgres"))
	schema := migrate(t, s)
	refused := func(want error, text string, opts pgstore.Options) {
		t.Helper()
		_, err := pgstore.Open(t.Context(), url, &opts)
		require.ErrorIs(t, err, want)
		require.ErrorContains(t, err, text)
	}
	refused(store.ErrNotFound, "restore the log's schema, which a dump with -n public omits; otherwise run intentctl migrate", pgstore.Options{})
	refused(store.ErrNotDurableEnough, "waits for 0 standbys, but Options.Require asks for 1", pgstore.Options{Schema: schema, Require: pgstore.Durability{Standbys: 1}})
	exec(t, admin, fmt.Sprintf("UPDATE %q.log SET version = 1", schema))
	refused(store.ErrVersion, "run intentctl migrate, or call pgstore.Migrate", pgstore.Options{Schema: schema})
	exec(t, admin, fmt.Sprintf("UPDATE %q.log SET version = 99, min_version = 98", schema))
	refused(store.ErrVersion, "requires migration 98", pgstore.Options{Schema: schema})
	exec(t, admin, fmt.Sprintf("UPDATE %q.log SET min_version = 2", schema))
	require.NoError(t, pgstore.Migrate(t.Context(), admin, &pgstore.MigrateOptions{Schema: schema}), "as when a release is rolled back")
	open(t, url, schema) // a later migration that changed nothing for this program
	exec(t, admin, "ALTER ROLE app SET default_transaction_isolation = 'serializable'")
	_, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema, PgBouncer: true})
	require.ErrorContains(t, err, "default_transaction_isolation")
	open(t, url, schema) // on connections of its own it sets what it needs
	_, err = pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema, Timeout: time.Minute})
	require.ErrorContains(t, err, "at most 20s")
	require.NoError(t, pgstore.Migrate(t.Context(), admin, nil))
	_, err = pgstore.Open(t.Context(), url, nil)
	require.ErrorContains(t, err, "MigrateOptions.Role")
	exec(t, admin, "GRANT pg_read_all_data TO app")
	require.ErrorContains(t, add(t.Context(), open(t, url, ""), "job", store.Head{}), "MigrateOptions.Role")
	c := connect(t, admin)
	exec(t, admin, "ALTER SYSTEM SET fsync = off")
	exec(t, admin, "SELECT pg_reload_conf()")
	require.Eventually(t, func() (off bool) { // the server reloads in the background
		return c.QueryRow(t.Context(), "SELECT current_setting('fsync') = 'off'").Scan(&off) == nil && off
	}, time.Minute, 10*time.Millisecond)
	refused(store.ErrNotDurableEnough, "Options.UnsafeNoFsync", pgstore.Options{Schema: schema})
	st, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema, UnsafeNoFsync: true})
	require.NoError(t, err)
	require.NoError(t, st.Close())
}

func TestOpenDurabilityWarning(t *testing.T) {
	t.Parallel()
	s := share(t)
	var log strings.Builder
	st, err := pgstore.Open(t.Context(), asRole(s.URL("postgres")), &pgstore.Options{Schema: migrate(t, s), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	require.NoError(t, err)
	require.NoError(t, st.Close())
	require.Contains(t, log.String(), "survives the crash of its server, not its loss")
}

// TestNewBusyPool opens a log with a pool whose hook changes the role,
// and which has no connection to spare.
func TestNewBusyPool(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	config, err := pgxpool.ParseConfig(s.URL("postgres") + "&pool_max_conns=1")
	require.NoError(t, err)
	config.AfterConnect = func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, "SET ROLE "+role)
		return err
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	defer pool.Close()
	busy, err := pool.Acquire(t.Context())
	require.NoError(t, err)
	defer busy.Release()
	st, err := pgstore.New(t.Context(), pool, &pgstore.Options{Schema: schema})
	require.NoError(t, err)
	defer st.Close()
	put(t, st, "job", store.Head{}, 1, store.Ended)
	h, err := st.Load(t.Context(), "job")
	require.NoError(t, err)
	require.EqualValues(t, 1, h.Events)
	_, err = busy.Exec(t.Context(), fmt.Sprintf("SELECT * FROM %q.log", schema))
	require.NoError(t, err)
}

// TestGrantsAppendOnly tries what a program could do with its rights.
func TestGrantsAppendOnly(t *testing.T) {
	t.Parallel()
	s := run(t)
	require.NoError(t, pgstore.Migrate(t.Context(), s.URL("postgres"), &pgstore.MigrateOptions{Role: role}))
	st := open(t, asRole(s.URL("postgres")), "")
	put(t, st, "job", put(t, st, "job", store.Head{}, 2, store.Active), 1, store.Ended)
	_, err := st.Heartbeat(t.Context(), store.Incarnation{Worker: "worker", ID: "1"})
	require.NoError(t, err)
	_, err = st.Due(t.Context(), store.Enqueued, 1, time.Hour, nil)
	require.NoError(t, err)

	denied := func(err error) {
		t.Helper()
		var e *pgconn.PgError
		require.ErrorAs(t, err, &e)
		require.Equal(t, "42501", e.Code, "%v", err)
	}
	denied(st.Delete(t.Context(), "job"))
	denied(st.Purge(t.Context(), "job"))
	c := connect(t, asRole(s.URL("postgres")))
	for _, sql := range []string{
		"UPDATE intentlog.job_events SET detail = ''",
		"SELECT FROM intentlog.job_events FOR UPDATE",
		"DELETE FROM intentlog.job_events",
		"TRUNCATE intentlog.job_events",
		"DROP TABLE intentlog.job_events",
		"UPDATE intentlog.log SET deleted_ms = 6",
		"DELETE FROM intentlog.log",
		"CREATE TABLE intentlog.mine ()",
	} {
		_, err := c.Exec(t.Context(), sql)
		denied(err)
	}
}

// TestAppendGroupWithLockedJob appends beside a transaction that holds one of the jobs.
func TestAppendGroupWithLockedJob(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	tx, err := connect(t, s.URL("postgres")).Begin(t.Context())
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), fmt.Sprintf(`INSERT INTO %q.job_events
		(job_id, step, event_id, attempt, event_type, action_id, payload_digest, emitted_at_ms, detail, checksum, commit_ms)
		VALUES ('job-7', 1, '', 1, '', '', '', 1, '', 0, 0)`, schema))
	require.NoError(t, err)
	var all sync.WaitGroup
	errs := make([]error, 20)
	for i := range errs {
		all.Go(func() { errs[i] = add(t.Context(), st, fmt.Sprint("job-", i), store.Head{}) })
	}
	all.Wait()
	for i, err := range errs {
		if i == 7 {
			require.ErrorContains(t, err, "lock timeout")
			continue
		}
		require.NoError(t, err)
	}
	require.NoError(t, tx.Rollback(t.Context()))
	require.NoError(t, add(t.Context(), st, "job-7", store.Head{}))
}

// TestAppendGroupGuards appends to open and ended jobs at once, by writers that
// look like those of either, and half of which have seen other events.
func TestAppendGroupGuards(t *testing.T) {
	t.Parallel()
	s := share(t)
	st := open(t, asRole(s.URL("postgres")), migrate(t, s))
	var all sync.WaitGroup
	for i := range 40 {
		job := fmt.Sprint("job-", i)
		after := put(t, st, job, store.Head{}, 2, []store.State{store.Active, store.Ended}[i%2])
		all.Go(func() {
			known := after
			if i%8 >= 4 {
				known.Last += "0"
			}
			more := events(job, known, 3)
			if i%4 < 2 {
				more[0].Type = store.ActionConfirmed
			}
			_, err := st.Append(t.Context(), job, known, more, store.Index{})
			if known == after {
				require.NoError(t, err)
				after = end(more)
			} else {
				require.ErrorIs(t, err, store.ErrConflict)
			}
			h, err := st.Load(t.Context(), job)
			require.NoError(t, err)
			require.Equal(t, after, h.Head)
		})
	}
	all.Wait()
}

// TestLoadCorruptRows damages a log in each way that would let a request leave
// again.
func TestLoadCorruptRows(t *testing.T) {
	t.Parallel()
	s := share(t)
	for name, damage := range map[string]string{
		"detail":          "UPDATE %q.job_events SET detail = '{ }' WHERE step = 2",
		"attempt":         "UPDATE %q.job_events SET attempt = 2 WHERE step = 3",
		"emitted_at_ms":   "UPDATE %q.job_events SET emitted_at_ms = 2 WHERE step = 1",
		"no first event":  "DELETE FROM %q.job_events WHERE step = 1",
		"no second event": "DELETE FROM %q.job_events WHERE step = 2",
		"no last event":   "DELETE FROM %q.job_events WHERE step = 3",
		"no event":        "DELETE FROM %q.job_events",
	} {
		t.Run(name, func(t *testing.T) {
			schema := migrate(t, s)
			put(t, open(t, asRole(s.URL("postgres")), schema), "job", store.Head{}, 3, store.Held)
			exec(t, s.URL("postgres"), fmt.Sprintf(damage, schema))
			st := open(t, asRole(s.URL("postgres")), schema)
			_, err := st.Load(t.Context(), "job")
			require.ErrorIs(t, err, store.ErrCorrupt)
			require.ErrorContains(t, err, `job "job"`)
			nothing := func(store.History) error { t.Error("a damaged history was shown"); return nil }
			require.ErrorIs(t, st.Scan(t.Context(), false, nothing), store.ErrCorrupt)
			if name != "no event" {
				require.ErrorIs(t, st.Scan(t.Context(), true, nothing), store.ErrCorrupt)
			}
			require.Error(t, add(t.Context(), st, "job", store.Head{}), "it is no new job")
			require.NoError(t, st.Purge(t.Context(), "job"))
			require.NoError(t, st.Scan(t.Context(), true, nothing))
			require.NoError(t, add(t.Context(), st, "job", store.Head{}))
		})
	}
}

func TestReindex(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres"))+"&pool_max_conns=1", schema)
	ends := map[string]store.Head{}
	states := []store.State{store.Active, store.Held, store.Pending, store.Ended}
	for i := range 450 { // more than two steps
		job := fmt.Sprint("job-", i)
		ends[job] = put(t, st, job, store.Head{}, 1+i%3, states[i%4])
	}
	exec(t, s.URL("postgres"), fmt.Sprintf(`
		DELETE FROM %[1]q.open_jobs WHERE job_id LIKE '%%3';
		UPDATE %[1]q.open_jobs SET target = 'wrong', step = step - 1 WHERE job_id LIKE '%%4' AND step > 1;
		INSERT INTO %[1]q.open_jobs SELECT job_id, step, 0, 0, 0, 0, 'held', '', '', '' FROM %[1]q.job_events WHERE job_id LIKE 'job-_7' AND step = 1 ON CONFLICT DO NOTHING`, schema))
	index := func(h store.History) (store.Index, error) {
		i := store.Index{State: states[(h.Events+1)%4], Target: fmt.Sprint(h.Events), Wait: store.Never}
		return i, nil
	}
	require.NoError(t, storeadmin.Of(st).Reindex(t.Context(), index))
	all, err := st.List(t.Context(), store.Filter{Limit: 1000})
	require.NoError(t, err)
	require.Len(t, all, 300)
	for _, e := range all {
		require.Equal(t, ends[e.Job].Events, e.Events)
		require.Equal(t, fmt.Sprint(e.Events), e.Target)
	}
	for job, end := range ends {
		put(t, st, job, end, 1, store.Active)
	}

	exec(t, s.URL("postgres"), fmt.Sprintf("DELETE FROM %q.job_events WHERE job_id = 'job-9' AND step > 1", schema))
	require.ErrorIs(t, storeadmin.Of(st).Reindex(t.Context(), index), store.ErrCorrupt, "it would hide the loss")
}

// TestReindexBesideWriters rebuilds the index of jobs that go on all the time. A
// wrong row would refuse the next append.
func TestReindexBesideWriters(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	index := func(h store.History) (store.Index, error) { return store.Index{State: store.State(h.Events % 4)}, nil }
	var all sync.WaitGroup
	for i := range 6 {
		all.Go(func() {
			var after store.Head
			for n := range 60 {
				after = put(t, st, fmt.Sprint("job-", i), after, 1, store.State((n+1)%4))
			}
		})
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		all.Wait()
	}()
	other := open(t, asRole(s.URL("postgres")), schema)
	for n := 0; ; n++ {
		require.NoError(t, storeadmin.Of(other).Reindex(t.Context(), index))
		select {
		case <-done:
			t.Log(n)
			return
		default:
		}
	}
}

// TestDeleteBesideAppends deletes jobs that get late events all the time.
func TestDeleteBesideAppends(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	eraser := open(t, asRole(s.URL("postgres")), schema)
	var all sync.WaitGroup
	done := make(chan struct{})
	for i := range 8 {
		all.Go(func() {
			job := fmt.Sprint("job-", i)
			after := store.Head{}
			deleted := 0
			for deleted < 20 {
				events := events(job, after, 1)
				_, err := st.Append(t.Context(), job, after, events, store.Index{State: store.Ended})
				after = end(events)
				if err != nil {
					require.ErrorIs(t, err, store.ErrConflict)
					after = store.Head{}
					deleted++
				}
			}
		})
	}
	go func() {
		defer close(done)
		all.Wait()
	}()
	for {
		_, err := eraser.Expire(t.Context(), 0)
		require.NoError(t, err)
		require.NoError(t, eraser.Scan(t.Context(), true, func(store.History) error { return nil }))
		select {
		case <-done:
			return
		default:
		}
	}
}

func TestExpireManyJobs(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	exec(t, s.URL("postgres"), fmt.Sprintf(`
		INSERT INTO %[1]q.job_events (job_id, event_id, attempt, step, event_type, action_id, payload_digest, emitted_at_ms, commit_ms, checksum, detail)
		SELECT 'job-' || n, '', 1, step, '', '', '', 1, n, 0, '' FROM generate_series(1, 500) n, generate_series(1, 2) step;
		INSERT INTO %[1]q.open_jobs SELECT job_id, step, 0, 0, 0, 0, 'held', '', '', '' FROM %[1]q.job_events WHERE commit_ms %% 5 = 0 AND step = 2`, schema))
	expire := func(want ...int) {
		t.Helper()
		for _, n := range want {
			got, err := st.Expire(t.Context(), time.Hour)
			require.NoError(t, err)
			require.Equal(t, n, got)
		}
	}
	expire(200, 200, 0, 0)
	exec(t, s.URL("postgres"), fmt.Sprintf("DELETE FROM %q.open_jobs WHERE job_id <> 'job-5'", schema)) // they end
	expire(99, 0)
	h, err := st.Load(t.Context(), "job-500")
	require.NoError(t, err)
	require.EqualValues(t, 500, h.Deleted.UnixMilli())
}

func TestHeartbeatClockAhead(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	beat := func(id string) []store.Incarnation {
		t.Helper()
		others, err := st.Heartbeat(t.Context(), store.Incarnation{Worker: "shop", ID: id})
		require.NoError(t, err)
		return others
	}
	set := func(ago string) {
		exec(t, s.URL("postgres"), fmt.Sprintf("UPDATE %q.workers SET seen_ms = extract(epoch FROM now() - interval '%s') * 1000 WHERE incarnation = 'a'", schema, ago))
	}
	beat("a")
	set("1 hour")
	require.InDelta(t, time.Hour, beat("b")[0].Silent, float64(time.Minute))
	set("-1 day")
	beat("b")
	exec(t, s.URL("postgres"), "SELECT pg_sleep(0.2)")
	require.GreaterOrEqual(t, beat("b")[0].Silent, 200*time.Millisecond)
	set("8 days")
	require.Empty(t, beat("b"))
}

func TestLoadServerRestarted(t *testing.T) {
	t.Parallel()
	s := run(t)
	st := open(t, asRole(s.URL("postgres")), migrate(t, s))
	after := put(t, st, "job", store.Head{}, 2, store.Active)
	for range 3 {
		require.NoError(t, s.Stop(pgtest.Immediate))
		require.NoError(t, s.Start(t.Context()))
		h, err := st.Load(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, after, h.Head)
	}
}

// The server counts in milliseconds, and would take zero to mean that statements have no time
// limit.
func TestOpenRefusesShortTimeout(t *testing.T) {
	_, err := pgstore.Open(t.Context(), "postgres://127.0.0.1:1/shop", &pgstore.Options{Timeout: 20})
	require.ErrorContains(t, err, "Timeout is 20ns")
}

// go test doesn't run the examples by itself, because they need a server.
func TestExamples(t *testing.T) {
	s := share(t)
	exec(t, s.URL("postgres"), "DROP DATABASE IF EXISTS examples")
	exec(t, s.URL("postgres"), "CREATE DATABASE examples")
	url := s.URL("examples")
	exec(t, url, "CREATE TABLE orders (id serial, amount int)")
	t.Setenv("DATABASE_URL", url)

	Example()
	ExampleEnqueue()

	var outcome string
	row := connect(t, url).QueryRow(t.Context(), "SELECT outcome FROM intentlog.actions WHERE job_id = 'order-1' AND action = 'charge'")
	require.NoError(t, row.Scan(&outcome))
	require.Equal(t, "requested", outcome)
}
