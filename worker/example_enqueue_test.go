package worker_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// enqueueCharge enqueues an order's charge in the transaction that creates the order. On
// PostgreSQL, use pgstore.Enqueue, which also takes the name of the log's schema.
func enqueueCharge(ctx context.Context, tx *sql.Tx) error {
	charge := intent.POST("payments", "/charges", map[string]int{"amount": 1799})
	query, args, err := sqlitestore.Enqueue("order-1729", "charge", charge)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, query, args...)
	return err
}

// A request that is enqueued in your own transaction is sent only if the transaction commits.
func Example_enqueue() {
	check := func(err error) {
		if err != nil {
			panic(err)
		}
	}

	ctx := context.Background()
	dir, err := os.MkdirTemp("", "intentlog")
	check(err)
	defer os.RemoveAll(dir)

	// The log shares a database with the program's own tables.
	db, err := sql.Open("sqlite", filepath.Join(dir, "shop.db")+"?_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)")
	check(err)
	defer db.Close()
	log, err := sqlitestore.New(ctx, db, nil)
	check(err)
	defer log.Close()

	w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"payments": {
		Send: func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			fmt.Println("sent", r.Key)
			return nil, nil
		},
	}}})
	check(err)
	defer w.Close()

	order := func(end func(*sql.Tx) error) {
		tx, err := db.BeginTx(ctx, nil)
		check(err)
		check(enqueueCharge(ctx, tx))
		check(end(tx))

		_, err = w.RunOnce(ctx) // A long-running program would start Run instead.
		check(err)
	}
	fmt.Println("rollback")
	order((*sql.Tx).Rollback)
	fmt.Println("commit")
	order((*sql.Tx).Commit)
	// Output:
	// rollback
	// commit
	// sent order-1729/charge
}
