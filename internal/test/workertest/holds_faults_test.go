package workertest

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// Run never revisits a hold that needs a decision, so OnHold must get it despite any fault.
func TestOnHoldAfterFault(t *testing.T) {
	type world struct {
		*intentlog.Worker
		svc  *fakeService
		log  *hookStore
		down atomic.Bool
	}
	run := func(name string, within time.Duration, hold func(*testing.T, *world)) {
		runBubble(t, name, func(t *testing.T) {
			w, notified := &world{svc: &fakeService{}}, new(atomic.Int32)
			w.log = newHookStore(failingLog(&w.down))
			w.Worker = open(t, w.log, "w", w.svc.target(receipt.Contract{}), func(o *intentlog.Options) {
				o.OnHold = func(_ context.Context, all []intentlog.Hold) { notified.Add(int32(len(all))) }
			})
			startRun(t, w.Worker)
			time.Sleep(time.Millisecond)
			hold(t, w)
			for _, d := range []time.Duration{within, 20 * time.Minute} {
				time.Sleep(d)
				require.EqualValues(t, 1, notified.Load())
			}
		})
	}
	run("caller_left", 5*time.Second, func(t *testing.T, w *world) {
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		w.svc.next(func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
			leave()
			return nil, errReset
		})
		_, err := w.Do(ctx, "order", "charge", pay(1))
		require.Error(t, err)
	})
	run("held_at_end_of_job", 5*time.Second, func(t *testing.T, w *world) {
		w.svc.next(loseResponse)
		require.NoError(t, open(t, w.log, "other", slowTarget(w.svc)).Enqueue(t.Context(), "order", "charge", pay(1)))
		require.True(t, isHeld(w.Job(t.Context(), "order", func(context.Context, *intentlog.Job) error { return nil })))
	})
	run("log_unreadable", 5*time.Second, func(t *testing.T, w *world) {
		leaveOpen(t, w.Worker, w.svc, "order")
		w.down.Store(true)
		time.Sleep(5 * time.Second)
		w.down.Store(false)
	})
	run("append_not_acknowledged", 10*time.Minute, func(t *testing.T, w *world) {
		w.log.onAppend(func(events []store.Event, do func() error) error {
			if err := do(); !hasEvent(events, store.HoldUnknown) {
				return err
			}
			w.down.Store(true)
			return errReset
		})
		leaveOpen(t, w.Worker, w.svc, "order")
		time.Sleep(time.Minute)
		w.down.Store(false)
	})
	run("short-lived_worker", 10*time.Minute, func(t *testing.T, w *world) {
		other := open(t, w.log, "other", slowTarget(w.svc))
		leaveOpen(t, other, w.svc, "order")
		require.NoError(t, other.Close())
	})
}

// The worker forgets a resolved hold: a new job with the same ID is reported again.
func TestOnHoldAfterJobDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st, notified := &fakeService{}, memstore.New(), make(chan intentlog.Hold, 10)
		w := open(t, st, "w", slowTarget(svc), func(o *intentlog.Options) {
			o.OnHold = func(_ context.Context, all []intentlog.Hold) { notified <- all[0] }
		})
		startRun(t, w)
		for range 2 {
			leaveOpen(t, w, svc, "order")
			time.Sleep(time.Minute)
			require.Len(t, notified, 1)
			require.NoError(t, operator{st}.resolve(t, (<-notified).ID, intentlog.Confirm))
			deleteJobs(t, st, "order")
			time.Sleep(10 * time.Minute)
		}
	})
}

func TestHolds(t *testing.T) {
	runBubble(t, "read_fails", func(t *testing.T) {
		svc := &fakeService{}
		w := open(t, memstore.NewWith(&memstore.Options{Fault: func(op, job string, _ []store.Event) (before, after error) {
			if op == "View" && job == "order" {
				return errReset, nil
			}
			return nil, nil
		}}), "w", slowTarget(svc))
		leaveOpen(t, w, svc, "order", "other")
		all, err := w.Holds(t.Context())
		require.ErrorIs(t, err, errReset)
		require.Len(t, all, 1)
	})
	runBubble(t, "behind_duplicate_effect", func(t *testing.T) {
		svc, st := (&fakeService{}).next(slowly(5*time.Second)), memstore.New()
		go open(t, st.Reopen(), "w", svc.target(keysForDay)).Do(t.Context(), "order", "reserve", pay(1))
		time.Sleep(time.Second)
		w := open(t, st.Reopen(), "w", svc.target(keysForDay))
		_, err := w.Do(t.Context(), "order", "reserve", pay(1))
		require.NoError(t, err)
		time.Sleep(time.Minute)
		leaveOpen(t, w, svc, "order")
		all := mustHolds(t, w)
		require.Len(t, all, 2)
		require.Equal(t, receipt.ReasonDuplicateEffect, all[0].Reason)
		require.NoError(t, w.Resolve(t.Context(), all[1].ID, intentlog.Confirm, "ada", "asked"))
	})
}
