// Command minimal is the README's program. It charges one order at a payment service that has
// idempotency keys, and then keeps recovering until you interrupt it.
//
// It takes the service's URL and API key from PAYMENTS_URL and PAYMENTS_KEY, and the absolute path
// of its log from INTENTLOG_LOG. For a demo that needs no setup, run ./examples/quickstart.
//
// The file to copy is main.go.
package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	payments := intentlog.Target{
		Base: os.Getenv("PAYMENTS_URL"),
		Auth: intentlog.Bearer(os.Getenv("PAYMENTS_KEY")),
		// The service promises to deduplicate by Idempotency-Key for a day. 402 is a decline.
		Contract: receipt.Contract{KeyTTL: 24 * time.Hour, HTTP: receipt.HTTP{FinalStatuses: []int{402}}},
	}

	// The Store. Give it an absolute path, such as /var/lib/shop/intents.db.
	log, err := sqlitestore.Open(ctx, os.Getenv("INTENTLOG_LOG"), nil)
	if err != nil {
		panic(err)
	}
	defer log.Close()

	// The Intent. Send records it and sends it once. Later calls return what the log knows.
	charge := intent.POST("payments", "/charges", map[string]int{"amount": 1799}).WithAction("order-1729", "charge")
	_, err = recovery.Send(ctx, log, charge, payments, nil)
	slog.Info("charge", "error", err)

	// Recovery. Nothing else retries. Run logs its errors, and returns after a signal, once its
	// retries have ended. If you start it in a goroutine, wait for it before you close the log.
	_ = recovery.Run(ctx, log, nil, &recovery.Options{
		Targets: intentlog.Targets{"payments": payments},
		Retry: func(ctx context.Context, claim *recovery.Claim) error {
			_, err := claim.Send(ctx) // the same way as the first request
			return err
		},
		Logger: slog.Default(),
	})
}
