package sqlitestore_test

import (
	"context"
	"database/sql"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func TestOutbox(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db, err := sql.Open("sqlite", filepath.Join(dir, "shop.db")+"?_pragma=busy_timeout(60000)")
	require.NoError(t, err)
	defer db.Close()
	for _, create := range []string{sqlitestore.OutboxTable, "CREATE TABLE orders (id TEXT)"} {
		_, err = db.ExecContext(t.Context(), create)
		require.NoError(t, err)
	}
	log, err := sqlitestore.Open(t.Context(), filepath.Join(dir, "intents.db"), nil)
	require.NoError(t, err)
	defer log.Close()
	got := make(chan string, 10)
	w, err := intentlog.Open(t.Context(), log, &intentlog.Options{Targets: intentlog.Targets{"payments": {
		Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			got <- r.Key + string(r.Intent.Payload)
			return nil, nil
		},
	}}})
	require.NoError(t, err)
	defer w.Close()
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 2)
	go func() { done <- w.Run(ctx) }()
	go func() { done <- sqlitestore.Relay(ctx, db, w.Enqueue, slog.New(slog.DiscardHandler)) }()
	defer func() {
		stop()
		require.ErrorIs(t, <-done, context.Canceled)
		require.ErrorIs(t, <-done, context.Canceled)
	}()

	place := func(job string, commit bool) {
		tx, err := db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = tx.ExecContext(t.Context(), "INSERT INTO orders VALUES (?)", job)
		require.NoError(t, err)
		for _, action := range []string{"charge", "mail"} {
			query, args, err := sqlitestore.Enqueue(job, action, intent.POST("payments", "/", 1))
			require.NoError(t, err)
			_, err = tx.ExecContext(t.Context(), query, args...)
			require.NoError(t, err)
		}
		if commit {
			require.NoError(t, tx.Commit())
		} else {
			require.NoError(t, tx.Rollback())
		}
	}
	_, err = w.Do(t.Context(), "conflict", "charge", intent.POST("payments", "/", 2))
	require.NoError(t, err)
	<-got
	place("conflict", true) // the log refuses its first row, which holds up no other job
	place("order-0", false)
	place("order-1", true)
	for _, want := range []string{"order-1/charge1", "order-1/mail1"} {
		select {
		case one := <-got:
			require.Equal(t, want, one)
		case <-time.After(30 * time.Second):
			t.Fatal("not performed")
		}
	}
}
