package receipt_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// This service remembers idempotency keys for a day, but only for charges and refunds. Its
// responses carry a request ID, which distinguishes them from a gateway's.
func ExampleContract() {
	contract := receipt.Contract{
		Endpoints: []receipt.Endpoint{{Patterns: []string{"POST /charges", "POST /charges/{id}/refunds"}, KeyTTL: 24 * time.Hour}},
		Reference: "id",
		HTTP: receipt.HTTP{
			Base:          "https://pay.example",
			FromService:   func(resp receipt.Response) bool { return resp.Header.Get("Pay-Request-Id") != "" },
			FinalStatuses: []int{400, 402},
		},
	}
	fmt.Println(contract.EndpointOf(intent.POST("pay", "/charges/ch_1/refunds", nil)).KeyTTL)
	fmt.Println(contract.EndpointOf(intent.POST("pay", "/customers", nil)).KeyTTL)
	// Output:
	// 24h0m0s
	// 0s
}

// This bank accepts a payout at once, and pays it later. One ParseObject function interprets the
// payout wherever it comes from: the response, the lookup or a webhook.
func ExampleByField() {
	contract := receipt.Contract{
		Reference: "id",
		ParseObject: receipt.ByField("state", map[string]error{
			"processing": receipt.ErrPending,
			"paid":       nil,
			"bounced":    receipt.ErrRejected,
		}),
		Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if r.Pending == nil || r.Pending.Reference == "" {
				return nil, receipt.ReasonNoLookup // the bank finds a payout only by its own ID
			}
			resp, err := r.Get(ctx, "/payouts/"+url.PathEscape(r.Pending.Reference))
			if err != nil {
				return nil, err
			}

			var found struct{ ID string }
			if err := json.Unmarshal(resp.Body, &found); err != nil || found.ID != r.Pending.Reference {
				return nil, fmt.Errorf("%w: not this request's payout", receipt.ReasonUnexpectedResponse)
			}
			return &receipt.Receipt{Response: resp}, nil
		},
	}
	r, err := contract.Judge(receipt.Request{}, receipt.Response{StatusCode: 202, Body: []byte(`{"id":"po_1","state":"processing"}`)})
	fmt.Println(r.Reference, errors.Is(err, receipt.ErrPending))
	// Output: po_1 true
}

// Judge reports what a response proves, which is a quick way to test a contract.
func ExampleContract_Judge() {
	contract := receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}}
	for _, status := range []int{201, 402, 429, 503} {
		switch _, err := contract.Judge(receipt.Request{}, receipt.Response{StatusCode: status}); {
		case err == nil:
			fmt.Println(status, "took effect")
		case errors.Is(err, receipt.ErrRejected):
			fmt.Println(status, "was rejected")
		case errors.Is(err, receipt.ErrUnprocessed):
			fmt.Println(status, "may be sent again")
		default:
			fmt.Println(status, "proves nothing")
		}
	}
	// Output:
	// 201 took effect
	// 402 was rejected
	// 429 may be sent again
	// 503 proves nothing
}

// This bank has no idempotency keys, but it books a payout within ten minutes or not at all, and it
// can list the payouts that it has booked. A lost request can therefore be sent again if it still
// isn't listed after ten minutes.
func ExampleContract_settlesWithin() {
	contract := receipt.Contract{
		SettlesWithin: 10 * time.Minute,
		Lookup:        findPayout,
		HTTP:          receipt.HTTP{KeyHeader: "Payout-Reference"},
	}
	fmt.Println(contract.Check())
	// Output: <nil>
}

// findPayout lists the payouts that have a request's key as their reference. This bank says "not
// found" with an empty list, so a 404 proves nothing.
func findPayout(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	resp, err := r.Get(ctx, "/payouts?reference="+url.QueryEscape(r.Key))
	if err != nil {
		return nil, err
	}

	type payout struct {
		ID, Reference string
		Amount        int
	}
	var sent payout
	var found []payout
	if err := errors.Join(json.Unmarshal(r.Intent.Payload, &sent), json.Unmarshal(resp.Body, &found)); err != nil {
		return nil, fmt.Errorf("%w: %w", receipt.ReasonUnexpectedResponse, err)
	}

	switch {
	case found == nil:
		return nil, fmt.Errorf("%w: no list of payouts", receipt.ReasonUnexpectedResponse)
	case len(found) == 0:
		return nil, receipt.ErrAbsent
	case len(found) > 1 || found[0].Reference != r.Key || found[0].Amount != sent.Amount:
		return nil, fmt.Errorf("%w: several payouts, or another request's", receipt.ReasonUnexpectedResponse)
	}
	return &receipt.Receipt{Reference: found[0].ID}, nil
}

// Check finds inconsistent contracts. Open calls it for all targets.
func ExampleContract_Check() {
	c := receipt.Contract{KeyTTL: 24 * time.Hour}
	fmt.Println(c.Check())
	c.HTTP.Key = func(action string) string { return strings.ReplaceAll(action, "/", "-") }
	fmt.Println(c.Check())
	// Output:
	// <nil>
	// HTTP.Key returns the same key for actions "a/b/c" and "a-b/c"; if you store your keys, leave it nil and put each key in its intent's header or body; if you have never sent any, use receipt.UUIDKey, and take any key in the body from Contract.Key
}

// Pass the results of Worker.Do to As.
func ExampleAs() {
	do := func() (*receipt.Receipt, error) { // like Worker.Do
		return &receipt.Receipt{StatusCode: 201, Body: []byte(`{"id":"ch_1","amount":1799}`)}, nil
	}
	charge, err := receipt.As[struct {
		ID     string
		Amount int
	}](do())
	fmt.Println(charge.ID, charge.Amount, err)
	// Output: ch_1 1799 <nil>
}

// Use UUIDKey for a service that requires UUIDs, or short keys. Contract.Key returns the key of an
// action, for a service that takes it in the body.
func ExampleUUIDKey() {
	contract := receipt.Contract{HTTP: receipt.HTTP{Key: receipt.UUIDKey(nil)}}
	fmt.Println(contract.Key("order-1729/charge"))
	// Output: c9deed18-aada-4e00-b4ba-15ce8d87f68b
}
