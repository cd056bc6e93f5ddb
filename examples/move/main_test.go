package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

var payout = intent.POST("bank", "/payouts", map[string]int{"amount": 5})

// shop is a program that has outgrown its SQLite log.
type shop struct {
	path, url string
	requests  atomic.Int32 // number of requests that the bank has received
}

func newShop(t *testing.T) *shop {
	s := &shop{path: filepath.Join(t.TempDir(), "intents.db"), url: pgtest.Run(t, nil).URL("postgres")}
	require.NoError(t, pgstore.Migrate(t.Context(), s.url, nil))
	return s
}

// run opens a worker, calls fn, and closes the worker and the log. The bank's response to the
// job "lost" never arrives.
func (s *shop) run(t *testing.T, log store.WorkerStore, fn func(*worker.Worker)) {
	send := func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		s.requests.Add(1)
		if r.Job == "lost" {
			return nil, io.ErrUnexpectedEOF
		}
		return &receipt.Receipt{Reference: "for " + r.Intent.Action}, nil
	}
	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": {Send: send}}})
	require.NoError(t, err)

	fn(w)
	require.NoError(t, w.Close())
	require.NoError(t, log.Close())
}

// onSQLite runs the shop on its file, with an OnOutcome that returns outcomeErr.
func (s *shop) onSQLite(t *testing.T, outcomeErr error, fn func(*worker.Worker)) {
	log, err := sqlitestore.Open(t.Context(), s.path, &sqlitestore.Options{
		OnOutcome: func(context.Context, *sql.Tx, store.Outcome) error { return outcomeErr },
	})
	require.NoError(t, err)
	s.run(t, log, fn)
}

func TestMove(t *testing.T) {
	ctx := t.Context()
	s := newShop(t)

	// The second job has more events than fit in one append.
	payAll := func(w *worker.Worker) {
		for job, actions := range map[string]int{"invoice": 1, "payroll": store.MaxEvents / 2} {
			for i := range actions {
				r, err := w.Do(ctx, job, fmt.Sprint("pay-", i), payout)
				require.NoError(t, err)
				require.Equal(t, fmt.Sprint("for ", job, "/pay-", i), r.Reference)
			}
		}
	}
	s.onSQLite(t, nil, payAll)
	sent := s.requests.Load()

	// The first attempt copies everything, but finds that another process has the file open.
	reader, err := sqlitestore.Open(ctx, s.path, nil)
	require.NoError(t, err)
	_, err = move(ctx, s.path, s.url, pgstore.DefaultSchema)
	require.ErrorContains(t, err, "another process has the SQLite log open")
	require.NoError(t, reader.Close())

	jobs, err := move(ctx, s.path, s.url, pgstore.DefaultSchema)
	require.NoError(t, err)
	require.Equal(t, 2, jobs)

	_, err = sqlitestore.Open(ctx, s.path, nil)
	require.ErrorIs(t, err, store.ErrNotFound, "a process with the old configuration must not start")

	delivered := make(chan string, 100)
	log, err := pgstore.Open(ctx, s.url, &pgstore.Options{OnOutcome: func(_ context.Context, _ pgx.Tx, o store.Outcome) error {
		delivered <- o.Job
		return nil
	}})
	require.NoError(t, err)
	s.run(t, log, func(w *worker.Worker) {
		open, err := log.List(ctx, store.Filter{})
		require.NoError(t, err)
		require.Empty(t, open)

		payAll(w) // the queue delivers every message again
		require.Equal(t, sent, s.requests.Load())

		_, err = w.Do(ctx, "new", "pay", payout)
		require.NoError(t, err)
	})
	require.Len(t, delivered, 1, "OnOutcome isn't called for the copied jobs")
	require.Equal(t, "new", <-delivered)
}

func TestMoveRefusesBackup(t *testing.T) {
	s := newShop(t)
	log, err := sqlitestore.Open(t.Context(), s.path, nil)
	require.NoError(t, err)
	defer log.Close()
	require.NoError(t, log.Backup(t.Context(), s.path+".copy"))

	_, err = move(t.Context(), s.path+".copy", s.url, pgstore.DefaultSchema)
	require.ErrorIs(t, err, store.ErrLogRegressed)
	require.FileExists(t, s.path+".copy")
}

// The default schema has a log too, which belongs to another program.
func TestMoveToSchema(t *testing.T) {
	const schema = "Shop"
	ctx := t.Context()
	s := newShop(t)
	require.NoError(t, pgstore.Migrate(ctx, s.url, &pgstore.MigrateOptions{Schema: schema}))
	pay := func(w *worker.Worker) {
		_, err := w.Do(ctx, "invoice", "pay", payout)
		require.NoError(t, err)
	}
	s.onSQLite(t, nil, pay)

	_, err := move(ctx, s.path, s.url, schema)
	require.NoError(t, err)

	log, err := pgstore.Open(ctx, s.url, &pgstore.Options{Schema: schema, OnOutcome: func(context.Context, pgx.Tx, store.Outcome) error { return nil }})
	require.NoError(t, err)
	s.run(t, log, pay)
	require.EqualValues(t, 1, s.requests.Load())
	require.ErrorContains(t, checkDestination(ctx, s.url, schema), "already opened")
}

func TestMoveRefuses(t *testing.T) {
	ctx := t.Context()
	s := newShop(t)
	refuses := func(want string) {
		t.Helper()
		_, err := move(ctx, s.path, s.url, pgstore.DefaultSchema)
		require.ErrorContains(t, err, want)
		require.FileExists(t, s.path)
	}

	s.onSQLite(t, nil, func(*worker.Worker) { refuses("is running") })

	log, err := pgstore.Open(ctx, s.url, &pgstore.Options{OnOutcome: func(context.Context, pgx.Tx, store.Outcome) error { return nil }})
	require.NoError(t, err)
	require.NoError(t, log.Close())
	refuses("already opened the PostgreSQL log")

	s.onSQLite(t, errors.New("the table is missing"), func(w *worker.Worker) {
		_, err := w.Do(ctx, "invoice", "pay", payout)
		require.NoError(t, err)
	})
	refuses("an outcome of job invoice is undelivered")

	s.onSQLite(t, nil, func(w *worker.Worker) {
		_, err := w.Do(ctx, "lost", "pay", payout)
		require.ErrorAs(t, err, new(*intentlog.HeldError))
	})
	refuses("job lost is still held")
}
