package pgstore_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

func TestMain(m *testing.M) { testenv.IOBound(m, 6) }

// role is the tests' database user. It has the rights that Migrate grants.
const role = "app"

// asRole changes the superuser's URL to that of role.
func asRole(url string) string { return strings.Replace(url, "postgres@", role+"@", 1) }

// run starts a server with the role.
func run(tb testing.TB, conf ...string) *pgtest.Server {
	tb.Helper()
	s := pgtest.Run(tb, &pgtest.Options{Conf: conf})
	exec(tb, s.URL("postgres"), "CREATE ROLE "+role+" LOGIN")
	return s
}

// share returns a server with the role, for tests that leave it as it is: each has a
// schema of its own.
func share(tb testing.TB) *pgtest.Server {
	tb.Helper()
	s := pgtest.Shared(tb)
	roleOnce.Do(func() { exec(tb, s.URL("postgres"), "CREATE ROLE "+role+" LOGIN") })
	return s
}

var roleOnce sync.Once

// exec runs statements on a connection of its own.
func exec(tb testing.TB, url, sql string) {
	tb.Helper()
	c := connect(tb, url)
	_, err := c.Exec(tb.Context(), sql, pgx.QueryExecModeSimpleProtocol)
	require.NoError(tb, err)
	require.NoError(tb, c.Close(tb.Context()))
}

func connect(tb testing.TB, url string) *pgx.Conn {
	tb.Helper()
	c, err := pgx.Connect(tb.Context(), url)
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = c.Close(tb.Context()) })
	return c
}

var schemas atomic.Int64

// migrate creates an empty log in a schema of its own, and returns the schema's
// name.
func migrate(tb testing.TB, s *pgtest.Server) string {
	tb.Helper()
	schema := fmt.Sprintf("Bob's log %d", schemas.Add(1)) // a name that needs its quotes
	require.NoError(tb, pgstore.Migrate(tb.Context(), s.URL("postgres"), &pgstore.MigrateOptions{
		Schema: schema, Role: role, Delete: true,
	}))
	return schema
}

// open opens a log until the test ends.
func open(tb testing.TB, url, schema string) *pgstore.Store {
	tb.Helper()
	st, err := pgstore.Open(tb.Context(), url, &pgstore.Options{Schema: schema})
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, st.Close()) })
	return st
}

// events returns n events that continue a job.
func events(job string, after store.Head, n int) []store.Event {
	all := make([]store.Event, n)
	for i := range all {
		step := after.Events + int32(i) + 1
		all[i] = store.Event{
			JobID: job, EventID: fmt.Sprintf("%s/1.%d/%d", job, serial.Add(1), step), Attempt: 1, Step: step,
			Type: store.Started, EmittedAtMS: 1, Detail: "{}",
		}
	}
	return all
}

var serial atomic.Int64

// end returns the head after events.
func end(events []store.Event) store.Head {
	last := events[len(events)-1]
	return store.Head{Events: last.Step, Last: last.EventID}
}
