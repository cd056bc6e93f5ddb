package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"
	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// config holds a replica's settings, which come from environment variables.
type config struct {
	Database       string // PostgreSQL URL
	Address        string // address to listen on
	Payments, Mail string // base URLs
	Key            string // the payment service's API key
	TakeoverAfter  time.Duration
}

// migrate creates the tables, or brings them up to date.
func migrate(ctx context.Context, url string) error {
	db, err := sql.Open("pgx", url)
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := db.ExecContext(ctx, tables); err != nil {
		return err
	}
	return pgstore.Migrate(ctx, url, nil)
}

// targets returns the services that the shop calls.
func targets(c config) intentlog.Targets {
	return intentlog.Targets{
		// The payment service remembers idempotency keys for a day, so a charge with an unknown
		// outcome can be retried safely. It responds with 2xx only once the charge has succeeded.
		// For services that report the result later, see examples/payouts.
		"payments": {Base: c.Payments, Auth: intentlog.Bearer(c.Key), Contract: receipt.Contract{
			KeyTTL: 24 * time.Hour, HTTP: receipt.HTTP{FinalStatuses: []int{402}}, // a declined card
		}},

		// The mail server has neither idempotency keys nor a lookup, so an email with an unknown
		// outcome is held for manual review. To avoid that, set InDoubt to AtLeastOnce for emails
		// that must arrive, or to AtMostOnce for those that must not be duplicated.
		"mail": {Base: c.Mail},
	}
}

// serve runs one replica until ctx ends, and then shuts it down gracefully.
func serve(ctx context.Context, c config, stdout io.Writer) error {
	db, err := sql.Open("pgx", c.Database)
	if err != nil {
		return err
	}
	defer db.Close()

	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	log, err := pgstore.Open(ctx, c.Database, &pgstore.Options{OnOutcome: handleOutcome, Logger: logger})
	if err != nil {
		return err
	}
	defer log.Close()

	w, err := worker.Open(ctx, log, &worker.Options{
		Targets: targets(c), TakeoverAfter: c.TakeoverAfter, Logger: logger,
		// Alert an operator here. If they confirm or reject a charge in the console or
		// with intentctl, handleOutcome receives that outcome like any other.
		OnHold: func(ctx context.Context, holds []intentlog.Hold) {
			for _, h := range holds {
				logger.ErrorContext(ctx, "request is held", "hold", h)
			}
		},
	})
	if err != nil {
		return err
	}
	defer shutDown(ctx, w, logger)

	s := &shop{db: db, worker: w, logger: logger}

	listener, err := net.Listen("tcp", c.Address)
	if err != nil {
		return err
	}

	fmt.Fprintln(stdout, listener.Addr())
	server := &http.Server{Handler: s.routes(), ReadHeaderTimeout: 10 * time.Second}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return w.Run(ctx) }) // sends the requests, including those left by crashed replicas
	g.Go(func() error { return server.Serve(listener) })
	g.Go(func() error {
		<-ctx.Done()
		deadline, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		return server.Shutdown(deadline)
	})
	if err := g.Wait(); !errors.Is(err, context.Canceled) && !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// shutDown stops the worker, and gives requests in flight a minute to finish. It uses Shutdown
// because Close would cancel a slow request before its timeout, and an email that is canceled in
// flight needs manual review.
func shutDown(ctx context.Context, w *worker.Worker, logger *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()

	if err := w.Shutdown(ctx); err != nil {
		logger.WarnContext(ctx, "requests were canceled at shutdown; another replica will recover them", "error", err)
	}
}
