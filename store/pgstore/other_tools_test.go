package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	osexec "os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// These tests use PostgreSQL's own tools on a database that contains a log.

// tool runs a program that comes with the server, such as pg_restore.
func tool(t *testing.T, name string, args ...string) error {
	t.Helper()
	bin, err := pgtest.Find()
	require.NoError(t, err)
	if out, err := osexec.CommandContext(t.Context(), filepath.Join(bin, name), args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}

// dump returns the name of a file with a dump of the database.
func dump(t *testing.T, url string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "dump")
	require.NoError(t, tool(t, "pg_dump", "--format=custom", "--file="+file, url))
	return file
}

var bank = intentlog.Target{Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return &receipt.Receipt{}, nil }}

// pay opens a log, makes a payment in each job, and closes the log again.
func pay(t *testing.T, url string, opts *pgstore.Options, jobs ...string) {
	t.Helper()
	st, err := pgstore.Open(t.Context(), url, opts)
	require.NoError(t, err)
	for _, job := range jobs {
		_, err := recovery.Send(t.Context(), st, payment.WithAction(job, "pay"), bank, nil)
		require.NoError(t, err)
	}
	require.NoError(t, st.Close())
}

func TestRestoreOfDataDeliversOnce(t *testing.T) {
	t.Parallel()
	s := share(t)
	booking := &pgstore.Options{OnOutcome: func(ctx context.Context, tx pgx.Tx, o store.Outcome) error {
		_, err := tx.Exec(ctx, "INSERT INTO booked VALUES ($1)", o.Job)
		return err
	}}

	from := s.Database(t, "UTF8")
	require.NoError(t, pgstore.Migrate(t.Context(), from, nil))
	exec(t, from, "CREATE TABLE booked (job text)")
	pay(t, from, booking, "delivered")
	pay(t, from, nil, "queued")
	file := dump(t, from)

	// A parallel restore loads the tables in any order. In this one, the trigger already sees
	// on_outcome when the events arrive.
	to := s.Database(t, "UTF8")
	require.NoError(t, tool(t, "pg_restore", "--schema-only", "--dbname="+to, file))
	for _, table := range []string{"log", "job_events", "undelivered_outcomes", "booked"} {
		require.NoError(t, tool(t, "pg_restore", "--data-only", "--table="+table, "--dbname="+to, file))
	}

	pay(t, to, booking, "new")
	require.Equal(t, []string{"delivered", "new", "queued"}, texts(t, connect(t, to), "SELECT job FROM booked ORDER BY 1"))
}

func TestLogicalDecodingGetsNoMessage(t *testing.T) {
	t.Parallel()
	s := run(t, "wal_level = logical")
	st := open(t, asRole(s.URL("postgres")), migrate(t, s))
	c := connect(t, s.URL("postgres"))
	texts(t, c, "SELECT slot_name::text FROM pg_create_logical_replication_slot('reader', 'test_decoding')")

	_, err := recovery.Recover(t.Context(), st, nil, nil)
	require.NoError(t, err)
	_, err = st.Load(t.Context(), "job")
	require.NoError(t, err)
	put(t, st, "job", store.Head{}, 1, store.Active)
	require.ErrorIs(t, add(t.Context(), st, "job", store.Head{}), store.ErrConflict)
	require.ErrorIs(t, add(t.Context(), st, "job", store.Head{Events: 9, Last: "other"}), store.ErrConflict)

	changes := strings.Join(texts(t, c, "SELECT data FROM pg_logical_slot_get_changes('reader', NULL, NULL)"), "\n")
	require.Contains(t, changes, "job_events: INSERT")
	require.NotContains(t, changes, "message:")
}

func TestPrivilegesForBarrier(t *testing.T) {
	t.Parallel()
	url := run(t).URL("postgres")
	reader := strings.Replace(url, "postgres@", "reader@", 1)
	exec(t, url, "CREATE ROLE reader LOGIN IN ROLE pg_read_all_data; ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC")
	require.NoError(t, pgstore.Migrate(t.Context(), url, &pgstore.MigrateOptions{Role: role}))
	_, err := open(t, reader, pgstore.DefaultSchema).Load(t.Context(), "job")
	require.NoError(t, err)

	exec(t, url, "REVOKE ALL ON ALL FUNCTIONS IN SCHEMA intentlog FROM PUBLIC")
	pay(t, asRole(url), nil, "order")

	readOnly := open(t, reader, pgstore.DefaultSchema)
	_, err = readOnly.Load(t.Context(), "job")
	require.ErrorContains(t, err, "grant it just EXECUTE on the function barrier")
	exec(t, url, "GRANT EXECUTE ON FUNCTION intentlog.barrier() TO reader")
	_, err = readOnly.Load(t.Context(), "job")
	require.NoError(t, err)

	// A barrier that can't write must fail, rather than let the commit through.
	exec(t, url, "REVOKE ALL ON ALL FUNCTIONS IN SCHEMA pg_catalog FROM PUBLIC")
	_, err = connect(t, asRole(url)).Exec(t.Context(), "SELECT intentlog.barrier()")
	require.ErrorContains(t, err, "permission denied for function pg_logical_emit_message")
}

func TestMigrateAfterRestoreWithoutPrivileges(t *testing.T) {
	t.Parallel()
	const (
		enqueueSQL = "SELECT public.enqueue('theirs', 'pay', 'bank', 'POST', '/')"
		callable   = `SELECT oid::regprocedure::text FROM pg_proc WHERE pronamespace = 'public'::regnamespace AND prosecdef
			AND has_function_privilege('public', oid, 'EXECUTE')`
	)
	s := run(t)
	from := s.URL("postgres")
	asOwner := &pgstore.MigrateOptions{Schema: "public", Role: role}
	asOther := &pgstore.MigrateOptions{Schema: "public"}
	exec(t, from, `CREATE ROLE reader LOGIN IN ROLE pg_read_all_data;
		CREATE FUNCTION enqueue(n int) RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT n'`)
	require.NoError(t, pgstore.Migrate(t.Context(), from, asOwner))

	to := s.Database(t, "UTF8")
	reader := strings.Replace(to, "postgres@", "reader@", 1)
	require.NoError(t, tool(t, "pg_restore", "--no-acl", "--dbname="+to, dump(t, from)))
	require.ErrorContains(t, pgstore.Migrate(t.Context(), reader, asOther), "migrate as the function's owner")

	require.NoError(t, pgstore.Migrate(t.Context(), to, asOwner))
	require.Equal(t, []string{"enqueue(integer)"}, texts(t, connect(t, to), callable), "only the program's own")
	_, err := connect(t, reader).Exec(t.Context(), enqueueSQL)
	require.ErrorContains(t, err, "permission denied")

	exec(t, asRole(to), enqueueSQL)
	pay(t, asRole(to), &pgstore.Options{Schema: "public"}, "order")
	for _, url := range []string{reader, asRole(to)} {
		require.NoError(t, pgstore.Migrate(t.Context(), url, asOther), "there is nothing left to do")
	}
}

func TestEnqueueAfterRestoreWithoutPrivileges(t *testing.T) {
	t.Parallel()
	const grantSQL = `GRANT USAGE ON SCHEMA intentlog TO web; GRANT EXECUTE ON FUNCTION
		intentlog.enqueue(text, text, text, text, text, text, jsonb, timestamptz),
		intentlog.enqueue(text, text, text, text, text, jsonb, jsonb, timestamptz) TO web`
	s := run(t)
	from := s.URL("postgres")
	exec(t, from, `CREATE ROLE "Reader" LOGIN IN ROLE pg_read_all_data; CREATE ROLE web LOGIN; CREATE ROLE gateway LOGIN NOINHERIT IN ROLE app`)
	require.NoError(t, pgstore.Migrate(t.Context(), from, &pgstore.MigrateOptions{Role: role}))
	exec(t, from, grantSQL)

	to := s.Database(t, "UTF8")
	require.NoError(t, tool(t, "pg_restore", "--no-acl", "--dbname="+to, dump(t, from)))

	// enqueue calls both overloads as a user, who first switches to a role.
	enqueue := func(user, role string) (errs []error) {
		c := connect(t, strings.Replace(to, "postgres@", user+"@", 1))
		texts(t, c, fmt.Sprintf("SELECT set_config('role', '%s', false)", role))
		for _, typ := range []string{"text", "jsonb"} {
			_, err := c.Exec(t.Context(), "SELECT intentlog.enqueue($1, 'pay', 'bank', 'POST', '/payouts', '{}'::"+typ+")", user+"/"+role+"/"+typ)
			errs = append(errs, err)
		}
		return errs
	}

	var payouts atomic.Int32
	w, err := worker.Open(t.Context(), open(t, to, pgstore.DefaultSchema), &worker.Options{Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			payouts.Add(1)
			return nil, nil
		},
	}}})
	require.NoError(t, err)
	defer w.Close()
	send := func() int {
		_, err := w.RunOnce(t.Context())
		require.NoError(t, err)
		return int(payouts.Swap(0))
	}

	exec(t, to, grantSQL)
	refused := slices.Concat(enqueue("Reader", "none"), enqueue("postgres", "Reader"), enqueue("web", "none"))
	require.Zero(t, send())
	for _, err := range refused {
		require.ErrorContains(t, err, "run intentctl migrate as its owner")
		require.ErrorContains(t, err, "SQLSTATE 42501")
	}

	exec(t, to, pgstore.Grants("", role, false))
	require.NoError(t, errors.Join(slices.Concat(enqueue("postgres", "none"), enqueue(role, "none"), enqueue("gateway", role))...))
	require.Equal(t, 6, send())

	require.NoError(t, pgstore.Migrate(t.Context(), to, nil))
	exec(t, to, grantSQL)
	require.NoError(t, errors.Join(enqueue("web", "none")...))
	require.ErrorContains(t, errors.Join(enqueue("Reader", "none")...), "permission denied")
	require.Equal(t, 2, send())
}

func TestDataCopiedIntoMigratedLog(t *testing.T) {
	t.Parallel()
	s := share(t)
	from := s.Database(t, "UTF8")
	to := s.Database(t, "UTF8")
	for _, url := range []string{from, to} {
		require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
		pay(t, url, nil, "both")
		exec(t, url, "CREATE TABLE orders (id int PRIMARY KEY)")
	}
	exec(t, from, "INSERT INTO orders VALUES (1)")
	pay(t, from, nil, "old")
	file := dump(t, from)

	require.ErrorContains(t, tool(t, "pg_restore", "--data-only", "--dbname="+to, file), "job_events_pkey")
	_, openErr := pgstore.Open(t.Context(), to, nil)
	for _, err := range []error{openErr, pgstore.Migrate(t.Context(), to, nil)} {
		require.ErrorIs(t, err, store.ErrNotFound)
		require.ErrorContains(t, err, `table "intentlog".log has several rows`)
		require.ErrorContains(t, err, "empty all of the log's tables, restore just those tables in one transaction, run intentctl restored")
	}

	exec(t, to, strings.ReplaceAll("TRUNCATE @.log, @.job_events, @.open_jobs, @.workers, @.undelivered_outcomes", "@", pgstore.DefaultSchema))
	require.NoError(t, tool(t, "pg_restore", "--data-only", "--schema=intentlog", "--single-transaction", "--dbname="+to, file))
	_, err := recovery.Receipt(t.Context(), open(t, to, pgstore.DefaultSchema), "old", "pay")
	require.NoError(t, err)
}
