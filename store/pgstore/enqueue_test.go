package pgstore_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

// jobOf reads a job, and checks that its row of open_jobs is what its events say.
func jobOf(t *testing.T, st *pgstore.Store, id string) *history.Job {
	t.Helper()
	h, err := st.Load(t.Context(), id)
	require.NoError(t, err)
	j, err := history.Read(&h)
	require.NoError(t, err)
	entries, err := st.List(t.Context(), store.Filter{Contains: id})
	require.NoError(t, err)
	if len(entries) > 0 {
		want, got := j.Index(), entries[0].Index
		require.Equal(t, []any{want.State, want.Worker, want.Target, want.Reason}, []any{got.State, got.Worker, got.Target, got.Reason})
		require.Equal(t, j.Events, entries[0].Events)
	} else {
		require.True(t, j.Events == 0 || j.Over())
	}
	return j
}

var charge = intent.POST("payments", "/charges?a=%20", map[string]int{"amount": 1799}).WithHeader("Stripe-Version", "2026")

func TestEnqueueTransactions(t *testing.T) {
	t.Parallel()
	s := share(t)
	url, schema := asRole(s.URL("postgres")), migrate(t, s)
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
	require.Zero(t, jobOf(t, st, "order-1").Events, "before the commit")
	require.NoError(t, tx.Commit())
	j := jobOf(t, st, "order-1")
	require.Len(t, j.Actions, 2)
	r, err := j.Actions[0].Request()
	require.NoError(t, err)
	require.Empty(t, detail.Diff(charge, r.Intent))
	require.True(t, j.Actions[0].Bare())
	due, err := st.Due(t.Context(), 10, 0, nil)
	require.NoError(t, err)
	require.Len(t, due, 1)

	c := connect(t, url)
	other := intent.POST("payments", "/charges", map[string]int{"amount": 1})
	require.NoError(t, pgx.BeginFunc(t.Context(), c, func(tx pgx.Tx) error {
		return add(func(query string, args ...any) error { _, err := tx.Exec(t.Context(), query, args...); return err }, "order-1", "refund", other)
	}))
	require.Len(t, jobOf(t, st, "order-1").Actions, 3)
	inPgx := func(query string, args ...any) error { _, err := c.Exec(t.Context(), query, args...); return err }
	clash := (*pgconn.PgError)(nil)
	for action, in := range map[string]intent.Intent{"charge": charge, "refund": other} {
		body, path, method, target := in, in, in, in
		body.Payload, path.Path, method.Method, target.Target = nil, "/refunds", "PUT", "mail"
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

// TestEnqueueExistingJob adds to jobs in every state.
func TestEnqueueExistingJob(t *testing.T) {
	t.Parallel()
	s := share(t)
	url, schema := asRole(s.URL("postgres")), migrate(t, s)
	st := open(t, url, schema)
	c := connect(t, url)
	for name, events := range map[string][]string{
		"under-way": {store.ActionRequested},
		"over":      {store.ActionRequested, store.ActionConfirmed},
		"held":      {store.ActionRequested, store.HoldUnknown},
		"completed": {store.Completed},
		"program":   {store.ComputeStarted},
	} {
		claim := detail.Claim{Worker: "w", Program: name == "program" || name == "completed"}
		j := &history.Job{ID: name}
		var batch []store.Event
		for i, typ := range append([]string{store.Started}, events...) {
			e := store.Event{JobID: name, EventID: fmt.Sprintf("%s/1.0a9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01/%d", name, i+1), Attempt: 1, Step: int32(i + 1), Type: typ}
			if typ == store.ActionRequested || typ == store.ActionConfirmed || typ == store.HoldUnknown {
				e.ActionID, e.PayloadDigest = name+"/charge", intent.Digest(charge.Payload)
			}
			switch typ {
			case store.Started:
				e.Detail, _ = detail.Encode(claim)
			case store.ActionRequested:
				in := charge
				in.Action = e.ActionID
				var err error
				e.Detail, err = detail.Request{Intent: in, Also: http.Header{"Accept": {"*/*"}}, Terms: detail.Terms{KeyTTL: time.Hour}}.Encode()
				require.NoError(t, err)
			case store.ActionConfirmed:
				e.Detail = fmt.Sprintf(`{"action_id":%q,"payload_digest":%q}`, e.ActionID, e.PayloadDigest)
			case store.HoldUnknown:
				e.Detail = `{"reason":"transport"}`
			case store.ComputeStarted:
				e.Detail = `{"name":"price"}`
			}
			batch = append(batch, e)
			require.NoError(t, j.ApplyOwn(&store.Record{CommitMS: 1, Event: e}, nil))
		}
		_, err := st.Append(t.Context(), name, store.Head{}, batch, j.Index())
		require.NoError(t, err)
		for _, action := range []string{"mail", "refund", "mail"} {
			query, args, err := pgstore.Enqueue(schema, name, action, charge)
			require.NoError(t, err)
			_, err = c.Exec(t.Context(), query, args...)
			require.NoError(t, err, name)
		}
		if len(j.Actions) > 0 { // as a worker has recorded it
			query, args, err := pgstore.Enqueue(schema, name, "charge", charge)
			require.NoError(t, err)
			_, err = c.Exec(t.Context(), query, args...)
			require.NoError(t, err, name)
		}
		after := jobOf(t, st, name)
		require.Equal(t, j.Events+2, after.Events, name)
		require.NotNil(t, after.Open(), name)
	}
}

// TestEnqueueSqlFunction compares the function for other languages with what Go refuses and writes.
// Its role may do nothing else.
func TestEnqueueSqlFunction(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	exec(t, s.URL("postgres"), fmt.Sprintf(`CREATE ROLE web LOGIN; GRANT USAGE ON SCHEMA %[1]q TO web;
		GRANT EXECUTE ON FUNCTION %[1]q.enqueue(text, text, text, text, text, text, jsonb), %[1]q.enqueue(text, text, text, text, text, jsonb, jsonb) TO web`, schema))
	c := connect(t, strings.Replace(s.URL("postgres"), "postgres@", "web@", 1))
	_, err := c.Exec(t.Context(), fmt.Sprintf(`SELECT FROM %q.job_events`, schema))
	require.ErrorContains(t, err, "permission denied")
	_, err = c.Exec(t.Context(), fmt.Sprintf(`SELECT %[1]q.enqueue('order-1', 'charge', 'payments', 'POST', '/charges', '{"amount": 1799}'),
		%[1]q.enqueue('order-1', 'mail', 'mail', 'POST', '/messages', jsonb_build_object('to', 'ada'), '{"x-tag": "shop"}')`, schema))
	require.NoError(t, err)
	j := jobOf(t, st, "order-1")
	for i, want := range []intent.Intent{
		intent.POST("payments", "/charges", json.RawMessage(`{"amount": 1799}`)),
		intent.POST("mail", "/messages", json.RawMessage(`{"to": "ada"}`)).WithHeader("X-Tag", "shop"),
	} {
		r, err := j.Actions[i].Request()
		require.NoError(t, err)
		require.Equal(t, want.Payload, r.Payload)
		require.Empty(t, detail.Diff(want, r.Intent))
	}

	for _, args := range []string{`NULL, '{}'`, `'/charges', NULL`, `'/charges', '{}', NULL`} { // as from '/users/' || NULL
		_, err = c.Exec(t.Context(), fmt.Sprintf(`SELECT %q.enqueue('order-2', 'charge', 'payments', 'DELETE', %s)`, schema, args))
		require.ErrorContains(t, err, "an argument is NULL", args)
	}

	type row struct{ job, action, target, method, path, body, header, value string }
	good := row{"order", "charge", "payments", "POST", "/charges", "{}", "Accept", "text/plain"}
	rows := []row{good}
	vary := func(set func(*row, string), values ...string) {
		for _, v := range values {
			r := good
			set(&r, v)
			rows = append(rows, r)
		}
	}
	vary(func(r *row, v string) { r.job = v }, "", "a b", "a/b", "ü", strings.Repeat("x", 201), "a\n")
	vary(func(r *row, v string) { r.action = v }, "", "a/b", strings.Repeat("x", 101))
	vary(func(r *row, v string) { r.target = v }, "", "a b", "https://pay.example")
	vary(func(r *row, v string) { r.method = v }, "", "post", "CONNECT", "TRACE", "DELETE", "P OST", "POST\n")
	vary(func(r *row, v string) { r.path = v }, "", "/", "charges", "//host/x", "/a?b=c&d=%20", "/a%2", "/a%zz", "/../x", "/a/..", "/a/%2E%2e/b", "/.well-known/x",
		"/a b", "/ü", "/a#b", "/a?token=x", "/a?%74oken=x", "/a?b=?&token=x", "/a?code=SAVE10", "/a?code="+strings.Repeat("k", 54),
		"/a?b=1&api_key=2", "/a?idempotency_key=2", "?a=b", "/a?b=/../c", "/a//b", "/a\n", "/[x]^`{|}\\")
	vary(func(r *row, v string) { r.body = v }, "", "ä\n\nx", "intentlog/1 - - -")
	vary(func(r *row, v string) { r.header = v }, "Authorization", "X-Api-Key", "Cookie", "Host", "te", "intentlog-key", "Intentlog-Body", "a b", "", "Ü", "Author", "X_Foo",
		"Idempotency-Key", "Partition-Key", "CB-ACCESS-SIGN", "X-Design", "Private-Token", "X-GitHub-OTP", "Surrogate-Key", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")
	vary(func(r *row, v string) { r.value = v }, "", " a", "a ", "a\nb", "a\tb", "ä", "a: b")
	for i, r := range rows {
		r.job = strings.Replace(r.job, "order", fmt.Sprint("order-", i+100), 1)
		in := intent.Intent{Target: r.target, Method: r.method, Path: r.path, Payload: []byte(r.body), Header: http.Header{r.header: {r.value}}}
		_, _, want := pgstore.Enqueue(schema, r.job, r.action, in)
		headers, err := json.Marshal(map[string]string{r.header: r.value, "Content-Type": "text/plain"})
		require.NoError(t, err)
		_, err = c.Exec(t.Context(), fmt.Sprintf(`SELECT %q.enqueue($1, $2, $3, $4, $5, $6, $7)`, schema), r.job, r.action, r.target, r.method, r.path, r.body, headers)
		require.Equal(t, want == nil, err == nil, "%q: Go says %v, and SQL %v", r, want, err)
		if err == nil {
			r2, err := jobOf(t, st, r.job).Actions[0].Request()
			require.NoError(t, err, "%q", r)
			require.Empty(t, detail.Diff(in.WithHeader("Content-Type", "text/plain"), r2.Intent))
		}
	}
}

// The cost of an intent, in pages that the server reads, doesn't grow with its job.
func TestEnqueueLongJob(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)
	c := connect(t, asRole(s.URL("postgres")))
	add := func(from, to int) (pages int) {
		var plans []struct {
			Plan struct {
				Pages int `json:"Shared Hit Blocks"`
			}
		}
		require.NoError(t, c.QueryRow(t.Context(), fmt.Sprintf(`EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON)
			SELECT count(%q.enqueue('order-1', 'mail-' || n, 'mail', 'POST', '/messages', '{}')) FROM generate_series(%d, %d) n`, schema, from, to)).Scan(&plans))
		return plans[0].Plan.Pages
	}
	few, many := add(1, 500), add(501, 5000)
	require.Less(t, many, 9*2*few)
	require.Len(t, jobOf(t, st, "order-1").Actions, 5000)
}
