// Command minimal is the README's program. It charges one order at a payment service that has
// idempotency keys, and makes one pass of recovery.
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
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

func main() {
	ctx := context.Background()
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

	// Recover. Run this at startup and then once a minute, because nothing else retries.
	decisions, err := recovery.Recover(ctx, log, nil, &recovery.Options{Targets: intentlog.Targets{"payments": payments}})
	if err != nil {
		panic(err)
	}
	for _, d := range decisions {
		claim, err := d.Apply(ctx)
		if claim != nil { // A retry is safe.
			_, err = claim.Send(ctx)
		}
		slog.Info("recovery", "decision", d, "error", err)
	}
}
