package recovery_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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

// payments describes the service. The examples start a fake one, and set its Base.
var payments = intentlog.Target{Auth: intentlog.Bearer("secret"), Contract: contract}

func startPayments() (stop func()) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /charges/lookup", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error":"no_such_charge"}`, http.StatusNotFound)
	})
	mux.HandleFunc("POST /charges", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Println("received", r.Header.Get("Idempotency-Key"), string(body))
		fmt.Fprint(w, `{"id":"ch_1","status":"paid"}`)
	})
	server := httptest.NewServer(mux)
	payments.Base = server.URL
	return server.Close
}

var contract = receipt.Contract{
	KeyTTL:    24 * time.Hour,
	Reference: "id",                                    // the field that identifies a charge
	HTTP:      receipt.HTTP{FinalStatuses: []int{402}}, // a declined card
	// A lookup finds declined charges too.
	ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "declined": receipt.ErrRejected}),
}

// A queue delivers the same order twice. The second delivery sends nothing, and gets the recorded
// outcome.
func ExampleSend() {
	defer startPayments()()
	ctx := context.Background()
	log := memstore.New(nil)

	in := intent.POST("payments", "/charges", map[string]int{"amount": 1799}).WithAction("order-1729", "charge")
	for range 2 {
		paid, err := recovery.Send(ctx, log, in, payments, nil)
		if err != nil {
			fmt.Println("not confirmed:", err)
			continue
		}
		fmt.Println("paid:", paid.Reference)
	}
	// Output:
	// received order-1729/charge {"amount":1799}
	// paid: ch_1
	// paid: ch_1
}

// The program keeps its own client, and adds its own credentials.
func ExampleClaim_Do() {
	defer startPayments()()
	ctx := context.Background()
	client := &http.Client{Timeout: 30 * time.Second}
	token := "secret"

	send := func(ctx context.Context, claim *recovery.Claim) error {
		ctx = context.WithoutCancel(ctx) // An interrupted request may need manual review.
		req, err := http.NewRequestWithContext(ctx, claim.Intent.Method, payments.Base+claim.Intent.Path, nil)
		if err != nil {
			return err
		}
		req.Header.Set("Authorization", "Bearer "+token) // Do doesn't use the target's Auth.
		_, err = claim.Do(client, req)                   // It adds the idempotency key and the recorded body.
		return err
	}

	in := intent.POST("payments", "/charges", 1799).WithAction("order-1729", "charge")
	if ctx.Err() != nil {
		return
	}
	claim, err := recovery.Record(context.WithoutCancel(ctx), memstore.New(nil), in, payments, nil)
	if before, ok := errors.AsType[*recovery.RecordedError](err); ok {
		fmt.Println(before.Err) // This is a redelivery. Err is nil only if the charge took effect.
		return
	}
	if err != nil {
		panic(err)
	}
	fmt.Println(send(ctx, claim))
	// Output:
	// received order-1729/charge 1799
	// <nil>
}

// A process crashes right after Record. After the restart, the lookup finds no charge and the
// idempotency key is still valid, so Recover decides to retry.
func ExampleRecover() {
	defer startPayments()()
	ctx := context.Background()
	log := memstore.New(nil)
	in := intent.POST("payments", "/charges", 1799).WithAction("order-1729", "charge")
	if _, err := recovery.Record(ctx, log, in, payments, nil); err != nil {
		panic(err)
	}

	decisions, err := recovery.Recover(ctx, log, findCharge, &recovery.Options{
		Targets: intentlog.Targets{"payments": payments},
		Alone:   true, // This process has sent nothing yet, and there is no other. Omit this in a loop.
	})
	if err != nil {
		panic(err)
	}

	for _, d := range decisions {
		claim, err := d.Apply(ctx)
		if claim != nil {
			_, err = claim.Send(context.WithoutCancel(ctx))
		}
		fmt.Println(d.Kind, err)
	}
	// Output:
	// received order-1729/charge 1799
	// Retry <nil>
}

// findCharge is the ReceiptLookup. The service stores each charge's key and the SHA-256 of its
// request.
func findCharge(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	resp, err := r.Get(ctx, "/charges/lookup?key="+url.QueryEscape(r.Key))
	if resp.StatusCode == http.StatusNotFound && bytes.Contains(resp.Body, []byte(`"no_such_charge"`)) {
		return nil, receipt.ErrAbsent // Any other 404 may be a gateway's, or mean a wrong path.
	}
	if err != nil {
		return nil, err
	}

	var found struct{ Key, SHA256 string }
	err = json.Unmarshal(resp.Body, &found)
	if err != nil || found.Key == "" || found.SHA256 == "" { // An empty field wouldn't be compared.
		return nil, fmt.Errorf("%w: the response is not a charge", receipt.ReasonUnexpectedResponse)
	}

	// Recovery accepts the receipt only if its Key and Digest are those of the recorded request.
	return &receipt.Receipt{Key: found.Key, Digest: found.SHA256, Response: resp}, nil
}

// A lookup reports an absence only if the service itself says so. It passes on the key and the
// digest that the service has stored, and Recover compares them with the action's.
func ExampleReceiptLookup() {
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
		decisions, err := recovery.Recover(ctx, log, findCharge, &recovery.Options{Targets: targets, Alone: true})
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
