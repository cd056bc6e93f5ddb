package intenttest_test

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"testing"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// buy is the program under test.
func buy(ctx context.Context, w *worker.Worker, order string) error {
	_, err := w.Do(ctx, order, "charge", intent.POST("payments", "/v1/charges", url.Values{"amount": {"1799"}}))
	return err
}

func TestBuy(t *testing.T) {
	for name, faults := range map[string][]intenttest.Fault{
		"success":             nil,
		"response_lost":       {intenttest.LoseResponse},
		"request_lost":        {intenttest.LoseRequest},
		"gateway_page":        {intenttest.LoseRequest, intenttest.Respond(http.StatusOK, "<html>Please log in</html>")},
		"service_unavailable": {intenttest.Respond(http.StatusServiceUnavailable, ""), intenttest.LoseRequest},
	} {
		t.Run(name, func(t *testing.T) {
			pay := intenttest.NewService(t, provider.Stripe())
			w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"payments": pay.Target()}})
			pay.Next(faults...)
			err := buy(t.Context(), w, "order-1729")
			if n := len(pay.Effects()); err != nil || n != 1 {
				t.Errorf("%d charges, want 1; error: %v", n, err)
			}
		})
	}
}

func TestBuyPending(t *testing.T) {
	pay := intenttest.NewService(t, provider.Stripe())
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"payments": pay.Target()}})
	pay.Next(intenttest.Pending) // the bank needs days
	if err := buy(t.Context(), w, "order-1729"); !errors.Is(err, receipt.ErrPending) {
		t.Fatalf("error is %v, want pending", err)
	}
	webhook := pay.Settle(false)
	if err := w.Report(t.Context(), "order-1729", "charge", webhook); err != nil {
		t.Fatal(err)
	}
	err := buy(t.Context(), w, "order-1729")
	if n := len(pay.Effects()); !errors.Is(err, intentlog.ErrNoEffect) || n != 0 {
		t.Errorf("%d charges, want none; error: %v", n, err)
	}
}
