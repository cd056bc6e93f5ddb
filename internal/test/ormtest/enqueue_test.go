// Package ormtest runs the statement of pgstore.Enqueue in the transactions of other
// libraries. It is a separate module, so that users don't depend on them.
package ormtest

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"testing"

	entdialect "entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
	"github.com/stretchr/testify/require"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/ormtest/shop"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/store/pgstore"
)

func TestEnqueue(t *testing.T) {
	url := pgtest.Run(t, nil).URL("postgres")
	require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	defer db.Close()
	schema, err := os.ReadFile("shop/schema.sql")
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), string(schema))
	require.NoError(t, err)
	for name, enqueue := range map[string]func(ctx context.Context, query string, args []any) error{
		"gorm": func(ctx context.Context, query string, args []any) error {
			g, err := gorm.Open(postgres.New(postgres.Config{Conn: db}), &gorm.Config{})
			if err != nil {
				return err
			}
			return g.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
				return tx.Exec(query, args...).Error
			})
		},
		"bun": func(ctx context.Context, query string, args []any) error {
			return bun.NewDB(db, pgdialect.New()).RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error {
				_, err := tx.Tx.ExecContext(ctx, query, args...) // bun's own would want ? for $1
				return err
			})
		},
		"sqlc": func(ctx context.Context, query string, args []any) error {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer tx.Rollback()
			if err := shop.New(db).WithTx(tx).CreateOrder(ctx, "order-1729"); err != nil {
				return err
			}
			if _, err := tx.ExecContext(ctx, query, args...); err != nil {
				return err
			}
			return tx.Commit()
		},
		"ent": func(ctx context.Context, query string, args []any) error {
			tx, err := entsql.OpenDB(entdialect.Postgres, db).Tx(ctx) // what client.Tx begins
			if err != nil {
				return err
			}
			// The generated Tx.ExecContext calls this method.
			if _, err := tx.(entsql.ExecQuerier).ExecContext(ctx, query, args...); err != nil {
				return err
			}
			return tx.Commit()
		},
	} {
		t.Run(name, func(t *testing.T) {
			query, args, err := pgstore.Enqueue(pgstore.DefaultSchema, name, "charge", intent.POST("payments", "/charges?a=1", map[string]string{"why": "a ? and a $1"}))
			require.NoError(t, err)
			require.NoError(t, enqueue(t.Context(), query, args))
			var state string
			require.NoError(t, db.QueryRowContext(t.Context(), "SELECT state FROM intentlog.jobs WHERE job_id = $1", name).Scan(&state))
			require.Equal(t, "active", state)
		})
	}
}

// lib/pq asks the server to convert text from UTF-8, and pgx doesn't.
func TestDriversInAnyEncoding(t *testing.T) {
	s := pgtest.Run(t, nil)
	for _, encoding := range []string{"UTF8", "LATIN1", "EUC_JP"} {
		url := s.Database(t, encoding)
		require.NoError(t, pgstore.Migrate(t.Context(), url, nil))
		log, err := pgstore.Open(t.Context(), url, nil)
		require.NoError(t, err)
		defer log.Close()

		for _, driver := range []string{"pgx", "postgres"} {
			t.Run(encoding+"/"+driver, func(t *testing.T) {
				db, err := sql.Open(driver, url)
				require.NoError(t, err)
				defer db.Close()

				for i, name := range []string{"Zoë", "Łucja", "¦", "山田"} {
					job := fmt.Sprint(driver, i)
					query, args, err := pgstore.Enqueue("", job, "mail", intent.POST("mail", "/messages", []byte(name)))
					require.NoError(t, err)
					for range 2 {
						_, err = db.ExecContext(t.Context(), query, args...)
						require.NoError(t, err)
					}

					recorded, err := sqltest.JobOf(t, log, job).Actions[0].Request()
					require.NoError(t, err)
					require.Equal(t, name, string(recorded.Payload))
				}
			})
		}
	}
}
