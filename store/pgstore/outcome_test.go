package pgstore_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

func TestOutcomesAndEnqueue(t *testing.T) {
	t.Parallel()
	s := share(t)
	sqltest.Run(t, func(t *testing.T) sqltest.Log {
		url, schema := asRole(s.URL("postgres")), migrate(t, s)
		exec(t, s.URL("postgres"), fmt.Sprintf(`CREATE TABLE %[1]q.orders (n int GENERATED ALWAYS AS IDENTITY, id text); GRANT ALL ON %[1]q.orders TO app`, schema))
		c := connect(t, url)
		return sqltest.Log{
			Open: func(onOutcome sqltest.OnOutcome, logger *slog.Logger) sqltest.Store {
				opts := &pgstore.Options{Schema: schema, Logger: logger}
				if onOutcome != nil {
					opts.OnOutcome = func(ctx context.Context, tx pgx.Tx, o store.Outcome) error {
						return onOutcome(ctx, func(row string) error {
							_, err := tx.Exec(ctx, fmt.Sprintf(`INSERT INTO %q.orders (id) VALUES ($1)`, schema), row)
							return err
						}, o)
					}
				}
				st, err := pgstore.Open(t.Context(), url, opts)
				require.NoError(t, err)
				t.Cleanup(func() { require.NoError(t, st.Close()) })
				return st
			},
			Rows: func() (all []string) {
				require.NoError(t, c.QueryRow(t.Context(), fmt.Sprintf(`SELECT array_agg(id ORDER BY n) FROM %q.orders`, schema)).Scan(&all))
				return all
			},
			Enqueue: func(job, action string, in intent.Intent) error {
				query, args, err := pgstore.Enqueue(schema, job, action, in)
				if err == nil {
					_, err = c.Exec(t.Context(), query, args...)
				}
				return err
			},
		}
	})
}

// The function's statements work as on the program's own pool.
func TestOnOutcomeOwnSettings(t *testing.T) {
	t.Parallel()
	s := run(t)
	for name, url := range map[string]func(*testing.T) string{
		"direct":    func(*testing.T) string { return s.URL("postgres") },
		"pgbouncer": func(t *testing.T) string { return s.Bouncer(t, "postgres", role) },
	} {
		t.Run(name, func(t *testing.T) {
			url, schema := asRole(url(t)), migrate(t, s)
			exec(t, s.URL("postgres"), fmt.Sprintf(`CREATE TABLE %[1]q.orders (body jsonb, seqscan text); GRANT ALL ON %[1]q.orders TO app`, schema))
			st, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema, PgBouncer: name == "pgbouncer", OnOutcome: func(ctx context.Context, tx pgx.Tx, o store.Outcome) error {
				_, err := tx.Exec(ctx, fmt.Sprintf(`INSERT INTO %q.orders VALUES ($1, current_setting('enable_seqscan'))`, schema), o.Receipt.Body)
				return err
			}})
			require.NoError(t, err)
			batch := events("order", store.Head{}, 2)
			batch[0].Type, batch[0].ActionID = store.ActionRequested, "order/charge"
			batch[1].Type, batch[1].ActionID = store.ActionConfirmed, "order/charge"
			batch[1].Detail = history.EncodeReceipt("order/charge", "", &receipt.Receipt{Response: receipt.Response{Body: []byte(`{"id":"ch_1"}`)}})
			_, err = st.Append(t.Context(), "order", store.Head{}, batch, store.Index{State: store.Ended})
			require.NoError(t, err)
			require.NoError(t, st.Close())
			var got string
			require.NoError(t, connect(t, s.URL("postgres")).QueryRow(t.Context(), fmt.Sprintf(`SELECT body->>'id' || ' ' || seqscan FROM %q.orders`, schema)).Scan(&got))
			require.Equal(t, "ch_1 on", got)
		})
	}
}
