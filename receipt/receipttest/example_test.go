package receipttest_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/receipttest"
)

// The contract says that this service keeps idempotency keys for a day, but the service ignores
// them. The probe finds that out by repeating requests and counting the tickets.
func ExampleProbe() {
	var tickets atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"id": %d}`, tickets.Add(1))
	}))
	defer service.Close()

	target := intentlog.Target{Base: service.URL, Contract: receipt.Contract{KeyTTL: 24 * time.Hour, Reference: "id"}}
	report, err := receipttest.Probe(context.Background(), target, &receipttest.Options{
		Effects: func(context.Context) (int, error) { return int(tickets.Load()), nil },
	})
	if err != nil {
		panic(err)
	}
	fmt.Print(report)
	// Output:
	// FAIL  repeated request: 2 effects after sending one request twice
	// FAIL  same key, different payload: 3 effects for one key: the different payload was processed as a new request; if the key is in the payload, see Options.Request
	// FAIL  concurrent requests: 9 effects after 8 concurrent requests
	// skip  delayed request: set Options.Delay
	// skip  lookup during a request: the contract has no Lookup
	// skip  lookup after a request: the contract has no Lookup
	// skip  lookup of an unknown key: the contract has no Lookup
	// skip  lookup without credentials: the contract has no Lookup
	// skip  crash during a request: set Options.Crash and Options.Effects
	// skip  key expiry: set Options.Expire
	// KeyTTL: not confirmed
	// Lookup: not confirmed
}
