package pgstore_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// These tests imitate the ways in which hosted servers differ from one that you run yourself.

func TestHostedServer(t *testing.T) {
	for name, setup := range map[string]string{
		"publication":      "CREATE PUBLICATION everything FOR ALL TABLES",
		"no_wal_functions": "REVOKE EXECUTE ON FUNCTION pg_walfile_name, pg_current_wal_lsn, pg_current_wal_insert_lsn, pg_current_wal_flush_lsn FROM PUBLIC",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := run(t, "wal_level = logical")
			exec(t, s.URL("postgres"), setup)
			st, err := pgstore.Open(t.Context(), asRole(s.URL("postgres")), &pgstore.Options{
				Schema:    migrate(t, s),
				OnOutcome: func(context.Context, pgx.Tx, store.Outcome) error { return nil },
			})
			require.NoError(t, err)
			defer st.Close()

			_, err = st.Heartbeat(t.Context(), store.Incarnation{Worker: "w", ID: "1"})
			require.NoError(t, err)
			sqltest.Confirm(t, st, "order")
			require.EventuallyWithT(t, func(c *assert.CollectT) { // The outcome must be delivered first.
				deleted, err := st.Expire(t.Context(), time.Millisecond)
				require.NoError(c, err)
				require.Equal(c, 1, deleted)
			}, time.Minute, 10*time.Millisecond)
		})
	}
}

// openPooled opens a log through PgBouncer, and fills its pool of readers.
func openPooled(t *testing.T, url, schema string) *pgstore.Store {
	st, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema, PgBouncer: true})
	require.NoError(t, err)
	t.Cleanup(func() { _ = st.Close() })

	var readers sync.WaitGroup
	for range 20 {
		readers.Go(func() { _, _ = st.Load(t.Context(), "job") })
	}
	readers.Wait()
	return st
}

func TestSessionPoolerNeedsOption(t *testing.T) {
	t.Parallel()
	s := run(t)
	schema := migrate(t, s)
	url := asRole(s.BouncerWith(t, "pool_mode = session", role))

	_, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema})
	require.ErrorContains(t, err, "set Options.PgBouncer")

	st, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema, PgBouncer: true})
	require.NoError(t, err)
	defer st.Close()
	sqltest.Confirm(t, st, "order")
}

func TestRestartBehindPgBouncer(t *testing.T) {
	t.Parallel()
	s := run(t)
	schema := migrate(t, s)
	url := asRole(s.Bouncer(t, role))
	restart := func() {
		require.NoError(t, s.Stop(pgtest.Fast))
		require.NoError(t, s.Start(t.Context()))
	}

	st := openPooled(t, url, schema)
	after := put(t, st, "job", store.Head{}, 1, store.Active)
	restart()
	due, err := st.Due(t.Context(), store.Enqueued, 10, time.Hour, nil)
	require.NoError(t, err)
	require.Len(t, due, 1)
	h, err := st.Load(t.Context(), "job")
	require.NoError(t, err)
	require.Equal(t, after, h.Head)
	restart()
	require.NoError(t, st.Scan(t.Context(), true, func(store.History) error { return nil }))

	// The service has no keys, so any doubt would hold the action.
	sent := 0
	w, err := worker.Open(t.Context(), st, &worker.Options{Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			sent++
			return nil, nil
		},
	}}})
	require.NoError(t, err)
	defer w.Close()
	for i := range 3 {
		_, err = w.Do(t.Context(), fmt.Sprint("order-", i), "charge", intent.POST("bank", "/charges", i))
		require.NoError(t, err)
		restart()
	}
	require.Equal(t, 3, sent)
}

func TestFailoverBehindPgBouncer(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := run(t)
	schema := migrate(t, s)
	standby := stoppedStandby(t, s)

	url := asRole(s.Bouncer(t, "postgres", role))
	writer := openPooled(t, url, schema)
	put(t, writer, "job", store.Head{}, 1, store.Active)
	reader := openPooled(t, url, schema)
	viewer := openPooled(t, url, schema)

	require.NoError(t, s.Stop(pgtest.Immediate))
	require.NoError(t, standby.Start(t.Context()))
	s.MoveBouncer(t, standby)
	_, err := viewer.View(t.Context(), "job")
	require.ErrorContains(t, err, "standby")
	require.NotErrorIs(t, err, store.ErrReadOnly, "after Open, a standby is an outage")

	exec(t, standby.URL("postgres"), "SELECT pg_promote()")
	_, err = reader.Load(t.Context(), "job")
	require.ErrorIs(t, err, store.ErrLogRegressed)
	require.ErrorContains(t, add(t.Context(), writer, "job", store.Head{}), "restarted or changed")
	require.ErrorIs(t, add(t.Context(), writer, "another", store.Head{}), store.ErrLogRegressed)
}
