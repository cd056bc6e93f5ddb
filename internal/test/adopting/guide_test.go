package adopting

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// This file contains the code in docs/adopting.md.

const paymentsKey = "sk_test"

type Order struct {
	ID     string `json:"id"`
	Amount int    `json:"amount"`
}

func chargeBefore(ctx context.Context, client *http.Client, paymentsURL string, order Order) error {
	body, err := json.Marshal(order)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, "POST", paymentsURL+"/charges", bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+paymentsKey)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Idempotency-Key", "charge-"+order.ID)
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("charge: %s", resp.Status)
	}
	return nil
}

func chargeAfter(ctx context.Context, w *intentlog.Worker, order Order) error {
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

func openWorker(ctx context.Context, log store.Store, client *http.Client, paymentsURL string) (*intentlog.Worker, error) {
	w, err := intentlog.Open(ctx, log, &intentlog.Options{Targets: intentlog.Targets{"payments": {
		Base:      paymentsURL,
		Auth:      intentlog.Bearer(paymentsKey),
		Transport: client.Transport,
		Timeout:   client.Timeout,
		Contract:  receipt.Contract{KeyTTL: 24 * time.Hour},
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

func checkout(ctx context.Context, w *intentlog.Worker, order Order, card string) error {
	attempts, err := w.Actions(ctx, order.ID) // This job has only the order's charges.
	if err != nil {
		return err
	}
	n := len(attempts)
	if n == 0 || errors.Is(attempts[n-1].Err, intentlog.ErrNoEffect) {
		n++ // Start a new attempt. Otherwise this click gets the last one's outcome.
	}
	name := fmt.Sprint("charge-", n)

	charge := intent.POST("stripe", "/v1/payment_intents", url.Values{
		"amount": {fmt.Sprint(order.Amount)}, "currency": {"eur"},
		"confirm": {"true"}, "payment_method": {card}, "payment_method_types[]": {"card"},
		"metadata[action]": {order.ID + "/" + name}, // lets Run find the charge after a crash
	})
	charge.Expires = time.Now().Add(2 * time.Second) // A request in flight may take longer.
	_, err = w.Do(ctx, order.ID, name, charge)

	// Don't answer the customer while Run may still send the charge.
	var held *intentlog.HeldError
	for errors.As(err, &held) && held.AutoResolves && time.Since(charge.Expires) < 10*time.Second {
		time.Sleep(100 * time.Millisecond)
		_, err = w.Receipt(ctx, order.ID, name)
	}
	if ctx.Err() != nil { // The customer has left. Cancel fails if Stripe may have the request.
		_ = w.Cancel(context.WithoutCancel(ctx), order.ID, name, intentlog.Cancellation{})
	}
	return err
}

// sameCharge ignores the payment method, which is new with each click.
func sameCharge(saved, now intent.Intent) bool {
	a, _ := url.ParseQuery(string(saved.Payload))
	b, _ := url.ParseQuery(string(now.Payload))
	a.Del("payment_method")
	b.Del("payment_method")
	return saved.Path == now.Path && a.Encode() == b.Encode()
}

// markPaid runs even if the customer has left, or the process has restarted.
func markPaid(ctx context.Context, tx *sql.Tx, o store.Outcome) error {
	if o.State != store.OutcomeConfirmed || !strings.HasPrefix(o.Name, "charge-") {
		return nil
	}
	_, err := tx.ExecContext(ctx, "UPDATE orders SET paid = true WHERE id = ?", o.Job)
	return err
}

func openShop(ctx context.Context, db *sql.DB, base string, transport http.RoundTripper) (*intentlog.Worker, error) {
	stripe := intentlog.Target{
		Contract: provider.Stripe(), Auth: intentlog.Bearer(paymentsKey),
		Equivalent: sameCharge, Timeout: 30 * time.Second,
	}
	log, err := sqlitestore.New(ctx, db, &sqlitestore.Options{OnOutcome: markPaid})
	if err != nil {
		return nil, err
	}

	stripe.Base = base
	stripe.Transport = transport
	w, err := intentlog.Open(ctx, log, &intentlog.Options{Targets: intentlog.Targets{"stripe": stripe}})
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	go w.Run(ctx)
	return w, nil
}
