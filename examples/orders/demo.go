package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// demo runs two replicas in a new database, and kills one of them.
func demo(ctx context.Context, server string, stdout io.Writer) (err error) {
	database, drop, err := createTempDatabase(ctx, server)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, drop()) }()
	if err := migrate(ctx, database); err != nil {
		return err
	}

	// The mail server hangs on the first email for the last order, and reports which replica sent
	// it.
	caught := make(chan string, 1)
	killed, kill := context.WithCancel(ctx)
	var lost atomic.Bool
	fakes := newFakeServices()
	fakes.onEmail = func(replica, to string) (delivered bool) {
		if to != "order-19@example.org" || lost.Swap(true) {
			return true
		}
		caught <- replica
		<-killed.Done()
		return false
	}

	services := httptest.NewServer(fakes)
	defer services.Close()
	defer kill()

	replicas := map[string]*replica{}
	for _, name := range []string{"shop-0", "shop-1"} {
		r, err := startReplica(ctx, name, database, services.URL)
		if err != nil {
			return err
		}
		defer r.kill()
		replicas[name] = r
	}

	fmt.Fprintln(stdout, "placing 19 orders on two replicas")
	place := func(n int) error {
		o := order{ID: fmt.Sprint("order-", n), Total: 1799, Email: fmt.Sprintf("order-%d@example.org", n)}
		for _, r := range replicas { // An impatient customer submits the order twice, once to each replica.
			if err := r.order(ctx, o); err != nil {
				return err
			}
		}
		return nil
	}

	for n := range 19 {
		if err := place(n); err != nil {
			return err
		}
	}
	if err := awaitIdle(ctx, database); err != nil {
		return err
	}

	charges, emails := fakes.totals()
	fmt.Fprintf(stdout, "%d charges, %d emails\n", charges, emails)

	if err := place(19); err != nil {
		return err
	}

	select {
	case name := <-caught:
		replicas[name].kill()
		kill()
	case <-ctx.Done():
		return ctx.Err()
	}

	fmt.Fprintln(stdout, "placed one more order, and killed the replica that was sending its email")
	if err := awaitIdle(ctx, database); err != nil {
		return err
	}

	charges, emails = fakes.totals()
	fmt.Fprintf(stdout, "the other replica took over: %d charges, %d emails\n", charges, emails)
	if err := resolveHolds(ctx, database, stdout); err != nil {
		return err
	}
	if err := awaitIdle(ctx, database); err != nil {
		return err
	}

	charges, emails = fakes.totals()
	fmt.Fprintf(stdout, "final totals: %d charges, %d emails\n", charges, emails)
	return nil
}

// resolveHolds allows a retry, as an operator would in the console. A replica then sends the email.
func resolveHolds(ctx context.Context, database string, stdout io.Writer) error {
	log, err := pgstore.Open(ctx, database, nil)
	if err != nil {
		return err
	}
	defer log.Close()

	w, err := worker.Open(ctx, log, &worker.Options{WorkerID: "operator"})
	if err != nil {
		return err
	}
	defer w.Close()

	holds, err := w.Holds(ctx)
	if err != nil {
		return err
	}

	for _, h := range holds {
		fmt.Fprintln(stdout, h)
		fmt.Fprintln(stdout, "an operator checks the mail server's log, and decides to resend the email")
		if err := w.Resolve(ctx, h.ID, intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "the mail server has no such email"}); err != nil {
			return err
		}
	}
	return nil
}

// awaitIdle waits until the workers have nothing left to do.
func awaitIdle(ctx context.Context, database string) error {
	db, err := sql.Open("pgx", database)
	if err != nil {
		return err
	}
	defer db.Close()

	for left := 1; left > 0; {
		const query = `SELECT (SELECT count(*) FROM intentlog.jobs WHERE due IS NOT NULL) + (SELECT count(*) FROM intentlog.undelivered_outcomes)`
		if err := db.QueryRowContext(ctx, query).Scan(&left); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
	return nil
}

// createTempDatabase creates a temporary database on the server, and returns its URL.
func createTempDatabase(ctx context.Context, server string) (address string, drop func() error, err error) {
	u, err := url.Parse(server)
	if err != nil || u.Scheme == "" {
		return "", nil, errors.New("DATABASE_URL must look like postgres://user:password@host:5432/database")
	}

	db, err := sql.Open("pgx", server)
	if err != nil {
		return "", nil, err
	}

	name := fmt.Sprint("orders_", time.Now().UnixNano())
	if _, err := db.ExecContext(ctx, "CREATE DATABASE "+name); err != nil {
		return "", nil, errors.Join(err, db.Close())
	}

	u.Path = "/" + name
	return u.String(), func() error {
		_, err := db.ExecContext(context.WithoutCancel(ctx), "DROP DATABASE "+name+" WITH (FORCE)")
		return errors.Join(err, db.Close())
	}, nil
}
