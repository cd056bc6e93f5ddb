package intenttest_test

import (
	"net/url"
	"testing"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// t stands for the argument of a test function, which an example doesn't have.
var t *testing.T

// This is the body of a test, and t is its *testing.T. The card is charged, but the program crashes
// before it finds out. After a restart, it must not charge the card again.
func Example() {
	pay := intenttest.NewService(t, provider.Stripe())
	targets := intentlog.Targets{"payments": pay.Target()}
	w := intenttest.Open(t, &worker.Options{Targets: targets})

	// Call your own program here.
	buy := func() error {
		charge := intent.POST("payments", "/v1/charges", url.Values{"amount": {"1799"}})
		_, err := w.Do(t.Context(), "order-1729", "charge", charge)
		return err
	}

	pay.Next(intenttest.Crash)
	if err := buy(); err == nil {
		t.Fatal("a dead process reports that the card was charged")
	}

	w = intenttest.Reopen(t, w, targets)
	err := buy() // the queue redelivers the order
	if n := len(pay.Effects()); err != nil || n != 1 {
		t.Errorf("%d charges, want 1; error: %v", n, err)
	}
}

func TestExample(test *testing.T) {
	t = test
	Example()
}
