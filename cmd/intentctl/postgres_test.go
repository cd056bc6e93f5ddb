package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/outage"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// Nobody receives the errors of a store's background work, so the proxy must pass on what it logs.
func TestProxyShowsStoreLog(t *testing.T) {
	t.Parallel()
	url := pgtest.Run(t, nil).URL("postgres")
	require.NotContains(t, runAt(t, url, exitOK, "migrate")+runAt(t, url, exitOK, "list"), "level=")
	require.Contains(t, runAt(t, url, exitFailure, "proxy", "missing.json"), `level=WARN msg="log is on one server"`)
}

// Some poolers accept any startup parameter, and apply none. This one has a single session, which
// intentctl shares with the program's own queries. The URL has the limit of a small plan.
func TestThroughPooler(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	pooler := pgtest.Run(t, nil).BouncerWith(t, "default_pool_size = 1\nignore_startup_parameters = "+
		"synchronous_commit, client_min_messages, lock_timeout, plan_cache_mode, enable_seqscan, enable_bitmapscan, "+
		"jit, work_mem, max_parallel_workers_per_gather, default_transaction_isolation", "postgres")
	url := pooler + "&pool_max_conns=1"
	runAt(t, url, exitOK, "migrate")

	st, err := pgstore.Open(ctx, url, &pgstore.Options{PgBouncer: true})
	require.NoError(t, err)
	defer st.Close()
	require.NoError(t, outage.Emails(ctx, st, 3))

	require.Contains(t, runAt(t, url, exitAttention, "list"), "3 jobs need a decision")
	runAt(t, url, exitOK, "trace", "welcome-000")
	runAt(t, url, exitOK, "confirm", "welcome-000", "--by", "ada", "--why", "it has arrived")
	require.Contains(t, runAt(t, url, exitOK, "find", "--decided", "1h"), "welcome-000")
	runAt(t, url, exitOK, "verify")
	runAt(t, url, exitOK, "reindex")
	runAt(t, url, exitOK, "restored", "--yes")

	conn, err := pgx.Connect(ctx, pooler+"&default_query_exec_mode=exec")
	require.NoError(t, err)
	defer conn.Close(ctx)
	var left string
	require.NoError(t, conn.QueryRow(ctx, `SELECT coalesce(string_agg(name, ' '), '') FROM (SELECT name FROM pg_prepared_statements
		UNION SELECT name FROM pg_settings WHERE setting <> reset_val AND source = 'session' AND context = 'user'
			AND name NOT IN ('application_name', 'transaction_isolation')) left_behind`).Scan(&left))
	require.Empty(t, left)
}

func TestOtherDefaultIsolation(t *testing.T) {
	t.Parallel()
	url := pgtest.Run(t, &pgtest.Options{Conf: []string{"default_transaction_isolation = serializable"}}).URL("postgres")
	runAt(t, url, exitOK, "migrate")

	const parameter = "default_transaction_isolation=read%20committed"
	require.Contains(t, runAt(t, url, exitFailure, "list"), parameter)
	runAt(t, url+"&"+parameter, exitOK, "list")
}

// Workers see what intentctl writes to their log. The server runs with fsync=off, as some hosted
// ones do.
func TestPostgres(t *testing.T) {
	url := pgtest.Run(t, &pgtest.Options{Conf: []string{"fsync = off"}}).URL("postgres")
	ctl := func(want exitStatus, args ...string) string {
		t.Helper()
		var out, errs bytes.Buffer
		status := run(t.Context(), append([]string{"--log", url}, args...), &out, &errs)
		require.Equal(t, want, status, "%v: %s%s", args, out.String(), errs.String())
		return out.String() + errs.String()
	}
	ctl(exitOK, "migrate")
	require.Contains(t, ctl(exitFailure, "proxy", "missing.json"), "fsync=on")
	st, err := pgstore.Open(t.Context(), url, &pgstore.Options{UnsafeNoFsync: true})
	require.NoError(t, err)
	defer st.Close()
	var known atomic.Bool
	var sent atomic.Int32
	ended := make(chan string, 10)
	w, err := worker.Open(t.Context(), st, &worker.Options{WorkerID: "shop-0", TakeoverAfter: time.Second, Targets: intentlog.Targets{"bank": {
		MaxSends: 1,
		Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			sent.Add(1)
			if r.Attempt > 2 {
				ended <- r.Job
				return &receipt.Receipt{Reference: "second"}, nil
			}
			return nil, errors.New("response lost")
		},
		Contract: receipt.Contract{Lookup: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if known.Load() && r.Job == "one" {
				ended <- r.Job
				return &receipt.Receipt{Reference: "found"}, nil
			}
			return nil, receipt.ErrAbsent
		}},
	}}})
	require.NoError(t, err)
	defer w.Close()
	for _, job := range []string{"one", "two", "three"} {
		_, err := w.Do(t.Context(), job, "pay", intent.POST("bank", "/", map[string]int{"amount": 5}))
		require.ErrorAs(t, err, new(*intentlog.HeldError))
	}

	// Read-only commands don't change the log.
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	all := func() (text string) {
		require.NoError(t, conn.QueryRow(t.Context(), `SELECT (SELECT string_agg(j::text, ' ' ORDER BY job_id) FROM intentlog.open_jobs j)
			|| (SELECT count(*) FROM intentlog.job_events) || (SELECT count(*) FROM intentlog.workers)`).Scan(&text))
		return text
	}
	before := all()
	require.Contains(t, ctl(exitAttention, "list"), "3 jobs need a decision")
	ctl(exitOK, "trace", "one")
	ctl(exitOK, "verify")
	require.Contains(t, ctl(exitOK, "recover", "--target", "bank"), "Nothing was done")
	require.Equal(t, before, all())

	known.Store(true)
	ctl(exitOK, "recover", "one") // a worker that runs may have found it by itself before
	go w.Run(t.Context())
	require.Equal(t, "one", <-ended)
	ctl(exitOK, "retry", "two", "--by", "ada", "--why", "the bank has nothing")
	require.Equal(t, "two", <-ended)
	ctl(exitOK, "reject", "three", "--by", "ada", "--why", "not wanted any more")
	_, err = w.Receipt(t.Context(), "three", "pay")
	require.ErrorIs(t, err, intentlog.ErrNoEffect)
	require.EqualValues(t, 4, sent.Load(), "three first requests, and the one that a person allowed")
	require.Eventually(t, func() bool { return strings.Contains(ctl(exitOK, "trace", "two"), "two: Done") }, time.Minute, 50*time.Millisecond)
	require.Contains(t, ctl(exitOK, "find", "--decided", "1h"), "Retry allowed by ada")
	require.Contains(t, ctl(exitFailure, "delete", "two", "--yes"), "try again in")
	_, err = conn.Exec(t.Context(), `UPDATE intentlog.job_events SET commit_ms = commit_ms - 120000 WHERE job_id = 'two'`)
	require.NoError(t, err)
	require.Contains(t, ctl(exitOK, "delete", "two", "--yes"), "The job is no longer in the log.")
	ctl(exitOK, "verify")
	testInterventions(t, st, ctl)

	// From here on the server requires a password, which isn't passed on the command line.
	var hba string
	require.NoError(t, conn.QueryRow(t.Context(), `SHOW hba_file`).Scan(&hba))
	for _, sql := range []string{
		`CREATE ROLE ada LOGIN SUPERUSER PASSWORD 'swordfish'`, `COPY (SELECT 'host all all all scram-sha-256') TO '` + hba + `'`, `SELECT pg_reload_conf()`,
	} {
		_, err := conn.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	c := conn.Config()
	services := filepath.Join(t.TempDir(), "pg_service.conf")
	require.NoError(t, os.WriteFile(services, fmt.Appendf(nil, "[shop]\nhost=%s\nport=%d\ndbname=%s\nuser=ada\n", c.Host, c.Port, c.Database), 0o600))
	t.Setenv("PGSERVICEFILE", services)
	url = "service=shop"
	require.Eventually(t, func() bool { // the server reads its file when it gets to it
		return run(t.Context(), []string{"--log", url, "list"}, io.Discard, io.Discard) == exitFailure
	}, time.Minute, 50*time.Millisecond)
	passwords := filepath.Join(t.TempDir(), "pgpass")
	require.NoError(t, os.WriteFile(passwords, []byte("*:*:*:ada:swordfish\n"), 0o600))
	t.Setenv("PGPASSFILE", passwords)
	ctl(exitOK, "list")
	require.NoError(t, os.Remove(passwords))
	t.Setenv("PGPASSWORD", "swordfish")
	ctl(exitOK, "list")
}
