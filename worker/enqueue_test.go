package worker_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// One call performs all intents of a job, and reads its history once.
func TestEnqueueManyIntents(t *testing.T) {
	t.Parallel()
	runBubble(t, "in_order", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil)
		var got []string
		target := intentlog.Target{Contract: keysForDay, Send: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			got = append(got, r.Name)
			return svc.send(ctx, r)
		}}
		var names []string
		intents := map[string]intent.Intent{}
		for n := range 2000 {
			names = append(names, fmt.Sprint("mail-", n))
			intents[names[n]] = pay(n)
		}
		enqueue(t, st, "order", intents, names...)
		loads := 0
		log := countLoads(st, &loads)
		w := open(t, log, "w", target)
		startRun(t, w)
		synctest.Sleep(5 * time.Second)
		require.Equal(t, names, got)
		require.LessOrEqual(t, loads, 2)
		h, err := st.Load(t.Context(), "order")
		require.NoError(t, err)
		j, err := history.Read(&h)
		require.NoError(t, err)
		require.True(t, j.Over())
		for i := range j.Actions {
			r, err := j.Actions[i].Request()
			require.NoError(t, err)
			require.Equal(t, keysForDay.KeyTTL, r.Terms.KeyTTL, "the first claim records the terms")
		}
	})
	runBubble(t, "job_claimed", func(t *testing.T) {
		svc := &fakeService{}
		st := memstore.New(nil) // no keys and no lookup, so any doubt is a hold
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		startRun(t, w)
		startRun(t, open(t, st.Reopen(), "v", svc.target(receipt.Contract{})))
		svc.next(slowly(10 * time.Second))
		done := make(chan error, 1)
		go func() { _, err := w.Do(t.Context(), "order", "charge", pay(1)); done <- err }()
		time.Sleep(time.Second)
		enqueue(t, st, "order", map[string]intent.Intent{"mail": pay(2), "note": pay(3)}, "mail", "note")
		require.NoError(t, w.Enqueue(t.Context(), "order", "last", pay(4)))
		require.NoError(t, w.Enqueue(t.Context(), "order", "last", pay(4)), "again")
		require.ErrorIs(t, w.Enqueue(t.Context(), "order", "mail", pay(4)), intentlog.ErrMismatch)
		require.NoError(t, <-done)
		time.Sleep(3 * time.Second)
		require.NoError(t, w.Enqueue(t.Context(), "order", "later", pay(5)))
		time.Sleep(3 * time.Second)
		for _, name := range []string{"charge", "mail", "note", "last", "later"} {
			require.Equal(t, 1, svc.effectCount("order/"+name), name)
		}
		require.Zero(t, countEvents(t, st, store.HoldUnknown))
	})
}

type loadCounter struct {
	*memstore.Store
	n *int
}

func (s loadCounter) Load(ctx context.Context, job string) (store.History, error) {
	if job != ids.Pauses {
		*s.n++
	}
	return s.Store.Load(ctx, job)
}

func countLoads(st *memstore.Store, n *int) loadCounter { return loadCounter{st.Reopen(), n} }

func TestEnqueueReadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		loads := 0
		w := open(t, countLoads(memstore.New(nil), &loads), "w", svc.target(receipt.Contract{}))
		for n := range 500 {
			require.NoError(t, w.Enqueue(t.Context(), "order", fmt.Sprint("mail-", n), pay(n)))
		}
		require.Zero(t, loads)
		_, err := w.RunOnce(t.Context())
		require.NoError(t, err)
		require.NoError(t, w.Enqueue(t.Context(), "order", "last", pay(1)), "the job has changed")
		require.ErrorIs(t, w.Enqueue(t.Context(), "order", "last", pay(2)), intentlog.ErrMismatch)
		_, err = w.RunOnce(t.Context())
		require.NoError(t, err)
		require.Equal(t, 501, svc.sent())
	})
}

// Enqueue neither delays the retry of a held action nor brings it forward.
func TestEnqueueBehindHold(t *testing.T) {
	t.Parallel()
	runBubble(t, "steadily", func(t *testing.T) {
		svc := (&fakeService{}).next(throttle, throttle, throttle)
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
		startRun(t, w)
		for n := range 120 {
			require.NoError(t, w.Enqueue(t.Context(), "order", fmt.Sprint("mail-", n), pay(n)))
			time.Sleep(400 * time.Millisecond)
		}
		require.Equal(t, 1, svc.effectCount("order/mail-0"))
	})
	runBubble(t, "retry_after", func(t *testing.T) {
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", intentlog.Target{Base: "https://bank.example", Transport: roundTrip(func(*http.Request) (*http.Response, error) {
			return status(429, "Retry-After", "600"), nil
		})})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.True(t, isHeld(err))
		due := time.Now().Add(10 * time.Minute)
		time.Sleep(time.Minute)
		require.NoError(t, w.Enqueue(t.Context(), "order", "mail", pay(2)))
		page, err := st.List(t.Context(), store.Filter{})
		require.NoError(t, err)
		require.WithinDuration(t, due, page[0].Due, time.Second)
	})
}

func TestEnqueueUnknownTargetIsHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := open(t, memstore.New(nil), "w", (&fakeService{}).target(receipt.Contract{}))
		for n := range 300 {
			require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("order-", n), "mail", intent.POST("misspelled", "/", n)))
		}
		startRun(t, w)
		time.Sleep(10 * time.Second)
		require.Equal(t, 300, len(mustHolds(t, w)))
	})
}
