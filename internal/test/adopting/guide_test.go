package adopting

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// This file contains code that the manual quotes.

const paymentsKey = "sk_test"

type Order struct {
	ID     string `json:"id"`
	Amount int    `json:"amount"`
}

func chargeAfter(ctx context.Context, w *worker.Worker, order Order) error {
	body, err := json.Marshal(order)
	if err != nil {
		return err
	}
	charge := intent.POST("payments", "/charges", body).
		WithHeader("Content-Type", "application/json").
		WithHeader("Idempotency-Key", "charge-"+order.ID)
	_, err = w.Do(ctx, order.ID, "charge", charge)
	return err
}

func openWorker(ctx context.Context, log store.WorkerStore, client *http.Client, paymentsURL string) (*worker.Worker, error) {
	w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"payments": {
		Base:      paymentsURL,
		Auth:      intentlog.Bearer(paymentsKey),
		Transport: client.Transport,
		Timeout:   client.Timeout,
		Contract:  payments.Contract,
	}}})
	if err != nil {
		return nil, err
	}
	go w.Run(ctx)
	return w, nil
}

func Example_keepKeys() {
	contract := provider.Stripe()
	contract.HTTP.Key = func(action string) string {
		if order, ok := strings.CutSuffix(action, "/charge"); ok {
			return "charge-" + order // the key that the previous release passed to the SDK
		}
		return action
	}

	fmt.Println(contract.Key("order-1729/charge"), contract.Check())
	// Output: charge-order-1729 <nil>
}

func cancelPayment(ctx context.Context, tx *sql.Tx, log store.Store, id string, charge intent.Intent) error {
	// This locks the row. The caller commits only if cancelPayment returns nil.
	err := tx.QueryRowContext(ctx, `UPDATE payments SET state = 'canceled'
		WHERE id = $1 AND state = 'ready' RETURNING id`, id).Scan(&id)
	if err != nil {
		return err
	}
	return cancelCharge(ctx, log, id, charge)
}

func cancelCharge(ctx context.Context, log store.Store, id string, charge intent.Intent) error {
	// Cancel works only on a recorded action, and a worker may be just about to record this one. So record
	// the action first, already expired, so that it can't be sent. Record does nothing if it is already recorded.
	charge.Expires = time.Unix(1, 0)
	_, err := recovery.Record(context.WithoutCancel(ctx), log, charge.WithAction(id, "charge"), payments, nil)
	_, isRecorded := errors.AsType[*recovery.RecordedError](err)
	if err != nil && !isRecorded && !errors.Is(err, intentlog.ErrNoEffect) {
		return err // After ErrMismatch, for example, Cancel could withdraw another tenant's payment.
	}
	return recovery.Cancel(ctx, log, id, "charge", intentlog.Cancellation{})
}

// cancelChargeByID can't tell whose charge it cancels, so IDs must be unique across all tenants.
func cancelChargeByID(ctx context.Context, log store.Store, id string) error {
	placeholder := intent.POST("payments", "/charges", struct{}{})
	if err := cancelCharge(ctx, log, id, placeholder); !errors.Is(err, intentlog.ErrMismatch) {
		return err
	}
	return recovery.Cancel(ctx, log, id, "charge", intentlog.Cancellation{}) // The real charge is recorded.
}

// cancelPaymentOnSQLite is for a log that shares your SQLite database, where an open transaction
// would block it.
func cancelPaymentOnSQLite(ctx context.Context, db *sql.DB, log store.Store, id string, charge intent.Intent) error {
	// Check the row first. Canceling can't be undone, so it would make a draft unpayable.
	err := db.QueryRowContext(ctx, "SELECT id FROM payments WHERE id = $1 AND state = 'ready'", id).Scan(&id)
	if err != nil {
		return err
	}

	if err := cancelCharge(ctx, log, id, charge); err != nil {
		return err
	}

	_, err = db.ExecContext(ctx, "UPDATE payments SET state = 'canceled' WHERE id = $1 AND state = 'ready'", id)
	return err
}

// collect enqueues the capture of a payment whose status is requires_capture. Calling it again is harmless.
// Nil doesn't mean that the order is paid: only its state shows that.
func collect(ctx context.Context, db *sql.DB, order, payment string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()

	err = tx.QueryRowContext(ctx, "INSERT INTO collected (id) VALUES ($1) ON CONFLICT (id) DO NOTHING RETURNING id", payment).Scan(&payment)
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	} else if err != nil {
		return err
	}

	name := "capture"
	err = tx.QueryRowContext(ctx, `UPDATE orders SET state = 'capturing', payment = $1
		WHERE id = $2 AND state = 'unpaid' RETURNING id`, payment, order).Scan(&order)
	if errors.Is(err, sql.ErrNoRows) {
		name = "cancel" // Another click has won, so release this reservation.
	} else if err != nil {
		return err
	}

	query, args, err := sqlitestore.Enqueue(payment, name, intent.POST("stripe", "/v1/payment_intents/"+payment+"/"+name, nil))
	if err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, query, args...); err != nil {
		return err
	}
	return tx.Commit()
}

func markOrder(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
	if o.Name != "capture" {
		return nil
	}
	state := "unpaid" // The customer can try another card.
	if o.State == store.OutcomeConfirmed {
		state = "paid"
	}
	_, err := tx.ExecContext(ctx, "UPDATE orders SET state = $1 WHERE payment = $2", state, o.Job)
	return err
}

func openShop(ctx context.Context, db *sql.DB, base string, transport http.RoundTripper) (*worker.Worker, error) {
	stripe := intentlog.Target{Contract: provider.Stripe(), Auth: intentlog.Bearer(paymentsKey)}
	log, err := sqlitestore.New(ctx, db, &sqlitestore.Options{OnOutcome: markOrder})
	if err != nil {
		return nil, err
	}

	stripe.Base = base
	stripe.Transport = transport
	w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"stripe": stripe}})
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	go w.Run(ctx)
	return w, nil
}
