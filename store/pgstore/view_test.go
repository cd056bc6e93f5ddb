package pgstore_test

import (
	"cmp"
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
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// patientStore finishes each append even if its caller times out. Otherwise the events could be
// stored later, between two reads that a test compares.
type patientStore struct{ *pgstore.Store }

func (s patientStore) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	return s.Store.Append(context.WithoutCancel(ctx), job, after, events, x)
}

// The view actions reads the events without the library. On random histories, it must agree
// with the library.
func TestActionsView(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := share(t)
	ctx := t.Context()
	url := asRole(s.URL("postgres"))
	schema := migrate(t, s)
	st := patientStore{open(t, url, schema)}
	c := connect(t, url)
	rnd := rand.New(rand.NewPCG(1, 2))
	send := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		unsent := errors.Join(receipt.ErrUnprocessed, receipt.ReasonUnreachable)
		errs := []error{nil, receipt.ErrPending, receipt.ErrRejected, errors.New("lost\x00"), unsent, unsent}
		return &receipt.Receipt{Reference: "r"}, errs[rnd.IntN(len(errs))]
	}

	for i := range testenv.Sample(t, 500) {
		job := fmt.Sprintf("job-%04d", i)
		for range 8 {
			w, err := worker.Open(ctx, st, &worker.Options{WorkerID: job, Targets: intentlog.Targets{"a": {Send: send}, "b": {Send: send}, "c": {Send: send}}})
			require.NoError(t, err)
			name := string(rune('a' + rnd.IntN(3)))
			in := intent.Intent{Target: name}
			limited, stop := context.WithTimeout(ctx, 100*time.Millisecond) // don't wait for backoffs and leases
			switch rnd.IntN(15) {
			case 0, 1:
				_, _ = w.Do(limited, job, name, in)
			case 2:
				_ = w.Job(limited, job, func(ctx context.Context, j *worker.Job) error {
					_, err := j.Do(ctx, name, in)
					return err
				})
			case 3:
				_, _ = recovery.Record(ctx, st, in.WithAction(job, name), intentlog.Target{}, nil)
			case 4, 8:
				j := sqltest.JobOf(t, st, job)
				if a := cmp.Or(j.Urgent(), j.Open()); a != nil {
					verdict := []intentlog.Verdict{intentlog.Confirm, intentlog.Reject, intentlog.Resend}[rnd.IntN(3)]
					_ = w.Resolve(ctx, a.HoldID, intentlog.Resolution{Verdict: verdict, By: "ada", Why: "checked"})
				}
			case 9, 10: // a success that may contradict the log
				_, _ = engine.New(st, engine.Options{}).ReportAs(limited, job, name, nil, fmt.Sprint("r", rnd.IntN(2)), "ada")
			case 5, 6, 7:
				query, args, err := pgstore.Enqueue(schema, job, name, in)
				require.NoError(t, err)
				_, err = c.Exec(ctx, query, args...)
				require.NoError(t, err)
			default:
				_ = w.Cancel(limited, job, name, intentlog.Cancellation{By: "ada", Why: "a mistake"})
			}
			stop()
			require.NoError(t, w.Close()) // waits for a call that has outlived its caller
			var want []string
			j := sqltest.JobOf(t, st, job)
			for i := range j.Actions {
				want = append(want, engine.Recorded(j, &j.Actions[i]).Status.String())
			}
			rows, _ := c.Query(ctx, fmt.Sprintf("SELECT outcome FROM %q.actions WHERE job_id = $1 ORDER BY step", schema), job)
			got, err := pgx.CollectRows(rows, pgx.RowTo[string])
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint(want), fmt.Sprint(got))
		}
	}
}

// An action that SQL has enqueued can expire, and a worker can cancel it.
func TestEnqueueExpiresAndCancel(t *testing.T) {
	t.Parallel()
	s := share(t)
	ctx := t.Context()
	url := asRole(s.URL("postgres"))
	schema := migrate(t, s)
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

	w, err := worker.Open(ctx, st, &worker.Options{Targets: intentlog.Targets{"bank": {Base: "http://localhost:1"}}})
	require.NoError(t, err)
	defer w.Close()
	require.NoError(t, w.Cancel(ctx, "p", "withdrawn", intentlog.Cancellation{By: "ada", Why: "a typo"}))
	require.Equal(t, store.Outcome{Job: "p", Name: "withdrawn", State: store.OutcomeRejected, Reason: receipt.ReasonCanceled, By: "ada", Why: "a typo"}, <-outcomes)

	go w.Run(ctx)
	require.Equal(t, receipt.ReasonExpired, (<-outcomes).Reason)
	var reasons string
	c := connect(t, url)
	require.NoError(t, c.QueryRow(ctx, fmt.Sprintf("SELECT string_agg(outcome || ' ' || reason, ', ' ORDER BY step) FROM %q.actions", schema)).Scan(&reasons))
	require.Equal(t, "rejected expired, rejected canceled", reasons)

	for _, call := range []string{
		`enqueue('p', 'x', 'bank', 'POST', '/', '{}', expires => 'infinity')`, `enqueue('p', 'x', 'bank', 'POST', '/', '{}', expires => '1969-12-31Z')`,
	} {
		_, err := c.Exec(ctx, fmt.Sprintf("SELECT %q.%s", schema, call))
		require.Regexp(t, `SQLSTATE (22004|22023|54000)`, err, call)
	}
}
