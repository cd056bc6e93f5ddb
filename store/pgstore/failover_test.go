package pgstore_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

// put appends n events to a job and returns its end.
func put(t *testing.T, st *pgstore.Store, job string, after store.Head, n int, state store.State) store.Head {
	t.Helper()
	all := events(job, after, n)
	_, err := st.Append(t.Context(), job, after, all, store.Index{State: state})
	require.NoError(t, err)
	return end(all)
}

// standbyOf starts a standby that runs until the test ends.
func standbyOf(t *testing.T, primary *pgtest.Server) *pgtest.Server {
	t.Helper()
	standby, err := primary.Standby(t.Context(), nil)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, standby.Close()) })
	return standby
}

// stoppedStandby returns a standby that receives nothing more from the primary.
func stoppedStandby(t *testing.T, primary *pgtest.Server) *pgtest.Server {
	t.Helper()
	standby := standbyOf(t, primary)
	require.NoError(t, standby.Stop(pgtest.Fast))
	return standby
}

// promote starts a stopped standby, and makes it a primary.
func promote(t *testing.T, stopped *pgtest.Server) {
	t.Helper()
	require.NoError(t, stopped.Start(t.Context()))
	exec(t, stopped.URL("postgres"), "SELECT pg_promote()")
}

// cancelStandbyWait waits until a commit waits for a standby, and cancels it.
func cancelStandbyWait(t *testing.T, c *pgx.Conn) {
	t.Helper()
	require.Eventually(t, func() bool {
		var n int
		require.NoError(t, c.QueryRow(t.Context(), "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'SyncRep'").Scan(&n))
		return n > 0
	}, 10*time.Second, 5*time.Millisecond)
}

func TestAppendStandbyWaitCanceled(t *testing.T) {
	t.Parallel()
	s := run(t)
	schema := migrate(t, s)
	exec(t, s.URL("postgres"), "ALTER SYSTEM SET synchronous_standby_names = 'standby'") // there is none
	exec(t, s.URL("postgres"), "SELECT pg_reload_conf()")
	exec(t, s.URL("postgres"), "CHECKPOINT") // the checkpointer is the one that applies the setting
	st := open(t, asRole(s.URL("postgres")), schema)
	require.Equal(t, 1, st.Durability().Standbys)
	c := connect(t, s.URL("postgres"))

	result := make(chan error, 1)
	for name, do := range map[string]func() error{
		"append": func() error {
			_, err := st.Append(t.Context(), "job", store.Head{}, events("job", store.Head{}, 2), store.Index{})
			return err
		},
		"load": func() error { // it covers no event that can still be lost
			_, err := st.Load(t.Context(), "job")
			return err
		},
	} {
		go func() { result <- do() }()
		cancelStandbyWait(t, c)
		err := <-result
		require.ErrorContains(t, err, "canceling wait for synchronous replication", name)
		require.NotErrorIs(t, err, store.ErrConflict, name)
	}
	var n int
	require.NoError(t, c.QueryRow(t.Context(), fmt.Sprintf("SELECT count(*) FROM %q.job_events", schema)).Scan(&n))
	require.Equal(t, 2, n, "they are on this server, and on no other")
}

func TestLoadSplitBrain(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := run(t)
	schema := migrate(t, s)
	exec(t, s.URL("postgres"), "ALTER SYSTEM SET synchronous_standby_names = 'standby'")
	follower := standbyOf(t, s)
	exec(t, s.URL("postgres"), "SELECT pg_reload_conf()")
	old := open(t, asRole(s.URL("postgres")), schema)
	after := put(t, old, "job", store.Head{}, 1, store.Active)

	_, err := pgstore.Open(t.Context(), asRole(follower.URL("postgres")), &pgstore.Options{Schema: schema})
	require.ErrorIs(t, err, store.ErrReadOnly, "a standby is no log")

	exec(t, follower.URL("postgres"), "SELECT pg_promote()")
	exec(t, follower.URL("postgres")+"&synchronous_commit=local", "ALTER SYSTEM RESET synchronous_standby_names")
	exec(t, follower.URL("postgres"), "SELECT pg_reload_conf()")
	put(t, open(t, asRole(follower.URL("postgres")), schema), "job", after, 1, store.Active)

	// The old server still acts as a primary, and serves reads.
	h, err := old.View(t.Context(), "job")
	require.NoError(t, err)
	require.Equal(t, after, h.Head)
	for name, ask := range map[string]func(ctx context.Context) error{
		"load":         func(ctx context.Context) error { _, err := old.Load(ctx, "job"); return err },
		"load nothing": func(ctx context.Context) error { _, err := old.Load(ctx, "none"); return err },
		"check": func(ctx context.Context) error {
			_, err := old.Append(ctx, "job", after, nil, store.Index{})
			return err
		},
		"scan":          func(ctx context.Context) error { return old.Scan(ctx, true, func(store.History) error { return nil }) },
		"append":        func(ctx context.Context) error { return add(ctx, old, "job", after) },
		"refused":       func(ctx context.Context) error { return add(ctx, old, "job", store.Head{}) },
		"refused later": func(ctx context.Context) error { return add(ctx, old, "job", store.Head{Events: 2, Last: "x"}) },
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		require.ErrorIs(t, ask(ctx), context.DeadlineExceeded, name)
		cancel()
	}
	require.NoError(t, s.Stop(pgtest.Immediate)) // or closing the store would wait for a standby
}

func add(ctx context.Context, st *pgstore.Store, job string, after store.Head) error {
	_, err := st.Append(ctx, job, after, events(job, after, 1), store.Index{})
	return err
}

func TestFailoverEventsLost(t *testing.T) {
	const kept, lost = 2, 3
	for _, filled := range []int{0, lost - 1, lost, lost + 2} {
		t.Run(fmt.Sprintf("lost=%d/filled=%d", lost, filled), func(t *testing.T) {
			t.Parallel()
			if filled != lost { // the hardest case: the event count is the same as before
				testenv.Long(t)
			}
			s := run(t)
			schema := migrate(t, s)
			follower := standbyOf(t, s)
			url := fmt.Sprintf("postgres://%s@%s,%s/postgres?sslmode=disable&target_session_attrs=read-write", role, s.Address(), follower.Address())
			writer := open(t, url, schema)
			reader := open(t, url, schema)
			var after store.Head
			for at := range kept + lost {
				if at == kept {
					c := connect(t, follower.URL("postgres"))
					require.Eventually(t, func() bool {
						var n int
						require.NoError(t, c.QueryRow(t.Context(), fmt.Sprintf("SELECT count(*) FROM %q.job_events", schema)).Scan(&n))
						return n == kept
					}, 10*time.Second, 5*time.Millisecond)
					require.NoError(t, follower.Stop(pgtest.Fast))
				}
				after = put(t, writer, "job", after, 1, store.State(at%4))
			}
			h, err := reader.Load(t.Context(), "job")
			require.NoError(t, err)
			require.Equal(t, after, h.Head)

			require.NoError(t, s.Stop(pgtest.Immediate))
			promote(t, follower)
			other := open(t, url, schema)
			h, err = other.Load(t.Context(), "job")
			require.NoError(t, err)
			require.EqualValues(t, kept, h.Events)
			for end := h.Head; end.Events < int32(kept+filled); {
				end = put(t, other, "job", end, 1, store.Active)
			}

			for _, st := range []*pgstore.Store{writer, reader} {
				var err error
				for range 2 { // the first may find a connection to the dead server
					err = add(t.Context(), st, "another", store.Head{})
				}
				require.ErrorIs(t, err, store.ErrLogRegressed)
				_, err = st.Load(t.Context(), "job")
				require.ErrorIs(t, err, store.ErrLogRegressed)
				_, err = st.Append(t.Context(), "job", after, nil, store.Index{})
				require.ErrorIs(t, err, store.ErrLogRegressed)
			}
		})
	}
}

// The log's tables are replaced, as by pg_restore --clean.
func TestRestoreOpenConnections(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	writer := open(t, asRole(s.URL("postgres")), schema)
	reader := open(t, asRole(s.URL("postgres")), schema)
	put(t, writer, "job", store.Head{}, 2, store.Active)
	_, err := reader.Load(t.Context(), "none")
	require.NoError(t, err)
	exec(t, s.URL("postgres"), fmt.Sprintf(`
		ALTER TABLE %[1]q.job_events RENAME TO former;
		CREATE TABLE %[1]q.job_events (LIKE %[1]q.former INCLUDING ALL);
		INSERT INTO %[1]q.job_events SELECT * FROM %[1]q.former;
		GRANT SELECT, INSERT ON %[1]q.job_events TO app`, schema))
	_, err = reader.Load(t.Context(), "job")
	require.ErrorIs(t, err, store.ErrLogRegressed)
	for range 2 {
		err = add(t.Context(), writer, "another", store.Head{})
	}
	require.ErrorIs(t, err, store.ErrLogRegressed)
	_, err = open(t, asRole(s.URL("postgres")), schema).Load(t.Context(), "job")
	require.NoError(t, err, "a new process can't detect the loss")
}

// dialing returns a pool whose new connections go to the server that resolve returns, as if the
// database's name led there.
func dialing(t *testing.T, resolve func() *pgtest.Server) *pgxpool.Pool {
	t.Helper()
	config, err := pgxpool.ParseConfig(asRole(resolve().URL("postgres")))
	require.NoError(t, err)
	config.MaxConns = 1
	config.ConnConfig.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", resolve().Address())
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

// After a failover, the database's name leads to a standby for a while.
func TestOnOutcomeLeavesStandby(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	primary := run(t)
	schema := migrate(t, primary)
	standby := standbyOf(t, primary)

	var named atomic.Pointer[pgtest.Server]
	named.Store(primary)
	var delivered atomic.Bool
	st, err := pgstore.New(t.Context(), dialing(t, named.Load), &pgstore.Options{Schema: schema, OnOutcome: func(context.Context, pgx.Tx, store.Outcome) error {
		delivered.Store(true)
		return nil
	}})
	require.NoError(t, err)
	defer st.Close()

	named.Store(standby)
	require.NoError(t, primary.Stop(pgtest.Fast))
	require.NoError(t, primary.Start(t.Context()))
	sqltest.Confirm(t, open(t, primary.URL("postgres"), schema), "order")
	require.Eventually(t, func() bool { return strings.Contains(standby.Log(), "FOR UPDATE") }, time.Minute, 10*time.Millisecond)

	named.Store(primary)
	require.Eventually(t, delivered.Load, time.Minute, 10*time.Millisecond)
}

// A planned switchover makes the old primary read-only, and leaves its connections open.
func TestAppendLeavesReadOnlyServer(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	old := run(t)
	schema := migrate(t, old)
	promoted := standbyOf(t, old)
	exec(t, promoted.URL("postgres"), "SELECT pg_promote()")
	exec(t, old.URL("postgres"), "ALTER ROLE "+role+" SET default_transaction_read_only = on")

	var named atomic.Pointer[pgtest.Server]
	named.Store(old)
	st, err := pgstore.New(t.Context(), dialing(t, named.Load), &pgstore.Options{Schema: schema})
	require.NoError(t, err)
	defer st.Close()
	_, err = st.View(t.Context(), "job")
	require.NoError(t, err)

	named.Store(promoted)
	require.ErrorContains(t, add(t.Context(), st, "job", store.Head{}), "read-only transaction")
	after := put(t, st, "job", store.Head{}, 1, store.Active)
	h, err := st.View(t.Context(), "job")
	require.NoError(t, err)
	require.Equal(t, after, h.Head, "reads have moved too")
}
