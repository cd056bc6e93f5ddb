package main

import (
	"context"
	"errors"
	"flag"
	"time"

	"github.com/intentlog/intentlog/examples/ticket"
)

const (
	job         = "ticket-1042"     // the ticket that every worker processes
	followUpKey = job + "/followup" // the idempotency key of the job's only request
)

// runWorker is the main function of a worker process. It opens the log and hands over to package
// ticket, an ordinary program that knows nothing about the supervisor.
func runWorker(ctx context.Context, args []string) (err error) {
	flags := flag.NewFlagSet("worker", flag.ContinueOnError)
	logAddress := flags.String("log", "", "`address` of the log")
	deskURL := flags.String("desk", "", "base `URL` of the help desk service")
	token := flags.String("token", "", "bearer `token` that identifies this process")
	timeout := flags.Duration("timeout", time.Minute, "request timeout")
	noContract := flags.Bool("no-contract", false, "don't rely on the service to deduplicate requests")
	if err := flags.Parse(args); err != nil {
		return err
	}

	log, err := openLog(ctx, *logAddress, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()

	desk := ticket.Desk(*deskURL, *token)
	desk.Timeout = *timeout
	if *noContract {
		desk.Contract.KeyTTL = 0
	}

	w, err := ticket.Open(ctx, log, desk)
	if err != nil {
		return err
	}
	defer w.Close()

	return ticket.Work(ctx, w, desk, job)
}
