// Command queue is a worker for the River job queue. Each job charges a card and then emails the
// customer. River and the log share one PostgreSQL database.
//
//	export DATABASE_URL=postgres://... PAYMENTS_URL=... PAYMENTS_KEY=... MAIL_URL=...
//	queue migrate                                 # once per release
//	queue insert order-1729 1799 ada@example.org
//	queue work                                    # in each replica
//
// River decides when a job runs, and intentlog whether a request is sent. Worker.Run finishes a
// recorded request even if River has dropped its job, so River must keep the job until the log has
// ended it. For the same reason, stop an order with "intentctl cancel". Cancel it in River only if
// that command doesn't find it, which means that River hasn't started it yet.
//
// The files to copy are result.go, checkout.go and main.go. The first maps intentlog's errors to
// River's results, and works for any job.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Getenv("DATABASE_URL"), os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "queue:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, databaseURL string, args []string) error {
	if databaseURL == "" {
		return errors.New("DATABASE_URL is not set; set it to the URL of a PostgreSQL database")
	}
	pool, err := pgxpool.New(ctx, databaseURL)
	if err != nil {
		return err
	}
	defer pool.Close()

	switch {
	case len(args) == 1 && args[0] == "migrate":
		return migrate(ctx, pool)
	case len(args) == 1 && args[0] == "work":
		return work(ctx, pool)
	case len(args) == 4 && args[0] == "insert":
		cents, err := strconv.Atoi(args[2])
		if err != nil {
			return err
		}
		return insert(ctx, pool, checkoutArgs{Order: args[1], Cents: cents, Email: args[3]})
	}
	return errors.New("usage: queue migrate | work | insert ORDER CENTS EMAIL")
}

// migrate creates or upgrades the tables of River and of the log.
func migrate(ctx context.Context, pool *pgxpool.Pool) error {
	migrator, err := rivermigrate.New(riverpgxv5.New(pool), nil)
	if err != nil {
		return err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return err
	}
	return pgstore.Migrate(ctx, pool.Config().ConnString(), nil)
}

// insert adds a job to the queue. A shop would call InsertTx, in the transaction that creates the
// order.
func insert(ctx context.Context, pool *pgxpool.Pool, args checkoutArgs) error {
	client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{})
	if err != nil {
		return err
	}
	_, err = client.Insert(ctx, args, nil)
	return err
}

// work runs jobs until ctx ends. It then stops River, the worker and the log, in that order,
// because each uses the next. That takes at most 28 seconds, within the default grace period of
// Kubernetes.
func work(ctx context.Context, pool *pgxpool.Pool) error {
	log, err := pgstore.New(ctx, pool, &pgstore.Options{Logger: slog.Default()})
	if err != nil {
		return err
	}
	defer log.Close()

	intents, err := worker.Open(ctx, log, &worker.Options{
		Targets: targets(os.Getenv("PAYMENTS_URL"), os.Getenv("PAYMENTS_KEY"), os.Getenv("MAIL_URL")),
		Logger:  slog.Default(),
		// A snoozing job looks healthy in River, so alert an operator here: see examples/alert.
		// Alert on "checkout failed" too, because a rejection isn't a hold.
		OnHold: func(ctx context.Context, holds []intentlog.Hold) {
			for _, h := range holds {
				slog.ErrorContext(ctx, "action is held", "hold", h)
			}
		},
	})
	if err != nil {
		return err
	}
	defer intents.Close()

	// Run recovers open requests and calls OnHold. Nothing needs to call Unfinished, because River
	// runs every unfinished job again.
	go intents.Run(ctx)

	workers := river.NewWorkers()
	river.AddWorker(workers, &checkoutWorker{intents: intents})
	client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{
		Workers: workers,
		Queues:  map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 20}},
		Logger:  slog.Default(),

		// Both timeouts end a job's context. A request in flight still completes, and is recorded.
		JobTimeout:      2 * time.Minute, // A call may wait a minute for another replica.
		SoftStopTimeout: 3 * time.Second,

		// By default, the jobs of a killed process would wait for an hour.
		RescueStuckJobsAfter: 3 * time.Minute,
	})
	if err != nil {
		return err
	}

	if err := client.Start(ctx); err != nil {
		return err
	}
	<-client.Stopped()
	return nil
}
