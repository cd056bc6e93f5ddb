package pgstore_test

import (
	"fmt"
	"log"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

func TestMigrate(t *testing.T) {
	t.Parallel()
	s := run(t)
	url := s.URL("postgres")
	exec(t, url, "ALTER ROLE postgres SET default_transaction_isolation = 'repeatable read'")
	var all sync.WaitGroup
	for range 8 { // as replicas do that start together
		all.Go(func() {
			if err := pgstore.Migrate(t.Context(), url, nil); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	open(t, url, pgstore.DefaultSchema)
	require.ErrorContains(t, pgstore.Migrate(t.Context(), asRole(url), &pgstore.MigrateOptions{Schema: "theirs"}), "permission denied")
	exec(t, url, "CREATE SCHEMA theirs AUTHORIZATION app")
	require.NoError(t, pgstore.Migrate(t.Context(), asRole(url), &pgstore.MigrateOptions{Schema: "theirs"}))
	open(t, asRole(url), "theirs")
}

// A test's cleanup has truncated every table.
func TestEmptiedLog(t *testing.T) {
	t.Parallel()
	s := share(t)
	url := s.URL("postgres")
	schema := migrate(t, s)
	running := open(t, url, schema)
	quoted := pgx.Identifier{schema}.Sanitize()
	exec(t, url, strings.ReplaceAll("TRUNCATE @.log, @.job_events, @.open_jobs, @.workers, @.undelivered_outcomes", "@", quoted))

	migrateErr := pgstore.Migrate(t.Context(), url, &pgstore.MigrateOptions{Schema: schema})
	_, openErr := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema})
	_, loadErr := running.Load(t.Context(), "order")
	wayOut := "DROP SCHEMA " + quoted + " CASCADE"
	for _, err := range []error{migrateErr, openErr, loadErr} {
		require.ErrorIs(t, err, store.ErrNotFound)
		require.ErrorContains(t, err, "table "+quoted+".log is empty")
		require.ErrorContains(t, err, "stop all workers, empty the log's other tables, restore the rows in one transaction, and run intentctl restored")
		require.ErrorContains(t, err, wayOut)
	}

	exec(t, url, wayOut)
	require.NoError(t, pgstore.Migrate(t.Context(), url, &pgstore.MigrateOptions{Schema: schema}))
	open(t, url, schema)
}

// A migration tool has stopped before the last file. The log has a job that waits for an operator's
// retry.
func TestMigrateContinues(t *testing.T) {
	t.Parallel()
	url := run(t).URL("postgres")
	for _, m := range pgstore.Migrations("")[:3] {
		exec(t, url, m.SQL)
	}
	exec(t, url, `SELECT intentlog.enqueue('order', 'charge', 'bank', 'POST', '/charges'); UPDATE intentlog.open_jobs SET reason = 'auth'`)
	_, err := pgstore.Open(t.Context(), url, nil)
	require.ErrorIs(t, err, store.ErrVersion)

	require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
	due, err := open(t, url, pgstore.DefaultSchema).Due(t.Context(), store.Retries, 9, time.Hour, nil)
	require.NoError(t, err)
	require.Len(t, due, 1)

	var reason string
	require.NoError(t, connect(t, url).QueryRow(t.Context(), "SELECT reason FROM intentlog.jobs").Scan(&reason))
	require.Empty(t, reason, "the job isn't held")
}

func TestOpenOfHealthyLogPrintsNothing(t *testing.T) {
	var printed strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&printed)

	s := share(t)
	st, err := pgstore.Open(t.Context(), s.URL("postgres"), &pgstore.Options{Schema: migrate(t, s)})
	require.NoError(t, err)
	require.NoError(t, st.Close())
	require.Empty(t, printed.String())
}

func TestMigrateAcceptsURLOfOpen(t *testing.T) {
	t.Parallel()
	url := run(t).URL("postgres") + "&pool_max_conns=1&pool_min_conns=1&pool_max_conn_lifetime=1h&statement_cache_capacity=0"
	require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
	put(t, open(t, url, pgstore.DefaultSchema), "job", store.Head{}, 1, store.Active)
}

// TestMigrationsOtherTools applies the files as a migration tool does.
func TestMigrationsOtherTools(t *testing.T) {
	t.Parallel()
	s := run(t)
	for _, schema := range []string{pgstore.DefaultSchema, `the "log"`} {
		for _, m := range pgstore.Migrations(schema) {
			require.Regexp(t, `^\d{6}_[a-z_]+\.up\.sql$`, m.Name)
			require.Regexp(t, `^-- \+goose Up\n`, m.SQL)
			exec(t, s.URL("postgres"), m.SQL)
		}
		exec(t, s.URL("postgres"), pgstore.Grants(schema, role, false))
		put(t, open(t, asRole(s.URL("postgres")), schema), "job", store.Head{}, 1, store.Active)
		require.NoError(t, pgstore.Migrate(t.Context(), s.URL("postgres"), &pgstore.MigrateOptions{Schema: schema}), "there is nothing left to do")
	}
}

func TestJobsView(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	put(t, st, "order-1", put(t, st, "order-1", store.Head{}, 2, store.Active), 1, store.Ended)
	put(t, st, "order-2", store.Head{}, 2, store.Held)
	rows, err := connect(t, asRole(s.URL("postgres"))).Query(t.Context(), fmt.Sprintf(`
		SELECT n, state, events, since, due FROM generate_series(1, 3) n LEFT JOIN %q.jobs ON job_id = 'order-' || n ORDER BY n`, schema))
	require.NoError(t, err)
	type row struct {
		N          int
		State      *string
		Events     *int
		Since, Due *time.Time
	}
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[row])
	require.NoError(t, err)
	require.Len(t, all, 3)
	require.Equal(t, "ended", *all[0].State)
	require.Equal(t, 3, *all[0].Events)
	require.Nil(t, all[0].Due)
	require.Equal(t, "held", *all[1].State)
	require.Equal(t, 2, *all[1].Events)
	require.WithinDuration(t, time.Now(), *all[1].Since, time.Minute)
	require.NotNil(t, all[1].Due)
	require.Nil(t, all[2].State)
}
