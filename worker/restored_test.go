package worker_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// copyOf returns a copy of a log with the job "order", as a backup would.
func copyOf(t *testing.T, st *memstore.Store) *memstore.Store {
	h, err := st.Reopen().Load(t.Context(), "order")
	require.NoError(t, err)
	open, err := st.Reopen().List(t.Context(), store.Filter{})
	require.NoError(t, err)
	backup := memstore.New(nil)
	head := store.Head{}
	for _, r := range h.Records {
		_, err := backup.Append(t.Context(), "order", head, []store.Event{r.Event}, open[0].Index)
		require.NoError(t, err)
		head = store.Head{Events: r.Step, Last: r.EventID}
	}
	return backup
}

func holdRestored(t *testing.T, st *memstore.Store) {
	require.NoError(t, engine.New(st.Reopen(), engine.Options{}).HoldRestored(t.Context(), "order"))
}

// A copy of the log has an action that a worker would send without asking. The request takes
// effect, and then the copy is restored.
func TestHoldRestored(t *testing.T) {
	t.Parallel()
	before := map[string]func(*testing.T, *worker.Worker, *fakeService){
		"enqueued": func(t *testing.T, w *worker.Worker, _ *fakeService) {
			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		},
		"throttled": func(t *testing.T, w *worker.Worker, svc *fakeService) {
			defer svc.throttleAll()()
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.Equal(t, "unsent: throttled", outcomeOf(err))
		},
		"retry_allowed": func(t *testing.T, w *worker.Worker, svc *fakeService) {
			defer svc.next(loseRequest).throttleAll()()
			_, _ = w.Do(t.Context(), "order", "charge", pay(1))
			require.NoError(t, w.Resolve(t.Context(), mustHolds(t, w)[0].ID, byAda(intentlog.Resend)))
		},
	}
	for state, prepare := range before {
		for name, row := range map[string]struct {
			keyTTL  time.Duration
			lookup  bool
			want    string
			retries int
		}{
			"no_keys":     {want: "in doubt: restored"},
			"key_expired": {keyTTL: time.Hour, want: "in doubt: key_expired"},
			"key_valid":   {keyTTL: 24 * time.Hour, want: "confirmed", retries: 1},
			"lookup":      {lookup: true, want: "confirmed"},
		} {
			runBubble(t, state+"/"+name, func(t *testing.T) {
				svc := &fakeService{dedupes: row.retries > 0}
				st := memstore.New(nil)
				contract := receipt.Contract{KeyTTL: row.keyTTL}
				if row.lookup {
					contract.Lookup = svc.lookup
				}
				first := open(t, st, "first", svc.target(contract))
				prepare(t, first, svc)
				backup := copyOf(t, st)
				_, err := first.Do(t.Context(), "order", "charge", pay(1))
				require.NoError(t, err)
				sent := svc.sent()

				time.Sleep(2 * time.Hour)
				holdRestored(t, backup)
				w := open(t, backup, "w", svc.target(contract))
				require.Equal(t, "in doubt: restored", recorded(t, w))
				require.ErrorIs(t, w.Cancel(t.Context(), "order", "charge", intentlog.Cancellation{}), intentlog.ErrTooLate)
				startRun(t, w)
				time.Sleep(time.Minute)
				_, err = w.RunOnce(t.Context())
				require.NoError(t, err)
				_, err = w.Do(t.Context(), "order", "charge", pay(1))
				require.Equal(t, row.want, outcomeOf(err))
				require.Equal(t, row.retries, svc.sent()-sent)
				require.Equal(t, 1, svc.effectCount("order/charge"))
			})
		}
	}

	runBubble(t, "expired_since", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st, "w", svc.target(keysForDay))
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", expiring(time.Minute)))
		time.Sleep(time.Hour)
		holdRestored(t, st)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, "in doubt: expired", outcomeOf(err), "it may have left in time")
		require.Zero(t, svc.sent())
	})
	// A report has made the action pending before the retry that an operator had allowed.
	runBubble(t, "pending", func(t *testing.T) {
		st := memstore.New(nil)
		w := open(t, st, "w", answering(nil).target(payouts()))
		_, _ = w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, w.Resolve(t.Context(), mustHolds(t, w)[0].ID, byAda(intentlog.Resend)))
		require.NoError(t, w.Report(t.Context(), "order", "charge", []byte(payout("po_1", "processing"))))
		holdRestored(t, st)
		require.Equal(t, "pending", recorded(t, w))
	})
	// The holds take several appends. Each stays when the action before it ends.
	runBubble(t, "long_job", func(t *testing.T) {
		const actions = 5*store.MaxEvents + 1
		svc := &fakeService{}
		st := memstore.New(nil)
		w := open(t, st, "w", svc.target(receipt.Contract{}))
		for i := range actions {
			require.NoError(t, w.Enqueue(t.Context(), "order", fmt.Sprint(i), pay(i)))
		}
		for range 2 {
			holdRestored(t, st)
			require.Equal(t, actions, countEvents(t, st, store.HoldUnknown))
		}
		require.ErrorIs(t, w.Cancel(t.Context(), "order", fmt.Sprint(actions-1), intentlog.Cancellation{}), intentlog.ErrTooLate)
		startRun(t, w)
		for _, verdict := range []intentlog.Verdict{intentlog.Confirm, intentlog.Resend} {
			require.NoError(t, w.Resolve(t.Context(), mustHolds(t, w)[0].ID, byAda(verdict)))
			time.Sleep(time.Hour)
		}
		_, err := w.Do(t.Context(), "order", fmt.Sprint(actions-1), pay(actions-1))
		require.Equal(t, "in doubt: restored", outcomeOf(err))
		require.Equal(t, map[string]int{"order/1": 1}, svc.effectCounts())
	})
}
