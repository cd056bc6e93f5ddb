package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/store/pgstore"
)

// logWithReport returns the superuser's URL of a log at migration 5, which role owns. A report has
// read the view that migration 7 replaces, and its transaction is still open. Migration 6 blocks
// appends from its start until the commit.
func logWithReport(t *testing.T, s *pgtest.Server) (url string, report *pgx.Conn) {
	url = s.Database(t, "UTF8")
	exec(t, url, "CREATE SCHEMA intentlog AUTHORIZATION "+role)
	for _, m := range pgstore.Migrations("")[1:5] {
		exec(t, asRole(url), m.SQL)
	}

	report = connect(t, url+"&application_name=report")
	_, err := report.Exec(t.Context(), "BEGIN; SELECT FROM intentlog.actions")
	require.NoError(t, err)
	return url, report
}

// startMigrate calls Migrate, and returns once that is waiting for a lock.
func startMigrate(ctx context.Context, t *testing.T, url, settings string) <-chan error {
	done := make(chan error, 1)
	go func() { done <- pgstore.Migrate(ctx, asRole(url)+settings, nil) }()

	c := connect(t, url)
	require.Eventually(t, func() bool { return len(waiters(t, c)) > 0 }, time.Minute, 10*time.Millisecond)
	return done
}

func waiters(t *testing.T, c *pgx.Conn) []string {
	return texts(t, c, "SELECT pid::text FROM pg_stat_activity WHERE datname = current_database() AND cardinality(pg_blocking_pids(pid)) > 0")
}

const appendSQL = `SET lock_timeout = '30s'; SELECT intentlog.enqueue('order', 'charge', 'bank', 'POST', '/charges')`

func TestMigrateGivesWayToReader(t *testing.T) {
	t.Parallel()
	url, report := logWithReport(t, run(t, "lock_timeout = 0")) // as in a generated file
	other := connect(t, url+"&application_name=harmless")
	_, err := other.Exec(t.Context(), "BEGIN; SELECT FROM intentlog.jobs")
	require.NoError(t, err)

	done := startMigrate(t.Context(), t, url, "")
	exec(t, url, appendSQL)
	err = <-done
	require.ErrorContains(t, err, fmt.Sprintf("held by process %d (user 'postgres', application 'report'); nothing was changed, so run the migration again", report.PgConn().PID()))
	locked, _ := errors.AsType[*pgconn.PgError](err)
	require.Equal(t, "55P03", locked.Code)
	require.Equal(t, []string{"5"}, texts(t, connect(t, url), "SELECT version::text FROM intentlog.log"))

	require.NoError(t, report.Close(t.Context()))
	require.NoError(t, pgstore.Migrate(t.Context(), asRole(url), nil))
	pay(t, url, nil, "next")
}

func TestMigrateWaitsLonger(t *testing.T) {
	t.Parallel()
	const otherMigrationSQL = "ROLLBACK; BEGIN; SELECT pg_advisory_xact_lock(hashtextextended('intentlog/intentlog', 0))"
	for name, c := range map[string]struct{ holderSQL, settings string }{
		"with lock_timeout":                  {"SELECT", "&lock_timeout=1min"},
		"with lock_timeout off":              {"SELECT", "&lock_timeout=0"},
		"for a migration":                    {otherMigrationSQL, ""},
		"for a migration, with lock_timeout": {otherMigrationSQL, "&lock_timeout=1s"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, holder := logWithReport(t, share(t))
			_, err := holder.Exec(t.Context(), c.holderSQL)
			require.NoError(t, err)

			done := startMigrate(t.Context(), t, url, c.settings)
			_, err = holder.Exec(t.Context(), "SELECT pg_sleep(3.5); COMMIT")
			require.NoError(t, err)
			require.NoError(t, <-done)
		})
	}
}
