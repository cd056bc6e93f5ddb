// Command charge calls a payment service that has idempotency keys. It charges an order, and then
// keeps recovering until you interrupt it. Run it again, and it reports the same charge without
// repeating it.
//
// It needs a payment service, whose URL and API key it takes from PAYMENTS_URL and PAYMENTS_KEY. So
// adapt the paths and the contract to a service of yours. Set INTENTLOG_LOG to the absolute path of
// the log's file. For a demo that needs no setup, run ./examples/quickstart.
//
// The file to copy is main.go.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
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

// lookup asks the service for a request's charge. Only the service's own error code counts as "not
// found", and the charge must belong to this request.
//
// With idempotency keys, a nil lookup is enough for retries. This one avoids a review if a decline
// is lost, or if a response is lost and the key then expires. But a copy that doesn't recognize
// your service's "not found" never retries a lost request, so check yours with package receipttest.
func lookup(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	resp, err := r.Get(ctx, "/charges/lookup?key="+url.QueryEscape(r.Key))
	if resp.StatusCode == http.StatusNotFound && bytes.Contains(resp.Body, []byte(`"no_such_charge"`)) {
		return nil, receipt.ErrAbsent // Any other 404 may be a gateway's, or mean a wrong path.
	}
	if err != nil {
		return nil, err
	}

	var sent, found struct {
		Key    string
		Amount int
	}
	if err := errors.Join(json.Unmarshal(r.Intent.Payload, &sent), json.Unmarshal(resp.Body, &found)); err != nil {
		return nil, fmt.Errorf("%w: %w", receipt.ReasonUnexpectedResponse, err)
	}
	if found.Key != r.Key || found.Amount != sent.Amount {
		return nil, fmt.Errorf("%w: not this request's charge", receipt.ReasonUnexpectedResponse)
	}
	return &receipt.Receipt{Response: resp}, nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	log, err := sqlitestore.Open(ctx, os.Getenv("INTENTLOG_LOG"), nil) // such as /var/lib/shop/intents.db
	if err != nil {
		panic(err)
	}
	defer log.Close()

	slog.Info("charge", "error", chargeOrder(ctx, log, "order-1729"))
	_ = keepRecovering(ctx, log) // In a server, run it in a goroutine, and wait for that at shutdown.
}

func chargeOrder(ctx context.Context, log store.Store, order string) error {
	in := intent.POST("payments", "/charges", map[string]int{"amount": 1799}).WithAction(order, "charge")
	_, err := recovery.Send(ctx, log, in, payments, nil) // Nil means that this call or an earlier one has charged it.
	return err
}

// keepRecovering continues the charges that have no outcome yet, until ctx ends. Nothing else
// retries.
func keepRecovering(ctx context.Context, log store.Store) error {
	return recovery.Run(ctx, log, lookup, &recovery.Options{
		Targets: intentlog.Targets{"payments": payments},
		Retry: func(ctx context.Context, claim *recovery.Claim) error {
			_, err := claim.Send(ctx) // the same way as the first request
			return err
		},
		Logger: slog.Default(), // Route its errors, such as "needs manual review" and "stalled", to a person.
	})
}
