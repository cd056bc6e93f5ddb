package worker_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// mortal is a process's connection to the log, which it loses when it dies.
type mortal struct {
	store.WorkerStore
	isDead atomic.Bool
}

func (m *mortal) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	if m.isDead.Load() {
		return time.Time{}, store.ErrClosed
	}
	return m.WorkerStore.Append(ctx, job, after, events, x)
}

func (m *mortal) Heartbeat(ctx context.Context, me store.Incarnation) ([]store.Incarnation, error) {
	if m.isDead.Load() {
		return nil, store.ErrClosed
	}
	return m.WorkerStore.Heartbeat(ctx, me)
}

func TestUnfinishedAfterCrash(t *testing.T) {
	// crash runs a job on a worker named "pod", which dies as soon as the function starts.
	crash := func(t *testing.T, st *memstore.Store, target intentlog.Target) {
		log := &mortal{WorkerStore: st.Reopen()}
		require.ErrorIs(t, open(t, log, "pod", target).Job(t.Context(), "order", func(context.Context, *worker.Job) error {
			log.isDead.Store(true)
			return errInterrupted
		}), errInterrupted)
	}

	runBubble(t, "restart_under_same_name", func(t *testing.T) {
		svc, st, other := jobWorld(t)
		crash(t, st, svc.target(receipt.Contract{}))
		restarted := open(t, st.Reopen(), "pod", svc.target(receipt.Contract{}))
		requireUnfinished(t, restarted, "order")
		requireUnfinished(t, other)

		time.Sleep(time.Minute + time.Second)
		requireUnfinished(t, other, "order")
		requireUnfinished(t, open(t, st.Reopen(), "new", svc.target(receipt.Contract{})), "order")
	})

	runBubble(t, "damaged", func(t *testing.T) {
		svc, st, other := jobWorld(t)
		crash(t, st, svc.target(receipt.Contract{}))
		h, err := st.Load(t.Context(), "order")
		require.NoError(t, err)
		foreign := store.Event{JobID: "order", EventID: "foreign", Attempt: 1, Step: h.Events + 1, Type: store.Completed}
		_, err = st.Append(t.Context(), "order", h.Head, []store.Event{foreign}, store.Index{State: store.Waiting, Worker: "pod", Wait: store.Never})
		require.NoError(t, err)

		requireUnfinished(t, other)
		require.Equal(t, receipt.ReasonCorruptHistory, mustHolds(t, other)[0].Reason)
	})

	for name, begin := range map[string]func(*testing.T, *worker.Worker){
		"begun_by_Enqueue": func(t *testing.T, w *worker.Worker) {
			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		},
		"begun_by_Do": func(t *testing.T, w *worker.Worker) {
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.NoError(t, err)
		},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc, st, other := jobWorld(t)
			begin(t, other)
			crash(t, st, svc.target(receipt.Contract{})) // Without keys, a request in doubt would be held.
			startRun(t, other)

			time.Sleep(2 * time.Minute)
			require.Equal(t, 1, svc.effectCount("order/charge"))
			requireUnfinished(t, other, "order")
		})
	}
}

func TestJobMarksExistingJob(t *testing.T) {
	runBubble(t, "rerun_is_listed_until_its_first_event", func(t *testing.T) {
		svc, st, other := jobWorld(t)
		require.Error(t, other.Job(t.Context(), "order", doThen("charge", pay(1), errInterrupted)))

		w := open(t, st.Reopen(), "started-later", svc.target(receipt.Contract{}))
		require.NoError(t, w.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			requireUnfinished(t, other, "order")
			require.NoError(t, computePrice(ctx, j))
			requireUnfinished(t, other)
			return nil
		}))
	})

	runBubble(t, "request_in_flight_elsewhere", func(t *testing.T) {
		svc, st, w := jobWorld(t)
		sender := open(t, st.Reopen(), "sender", slowTarget(svc))
		svc.next(slowly(90 * time.Second))
		go sender.Do(t.Context(), "order", "charge", pay(1))
		startRun(t, w)
		time.Sleep(time.Second)

		require.Equal(t, receipt.ReasonInFlight, heldFor(w.Job(t.Context(), "order", mustNotRun(t))))
		require.NoError(t, w.Job(t.Context(), "order", doThen("ship", pay(2), nil)))
		require.Zero(t, countEvents(t, st, store.HoldUnknown))
	})

	runBubble(t, "redelivery_of_held_job", func(t *testing.T) {
		svc, _, w := jobWorld(t)
		leaveOpen(t, w, svc, "order")
		events := map[int]bool{}
		for range 5 {
			require.True(t, isHeld(w.Job(t.Context(), "order", chargeInJob)))
			events[len(eventsOf(t, w, "order"))] = true
		}
		require.Len(t, events, 1, "the log grows")
	})
}
