package workertest

import (
	"context"
	"sync"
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

// One name stands for one request (guarantee 3).
func TestDoMismatch(t *testing.T) {
	runBubble(t, "concurrent_workers", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		var wrong, right atomic.Int32
		var wg sync.WaitGroup
		for i := range 8 {
			w := open(t, st.Reopen(), "w"+jobID(i), svc.target(receipt.Contract{}))
			wg.Go(func() {
				r, err := w.Do(t.Context(), "order", "charge", pay(i))
				if err == nil && r != nil {
					right.Add(1)
				} else {
					require.ErrorIs(t, err, intentlog.ErrMismatch)
					wrong.Add(1)
				}
			})
		}
		wg.Wait()
		require.EqualValues(t, 1, right.Load())
		require.EqualValues(t, 7, wrong.Load())
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
	runBubble(t, "same_run", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{Lookup: svc.lookup}))
		svc.throttleAll()
		err := w.Job(t.Context(), "order", func(ctx context.Context, j *intentlog.Job) error {
			_, err := j.Do(ctx, "charge", pay(1))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
			_, err = j.Do(ctx, "charge", pay(2))
			require.ErrorIs(t, err, intentlog.ErrMismatch)
			return err
		})
		require.Error(t, err)
		require.Zero(t, svc.effectCount("order/charge"))
	})
}

func TestDoAlreadyConfirmed(t *testing.T) {
	runBubble(t, "invalid_intent", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		other := open(t, st.Reopen(), "other", svc.target(receipt.Contract{}))
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		_, err := other.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		bad := pay(1)
		bad.Payload = make([]byte, 2<<20)
		_, err = w.Do(t.Context(), "order", "charge", bad)
		require.ErrorIs(t, err, intentlog.ErrMismatch)
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
		_, err = w.Do(t.Context(), "order", "other", bad)
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
	})
	runBubble(t, "target_removed", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		next := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), func(o *intentlog.Options) { o.Targets = nil })
		r, err := next.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, "tx-order/charge", r.Reference)
		_, err = next.Do(t.Context(), "order", "refund", pay(1))
		require.ErrorIs(t, err, intentlog.ErrUnknownTarget)
	})
}

// cancelAfterAppend calls Do and cancels it as soon as the intent is recorded.
func cancelAfterAppend(t *testing.T, log *hookStore, w *intentlog.Worker, job, name string) {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	log.onAppend(func(events []store.Event, do func() error) error {
		err := do()
		if hasEvent(events, store.ActionRequested) {
			leave()
		}
		return err
	})
	_, err := w.Do(ctx, job, name, pay(1))
	require.ErrorIs(t, err, context.Canceled)
	log.onAppend(nil)
}

func TestDoCanceledBeforeSend(t *testing.T) {
	runBubble(t, "next_call_sends", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		log := newHookStore(st)
		w := open(t, log, "w", svc.target(receipt.Contract{}))
		cancelAfterAppend(t, log, w, "order", "charge")
		require.Zero(t, svc.sent())
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
	runBubble(t, "after_KeyTTL", func(t *testing.T) {
		svc, st := &fakeService{dedupes: true}, memstore.New()
		log := newHookStore(st)
		w := open(t, log, "w", svc.target(keysForDay))
		cancelAfterAppend(t, log, w, "order", "charge")
		time.Sleep(25 * time.Hour)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.sent())
	})
}

func TestDoClaimedByOtherWorker(t *testing.T) {
	runBubble(t, "owner_finishes", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		here := open(t, st.Reopen(), "here", svc.target(receipt.Contract{}))
		there := open(t, st.Reopen(), "there", svc.target(receipt.Contract{}))
		run, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = here.Run(run) }()
		svc.next(func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			time.Sleep(20 * time.Second)
			do()
			return &receipt.Receipt{Reference: "slow"}, nil
		})
		go func() { _, _ = here.Do(t.Context(), "order", "charge", pay(1)) }()
		time.Sleep(time.Second)
		r, err := there.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, "slow", r.Reference)
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "stale_heartbeats", func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		target := svc.target(receipt.Contract{})
		target.InDoubt = intentlog.AtLeastOnce
		here := open(t, st.Reopen(), "here", target)
		there := open(t, st.Reopen(), "there", target) // without Run
		run, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = here.Run(run) }()
		time.Sleep(time.Hour)
		svc.next(func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
			time.Sleep(20 * time.Second)
			do()
			return &receipt.Receipt{Reference: "slow"}, nil
		})
		go func() { _, _ = here.Do(t.Context(), "order", "charge", pay(1)) }()
		time.Sleep(time.Second)
		_, err := there.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
	runBubble(t, "owner_gives_up", func(t *testing.T) {
		svc, st := &fakeService{dedupes: true}, memstore.New()
		here := open(t, st.Reopen(), "here", svc.target(keysForDay))
		leaveOpen(t, here, svc, "order")
		there := open(t, st.Reopen(), "there", svc.target(keysForDay))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		_, err := there.Do(ctx, "order", "charge", pay(1))
		require.NoError(t, err)
		require.Equal(t, 1, svc.effectCount("order/charge"))
	})
}

func TestDoUnsentAfterTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		other := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(func(ctx context.Context, _ receipt.Request, _ func()) (*receipt.Receipt, error) {
			_, err := other.Recover(ctx) // it cannot know that nothing was sent
			require.NoError(t, err)
			holds, err := other.Holds(ctx)
			require.NoError(t, err)
			require.NoError(t, other.Resolve(ctx, holds[0].ID, intentlog.Reject, "ada", "paid in cash"))
			return nil, receipt.ErrUnprocessed
		})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.ErrorIs(t, err, intentlog.ErrNoEffect)
		require.Equal(t, 1, svc.sent())
	})
}
