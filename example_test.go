package intentlog_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

// The response to a charge is lost. Recover asks the service, and finds that the card was charged.
func Example() {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			panic(http.ErrAbortHandler) // The connection breaks after the charge.
		}
		fmt.Fprint(w, `{"id":"ch_1","status":"paid","key":"order-1729/charge","amount":1799}`)
	}))
	defer server.Close()

	payments := intentlog.Target{Base: server.URL, Contract: receipt.Contract{
		KeyTTL:      24 * time.Hour,
		Reference:   "id",
		ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "declined": receipt.ErrRejected}),
	}}

	// An Intent describes the request, and a Store records it before it is sent.
	ctx := context.Background()
	in := intent.POST("payments", "/charges", map[string]int{"amount": 1799}).WithAction("order-1729", "charge")
	log := memstore.New(nil) // Use sqlitestore.Open for a log that survives a crash.
	_, err := recovery.Send(ctx, log, in, payments, nil)
	if held, ok := errors.AsType[*intentlog.HeldError](err); ok {
		fmt.Println("held:", held.Reason)
	}

	// Recover decides what to do. In a program, recovery.Run does the following once a minute.
	targets := intentlog.Targets{"payments": payments}
	// lookup is your ReceiptLookup. It returns a receipt, receipt.ErrAbsent, or why it can't tell.
	decisions, err := recovery.Recover(ctx, log, lookup, &recovery.Options{Targets: targets})
	if err != nil {
		panic(err)
	}
	for _, d := range decisions {
		claim, err := d.Apply(ctx) // Reconcile records the receipt, and HoldUnknown the hold.
		if claim != nil {          // Retry returns the permission to send once more.
			_, err = claim.Send(context.WithoutCancel(ctx))
		}
		fmt.Println(d, err) // Nil means that the card was charged.
	}
	// Output:
	// held: transport
	// order-1729/charge: Reconcile <nil>
}

// lookup asks the service for a request's charge. Only the service's own error code counts as "not
// found", and the charge must belong to this request.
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
