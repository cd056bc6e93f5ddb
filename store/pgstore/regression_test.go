package pgstore_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/pgtest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
	"github.com/intentlog/intentlog/worker"
)

// openWorker opens a worker whose bank has no idempotency keys. Its only heartbeat is the one of
// Open.
func openWorker(t *testing.T, st store.WorkerStore, send func()) *worker.Worker {
	t.Helper()
	w, err := worker.Open(t.Context(), st, &worker.Options{TakeoverAfter: time.Hour, Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			send()
			return &receipt.Receipt{Reference: "ch_1"}, nil
		},
	}}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = w.Close() })
	return w
}

var payment = intent.POST("bank", "/charges", 1799)

// A failover loses the events of one worker. Other processes knew none of them, and connect to the
// new primary before the loss is recorded. A queue then delivers the same orders to them.
func TestRecordedLossStopsOtherProcesses(t *testing.T) {
	for _, pooled := range []bool{false, true} {
		t.Run(fmt.Sprint("PgBouncer=", pooled), func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			primary := run(t)
			schema := migrate(t, primary)
			standby := stoppedStandby(t, primary)

			const orders = 20
			var charges atomic.Int32
			count := func() { charges.Add(1) }
			aware := open(t, fmt.Sprintf("postgres://%s@%s,%s/postgres?sslmode=disable", role, primary.Address(), standby.Address()), schema)
			w := openWorker(t, aware, count)
			for i := range orders {
				_, err := w.Do(ctx, fmt.Sprint("order-", i), "charge", payment)
				require.NoError(t, err)
			}

			require.NoError(t, primary.Stop(pgtest.Immediate))
			promote(t, standby)
			url := standby.URL("postgres")
			if pooled {
				url = standby.Bouncer(t, role)
			}
			unaware := func() *pgstore.Store {
				st, err := pgstore.Open(ctx, asRole(url), &pgstore.Options{Schema: schema, PgBouncer: pooled})
				require.NoError(t, err)
				t.Cleanup(func() { _ = st.Close() })
				return st
			}
			other := openWorker(t, unaware(), count)
			ownLoop := unaware()
			recovering := unaware()
			_, err := recovery.Recover(ctx, recovering, nil, nil)
			require.NoError(t, err)
			idle := unaware()
			_, err = idle.Load(ctx, "order-0")
			require.NoError(t, err)

			_, err = aware.Load(ctx, "order-0")
			require.ErrorIs(t, err, store.ErrLogRegressed)

			var errs []error
			for i := range orders {
				job := fmt.Sprint("order-", i)
				if i%2 == 0 {
					_, err := other.Do(ctx, job, "charge", payment)
					errs = append(errs, err)
					continue
				}

				claim, err := recovery.Record(ctx, ownLoop, payment.WithAction(job, "charge"), intentlog.Target{}, nil)
				errs = append(errs, err)
				if claim != nil {
					count()
				}
			}
			require.EqualValues(t, orders, charges.Load(), "no charge is repeated")
			for _, err := range errs {
				require.ErrorIs(t, err, store.ErrLogRegressed)
			}

			_, err = recovery.Recover(ctx, recovering, nil, nil)
			require.ErrorIs(t, err, store.ErrLogRegressed)

			exec(t, standby.URL("postgres"), fmt.Sprintf("DELETE FROM %q.workers", schema))
			_, err = idle.Heartbeat(ctx, store.Incarnation{Worker: "idle", ID: "1"})
			require.ErrorIs(t, err, store.ErrLogRegressed, "even if there is no other worker to list")
		})
	}
}

// The old primary is still running, and can't show the loss that is recorded on the new one.
func TestLossEndsConnectionsToOldPrimary(t *testing.T) {
	t.Parallel()
	old := run(t)
	schema := migrate(t, old)
	standby := stoppedStandby(t, old)
	promote(t, standby)

	var named atomic.Pointer[pgtest.Server]
	named.Store(old)
	st, err := pgstore.New(t.Context(), dialing(t, named.Load), &pgstore.Options{Schema: schema})
	require.NoError(t, err)
	defer st.Close()
	put(t, st, "job", store.Head{}, 1, store.Active)

	named.Store(standby)
	_, err = st.Load(t.Context(), "job") // This needs the first reading connection.
	require.ErrorIs(t, err, store.ErrLogRegressed)
	require.ErrorIs(t, add(t.Context(), st, "another", store.Head{}), store.ErrLogRegressed)
}

// A restore has created the tables, and not yet filled them.
func TestAppendWhileLogHasNoRow(t *testing.T) {
	t.Parallel()
	s := share(t)
	schema := migrate(t, s)
	st := open(t, asRole(s.URL("postgres")), schema)

	exec(t, s.URL("postgres"), fmt.Sprintf("DELETE FROM %q.log", schema))
	require.Error(t, add(t.Context(), st, "job", store.Head{}))
	require.ErrorIs(t, add(t.Context(), st, "another", store.Head{}), store.ErrNotFound)
}

// While three requests are in flight and six calls wait for a permit, the primary shuts down. Its
// name moves to a standby, which is promoted three seconds later. No event is lost, so nothing
// needs a review.
func TestSwitchoverKeepsReceipt(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	primary := run(t)
	schema := migrate(t, primary)
	standby := standbyOf(t, primary)

	var named atomic.Pointer[pgtest.Server]
	named.Store(primary)
	st, err := pgstore.New(t.Context(), dialing(t, named.Load), &pgstore.Options{Schema: schema})
	require.NoError(t, err)
	defer st.Close()

	const callers, parallel = 9, 3
	var sent atomic.Int32
	respond := make(chan struct{})
	w, err := worker.Open(t.Context(), st, &worker.Options{TakeoverAfter: time.Hour, Targets: intentlog.Targets{"bank": {
		Parallel: parallel,
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			sent.Add(1)
			select {
			case <-respond:
			case <-t.Context().Done():
			}
			return &receipt.Receipt{Reference: "ch_1"}, nil
		},
	}}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = w.Close() })

	results := make(chan error, callers)
	for i := range callers {
		go func() {
			_, err := w.Do(t.Context(), fmt.Sprint("order-", i), "charge", payment)
			results <- err
		}()
	}

	replica := connect(t, standby.URL("postgres"))
	require.Eventually(t, func() bool {
		var n int
		err := replica.QueryRow(t.Context(), fmt.Sprintf("SELECT count(DISTINCT job_id) FROM %q.job_events", schema)).Scan(&n)
		return err == nil && n == callers && sent.Load() == parallel
	}, time.Minute, 5*time.Millisecond)
	require.NoError(t, primary.Stop(pgtest.Fast))
	named.Store(standby)
	close(respond)

	select {
	case err := <-results:
		require.Fail(t, "a call hasn't waited for the new primary", err)
	case <-time.After(3 * time.Second):
	}

	exec(t, standby.URL("postgres"), "SELECT pg_promote()")
	for range callers {
		require.NoError(t, <-results)
	}
	for i := range callers {
		got, err := w.Receipt(t.Context(), fmt.Sprint("order-", i), "charge")
		require.NoError(t, err)
		require.Equal(t, "ch_1", got.Reference)
	}
	require.EqualValues(t, callers, sent.Load())
}
