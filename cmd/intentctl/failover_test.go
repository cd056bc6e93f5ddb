package main

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// Three payments are enqueued, and the standby falls behind while they are sent. After a failover
// they look unsent. This test follows the runbook, and first tries the obvious restart.
func TestAsynchronousFailover(t *testing.T) {
	testenv.Long(t)
	ctx := t.Context()
	execSQL := func(server *pgtest.Server, sql string) {
		conn, err := pgx.Connect(ctx, server.URL("postgres"))
		require.NoError(t, err)
		defer conn.Close(ctx)
		_, err = conn.Exec(ctx, sql)
		require.NoError(t, err)
	}

	primary := pgtest.Run(t, nil)
	execSQL(primary, "CREATE ROLE shop LOGIN")
	require.NoError(t, pgstore.Migrate(ctx, primary.URL("postgres"), &pgstore.MigrateOptions{Role: "shop"}))

	jobs := []string{"invoice-1", "invoice-2", "invoice-3"}
	for _, job := range jobs {
		execSQL(primary, fmt.Sprintf(`SELECT intentlog.enqueue('%s', 'pay', 'bank', 'POST', '/payouts', '{}')`, job))
	}

	standby, err := primary.Standby(ctx, nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, standby.Close()) }()
	require.NoError(t, standby.Stop(pgtest.Fast))

	url := fmt.Sprintf("postgres://shop@%s,%s/postgres?sslmode=disable&target_session_attrs=read-write", primary.Address(), standby.Address())
	intentctl := func(want exitStatus, args ...string) string {
		t.Helper()
		var out bytes.Buffer
		require.Equal(t, want, run(ctx, append([]string{"--log", url}, args...), &out, &out), "%v: %s", args, &out)
		return out.String()
	}
	openLog := func() *pgstore.Store {
		log, err := pgstore.Open(ctx, url, nil)
		require.NoError(t, err)
		t.Cleanup(func() { log.Close() })
		return log
	}

	var payments atomic.Int32
	var errorsLogged bytes.Buffer
	options := &worker.Options{
		Logger: slog.New(slog.NewTextHandler(&errorsLogged, &slog.HandlerOptions{Level: slog.LevelError})),
		Targets: intentlog.Targets{"bank": {Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return &receipt.Receipt{Reference: fmt.Sprint(payments.Add(1))}, nil
		}}},
	}
	log := openLog()
	w, err := worker.Open(ctx, log, options)
	require.NoError(t, err)
	defer w.Close()
	_, err = w.RunOnce(ctx)
	require.NoError(t, err)
	require.EqualValues(t, len(jobs), payments.Load())

	require.NoError(t, primary.Stop(pgtest.Immediate))
	require.NoError(t, standby.Start(ctx))
	execSQL(standby, "SELECT pg_promote()")
	unaware := openLog() // another replica, which knew none of the lost events

	// The worker refuses, and tells the operator what to do.
	soon, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	_, err = w.Do(soon, "invoice-4", "pay", intent.POST("bank", "/payouts", 5))
	require.ErrorIs(t, err, store.ErrLogRegressed)
	require.NoError(t, w.Close())
	require.NoError(t, log.Close())
	require.Contains(t, errorsLogged.String(), "run intentctl restored")

	// The loss outlives the process that noticed it.
	require.Contains(t, intentctl(exitAttention, "list"), "run intentctl restored")
	_, err = pgstore.Open(ctx, url, nil)
	require.ErrorIs(t, err, store.ErrLogRegressed, "a restart")
	_, err = unaware.Heartbeat(ctx, store.Incarnation{Worker: "unaware", ID: "1"})
	require.ErrorIs(t, err, store.ErrLogRegressed)
	_, err = unaware.Due(ctx, store.Enqueued, 10, time.Minute, nil)
	require.ErrorIs(t, err, store.ErrLogRegressed)

	require.Contains(t, intentctl(exitOK, "restored"), "3 requests would be put on hold")
	_, err = pgstore.Open(ctx, url, nil)
	require.ErrorIs(t, err, store.ErrLogRegressed, "a dry run accepts nothing")
	require.Contains(t, intentctl(exitOK, "restored", "--yes"), "3 requests were put on hold")

	w, err = worker.Open(ctx, openLog(), options)
	require.NoError(t, err)
	defer w.Close()
	_, err = w.RunOnce(ctx)
	require.NoError(t, err)
	require.EqualValues(t, len(jobs), payments.Load(), "no payment is repeated")

	for _, job := range jobs {
		intentctl(exitOK, "confirm", job, "--by", "ada", "--why", "on the statement")
	}
	intentctl(exitOK, "list")
}
