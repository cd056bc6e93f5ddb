package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

func Example() {
	ctx := context.Background()
	url := os.Getenv("DATABASE_URL")

	// Migrate needs a user who may create tables. In production, call it when you deploy.
	for {
		err := pgstore.Migrate(ctx, url, nil)
		if err == nil {
			break
		}
		if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != "55P03" {
			panic(err)
		}
		slog.Warn("the log is locked; migrating again soon", "error", err)
		time.Sleep(30 * time.Second)
	}

	log, err := pgstore.Open(ctx, url, nil)
	if err != nil {
		panic(err)
	}
	defer log.Close()

	w, err := worker.Open(ctx, log, &worker.Options{
		Targets: intentlog.Targets{"payments": {Base: "https://payments.example"}},
	})
	if err != nil {
		panic(err)
	}
	defer w.Close()
	go w.Run(ctx)
}

// The order and its charge are committed together, or not at all. A running worker then sends the
// charge.
func ExampleEnqueue() {
	ctx := context.Background()
	conn, err := pgx.Connect(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		panic(err)
	}
	defer conn.Close(ctx)

	err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		var id int64
		err := tx.QueryRow(ctx, "INSERT INTO orders (amount) VALUES (1799) RETURNING id").Scan(&id)
		if err != nil {
			return err
		}

		charge := intent.POST("payments", "/charges", map[string]int{"amount": 1799})
		query, args, err := pgstore.Enqueue(pgstore.DefaultSchema, fmt.Sprintf("order-%d", id), "charge", charge)
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, query, args...)
		return err
	})
	if err != nil {
		panic(err)
	}
}
