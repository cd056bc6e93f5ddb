package provider_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// savedCardPayment returns the parameters for charging a customer's saved card. The metadata shows
// which action a webhook is about.
func savedCardPayment(order, name string) url.Values {
	return url.Values{
		"amount": {"1799"}, "currency": {"eur"}, "confirm": {"true"}, "customer": {"cus_1"}, "payment_method": {"pm_1"},
		"metadata[action]": {order + "/" + name},
		// Stripe's older API versions call this payment_method_types.
		"allowed_payment_method_types[]": {"card"},
	}
}

// chargeSavedCard charges a card while its holder is away.
func chargeSavedCard(ctx context.Context, w *worker.Worker, order string) error {
	params := savedCardPayment(order, "charge")
	params.Set("off_session", "true")
	_, err := w.Do(ctx, order, "charge", intent.POST("stripe", "/v1/payment_intents", params))
	return err
}

// needsAuthentication reports whether a payment was declined because the bank wants the customer to
// authenticate.
func needsAuthentication(err error) bool {
	rejected, isRejected := errors.AsType[*intentlog.RejectedError](err)
	if !isRejected {
		return false
	}

	var body struct {
		Error struct {
			Code        string `json:"code"`
			DeclineCode string `json:"decline_code"`
		}
	}
	_ = json.Unmarshal(rejected.Response.Body, &body) // Other rejections have no such body.
	return body.Error.Code == "authentication_required" || body.Error.DeclineCode == "authentication_required"
}

// chargeWithCustomer starts a new payment once the customer is back. If they have to authenticate,
// it returns the client secret for Stripe.js together with the PendingError.
//
// It makes only one attempt, so that reloading the page can't restart a payment that was withdrawn.
// Once charge-2 is declined or withdrawn, it always returns ErrNoEffect, even after another action
// has paid for the order, so continue with charge-3 instead.
func chargeWithCustomer(ctx context.Context, w *worker.Worker, order string) (clientSecret string, err error) {
	// Only a rejection makes a second payment safe.
	if _, err := w.Receipt(ctx, order, "charge"); !errors.Is(err, intentlog.ErrNoEffect) {
		return "", err
	}

	params := savedCardPayment(order, "charge-2")
	_, err = w.Do(ctx, order, "charge-2", intent.POST("stripe", "/v1/payment_intents", params))
	pending, isPending := errors.AsType[*intentlog.PendingError](err)
	if !isPending || pending.Waiting != "" {
		return "", err
	}

	var payment struct {
		ClientSecret string `json:"client_secret"`
	}
	if err := json.Unmarshal(pending.Receipt.Body, &payment); err != nil {
		return "", err
	}
	return payment.ClientSecret, pending
}

// A saved card is declined with authentication_required, and the customer completes the payment
// later. That is a new action with a new PaymentIntent. Completing the declined one would
// contradict its rejection, and need manual review.
func ExampleStripe_authenticationRequired() {
	ctx := context.Background()
	stripe := httptest.NewServer(http.HandlerFunc(demandAuthentication))
	defer stripe.Close()

	w, err := worker.Open(ctx, memstore.New(nil), &worker.Options{Targets: intentlog.Targets{
		"stripe": {Contract: provider.Stripe(), Base: stripe.URL, Auth: intentlog.Bearer("sk_test_1")},
	}})
	if err != nil {
		log.Fatal(err)
	}
	defer w.Close()

	if err := chargeSavedCard(ctx, w, "eu/order-1"); needsAuthentication(err) {
		fmt.Println("asking the customer to come back")
	}

	// The customer opens the payment page, and reloads it.
	for range 2 {
		fmt.Println(chargeWithCustomer(ctx, w, "eu/order-1"))
	}

	// They authenticate, and Stripe sends payment_intent.succeeded.
	object := []byte(`{"object":"payment_intent","id":"pi_2","status":"succeeded","metadata":{"action":"eu/order-1/charge-2"}}`)
	var payment struct{ Metadata struct{ Action string } }
	if err := json.Unmarshal(object, &payment); err != nil {
		log.Fatal(err)
	}

	// Split at the last slash, because a job ID may contain slashes and an action's name may not.
	order, name := path.Split(payment.Metadata.Action)
	if err := w.Report(ctx, strings.TrimSuffix(order, "/"), name, object); err != nil {
		log.Fatal(err)
	}

	_, err = chargeWithCustomer(ctx, w, "eu/order-1")
	fmt.Println("paid:", err == nil)
	holds, err := w.Holds(ctx)
	fmt.Println("holds:", len(holds), err)
	// Output:
	// asking the customer to come back
	// pi_2_secret_1 action "eu/order-1/charge-2" is pending
	// pi_2_secret_1 action "eu/order-1/charge-2" is pending
	// paid: true
	// holds: 0 <nil>
}

// demandAuthentication responds as Stripe does for a card that always requires authentication.
func demandAuthentication(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Request-Id", "req_1")
	w.Header().Set("Content-Type", "application/json")

	if r.FormValue("off_session") == "true" {
		w.WriteHeader(http.StatusPaymentRequired)
		fmt.Fprint(w, `{"error":{"type":"card_error","code":"authentication_required","payment_intent":{"id":"pi_1"}}}`)
		return
	}
	fmt.Fprint(w, `{"object":"payment_intent","id":"pi_2","status":"requires_action","client_secret":"pi_2_secret_1"}`)
}
