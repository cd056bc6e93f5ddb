// Command readme is the first program of the README, which is compiled and tested here.
package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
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
	Contract: receipt.Contract{ // Declare only what the service documents.
		KeyTTL:    24 * time.Hour,                          // how long it deduplicates by Idempotency-Key
		Reference: "id",                                    // the field that identifies a charge
		HTTP:      receipt.HTTP{FinalStatuses: []int{402}}, // statuses that always mean "nothing happened"
		// Without this, a declined charge that the lookup finds would count as paid.
		ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "declined": receipt.ErrRejected}),
	},
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	log, err := sqlitestore.Open(ctx, "intents.db", nil)
	if err != nil {
		panic(err)
	}
	defer log.Close()

	slog.Info("charge", "error", chargeOrder(ctx, log, "order-1729"))
	keepRecovering(ctx, log) // Nothing else retries. In a server, run it in a goroutine.
}

func chargeOrder(ctx context.Context, log store.Store, order string) error {
	in := intent.POST("payments", "/charges", map[string]int{"amount": 1799}).WithAction(order, "charge")
	claim, err := recovery.Record(ctx, log, in, payments, nil)
	if before, ok := errors.AsType[*recovery.RecordedError](err); ok {
		return before.Err // Already recorded. Err is nil if the charge took effect.
	}
	if err != nil {
		return err
	}
	_, err = claim.Send(ctx)
	return err
}

func keepRecovering(ctx context.Context, log store.Store) {
	lookup := receipt.LookupByKey("/charges/lookup?key={key}", http.StatusNotFound) // 404 means "no such charge"
	opts := &recovery.Options{Targets: intentlog.Targets{"payments": payments}}
	for ctx.Err() == nil {
		decisions, err := recovery.Recover(ctx, log, lookup, opts)
		if err != nil && ctx.Err() == nil {
			slog.Error("recovery failed", "error", err)
		}
		for _, d := range decisions {
			claim, err := d.Apply(ctx)
			if held, ok := errors.AsType[*intentlog.HeldError](err); ok && !held.AutoResolves {
				slog.Error("needs manual review", "hold", held.Hold) // Alert an operator. This repeats on every pass.
			}
			if claim != nil { // Retry, with the same key and bytes
				_, err = claim.Send(ctx)
			}
			slog.Info("recovery", "decision", d, "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
		}
	}
}
