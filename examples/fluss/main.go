// Command fluss shows the three parts on Apache Fluss: an Intent, the Fluss Store, and Recover with
// a lookup. It charges an order through a stand-in payment service that loses its response. Run it
// twice: the second run finds the receipt in the log, and sends nothing. The file to copy is
// main.go.
//
//	go run ./examples/flusscluster    # in another terminal, unless you have a cluster
//	go run ./examples/fluss -bootstrap 127.0.0.1:9123 -create
//	go run ./examples/fluss -bootstrap 127.0.0.1:9123
//	go run ./cmd/intentctl --log fluss://127.0.0.1:9123/intentlog.fluss_example trace order-1729
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// contract declares that the payment service keeps idempotency keys for a day, and speaks the
// receipt protocol. Its lookup believes only the service's own "not found", and a receipt must have
// the request's key and digest. For any other service, write a lookup as in examples/recover.
var contract = receipt.Protocol("/receipts/", 24*time.Hour)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) (err error) {
	flags := flag.NewFlagSet("fluss", flag.ContinueOnError)
	bootstrap := flags.String("bootstrap", "127.0.0.1:9123", "`host:port` of any server in the cluster")
	// Recover reads the whole log, so in a shared table it would send other programs' charges to
	// the stand-in.
	table := flags.String("table", "fluss_example", "`name` of a table for the log that no other program uses")
	create := flags.Bool("create", false, "create the log, which fails if it exists")
	if err := flags.Parse(args); err != nil {
		return err
	}

	// One replica is only for a trial. In production, create the log with intentctl create.
	st, err := flussstore.Open(ctx, *bootstrap, &flussstore.Options{Table: *table, Create: *create, Replicas: 1})
	if errors.Is(err, store.ErrNotFound) {
		return fmt.Errorf("%w\nfor this example's first run, add -create", err)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, st.Close()) }()

	server := httptest.NewServer(paymentService(stdout))
	defer server.Close()
	payments := intentlog.Target{Base: server.URL, Contract: contract}

	// Record the intent, and send it unless an earlier run has recorded it.
	in := intent.POST("payments", "/charges", map[string]int{"amount": 1299}).WithAction("order-1729", "charge")
	if _, err := recovery.Send(ctx, st, in, payments, nil); err != nil {
		if _, isHeld := errors.AsType[*intentlog.HeldError](err); !isHeld {
			return err
		}
		fmt.Fprintln(stdout, "no outcome yet:", err)
	}

	// A real program calls recovery.Run, which repeats this and logs alerts: see examples/charge.
	targets := intentlog.Targets{"payments": payments}
	decisions, err := recovery.Recover(ctx, st, nil, &recovery.Options{Targets: targets}) // The contract has the lookup.
	if err != nil {
		return err
	}
	for _, d := range decisions {
		fmt.Fprintln(stdout, "decided:", d)
		claim, err := d.Apply(ctx)
		if claim != nil { // The decision is Retry.
			_, err = claim.Send(context.WithoutCancel(ctx))
		}
		if err != nil && !errors.Is(err, store.ErrConflict) { // After a conflict, another process may have confirmed it.
			fmt.Fprintln(stdout, "not confirmed:", err)
		}
	}

	r, err := recovery.Receipt(ctx, st, "order-1729", "charge")
	if err != nil {
		return err
	}
	fmt.Fprintln(stdout, "the order is charged:", r.Reference)
	return nil
}

// paymentService stands in for a real service, behind a gateway that loses the responses to
// charges.
func paymentService(stdout io.Writer) http.Handler {
	var receipts sync.Map // by idempotency key
	mux := http.NewServeMux()
	mux.HandleFunc("POST /charges", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}

		key := r.Header.Get("Idempotency-Key")
		receipts.LoadOrStore(key, &receipt.Receipt{Reference: "ch_1", Digest: intent.Digest(body)})
		fmt.Fprintln(stdout, "the payment service received a request with key", key)
		w.WriteHeader(http.StatusGatewayTimeout)
	})
	mux.HandleFunc("GET /receipts/{key...}", func(w http.ResponseWriter, r *http.Request) {
		key := r.PathValue("key")
		found, ok := receipts.Load(key)
		if !ok {
			receipt.Respond(w, key, nil, receipt.ErrAbsent)
			return
		}
		receipt.Respond(w, key, found.(*receipt.Receipt), nil)
	})
	return mux
}
