package intenttest_test

// These are the tests of docs/testing.md. The file uses only the public API and nothing from the
// files beside it, so you can copy it into your own module.

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// contract, charge, placeOrder and markPaid stand for your program.
var (
	contract = receipt.Contract{KeyTTL: 24 * time.Hour}
	charge   = intent.POST("payments", "/charges", map[string]int{"amount": 1799})
)

// placeOrder commits an order together with its charge.
func placeOrder(ctx context.Context, db *sql.DB, order string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()

	if _, err := tx.ExecContext(ctx, "INSERT INTO orders (id) VALUES ($1)", order); err != nil {
		return err
	}
	query, args, err := sqlitestore.Enqueue(order, "charge", charge)
	if err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, query, args...); err != nil {
		return err
	}
	return tx.Commit()
}

// markPaid is the store's OnOutcome.
func markPaid(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
	_, err := tx.ExecContext(ctx, "UPDATE orders SET paid = $1 WHERE id = $2", o.State == store.OutcomeConfirmed, o.Job)
	return err
}

// recoverOnce makes one pass of the recovery loop.
func recoverOnce(ctx context.Context, log store.Store, pay *intenttest.Service) error {
	return recovery.RunOnce(ctx, log, nil, &recovery.Options{
		Targets: intentlog.Targets{"payments": pay.Target()},
		Retry: func(ctx context.Context, claim *recovery.Claim) error {
			_, err := claim.Send(ctx)
			return err
		},
	})
}

func TestLostResponseIsRecovered(t *testing.T) {
	pay := intenttest.NewService(t, contract)
	log := memstore.New(nil)

	pay.Next(intenttest.LoseResponse)
	_, err := recovery.Send(t.Context(), log, charge.WithAction("order-1", "charge"), pay.Target(), nil)
	require.Error(t, err)

	require.NoError(t, recoverOnce(t.Context(), log, pay))
	_, err = recovery.Receipt(t.Context(), log, "order-1", "charge")
	require.NoError(t, err)
	require.Len(t, pay.Effects(), 1)
}

func TestLostResponseChargesOnce(t *testing.T) {
	pay := intenttest.NewService(t, contract)
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"payments": pay.Target()}})

	pay.Next(intenttest.LoseResponse)
	_, err := w.Do(t.Context(), "order-1", "charge", charge)
	require.NoError(t, err)
	require.Len(t, pay.Effects(), 1)
}

func TestChargeBacksOffAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pay := intenttest.NewService(t, contract)
		for range 100 {
			pay.Next(intenttest.Respond(http.StatusTooManyRequests, ""))
		}
		w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"payments": pay.Target()}})
		go w.Run(t.Context())

		urgent := charge
		urgent.Expires = time.Now().Add(time.Hour)
		require.NoError(t, w.Enqueue(t.Context(), "order-1", "charge", urgent))
		time.Sleep(2 * time.Hour)

		_, err := w.Receipt(t.Context(), "order-1", "charge")
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		require.InDelta(t, 25, pay.Requests(), 20) // retried, but with backoff

		rejected, isRejected := errors.AsType[*intentlog.RejectedError](err)
		require.True(t, isRejected)
		require.Equal(t, receipt.ReasonExpired, rejected.Reason)
	})
}

// openShop returns a new database with the shop's table. On PostgreSQL, create a database for each
// test.
func openShop(t *testing.T) *sql.DB {
	t.Helper()
	const settings = "?_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)"
	db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "shop.db")+settings)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })

	_, err = db.ExecContext(t.Context(), "CREATE TABLE orders (id TEXT PRIMARY KEY, paid BOOLEAN NOT NULL DEFAULT false)")
	require.NoError(t, err)
	return db
}

func TestOrderIsMarkedPaid(t *testing.T) {
	ctx := t.Context()
	db := openShop(t)
	log, err := sqlitestore.New(ctx, db, &sqlitestore.Options{OnOutcome: markPaid})
	require.NoError(t, err)
	defer log.Close()

	pay := intenttest.NewService(t, contract)
	require.NoError(t, placeOrder(ctx, db, "order-1"))
	require.NoError(t, recoverOnce(ctx, log, pay))
	require.Eventually(t, func() bool {
		var paid bool
		return db.QueryRowContext(ctx, "SELECT paid FROM orders").Scan(&paid) == nil && paid
	}, time.Minute, 10*time.Millisecond)
	require.Len(t, pay.Effects(), 1)
}
