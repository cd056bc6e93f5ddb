package provider_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// cancelingStripe demands authentication for every card but pm_visa, and cancels a payment unless
// it is processing.
type cancelingStripe struct {
	processing              atomic.Bool
	payments, cancellations atomic.Int32 // numbers of requests
}

func (s *cancelingStripe) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Request-Id", "req_1")
	if r.URL.Path == "/v1/payment_intents" {
		s.payments.Add(1)
		if r.FormValue("payment_method") == "pm_visa" {
			fmt.Fprint(w, `{"object":"payment_intent","id":"pi_3","status":"succeeded"}`)
		} else {
			demandAuthentication(w, r)
		}
		return
	}

	s.cancellations.Add(1)
	if s.processing.Load() {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"error":{"code":"payment_intent_unexpected_state","payment_intent":{"status":"processing"}}}`)
		return
	}
	fmt.Fprint(w, `{"object":"payment_intent","id":"pi_2","status":"canceled"}`)
}

func openCancelingStripe(t *testing.T) (*cancelingStripe, *worker.Worker) {
	stripe := new(cancelingStripe)
	server := httptest.NewServer(stripe)
	t.Cleanup(server.Close)

	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{
		"stripe": {Contract: provider.Stripe(), Base: server.URL, Auth: intentlog.Bearer("sk_test_1")},
	}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = w.Close() })
	return stripe, w
}

// Stripe refuses to cancel a payment while it is processing, but allows it once that has failed.
func TestWithdrawAfterRefusal(t *testing.T) {
	ctx := t.Context()
	stripe, w := openCancelingStripe(t)
	require.ErrorIs(t, chargeCard(ctx, w, "order-1", "charge", "pm_1"), receipt.ErrPending)

	stripe.processing.Store(true)
	for range 2 {
		require.ErrorIs(t, withdrawPayment(ctx, w, "order-1", "charge"), receipt.ErrPending)
	}

	stripe.processing.Store(false)
	for range 2 {
		require.ErrorIs(t, withdrawPayment(ctx, w, "order-1", "charge"), intentlog.ErrNoEffect)
	}
	require.EqualValues(t, 3, stripe.cancellations.Load())
}

// Reloading the old page must not charge the saved card after another card has paid for the order.
func TestChargeWithCustomerAfterWithdrawal(t *testing.T) {
	ctx := t.Context()
	stripe, w := openCancelingStripe(t)
	require.ErrorIs(t, chargeSavedCard(ctx, w, "order-1"), intentlog.ErrNoEffect)
	_, err := chargeWithCustomer(ctx, w, "order-1")
	require.ErrorIs(t, err, receipt.ErrPending)
	require.ErrorIs(t, withdrawPayment(ctx, w, "order-1", "charge-2"), intentlog.ErrNoEffect)
	require.NoError(t, chargeCard(ctx, w, "order-1", "charge-3", "pm_visa"))

	_, err = chargeWithCustomer(ctx, w, "order-1")
	require.ErrorIs(t, err, intentlog.ErrNoEffect)
	require.EqualValues(t, 3, stripe.payments.Load())
}

// A malformed name must not pass for a canceled payment.
func TestWithdrawInvalidName(t *testing.T) {
	_, w := openCancelingStripe(t)
	for order, name := range map[string]string{"#1001": "charge", "eu": "order-1/charge"} {
		err := withdrawPayment(t.Context(), w, order, name)
		require.ErrorIs(t, err, intent.ErrInvalid)
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
	}
}
