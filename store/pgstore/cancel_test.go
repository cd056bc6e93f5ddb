package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/store/sealed"
)

// The function cancel and the view actions read the events without the library. On random
// histories, they must agree with it.
func TestCancelSQL(t *testing.T) {
	t.Parallel()
	s, ctx := share(t), t.Context()
	url, schema := asRole(s.URL("postgres")), migrate(t, s)
	st, c := open(t, url, schema), connect(t, url)
	rnd := rand.New(rand.NewPCG(1, 2))
	var duringSend func()
	send := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		duringSend()
		unsent := errors.Join(receipt.ErrUnprocessed, receipt.ReasonUnreachable)
		errs := []error{nil, receipt.ErrPending, receipt.ErrRejected, errors.New("lost\x00"), unsent, unsent}
		return &receipt.Receipt{Reference: "r"}, errs[rnd.IntN(len(errs))]
	}
	results := map[string]int{}
	cancel := func(job, name string) {
		before := sqltest.JobOf(t, st, job)
		var result string
		require.NoError(t, c.QueryRow(ctx, fmt.Sprintf(`SELECT %q.cancel($1, $2, 'ada', 'a "mistake"')`, schema), job, name).Scan(&result))
		after, a := sqltest.JobOf(t, st, job), before.Action(job+"/"+name) // JobOf also checks the index
		results[result]++
		if after.Events != before.Events {
			results["appended"]++
			require.Equal(t, "canceled", result)
			require.False(t, a.MayHaveArrived(), before)
			require.Zero(t, before.Open().Grant, "it has taken a worker's claim")
			require.Equal(t, history.Hold{Reason: receipt.ReasonCanceled, Message: `a "mistake"`, By: "ada"}, after.Action(a.ID).Hold)
		}
		require.Equal(t, a == nil, result == "absent")
		if a != nil {
			require.Equal(t, after.Action(a.ID).Status == history.Rejected, result == "canceled", before)
			require.True(t, result != "too_late" || a.MayHaveArrived(), before)
		}
	}

	for i := range testenv.Sample(t, 500) {
		job := fmt.Sprintf("job-%04d", i)
		for range 8 {
			w, err := intentlog.Open(ctx, st, &intentlog.Options{WorkerID: job, Targets: intentlog.Targets{"a": {Send: send}, "b": {Send: send}, "c": {Send: send}}})
			require.NoError(t, err)
			name := string(rune('a' + rnd.IntN(3)))
			in := intent.Intent{Target: name}
			duringSend = func() { cancel(job, string(rune('a'+rnd.IntN(3)))) }
			limited, stop := context.WithTimeout(ctx, 100*time.Millisecond) // don't wait for pauses and leases
			switch rnd.IntN(12) {
			case 0, 1:
				_, _ = w.Do(limited, job, name, in)
			case 2:
				_ = w.Job(limited, job, func(ctx context.Context, j *intentlog.Job) error {
					_, err := j.Do(ctx, name, in)
					return err
				})
			case 3:
				_, _ = recovery.Record(ctx, st, in.WithAction(job, name), receipt.Contract{}, nil)
			case 4:
				if a := sqltest.JobOf(t, st, job).Open(); a != nil {
					verdict := []intentlog.Verdict{intentlog.Confirm, intentlog.Reject, intentlog.Retry}[rnd.IntN(3)]
					_ = w.Resolve(ctx, a.HoldID, intentlog.Resolution{Verdict: verdict, By: "ada", Reason: "checked"})
				}
			case 5, 6, 7:
				query, args, err := pgstore.Enqueue(schema, job, name, in)
				require.NoError(t, err)
				_, err = c.Exec(ctx, query, args...)
				require.NoError(t, err)
			default:
				cancel(job, name)
			}
			stop()
			require.NoError(t, w.Close()) // waits for a call that has outlived its caller
			var want []string
			for _, a := range sqltest.JobOf(t, st, job).Actions {
				want = append(want, a.Status.String())
			}
			rows, _ := c.Query(ctx, fmt.Sprintf("SELECT outcome FROM %q.actions WHERE job_id = $1 ORDER BY step", schema), job)
			got, err := pgx.CollectRows(rows, pgx.RowTo[string])
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint(want), fmt.Sprint(got))
		}
	}
	t.Log(results)
	require.Len(t, results, 5, "the run must have each result")
}

// A row and its intent are canceled together, or not at all. So is an intent that expires.
func TestCancelAndExpiresInTransaction(t *testing.T) {
	t.Parallel()
	s, ctx := share(t), t.Context()
	url, schema := asRole(s.URL("postgres")), migrate(t, s)
	outcomes := make(chan store.Outcome, 10)
	st, err := pgstore.Open(ctx, url, &pgstore.Options{Schema: schema, OnOutcome: func(_ context.Context, _ pgx.Tx, o store.Outcome) error {
		outcomes <- o
		return nil
	}})
	require.NoError(t, err)
	defer st.Close()
	exec(t, url, fmt.Sprintf(`
		SELECT %[1]q.enqueue('p', 'late', 'bank', 'POST', '/payouts', '{}', expires => now() - interval '1 second');
		SELECT %[1]q.enqueue('p', 'withdrawn', 'bank', 'POST', '/payouts', '{}', expires => '2999-01-01 00:00:00.0019Z');
		SELECT %[1]q.enqueue('p', 'late', 'bank', 'POST', '/payouts', '{}', expires => '2999-01-01Z')`, schema))
	r, err := sqltest.JobOf(t, st, "p").Actions[1].Request()
	require.NoError(t, err)
	require.Equal(t, time.Date(2999, 1, 1, 0, 0, 0, 1e6, time.UTC), r.Expires.UTC())

	exec(t, url, fmt.Sprintf(`BEGIN; SELECT %q.cancel('p', 'withdrawn'); ROLLBACK`, schema))
	require.Equal(t, history.Requested, sqltest.JobOf(t, st, "p").Actions[1].Status)
	exec(t, url, fmt.Sprintf(`SELECT %q.cancel('p', 'withdrawn', 'ada', 'a typo')`, schema))
	require.Equal(t, store.Outcome{Job: "p", Action: "withdrawn", State: store.OutcomeRejected, Reason: receipt.ReasonCanceled, By: "ada", Why: "a typo"}, <-outcomes)

	w, err := intentlog.Open(ctx, st, &intentlog.Options{Targets: intentlog.Targets{"bank": {Base: "http://localhost:1"}}})
	require.NoError(t, err)
	defer w.Close()
	go w.Run(ctx)
	require.Equal(t, receipt.ReasonExpired, (<-outcomes).Reason)
	var reasons string
	c := connect(t, url)
	require.NoError(t, c.QueryRow(ctx, fmt.Sprintf("SELECT string_agg(outcome || ' ' || reason, ', ' ORDER BY step) FROM %q.actions", schema)).Scan(&reasons))
	require.Equal(t, "rejected expired, rejected canceled", reasons)

	for _, call := range []string{
		`cancel('p', NULL)`, `cancel('p', 'late', 'lookup')`, `cancel('p', 'late', ' ')`, `cancel('p', 'late', E'a\n')`, `cancel('p', 'late', 'ada', repeat('x', 257))`,
		`enqueue('p', 'x', 'bank', 'POST', '/', '{}', expires => 'infinity')`, `enqueue('p', 'x', 'bank', 'POST', '/', '{}', expires => '1969-12-31Z')`,
	} {
		_, err := c.Exec(ctx, fmt.Sprintf("SELECT %q.%s", schema, call))
		require.Regexp(t, `SQLSTATE (22004|22023|54000)`, err, call)
	}
}

// SQL can't read whether a request of a sealed log may have arrived.
func TestCancelSealed(t *testing.T) {
	t.Parallel()
	s, ctx := share(t), t.Context()
	url, schema := asRole(s.URL("postgres")), migrate(t, s)
	log, err := sealed.New(open(t, url, schema), "test", sealed.Keys{Use: "k", ByID: map[string][]byte{"k": []byte("0123456789abcdefghijklmnopqrstuv")}}, nil)
	require.NoError(t, err)
	lose := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, errors.New("lost") }
	w, err := intentlog.Open(ctx, log, &intentlog.Options{Targets: intentlog.Targets{"bank": {Send: lose}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(ctx, "p", "pay", intent.Intent{Target: "bank"})
	require.ErrorAs(t, err, new(*intentlog.HeldError))
	var result string
	err = connect(t, url).QueryRow(ctx, fmt.Sprintf("SELECT %q.cancel('p', 'pay')", schema)).Scan(&result)
	require.ErrorContains(t, err, "SQLSTATE 0A000", result)
}
