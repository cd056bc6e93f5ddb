// Command payouts is an example service that pays invoices. Its bank has neither
// idempotency keys nor a lookup, so a payout in doubt needs an operator. The service
// alerts a chat channel, and serves the console on which the operator decides.
//
//	payouts world   # a bank, a mail server and a chat channel for it
//	payouts serve   # the service
//
// docs/operations.md uses it to walk through an incident.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "payouts:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) error {
	address := cmp.Or(os.Getenv("ADDRESS"), "localhost:8080")
	others := cmp.Or(os.Getenv("WORLD"), "localhost:8081")
	switch {
	case len(args) == 1 && args[0] == "world":
		return listen(ctx, others, world(stdout))
	case len(args) == 1 && args[0] == "serve":
		return serve(ctx, "payouts.db", address, "http://"+others)
	}
	return errors.New("the commands are world and serve")
}
