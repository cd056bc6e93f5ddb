// Command payouts is an example service that sends its tenants' payouts to a bank.
//
//	go run ./examples/payouts    # then open http://localhost:8080
//
// The bank accepts a payout with status 202, and reports the result later by webhook. The result
// can also be polled. Each tenant has its own credentials, with short-lived access tokens. A payout
// has a cut-off time after which it isn't sent, and can be canceled as long as the bank hasn't
// received it.
//
//	payouts.go    the payouts table, and how its status column is kept up to date
//	bank.go       the bank's contract, and each tenant's credentials
//	webhook.go    the handler for the bank's webhooks
//	page.go       a web page for creating and canceling payouts
//	serve.go      startup and shutdown
//	fakebank.go   a fake bank for the demo
//
// The files to copy are payouts.go, bank.go, webhook.go, page.go and serve.go.
//
// The payouts and the log share one SQLite file. For PostgreSQL, use package pgstore: its Enqueue
// and OnOutcome work in the same way.
package main

import (
	"context"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "payouts:", err)
		os.Exit(1)
	}
}

func run() error {
	file := flag.String("db", "", "the absolute path of the SQLite `file`; with the fake bank, it defaults to a temporary one")
	address := flag.String("listen", "localhost:8080", "the `address` to serve the web page and the webhook on")
	bankURL := flag.String("bank", "", "the bank's `URL`; defaults to a fake that runs in this process")
	flag.Parse()

	if *file == "" && *bankURL == "" {
		dir, err := os.MkdirTemp("", "payouts")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		*file = filepath.Join(dir, "payouts.db")
	}
	if *bankURL == "" {
		*bankURL = httptest.NewServer(newFakeBank("http://" + *address)).URL
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return serve(ctx, *file, *address, *bankURL)
}
