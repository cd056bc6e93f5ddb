package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// These tests put the log into a database that has the program's own objects, locale, encoding and
// settings. Package proxy checks the inputs of SQL's enqueue in such databases.

// texts returns the first column of a query's rows.
func texts(t *testing.T, c *pgx.Conn, sql string, args ...any) []string {
	t.Helper()
	rows, _ := c.Query(t.Context(), sql, args...) // rows has the error
	all, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	return all
}

// enqueue executes the statement of Enqueue, and returns whether it has added the action.
func enqueue(t *testing.T, c *pgx.Conn, schema, job, name string, in intent.Intent) (added bool, err error) {
	t.Helper()
	query, args, err := pgstore.Enqueue(schema, job, name, in)
	require.NoError(t, err)
	err = c.QueryRow(t.Context(), query, args...).Scan(&added)
	return added, err
}

// The checks cover whatever the schema contains, so that a later migration can't forget an object.
func TestPrivilegesInSharedSchema(t *testing.T) {
	t.Parallel()
	const (
		objects = `(SELECT oid, oid::regclass::text AS name, relkind::text AS kind, relacl AS acl FROM pg_class WHERE relnamespace = 'public'::regnamespace
			UNION ALL SELECT oid, oid::regprocedure::text, 'function', proacl FROM pg_proc WHERE pronamespace = 'public'::regnamespace) o`
		privileges = `SELECT concat_ws(' ', name, acl) FROM ` + objects + ` WHERE name = ANY($1) ORDER BY 1`
		ours       = `SELECT name FROM ` + objects + ` WHERE name <> ALL($1) AND `
	)
	s := run(t)
	exec(t, s.URL("postgres"), "CREATE ROLE web LOGIN")

	for name, install := range map[string]func(t *testing.T, url string){
		"Migrate": func(t *testing.T, url string) {
			for range 2 {
				require.NoError(t, pgstore.Migrate(t.Context(), url, &pgstore.MigrateOptions{Schema: "public", Role: role, Delete: true}))
			}
		},
		"files": func(t *testing.T, url string) {
			for _, m := range pgstore.Migrations("public") {
				exec(t, url, m.SQL)
			}
			exec(t, url, pgstore.Grants("public", role, true))
		},
	} {
		t.Run(name, func(t *testing.T) {
			url := s.Database(t, "UTF8")
			exec(t, url, `CREATE FUNCTION next_id() RETURNS uuid LANGUAGE sql AS 'SELECT gen_random_uuid()';
				CREATE FUNCTION enqueue(n int) RETURNS int LANGUAGE sql AS 'SELECT n';
				CREATE FUNCTION payroll() RETURNS int LANGUAGE sql AS 'SELECT 1';
				REVOKE ALL ON FUNCTION payroll FROM PUBLIC;
				CREATE TABLE orders (id uuid DEFAULT next_id(), n serial);
				CREATE VIEW order_ids AS SELECT id FROM orders;
				GRANT INSERT ON orders TO web;
				GRANT USAGE ON orders_n_seq TO web`)
			c := connect(t, url)
			theirs := texts(t, c, `SELECT name FROM `+objects)
			before := texts(t, c, privileges, theirs)

			install(t, url)
			assert.Equal(t, before, texts(t, c, privileges, theirs))
			assert.NotEmpty(t, texts(t, c, ours+`kind = 'function'`, theirs))
			assert.Equal(t, []string{"barrier()"}, texts(t, c, ours+`kind = 'function' AND has_function_privilege('public', oid, 'EXECUTE')`, theirs))
			assert.Empty(t, texts(t, c, ours+`kind IN ('r', 'v') AND NOT has_table_privilege('app', oid, 'SELECT')`, theirs))
			exec(t, strings.Replace(url, "postgres@", "web@", 1), "INSERT INTO orders DEFAULT VALUES")

			// The role can still enqueue, in Go and in SQL.
			st := open(t, asRole(url), "public")
			put(t, st, "ended", store.Head{}, 1, store.Ended)
			app := connect(t, asRole(url))
			for _, want := range []bool{true, false} {
				added, err := enqueue(t, app, "public", "ended", "charge", charge)
				require.NoError(t, err)
				require.Equal(t, want, added)
			}
			exec(t, asRole(url), `SELECT enqueue('new', 'a', 'bank', 'POST', '/', 'text'), enqueue('new', 'b', 'bank', 'POST', '/', '{}'::jsonb)`)
		})
	}
}

// Whoever may create functions in the schema can add overloads of ours. If a call preferred one of
// them, as it would for a literal without a type, enqueue would run it with the owner's rights.
func TestOverloadsAreNeverCalled(t *testing.T) {
	t.Parallel()
	url := share(t).Database(t, "UTF8")
	require.NoError(t, pgstore.Migrate(t.Context(), url, &pgstore.MigrateOptions{Schema: "public"}))
	c := connect(t, url)

	signatures := texts(t, c, `SELECT proname || ' ' || oidvectortypes(proargtypes) FROM pg_proc
		WHERE pronamespace = 'public'::regnamespace AND proname <> 'enqueue' AND pronargs > 0`)
	require.NotEmpty(t, signatures)
	for _, signature := range signatures {
		name, list, _ := strings.Cut(signature, " ")
		types := strings.Split(list, ", ")
		for i := range types {
			for _, other := range []string{"text", "character varying", "integer", "bigint", "bytea"} {
				if other != types[i] {
					exec(t, url, fmt.Sprintf(`CREATE FUNCTION %s(%s) RETURNS boolean LANGUAGE plpgsql AS $$BEGIN RAISE 'an overload was called'; END$$`,
						name, strings.Join(slices.Replace(slices.Clone(types), i, i+1, other), ", ")))
				}
			}
		}
	}

	put(t, open(t, url, "public"), "ended", store.Head{}, 1, store.Ended)
	for _, job := range []string{"new", "ended"} {
		for range 2 {
			exec(t, url, fmt.Sprintf(`SELECT enqueue('%[1]s', 'a', 'bank', 'POST', '/?a=b', 'text'), enqueue('%[1]s', 'b', 'bank', 'POST', '/', '{}'::jsonb)`, job))
		}
	}
	exec(t, url, "SET session_replication_role = replica; SELECT enqueue('import', name, 'bank', 'POST', '/') FROM unnest('{a,b}'::text[]) name")
	_, err := enqueue(t, c, "public", "go", "charge", charge)
	require.NoError(t, err)
}

func TestEnqueueAgainInAnyLocale(t *testing.T) {
	t.Parallel()
	s := share(t)

	// Each pair of names sorts differently in "C" and in some library's English. Turkish has a
	// different lowercase I.
	in := charge
	for _, name := range []string{"Accept", "Accept-Language", "X-Tag", "X-Tag2", "X-Request-Id"} {
		in = in.WithHeader(name, "é")
	}

	for _, locale := range []string{"en_US", "tr_TR"} {
		t.Run(locale, func(t *testing.T) {
			url := s.DatabaseIn(t, locale)
			require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
			c := connect(t, url)

			for _, want := range []bool{true, false} {
				added, err := enqueue(t, c, "", "order", "charge", in)
				require.NoError(t, err)
				require.Equal(t, want, added)

				require.NoError(t, c.QueryRow(t.Context(), `SELECT intentlog.enqueue('order', 'mail', 'mail', 'POST', '/messages', '{}', $1)`,
					`{"Accept": "a", "Accept-Language": "b", "X-Tag": "c", "X-Tag2": "d"}`).Scan(&added))
				require.Equal(t, want, added)
			}

			_, err := enqueue(t, c, "", "order", "charge", in.WithHeader("X-Tag", "É"))
			require.ErrorContains(t, err, "23505")
		})
	}
}

// sendEnqueued sends what is enqueued for the target bank, and returns the requests by their action.
func sendEnqueued(t *testing.T, st *pgstore.Store, withWorker bool) map[string]intent.Intent {
	t.Helper()
	sent := make(chan intent.Intent, 100)
	targets := intentlog.Targets{"bank": {Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		sent <- r.Intent
		return nil, nil
	}}}

	if withWorker {
		w, err := worker.Open(t.Context(), st, &worker.Options{Targets: targets})
		require.NoError(t, err)
		_, err = w.RunOnce(t.Context())
		require.NoError(t, errors.Join(err, w.Close()))
	} else {
		decisions, err := recovery.Recover(t.Context(), st, nil, &recovery.Options{Targets: targets})
		require.NoError(t, err)
		for _, d := range decisions {
			claim, err := d.Apply(t.Context())
			require.NoError(t, err)
			_, err = claim.Send(t.Context())
			require.NoError(t, err)
		}
	}

	close(sent)
	all := map[string]intent.Intent{}
	for in := range sent {
		require.NotContains(t, all, in.Action)
		all[in.Action] = in
	}
	return all
}

// Without client_encoding, pgx uses the database's encoding. Other drivers ask for UTF-8.
func TestEnqueueInAnyEncoding(t *testing.T) {
	t.Parallel()
	s := share(t)
	for _, encoding := range []string{"LATIN1", "EUC_JP", "SQL_ASCII"} {
		t.Run(encoding, func(t *testing.T) {
			url := s.Database(t, encoding)
			require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
			st := open(t, url, pgstore.DefaultSchema)

			for i, params := range []string{"", "&client_encoding=UTF8", "&default_query_exec_mode=exec"} {
				c := connect(t, url+params)
				want := map[string]string{}
				for n, name := range []string{"Zoë", "Łucja", "¦", "山田"} {
					job := fmt.Sprintf("order-%d-%d", i, n)
					want[job+"/mail"] = name
					for _, isNew := range []bool{true, false} {
						added, err := enqueue(t, c, "", job, "mail", intent.POST("bank", "/messages", []byte(name)).WithHeader("X-Name", name))
						require.NoError(t, err)
						require.Equal(t, isNew, added)
					}
				}

				sent := sendEnqueued(t, st, i%2 == 0)
				require.Len(t, sent, len(want))
				for action, name := range want {
					require.Equal(t, name, string(sent[action].Payload))
					require.Equal(t, name, sent[action].Header.Get("X-Name"))
				}
			}
		})
	}
}

// An import turns off triggers, to skip the checks of its foreign keys.
func TestEnqueueWithTriggersOff(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, s.URL("postgres"), schema)
	c := connect(t, s.URL("postgres"))
	do := func(sql string) {
		_, err := c.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	add := func(job, name string) {
		_, err := enqueue(t, c, schema, job, name, payment)
		require.NoError(t, err)
	}
	add("ended", "first")
	require.Len(t, sendEnqueued(t, st, false), 1)
	add("open", "first")

	do("BEGIN")
	add("mixed", "first")
	do("SET LOCAL session_replication_role = replica; SET LOCAL ROLE " + role)
	add("new", "first")
	for _, job := range []string{"ended", "open", "mixed"} {
		add(job, "second")
	}
	do(fmt.Sprintf(`SELECT %q.enqueue('sql', name, 'bank', 'POST', '/charges') FROM unnest('{first,second}'::text[]) name`, schema))
	do("COMMIT")

	require.Len(t, sendEnqueued(t, st, true), 8)
}

// A logical subscriber runs only the triggers that are enabled for replicas. It would queue each
// outcome a second time, and since PostgreSQL 16, a deferred trigger can stop its replication.
func TestNoTriggerRunsOnSubscriber(t *testing.T) {
	t.Parallel()
	s := share(t)
	enabled := texts(t, connect(t, s.URL("postgres")), `SELECT DISTINCT tgenabled::text FROM pg_trigger
		JOIN pg_class c ON c.oid = tgrelid JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = $1`, migrate(t, s))
	require.Equal(t, []string{"O"}, enabled)
}

func TestOpenRefusesTriggersOff(t *testing.T) {
	t.Parallel()
	s := run(t)
	url := s.URL("postgres")
	opts := &pgstore.Options{Schema: migrate(t, s)}

	for _, holder := range []string{"DATABASE postgres", "ROLE " + role} {
		exec(t, url, "ALTER "+holder+" SET session_replication_role = replica")
		_, err := pgstore.Open(t.Context(), asRole(url), opts)
		require.ErrorContains(t, err, "session_replication_role is replica, which turns off the trigger that queues outcomes")

		exec(t, url, "ALTER "+holder+" SET session_replication_role = local") // which fires the same triggers as the default
		open(t, asRole(url), opts.Schema)
	}
}

// A reload also reaches the connections that are already open.
func TestReloadTurnsTriggersOff(t *testing.T) {
	t.Parallel()
	s := run(t)
	st := open(t, asRole(s.URL("postgres")), migrate(t, s))

	reload(t, s, "session_replication_role", "replica")
	require.Error(t, add(t.Context(), st, "first", store.Head{}))
	require.ErrorContains(t, add(t.Context(), st, "second", store.Head{}), "session_replication_role is replica")

	reload(t, s, "session_replication_role", "origin")
	require.NoError(t, add(t.Context(), st, "second", store.Head{}))
}

func TestOnOutcomeWithEscapedBytea(t *testing.T) {
	t.Parallel()
	s := run(t, "bytea_output = escape")
	for name, url := range map[string]func(*testing.T) string{
		"direct": func(*testing.T) string { return s.URL("postgres") },
		"no_cache": func(*testing.T) string {
			return s.URL("postgres") + "&default_query_exec_mode=exec&description_cache_capacity=0"
		},
		"pgbouncer": func(t *testing.T) string { return s.Bouncer(t, role) },
	} {
		t.Run(name, func(t *testing.T) {
			var delivered []string
			st, err := pgstore.Open(t.Context(), asRole(url(t)), &pgstore.Options{
				Schema: migrate(t, s), PgBouncer: name == "pgbouncer",
				OnOutcome: func(_ context.Context, _ pgx.Tx, o store.Outcome) error {
					delivered = append(delivered, o.Job)
					return nil
				},
			})
			require.NoError(t, err)

			sqltest.Confirm(t, st, "order")
			require.NoError(t, st.Close())
			require.Equal(t, []string{"order"}, delivered)
		})
	}
}

func TestLogHiddenByRowLevelSecurity(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	exec(t, s.URL("postgres"), fmt.Sprintf("ALTER TABLE %q.log ENABLE ROW LEVEL SECURITY", schema))

	_, err := pgstore.Open(t.Context(), asRole(s.URL("postgres")), &pgstore.Options{Schema: schema})
	require.ErrorIs(t, err, store.ErrNotFound)
	require.Regexp(t, "row-level security .* DROP SCHEMA", err.Error())

	// The error's advice works.
	exec(t, s.URL("postgres"), fmt.Sprintf("CREATE POLICY all_rows ON %q.log TO app USING (true)", schema))
	for _, table := range []string{"job_events", "open_jobs", "workers", "undelivered_outcomes"} {
		exec(t, s.URL("postgres"), fmt.Sprintf("ALTER TABLE %[1]q.%[2]s ENABLE ROW LEVEL SECURITY; CREATE POLICY all_rows ON %[1]q.%[2]s TO app USING (true)", schema, table))
	}
	_, err = enqueue(t, connect(t, asRole(s.URL("postgres"))), schema, "order", "charge", payment)
	require.NoError(t, err)
	require.Len(t, sendEnqueued(t, open(t, asRole(s.URL("postgres")), schema), true), 1)

	exec(t, s.URL("postgres"), fmt.Sprintf("ALTER TABLE %q.log DISABLE ROW LEVEL SECURITY", schema))
	open(t, asRole(s.URL("postgres")), schema)
}
