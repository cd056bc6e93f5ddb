package adopting

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

const createPaymentsSQL = "CREATE TABLE payments (id text PRIMARY KEY, state text)"

// sharedPostgres returns a database with the table payments, and a log in the same database.
func sharedPostgres(t *testing.T) (*sql.DB, store.WorkerStore) {
	url := pgtest.Run(t, nil).URL("postgres")
	require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
	log, err := pgstore.Open(t.Context(), url, nil)
	require.NoError(t, err)
	t.Cleanup(func() { log.Close() })

	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	_, err = db.Exec(createPaymentsSQL)
	require.NoError(t, err)
	return db, log
}

// sharedSQLite is like sharedPostgres.
func sharedSQLite(t *testing.T) (*sql.DB, store.WorkerStore) {
	db, err := openDatabase(filepath.Join(t.TempDir(), "shop.db"))
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	_, err = db.Exec(createPaymentsSQL)
	require.NoError(t, err)

	log, err := sqlitestore.New(t.Context(), db, nil)
	require.NoError(t, err)
	t.Cleanup(func() { log.Close() })
	return db, log
}

func chargeOf(id string) intent.Intent {
	return intent.POST("payments", "/charges", Order{ID: id}).WithHeader(keyHeader, "charge-"+id)
}

func stateOf(t *testing.T, db *sql.DB, id string) (state string) {
	require.NoError(t, db.QueryRow("SELECT state FROM payments WHERE id = $1", id).Scan(&state))
	return state
}

// startPayments returns a service and a worker. The service answers with status until it is set
// to 200.
func startPayments(t *testing.T, log store.WorkerStore, status *atomic.Int32) (*service, *worker.Worker) {
	payments := &service{hasKeys: true}
	server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if code := status.Load(); code > 200 {
			rw.WriteHeader(int(code))
			return
		}
		payments.ServeHTTP(rw, r)
	}))
	t.Cleanup(server.Close)

	w, err := openWorker(t.Context(), log, http.DefaultClient, server.URL)
	require.NoError(t, err)
	t.Cleanup(func() { w.Close() })
	return payments, w
}

func TestCancelPayment(t *testing.T) {
	db, log := sharedPostgres(t)
	testCancellation(t, db, log, func(ctx context.Context, _ *worker.Worker, id string, charge intent.Intent) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()

		if err := cancelPayment(ctx, tx, log, id, charge); err != nil {
			return err
		}
		return tx.Commit()
	})
}

func TestCancelPaymentOnSQLite(t *testing.T) {
	db, log := sharedSQLite(t)
	testCancellation(t, db, log, func(ctx context.Context, _ *worker.Worker, id string, charge intent.Intent) error {
		return cancelPaymentOnSQLite(ctx, db, log, id, charge)
	})
}

func TestCancelPaymentWithWorker(t *testing.T) {
	db, log := sharedSQLite(t)
	testCancellation(t, db, log, func(ctx context.Context, w *worker.Worker, id string, charge intent.Intent) error {
		if stateOf(t, db, id) != "ready" {
			return sql.ErrNoRows
		}

		charge.Expires = time.Unix(1, 0)
		if err := w.Enqueue(ctx, id, "charge", charge); err != nil {
			return err
		}
		if err := w.Cancel(ctx, id, "charge", intentlog.Cancellation{}); err != nil {
			return err
		}
		_, err := db.Exec("UPDATE payments SET state = 'canceled' WHERE id = $1", id)
		return err
	})
}

// An operator cancels a payment at each stage of its life, and then the queue delivers it again.
func testCancellation(t *testing.T, db *sql.DB, log store.WorkerStore, cancel func(context.Context, *worker.Worker, string, intent.Intent) error) {
	for id, row := range map[string]struct {
		status        int32 // of the first delivery's requests; zero if there is no such delivery
		want          error
		before, after string
		charges       int
	}{
		"draft":        {0, sql.ErrNoRows, "draft", "draft", 1},
		"not_recorded": {0, nil, "ready", "canceled", 0},
		"turned_away":  {429, nil, "ready", "canceled", 0},
		"declined":     {402, nil, "ready", "canceled", 0},
		"in_doubt":     {503, intentlog.ErrTooLate, "ready", "ready", 1},
		"paid":         {200, intentlog.ErrTooLate, "ready", "ready", 1},
	} {
		t.Run(id, func(t *testing.T) {
			ctx := t.Context()
			var status atomic.Int32
			status.Store(row.status)
			payments, w := startPayments(t, log, &status)

			_, err := db.Exec("INSERT INTO payments VALUES ($1, $2)", id, row.before)
			require.NoError(t, err)
			if row.status != 0 {
				_ = chargeAfter(ctx, w, Order{ID: id})
			}
			require.ErrorIs(t, cancel(ctx, w, id, chargeOf(id)), row.want)

			status.Store(200)
			_, err = w.RunOnce(ctx, id)
			require.NoError(t, err)
			err = chargeAfter(ctx, w, Order{ID: id})
			require.Equal(t, row.want == nil, errors.Is(err, intentlog.ErrNoEffect), err)
			require.Equal(t, row.charges, payments.ledger()[id])
			require.Equal(t, row.after, stateOf(t, db, id))
		})
	}

	t.Run("another_tenant", func(t *testing.T) {
		const id = "order-1001"
		ctx := t.Context()
		var status atomic.Int32
		status.Store(429)
		payments, w := startPayments(t, log, &status)
		require.NoError(t, w.Enqueue(ctx, id, "charge", chargeOf(id)))

		_, err := db.Exec("INSERT INTO payments VALUES ($1, 'ready')", id)
		require.NoError(t, err)
		require.ErrorIs(t, cancel(ctx, w, id, chargeOf(id).WithHeader("Stripe-Account", "acct_2")), intentlog.ErrMismatch)
		require.Equal(t, "ready", stateOf(t, db, id))

		status.Store(200)
		require.NoError(t, chargeAfter(ctx, w, Order{ID: id}))
		require.Equal(t, 1, payments.ledger()[id])
	})
}

// The row is still ready after a rollback, but the outcome shows that the payment was stopped.
func TestCancelPaymentRolledBack(t *testing.T) {
	testenv.Long(t)
	db, log := sharedPostgres(t)
	for id, want := range map[string]receipt.Reason{"not_recorded": receipt.ReasonExpired, "turned_away": receipt.ReasonCanceled} {
		t.Run(id, func(t *testing.T) {
			ctx := t.Context()
			var status atomic.Int32
			status.Store(429)
			payments, w := startPayments(t, log, &status)

			_, err := db.Exec("INSERT INTO payments VALUES ($1, 'ready')", id)
			require.NoError(t, err)
			if id == "turned_away" {
				_ = chargeAfter(ctx, w, Order{ID: id})
			}
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			defer tx.Rollback()
			require.NoError(t, cancelPayment(ctx, tx, log, id, chargeOf(id)))
			require.NoError(t, tx.Rollback())
			require.Equal(t, "ready", stateOf(t, db, id))

			status.Store(200)
			var rejected *intentlog.RejectedError
			require.ErrorAs(t, chargeAfter(ctx, w, Order{ID: id}), &rejected)
			require.Contains(t, []receipt.Reason{want, receipt.ReasonCanceled}, rejected.Reason) // Run may see the expiry first.
			require.Empty(t, payments.ledger())
			require.NoError(t, chargeAfter(ctx, w, Order{ID: id + "-2"}))
		})
	}
}

// The handler knows only the payment's ID, and the program has no Worker.
func TestCancelPaymentWithPlaceholder(t *testing.T) {
	_, log := sharedSQLite(t)
	for id, row := range map[string]struct {
		status             int // of the first delivery's request; zero if there is no such delivery
		cancel, redelivery error
	}{
		"not_recorded": {0, nil, intentlog.ErrMismatch},
		"turned_away":  {429, nil, intentlog.ErrNoEffect},
		"paid":         {200, intentlog.ErrTooLate, nil},
	} {
		t.Run(id, func(t *testing.T) {
			ctx := t.Context()
			var requests atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
				requests.Add(1)
				rw.WriteHeader(max(row.status, http.StatusOK))
			}))
			defer server.Close()
			target := intentlog.Target{Base: server.URL, Contract: payments.Contract}
			deliver := func() error {
				_, err := recovery.Send(ctx, log, chargeOf(id).WithAction(id, "charge"), target, nil)
				return err
			}

			if row.status != 0 {
				_ = deliver()
			}
			before := requests.Load()
			require.ErrorIs(t, cancelChargeByID(ctx, log, id), row.cancel)

			err := deliver()
			require.ErrorIs(t, err, row.redelivery)
			require.Equal(t, err != nil, intentlog.IsPermanent(err))
			require.Equal(t, before, requests.Load())
			_, err = recovery.Receipt(ctx, log, id, "charge")
			require.Equal(t, row.cancel == nil, errors.Is(err, intentlog.ErrNoEffect))

			decisions, err := recovery.Recover(ctx, log, nil, &recovery.Options{Targets: intentlog.Targets{"payments": target}, Alone: true})
			require.NoError(t, err)
			require.Empty(t, decisions)
		})
	}
}

// A charge that was enqueued with its row is always recorded, so Cancel needs no help.
func TestCancelEnqueuedPayment(t *testing.T) {
	ctx := t.Context()
	db, log := sharedSQLite(t)
	var status atomic.Int32
	status.Store(429)
	payments, w := startPayments(t, log, &status)

	query, args, err := sqlitestore.Enqueue("pay", "charge", chargeOf("pay"))
	require.NoError(t, err)
	_, err = db.Exec(query, args...)
	require.NoError(t, err)
	require.NoError(t, w.Cancel(ctx, "pay", "charge", intentlog.Cancellation{}))

	status.Store(200)
	require.ErrorIs(t, chargeAfter(ctx, w, Order{ID: "pay"}), intentlog.ErrNoEffect)
	require.Empty(t, payments.ledger())
}
