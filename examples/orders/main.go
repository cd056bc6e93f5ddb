// Command orders is an example shop service whose replicas share a PostgreSQL database. Each order
// is committed in the same transaction as the request that charges for it. Once the charge
// succeeds, the shop emails the customer. The payment service supports idempotency keys, but the
// mail server doesn't.
//
//	DATABASE_URL=postgres://... go run github.com/intentlog/intentlog/examples/orders@latest
//
// This runs a demo with two replicas and twenty orders, and kills a replica while it
// is sending an email. The service itself has two commands:
//
//	orders migrate   # once per release, as the owner of the tables
//	orders serve     # in each replica
//
// The files to copy are shop.go and serve.go. Call migrate and serve from your own main function.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "orders:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) error {
	c := config{
		Database: os.Getenv("DATABASE_URL"), Address: os.Getenv("ADDRESS"),
		Payments: os.Getenv("PAYMENTS_URL"), Key: os.Getenv("PAYMENTS_KEY"), Mail: os.Getenv("MAIL_URL"),
	}
	if text := os.Getenv("TAKEOVER_AFTER"); text != "" {
		var err error
		c.TakeoverAfter, err = time.ParseDuration(text)
		if err != nil {
			return fmt.Errorf("TAKEOVER_AFTER: %w", err)
		}
	}
	if c.Database == "" {
		return errors.New(`DATABASE_URL is not set. Set it to the URL of a PostgreSQL database. To start one with Docker:
  docker run --rm -d -p 127.0.0.1:5432:5432 -e POSTGRES_PASSWORD=shop postgres
  export DATABASE_URL=postgres://postgres:shop@localhost:5432/postgres`)
	}

	switch {
	case len(args) == 0:
		return demo(ctx, c.Database, stdout)
	case args[0] == "migrate":
		return migrate(ctx, c.Database)
	case args[0] == "serve":
		return serve(ctx, c, stdout)
	}
	return fmt.Errorf("unknown command %q: use migrate or serve", args[0])
}
