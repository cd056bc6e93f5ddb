package provider_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// chargeCard charges a card under the given action name.
func chargeCard(ctx context.Context, w *worker.Worker, order, name, card string) error {
	params := url.Values{"amount": {"1799"}, "currency": {"eur"}, "confirm": {"true"}, "payment_method": {card}}
	_, err := w.Do(ctx, order, name, intent.POST("stripe", "/v1/payment_intents", params))
	return err
}

// withdrawPayment cancels a payment at Stripe if it is still pending, and returns the payment's
// outcome. Only ErrNoEffect means that it is safe to charge another card. It is safe to call again
// after a crash or an error.
func withdrawPayment(ctx context.Context, w *worker.Worker, order, name string) error {
	_, err := w.Receipt(ctx, order, name)
	pending, isPending := errors.AsType[*intentlog.PendingError](err)
	if !isPending || pending.Waiting != "" {
		return err
	}

	// The cancellation needs a job of its own. In the order's job, it would wait behind the very
	// payment that it is meant to end.
	payment := pending.Receipt.Reference
	job := "cancel-" + payment
	earlier, err := w.Actions(ctx, job)
	if err != nil {
		return err
	}

	// A refusal is recorded, so trying again needs a new name.
	attempt := len(earlier)
	if attempt == 0 || errors.Is(earlier[attempt-1].Err, intentlog.ErrNoEffect) {
		attempt++
	}
	canceled, err := w.Do(ctx, job, fmt.Sprint("cancel-", attempt), intent.POST("stripe", "/v1/payment_intents/"+payment+"/cancel", nil))
	switch {
	case errors.Is(err, intentlog.ErrNoEffect):
		// Stripe refused, usually because the payment is processing or has succeeded. That
		// error is about the cancellation and must not be returned as the payment's. A webhook or
		// Worker.Run will record the payment's result.
	case err != nil:
		return err
	default:
		// The response is the canceled PaymentIntent. Reporting it saves waiting for the next poll.
		if err := w.Report(ctx, order, name, canceled.Body); err != nil {
			return err
		}
	}

	_, err = w.Receipt(ctx, order, name)
	return err
}

// A customer is asked to pass 3-D Secure, leaves the page, and later returns with another card. The
// first payment could still be completed, so it has to be canceled before the second card is
// charged.
func ExampleStripe_abandonedPayment() {
	ctx := context.Background()
	stripe := httptest.NewServer(fakeStripe())
	defer stripe.Close()

	w, err := worker.Open(ctx, memstore.New(nil), &worker.Options{Targets: intentlog.Targets{
		"stripe": {Contract: provider.Stripe(), Base: stripe.URL, Auth: intentlog.Bearer("sk_test_1")},
	}})
	if err != nil {
		log.Fatal(err)
	}
	defer w.Close()

	// The customer of order-2 completes the first payment just before it is canceled.
	for _, order := range []string{"order-1", "order-2"} {
		fmt.Println("first card:", chargeCard(ctx, w, order, "charge", "pm_needs_authentication"))

		switch err := withdrawPayment(ctx, w, order, "charge"); {
		case errors.Is(err, intentlog.ErrNoEffect):
			fmt.Println("second card:", chargeCard(ctx, w, order, "charge-2", "pm_visa"))
		case err == nil:
			fmt.Println("already paid")
		default:
			fmt.Println("no second card yet:", err)
		}
	}
	// Output:
	// first card: action "order-1/charge" is pending
	// second card: <nil>
	// first card: action "order-2/charge" is pending
	// no second card yet: action "order-2/charge" is pending
}

// fakeStripe lets the first PaymentIntent be canceled, and treats all later ones as already paid.
func fakeStripe() http.Handler {
	const object = `{"object":"payment_intent","id":"pi_%d","status":%q}`
	created := 0

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Request-Id", "req_1")
		w.Header().Set("Content-Type", "application/json")

		switch r.URL.Path {
		case "/v1/payment_intents":
			created++
			status := "succeeded"
			if r.FormValue("payment_method") == "pm_needs_authentication" {
				status = "requires_action"
			}
			fmt.Fprintf(w, object, created, status)
		case "/v1/payment_intents/pi_1/cancel":
			fmt.Fprintf(w, object, 1, "canceled")
		default:
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, `{"error":{"code":"payment_intent_unexpected_state","payment_intent":{"status":"succeeded"}}}`)
		}
	})
}
