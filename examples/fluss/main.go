// Command fluss shows the three parts on Apache Fluss: an Intent, the Fluss Store, and Recover with a
// lookup. It charges an order through a stand-in payment service that loses its response. Run it twice: the
// second run finds the receipt in the log, and sends nothing. The file to copy is main.go.
//
//	go run ./examples/flusscluster    # in another terminal, unless you have a cluster
//	go run ./examples/fluss -bootstrap 127.0.0.1:9123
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

// contract declares what the payment service documents.
var contract = receipt.Contract{
	KeyTTL:      24 * time.Hour,
	Reference:   "id",
	ParseObject: receipt.ByField("status", map[string]error{"paid": nil, "declined": receipt.ErrRejected}),
}

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) (err error) {
	flags := flag.NewFlagSet("fluss", flag.ContinueOnError)
	bootstrap := flags.String("bootstrap", "127.0.0.1:9123", "`host:port` of any server in the cluster")
	// Recover reads the whole log, so in a shared table it would send other programs' charges to the stand-in.
	table := flags.String("table", "fluss_example", "`name` of a table for the log that no other program uses")
	if err := flags.Parse(args); err != nil {
		return err
	}

	st, err := flussstore.Open(ctx, *bootstrap, &flussstore.Options{Table: *table, Create: true})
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

	// A real program does this in a loop, and alerts an operator to holds: see examples/recover.
	lookup := receipt.LookupByKey("/charges/lookup?key={key}", http.StatusNotFound)
	targets := intentlog.Targets{"payments": payments}
	decisions, err := recovery.Recover(ctx, st, lookup, &recovery.Options{Targets: targets})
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

// paymentService stands in for a real service, behind a gateway that loses the responses to charges.
func paymentService(stdout io.Writer) http.Handler {
	var charged sync.Map // by idempotency key
	mux := http.NewServeMux()
	mux.HandleFunc("POST /charges", func(w http.ResponseWriter, r *http.Request) {
		key := r.Header.Get("Idempotency-Key")
		charged.Store(key, true)
		fmt.Fprintln(stdout, "the payment service received a request with key", key)
		w.WriteHeader(http.StatusGatewayTimeout)
	})
	mux.HandleFunc("GET /charges/lookup", func(w http.ResponseWriter, r *http.Request) {
		if _, found := charged.Load(r.FormValue("key")); !found {
			http.NotFound(w, r)
			return
		}
		fmt.Fprint(w, `{"id":"ch_1","status":"paid"}`)
	})
	return mux
}
