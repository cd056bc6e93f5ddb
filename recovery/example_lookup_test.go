package recovery_test

import (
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

// A lookup reports an absence only if the service itself says so. It passes on the key and the digest
// that the service has stored, and Recover compares them with the action's.
func ExampleReceiptLookup() {
	lookup := func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		resp, err := r.Get(ctx, "/charges/lookup?key="+url.QueryEscape(r.Key))
		var found struct{ ID, Key, SHA256, Error string }
		_ = json.Unmarshal(resp.Body, &found) // Any other body leaves the fields empty.

		switch {
		case resp.StatusCode == http.StatusNotFound && found.Error == "no_such_charge":
			return nil, receipt.ErrAbsent
		case err != nil:
			return nil, err
		case found.Key == "" || found.SHA256 == "": // An empty field wouldn't be compared.
			return nil, errors.New("the response is not a charge")
		}
		return &receipt.Receipt{Reference: found.ID, Key: found.Key, Digest: found.SHA256, Response: resp}, nil
	}

	contract := receipt.Contract{
		KeyTTL:      24 * time.Hour,
		Reference:   "id",
		ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "declined": receipt.ErrRejected}),
	}

	// A process has recorded a charge, and crashed.
	ctx := context.Background()
	log := memstore.New(nil)
	in := intent.POST("payments", "/charges", 1799).WithAction("order-1729", "charge")
	if _, err := recovery.Record(ctx, log, in, intentlog.Target{Contract: contract}, nil); err != nil {
		panic(err)
	}

	ask := func(name string, status int, body string) {
		service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprint(w, body)
		}))
		defer service.Close()

		targets := intentlog.Targets{"payments": {Base: service.URL, Contract: contract}}
		decisions, err := recovery.Recover(ctx, log, lookup, &recovery.Options{Targets: targets, Alone: true})
		if err != nil {
			panic(err)
		}
		fmt.Println(name, decisions[0].Kind)
	}

	const object = `{"id":"ch_1","status":%q,"key":"order-1729/charge","sha256":%q}`
	ask("absent:", 404, `{"error":"no_such_charge"}`)
	ask("a gateway's 404:", 404, "<h1>Not Found</h1>")
	ask("another payload:", 200, fmt.Sprintf(object, "paid", intent.Digest([]byte("2500"))))
	ask("the right charge:", 200, fmt.Sprintf(object, "paid", intent.Digest(in.Payload)))
	ask("a declined charge:", 200, fmt.Sprintf(object, "declined", intent.Digest(in.Payload)))
	// Output:
	// absent: Retry
	// a gateway's 404: HoldUnknown
	// another payload: HoldUnknown
	// the right charge: Reconcile
	// a declined charge: Rejected
}
