package main

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"os"
	"time"

	"github.com/intentlog/intentlog/examples/ticket"
)

const (
	job         = "ticket-1042"     // the ticket that every worker processes
	followUpKey = job + "/followup" // the idempotency key of the job's only request
)

// runWorker is the main function of a worker process. It opens the log and hands over to
// followup.go or to package ticket. Both are ordinary programs that know nothing about the
// supervisor.
func runWorker(ctx context.Context, args []string) (err error) {
	flags := flag.NewFlagSet("worker", flag.ContinueOnError)
	logAddress := flags.String("log", "", "`address` of the log")
	deskURL := flags.String("desk", "", "base `URL` of the help desk service")
	token := flags.String("token", "", "bearer `token` that identifies this process")
	timeout := flags.Duration("timeout", time.Minute, "request timeout")
	noContract := flags.Bool("no-contract", false, "don't rely on the service to deduplicate requests")
	usesRecover := flags.Bool("recover", false, "use package recovery instead of a Worker")
	restarted := flags.Bool("restarted", false, "with -recover, assume that all earlier processes have died")
	lease := flags.Duration("lease", 0, "with -recover, how long other processes must leave a request alone")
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

	if *usesRecover {
		// A Worker takes the lookup from the contract, but this program passes it to Recover.
		lookup := desk.Contract.Lookup
		desk.Contract.Lookup = nil

		logger := slog.New(slog.NewJSONHandler(os.Stderr, nil))
		client := deskClient{log: log, desk: desk, lookup: lookup, lease: *lease, logger: logger}
		return client.createFollowUp(ctx, job, *restarted)
	}

	w, err := ticket.Open(ctx, log, desk)
	if err != nil {
		return err
	}
	defer w.Close()

	return ticket.Work(ctx, w, desk, job)
}
