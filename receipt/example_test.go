package receipt_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// A lookup has three kinds of results: a receipt, ErrAbsent, and any other error if the outcome
// is unknown.
func ExampleLookup() {
	payouts := map[string]string{"order-1729/payout": "po_1"} // the bank's records
	var lookup receipt.Lookup = func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		if payouts == nil {
			return nil, errors.New("the bank does not respond")
		}
		if id, ok := payouts[r.Key]; ok {
			return &receipt.Receipt{Reference: id, Key: r.Key}, nil
		}
		return nil, receipt.ErrAbsent // a request in flight may still change that
	}
	r, _ := lookup(context.Background(), receipt.Request{Key: "order-1729/payout"})
	fmt.Println(r.Reference)
	_, err := lookup(context.Background(), receipt.Request{Key: "order-1730/payout"})
	fmt.Println(errors.Is(err, receipt.ErrAbsent))
	payouts = nil
	_, err = lookup(context.Background(), receipt.Request{Key: "order-1730/payout"})
	fmt.Println(errors.Is(err, receipt.ErrAbsent))
	// Output:
	// po_1
	// true
	// false
}

// A bank has no idempotency keys. It books a payout within ten minutes or never, and lists the
// payouts that it has booked. A worker repeats a lost request once it is ten minutes old and
// still not listed.
func ExampleContract_settlesWithin() {
	contract := receipt.Contract{
		SettlesWithin: 10 * time.Minute,
		Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			resp, err := r.Get(ctx, "/payouts?reference="+url.QueryEscape(r.Key))
			if err != nil {
				return nil, err
			}
			var payouts []struct{ ID string }
			if err := json.Unmarshal(resp.Body, &payouts); err != nil {
				return nil, err
			}
			if len(payouts) == 0 {
				return nil, receipt.ErrAbsent
			}
			return &receipt.Receipt{Reference: payouts[0].ID}, nil
		},
		HTTP: receipt.HTTP{KeyHeader: "Payout-Reference"},
	}
	fmt.Println(contract.Check())
	// Output: <nil>
}

// Check finds inconsistent contracts. Open calls it for all targets.
func ExampleContract_Check() {
	c := receipt.Contract{KeyTTL: 24 * time.Hour}
	fmt.Println(c.Check())
	c.HTTP.Key = func(action string) string { return strings.ReplaceAll(action, "/", "-") }
	fmt.Println(c.Check())
	// Output:
	// <nil>
	// HTTP.Key returns the same key for actions "a-b/c" and "a/b-c": use HashKey
}

// Pass the results of Worker.Do to As.
func ExampleAs() {
	do := func() (*receipt.Receipt, error) { // like Worker.Do
		return &receipt.Receipt{Response: receipt.Response{Code: 201, Body: []byte(`{"id":"ch_1","amount":1799}`)}}, nil
	}
	charge, err := receipt.As[struct {
		ID     string
		Amount int
	}](do())
	fmt.Println(charge.ID, charge.Amount, err)
	// Output: ch_1 1799 <nil>
}

// Use HashKey for a service whose callers share one key space, so that others can't guess the
// keys.
func ExampleHashKey() {
	key := receipt.HashKey([]byte("at least 16 random bytes"))
	first, again := key("order-1729/charge"), key("order-1729/charge")
	fmt.Println(first == again, len(first))
	// Output:
	// true 68
}
