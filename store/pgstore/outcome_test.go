package pgstore_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

// As docs/deployment.md advises for serverless functions, only a timer sets OnOutcome. Nothing runs
// between its invocations.
func TestOnOutcomeOnlyInTimer(t *testing.T) {
	t.Parallel()
	s := share(t)
	url := asRole(s.URL("postgres"))
	schema := migrate(t, s)

	timer := func() (delivered []string) {
		st, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema, OnOutcome: func(_ context.Context, _ pgx.Tx, o store.Outcome) error {
			delivered = append(delivered, o.Job)
			return nil
		}})
		require.NoError(t, err)
		require.NoError(t, st.Close())
		return delivered
	}

	function := openWorker(t, open(t, url, schema), func() {})
	invoke := func(job string) {
		_, err := function.Do(t.Context(), job, "charge", payment)
		require.NoError(t, err)
	}

	invoke("before-first-timer")
	require.Empty(t, timer())
	for _, job := range []string{"order-1", "order-2"} {
		invoke(job)
		require.Equal(t, []string{job}, timer())
	}
}

func TestOutcomesAndEnqueue(t *testing.T) {
	t.Parallel()
	s := share(t)
	sqltest.Run(t, func(t *testing.T) sqltest.Log {
		url := asRole(s.URL("postgres"))
		schema := migrate(t, s)
		exec(t, s.URL("postgres"), fmt.Sprintf(`CREATE TABLE %[1]q.customers (id text PRIMARY KEY);
			CREATE TABLE %[1]q.orders (n int GENERATED ALWAYS AS IDENTITY, id text,
				customer text GENERATED ALWAYS AS (substring(id FROM '^dangling')) STORED REFERENCES %[1]q.customers DEFERRABLE INITIALLY DEFERRED);
			GRANT ALL ON %[1]q.orders TO app`, schema))
		transactions := &sqltest.Transactions{}
		c := connect(t, url)
		return sqltest.Log{
			Transactions: transactions,
			Open: func(onOutcome sqltest.OnOutcome, logger *slog.Logger) sqltest.Store {
				opts := &pgstore.Options{Schema: schema, Logger: logger, Timeout: 10 * time.Second}
				if onOutcome != nil {
					opts.OnOutcome = func(ctx context.Context, tx pgx.Tx, o store.Outcome) error {
						transactions.Add(tx)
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
			url := asRole(url(t))
			schema := migrate(t, s)
			exec(t, s.URL("postgres"), fmt.Sprintf(`CREATE TABLE %[1]q.orders (body jsonb, seqscan text); GRANT ALL ON %[1]q.orders TO app`, schema))
			st, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema, PgBouncer: name == "pgbouncer", OnOutcome: func(ctx context.Context, tx pgx.Tx, o store.Outcome) error {
				_, err := tx.Exec(ctx, fmt.Sprintf(`INSERT INTO %q.orders VALUES ($1, current_setting('enable_seqscan'))`, schema), o.Receipt.Body)
				return err
			}})
			require.NoError(t, err)
			batch := events("order", store.Head{}, 2)
			batch[0].Type = store.ActionRequested
			batch[0].ActionID = "order/charge"
			batch[1].Type = store.ActionConfirmed
			batch[1].ActionID = "order/charge"
			batch[1].Detail = history.EncodeReceipt("order/charge", "", &receipt.Receipt{Body: []byte(`{"id":"ch_1"}`)})
			_, err = st.Append(t.Context(), "order", store.Head{}, batch, store.Index{State: store.Ended})
			require.NoError(t, err)
			require.NoError(t, st.Close())
			var got string
			require.NoError(t, connect(t, s.URL("postgres")).QueryRow(t.Context(), fmt.Sprintf(`SELECT body->>'id' || ' ' || seqscan FROM %q.orders`, schema)).Scan(&got))
			require.Equal(t, "ch_1 on", got)
		})
	}
}

// undeliveredLog returns the schema of a log in which the outcomes of n jobs are undelivered.
func undeliveredLog(t *testing.T, s *pgtest.Server, n int) (schema string) {
	schema = migrate(t, s)
	exec(t, s.URL("postgres"), fmt.Sprintf(`UPDATE %q.log SET on_outcome = true`, schema))

	st := open(t, s.URL("postgres"), schema)
	for i := range n {
		sqltest.Confirm(t, st, fmt.Sprint("job-", i))
	}
	return schema
}

// Batches that update the same rows in different orders neither deadlock nor fail.
func TestOnOutcomeSharedRows(t *testing.T) {
	t.Parallel()
	const jobs = 200
	s := share(t)
	url := s.URL("postgres")
	schema := undeliveredLog(t, s, jobs)
	exec(t, url, fmt.Sprintf(`CREATE TABLE %q.customers AS SELECT id, 0 AS paid FROM generate_series(0, 6) id`, schema))

	var failures atomic.Int64
	st, err := pgstore.Open(t.Context(), url, &pgstore.Options{Schema: schema, OnOutcome: func(ctx context.Context, tx pgx.Tx, o store.Outcome) error {
		defer tx.Rollback(ctx) // a habit, which must not undo the other outcomes

		_, err := tx.Exec(ctx, fmt.Sprintf(`UPDATE %q.customers SET paid = paid + 1 WHERE id = abs(hashtext($1) %% 7)`, schema), o.Job)
		if err != nil && !strings.Contains(err.Error(), "55P03") {
			failures.Add(1)
		}
		return err
	}})
	require.NoError(t, err)
	defer st.Close()

	for {
		left, err := st.Undelivered(t.Context(), jobs)
		require.NoError(t, err)
		if len(left) == 0 {
			break
		}
		for _, o := range left {
			require.Zero(t, o.Failures, o.LastError)
		}
		time.Sleep(10 * time.Millisecond)
	}
	require.Zero(t, failures.Load())

	var paid int
	require.NoError(t, connect(t, url).QueryRow(t.Context(), fmt.Sprintf(`SELECT sum(paid) FROM %q.customers`, schema)).Scan(&paid))
	require.Equal(t, jobs, paid)
}

// A statement that ignores the context is canceled on the server, which frees the outcome's row.
func TestOnOutcomeStatementHangs(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := share(t)
	schema := undeliveredLog(t, s, 1)

	var calls atomic.Int64
	st, err := pgstore.Open(t.Context(), s.URL("postgres"), &pgstore.Options{Schema: schema, Timeout: 5 * time.Second, OnOutcome: func(_ context.Context, tx pgx.Tx, _ store.Outcome) error {
		if calls.Add(1) > 1 {
			return nil
		}
		_, err := tx.Exec(context.Background(), "SELECT pg_sleep(3600)")
		return err
	}})
	require.NoError(t, err)
	defer st.Close()

	require.Eventually(t, func() bool {
		left, err := st.Undelivered(t.Context(), 1)
		return err == nil && len(left) == 0
	}, time.Minute, 20*time.Millisecond)
}
