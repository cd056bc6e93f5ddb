package main

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	stripe "github.com/stripe/stripe-go/v85"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store/memstore"
)

// provided is a fake of the provider's API.
type provided func(*http.Request) string

func (f provided) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(f(r))), Request: r}, nil
}

// charge is what the README shows of an SDK.
func charge(ctx context.Context, w *intentlog.Worker, key string) (pi *stripe.PaymentIntent, err error) {
	params := &stripe.PaymentIntentCreateParams{Amount: stripe.Int64(1799), Currency: stripe.String("eur")}
	sc := stripe.NewClient(key, stripe.WithBackends(stripe.NewBackends(w.Client())))
	err = w.Call(ctx, "order-1729", "charge", func(ctx context.Context) (err error) {
		pi, err = sc.V1PaymentIntents.Create(ctx, params)
		return err
	})
	return pi, err
}

func TestReadme(t *testing.T) {
	const key = "sk_test"
	targets := intentlog.Targets{"stripe": {Contract: provider.Stripe(), Auth: intentlog.Bearer(key)}}
	var keys []string
	target := targets["stripe"]
	target.Transport = provided(func(r *http.Request) string {
		keys = append(keys, r.Header.Get("Idempotency-Key"))
		return `{"id":"pi_1","object":"payment_intent"}`
	})
	targets["stripe"] = target
	w, err := intentlog.Open(t.Context(), memstore.New(), &intentlog.Options{Targets: targets})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	for range 2 { // the second response is the log's
		if pi, err := charge(t.Context(), w, key); err != nil || pi.ID != "pi_1" {
			t.Fatal(pi, err)
		}
	}
	if len(keys) != 1 || keys[0] != "order-1729/charge" {
		t.Fatal(keys)
	}
}
