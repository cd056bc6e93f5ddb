// Command fluss is a minimal program that keeps its log on Apache Fluss. It charges an order
// through a stand-in payment service. Run it twice: the second run finds the receipt in the log,
// and sends nothing. The file to copy is main.go.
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
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) (err error) {
	flags := flag.NewFlagSet("fluss", flag.ContinueOnError)
	bootstrap := flags.String("bootstrap", "127.0.0.1:9123", "`host:port` of any server in the cluster")
	table := flags.String("table", flussstore.DefaultTable, "`name` of the table that stores the log")
	if err := flags.Parse(args); err != nil {
		return err
	}

	st, err := flussstore.Open(ctx, *bootstrap, &flussstore.Options{Table: *table, Create: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, st.Close()) }()

	// This stands in for a real payment service.
	pay := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(stdout, "the payment service received a request with key", r.Header.Get("Idempotency-Key"))
	}))
	defer pay.Close()

	w, err := worker.Open(ctx, st, &worker.Options{
		Targets: intentlog.Targets{"pay": {Base: pay.URL}},
		Logger:  slog.Default(),
		OnHold: func(ctx context.Context, holds []intentlog.Hold) { // In production, alert an operator.
			for _, h := range holds {
				slog.ErrorContext(ctx, "charge is held", "hold", h)
			}
		},
	})
	if err != nil {
		return err
	}
	defer w.Close()
	go w.Run(ctx) // Recover the requests that an earlier process left open.

	r, err := w.Do(ctx, "order-1729", "charge", intent.POST("pay", "/charges", map[string]int{"amount": 1299}))
	if err != nil {
		return err
	}
	fmt.Fprintln(stdout, "the order is charged: status", r.StatusCode)
	return nil
}
