// Command charge calls a payment service that has idempotency keys. It charges an order, and then
// keeps recovering until you interrupt it. Run it again, and it reports the same charge without repeating it.
//
// It needs a payment service, whose URL and API key it takes from PAYMENTS_URL and PAYMENTS_KEY. So adapt the
// paths and the contract to a service of yours. For a demo that brings its own, run ./examples/quickstart.
//
// The file to copy is main.go.
package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

var payments = intentlog.Target{
	Base: os.Getenv("PAYMENTS_URL"),
	Auth: intentlog.Bearer(os.Getenv("PAYMENTS_KEY")),
	Contract: receipt.Contract{
		KeyTTL:    24 * time.Hour,                          // how long it deduplicates by Idempotency-Key
		Reference: "id",                                    // the JSON field that identifies a charge
		HTTP:      receipt.HTTP{FinalStatuses: []int{402}}, // statuses that always mean "nothing happened"
		// A charge can exist and still have failed.
		ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "declined": receipt.ErrRejected}),
	},
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	log, err := sqlitestore.Open(ctx, "intents.db", nil)
	if err != nil {
		panic(err)
	}
	defer log.Close()

	slog.Info("charge", "error", chargeOrder(ctx, log, "order-1729"))
	keepRecovering(ctx, log) // Nothing else retries. In a server, run it in a goroutine, and wait for that at shutdown.
}

func chargeOrder(ctx context.Context, log store.Store, order string) error {
	in := intent.POST("payments", "/charges", map[string]int{"amount": 1799}).WithAction(order, "charge")
	_, err := recovery.Send(ctx, log, in, payments, nil) // Nil means that this call or an earlier one has charged it.
	return err
}

func keepRecovering(ctx context.Context, log store.Store) {
	for ctx.Err() == nil {
		if err := recoverOnce(ctx, log); err != nil && ctx.Err() == nil {
			slog.Error("recovery failed", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
		}
	}
}

func recoverOnce(ctx context.Context, log store.Store) error {
	lookup := receipt.LookupByKey("/charges/lookup?key={key}", http.StatusNotFound) // 404 means "no such charge"
	opts := &recovery.Options{Targets: intentlog.Targets{"payments": payments}}
	decisions, err := recovery.Recover(ctx, log, lookup, opts)
	if err != nil {
		return err
	}

	for _, d := range decisions {
		claim, err := d.Apply(ctx) // For Reconcile, this records the receipt, and err is nil.
		if claim != nil {          // Retry, with the same key and the same bytes
			_, err = claim.Send(context.WithoutCancel(ctx))
		}
		slog.Info("recovery", "decision", d, "error", err)

		held, ok := errors.AsType[*intentlog.HeldError](err) // HoldUnknown, or a retry that failed
		switch {
		case ok && !held.AutoResolves && claim == nil: // After a retry, the next lookup may still settle it.
			slog.Error("needs manual review", "hold", held.Hold)
		case ok && time.Since(held.Recorded) > time.Hour:
			slog.Error("stalled", "error", err) // Fix the cause, and leave the request to recovery.
		}
	}
	return nil
}
