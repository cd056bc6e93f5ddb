package pgstore_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

var charge = intent.POST("payments", "/charges?a=%20", map[string]int{"amount": 1799}).WithHeader("Stripe-Version", "2026")

func TestEnqueueTransactions(t *testing.T) {
	t.Parallel()
	s := share(t)
	url := asRole(s.URL("postgres"))
	schema := migrate(t, s)
	st := open(t, url, schema)
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	defer db.Close()
	add := func(exec func(string, ...any) error, job, action string, in intent.Intent) error {
		query, args, err := pgstore.Enqueue(schema, job, action, in)
		require.NoError(t, err)
		return exec(query, args...)
	}

	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	inSQL := func(query string, args ...any) error {
		_, err := tx.ExecContext(t.Context(), query, args...)
		return err
	}
	require.NoError(t, add(inSQL, "order-1", "charge", charge))
	require.NoError(t, add(inSQL, "order-1", "mail", intent.POST("mail", "/messages", []byte{0, 0xff})))
	require.NoError(t, add(inSQL, "order-1", "charge", charge), "again")
	require.Zero(t, sqltest.JobOf(t, st, "order-1").Events, "before the commit")
	require.NoError(t, tx.Commit())
	j := sqltest.JobOf(t, st, "order-1")
	require.Len(t, j.Actions, 2)
	r, err := j.Actions[0].Request()
	require.NoError(t, err)
	require.Empty(t, history.Diff(charge, r.Intent))
	require.True(t, j.Actions[0].NeedsTerms)
	due, err := st.Due(t.Context(), store.Enqueued, 10, 0, nil)
	require.NoError(t, err)
	require.Len(t, due, 1)

	c := connect(t, url)
	other := intent.POST("payments", "/charges", map[string]int{"amount": 1})
	require.NoError(t, pgx.BeginFunc(t.Context(), c, func(tx pgx.Tx) error {
		return add(func(query string, args ...any) error { _, err := tx.Exec(t.Context(), query, args...); return err }, "order-1", "refund", other)
	}))
	require.Len(t, sqltest.JobOf(t, st, "order-1").Actions, 3)
	inPgx := func(query string, args ...any) error { _, err := c.Exec(t.Context(), query, args...); return err }
	clash := (*pgconn.PgError)(nil)
	for action, in := range map[string]intent.Intent{"charge": charge, "refund": other} {
		body := in
		path := in
		method := in
		target := in
		body.Payload = nil
		path.Path = "/refunds"
		method.Method = "PUT"
		target.Target = "mail"
		for _, changed := range []intent.Intent{body, path, method, target, in.WithHeader("Stripe-Account", "acct_2")} {
			require.ErrorAs(t, add(inPgx, "order-1", action, changed), &clash)
			require.Equal(t, "23505", clash.Code)
		}
	}

	_, _, err = pgstore.Enqueue(schema, "order 1", "charge", charge)
	require.ErrorIs(t, err, intent.ErrInvalid)
	_, _, err = pgstore.Enqueue(schema, "order-1", "charge", charge.WithHeader("Authorization", "x"))
	require.ErrorIs(t, err, intent.ErrInvalid)
	require.Error(t, inPgx(fmt.Sprintf(`SELECT %q.enqueue_request('a b', 'c', 't', '', '')`, schema)))
}

// The role that calls the function for other languages needs no other rights. Package proxy has the
// table of the inputs that the function accepts.
func TestEnqueueSqlFunction(t *testing.T) {
	t.Parallel()
	s := run(t) // A role would outlive the test on a shared server.
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	exec(t, s.URL("postgres"), "CREATE ROLE web LOGIN; "+documentedGrants(t, schema))
	c := connect(t, strings.Replace(s.URL("postgres"), "postgres@", "web@", 1))
	_, err := c.Exec(t.Context(), fmt.Sprintf(`SELECT FROM %q.job_events`, schema))
	require.ErrorContains(t, err, "permission denied")
	_, err = c.Exec(t.Context(), fmt.Sprintf(`SELECT %[1]q.enqueue('order-1', 'charge', 'payments', 'POST', '/charges', '{"amount": 1799}'),
		%[1]q.enqueue('order-1', 'mail', 'mail', 'POST', '/messages', jsonb_build_object('to', 'ada'), '{"x-tag": "shop"}')`, schema))
	require.NoError(t, err)
	j := sqltest.JobOf(t, st, "order-1")
	for i, want := range []intent.Intent{
		intent.POST("payments", "/charges", json.RawMessage(`{"amount": 1799}`)),
		intent.POST("mail", "/messages", json.RawMessage(`{"to": "ada"}`)).WithHeader("X-Tag", "shop"),
	} {
		r, err := j.Actions[i].Request()
		require.NoError(t, err)
		require.Equal(t, want.Payload, r.Payload)
		require.Empty(t, history.Diff(want, r.Intent))
	}

	for _, args := range []string{`NULL, '{}'`, `'/charges', NULL`, `'/charges', '{}', NULL`} { // as from '/users/' || NULL
		_, err = c.Exec(t.Context(), fmt.Sprintf(`SELECT %q.enqueue('order-2', 'charge', 'payments', 'DELETE', %s)`, schema, args))
		require.ErrorContains(t, err, "an argument is NULL", args)
	}

	// A malformed request would make the job unreadable. Even the right to call all functions
	// doesn't allow one.
	corrupt := fmt.Sprintf(`SELECT %q.enqueue_request('order-1', 'junk', 'payments', '', 'junk')`, schema)
	_, err = c.Exec(t.Context(), corrupt)
	require.ErrorContains(t, err, "permission denied for function")

	exec(t, s.URL("postgres"), fmt.Sprintf(`GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA %q TO web`, schema))
	_, err = c.Exec(t.Context(), corrupt)
	require.ErrorContains(t, err, "permission denied for table")
	require.Len(t, sqltest.JobOf(t, st, "order-1").Actions, 2)
}

// documentedGrants returns the statements that the guide gives for the role web.
func documentedGrants(t *testing.T, schema string) string {
	guide, err := os.ReadFile("../../docs/sql.md")
	require.NoError(t, err)

	grants := regexp.MustCompile("GRANT USAGE[^`]*").FindString(string(guide))
	require.NotEmpty(t, grants)
	return strings.ReplaceAll(grants, pgstore.DefaultSchema, pgx.Identifier{schema}.Sanitize())
}

// pagesOf runs a statement, and returns the number of pages that the server has read for it.
//
// The test needs a server of its own. Whenever another test creates a schema, PostgreSQL discards
// the session's plans, and the pages that it reads to plan again would be counted too.
func pagesOf(t *testing.T, c *pgx.Conn, sql string) int {
	var plans []struct {
		Plan struct {
			Hit  int `json:"Shared Hit Blocks"`
			Read int `json:"Shared Read Blocks"`
		}
	}
	require.NoError(t, c.QueryRow(t.Context(), "EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) "+sql).Scan(&plans))
	return plans[0].Plan.Hit + plans[0].Plan.Read
}

// The cost of a new job doesn't grow with the log, although the session has made its plans while
// the log was empty.
func TestEnqueueManyJobs(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := run(t, "autovacuum = off")
	for _, analyzed := range []bool{false, true} {
		schema := migrate(t, s)
		c := connect(t, s.URL("postgres"))
		if analyzed {
			exec(t, s.URL("postgres"), fmt.Sprintf(`VACUUM ANALYZE %[1]q.job_events, %[1]q.open_jobs`, schema))
		}

		add := func(from, to int) (pagesEach int) {
			const sql = `SELECT count(%q.enqueue('order-' || n, action, 'mail', 'POST', '/messages', '{}'))
				FROM generate_series(%d, %d) n, unnest('{first,second}'::text[]) action`
			return pagesOf(t, c, fmt.Sprintf(sql, schema, from, to)) / (to - from + 1)
		}
		add(1, 300)
		early := add(301, 400)
		add(401, 2900)
		late := add(2901, 3000)
		t.Logf("analyzed=%t: %d pages for each job at first, and %d later", analyzed, early, late)
		require.Less(t, late, early*5/4)
	}
}

// The cost of an intent, in pages that the server reads, doesn't grow with its job.
func TestEnqueueLongJob(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := run(t, "autovacuum = off")
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	c := connect(t, asRole(s.URL("postgres")))
	add := func(from, to int) (pages int) {
		return pagesOf(t, c, fmt.Sprintf(`SELECT count(%q.enqueue('order-1', 'mail-' || n, 'mail', 'POST', '/messages', '{}')) FROM generate_series(%d, %d) n`, schema, from, to))
	}
	few := add(1, 500)
	many := add(501, 5000)
	require.Less(t, many, 9*2*few)
	require.Len(t, sqltest.JobOf(t, st, "order-1").Actions, 5000)
}
