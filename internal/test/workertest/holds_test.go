package workertest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// holdRecorder records the calls of OnHold.
type holdRecorder struct {
	mu   sync.Mutex
	seen [][]intentlog.Hold
}

func (p *holdRecorder) option(o *intentlog.Options) {
	o.OnHold = func(_ context.Context, all []intentlog.Hold) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.seen = append(p.seen, all)
	}
}

// messages returns the holds of each call so far.
func (p *holdRecorder) messages() [][]intentlog.Hold {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.seen)
}

// counts returns the number of notifications for each action or corrupt job.
func (p *holdRecorder) counts() map[string]int {
	n := map[string]int{}
	for _, all := range p.messages() {
		for _, h := range all {
			if h.Intent.Action == "" {
				n[h.Job]++
			} else {
				n[h.Intent.Action]++
			}
		}
	}
	return n
}

func TestOnHold(t *testing.T) {
	t.Parallel()
	held := func(t *testing.T, w *intentlog.Worker, job string) *intentlog.HeldError {
		t.Helper()
		_, err := w.Do(t.Context(), job, "charge", pay(1))
		var held *intentlog.HeldError
		require.ErrorAs(t, err, &held)
		return held
	}
	down := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, errReset }

	runBubble(t, "needs_decision", func(t *testing.T) {
		svc, p := &fakeService{}, &holdRecorder{}
		w := open(t, memstore.New(), "w", svc.target(receipt.Contract{}), p.option)
		startRun(t, w)
		svc.next(loseResponse)
		held(t, w, "order")
		time.Sleep(3 * time.Second)
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
		for range 5 {
			held(t, w, "order")
			time.Sleep(time.Hour)
		}
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
	})
	runBubble(t, "auto_resolves", func(t *testing.T) {
		svc, p := &fakeService{}, &holdRecorder{}
		var mu sync.Mutex
		var lookup receipt.Lookup = down
		w := open(t, memstore.New(), "w", svc.target(receipt.Contract{Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			mu.Lock()
			defer mu.Unlock()
			return lookup(ctx, r)
		}}), p.option)
		startRun(t, w)
		svc.next(loseResponse)
		held(t, w, "short")
		time.Sleep(20 * time.Second)
		mu.Lock()
		lookup = svc.lookup
		mu.Unlock()
		time.Sleep(time.Hour)
		_, err := w.Receipt(t.Context(), "short", "charge")
		require.NoError(t, err)
		require.Empty(t, p.counts())

		mu.Lock()
		lookup = down
		mu.Unlock()
		svc.next(loseResponse)
		held(t, w, "long")
		time.Sleep(30 * time.Second)
		require.Empty(t, p.counts())
		time.Sleep(2 * time.Hour)
		require.Equal(t, map[string]int{"long/charge": 1}, p.counts())
	})
	runBubble(t, "lookup_cannot_tell", func(t *testing.T) {
		svc, p, st := &fakeService{}, &holdRecorder{}, memstore.New()
		var listed atomic.Bool
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if !listed.Load() {
				return nil, receipt.ReasonNoLookup
			}
			return svc.lookup(ctx, r)
		}}), p.option)
		startRun(t, w)
		svc.next(loseResponse)
		held(t, w, "order")
		time.Sleep(3 * time.Hour)
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
		require.Equal(t, receipt.ReasonNoLookup, p.messages()[0][0].Reason)
		require.False(t, p.messages()[0][0].AutoResolves)
		require.Equal(t, 2, countEvents(t, st, store.HoldUnknown))

		listed.Store(true)
		time.Sleep(2 * time.Hour)
		_, err := w.Receipt(t.Context(), "order", "charge")
		require.NoError(t, err, "the worker keeps asking")
		require.Equal(t, 1, svc.sent())
	})
	runBubble(t, "key_expires", func(t *testing.T) {
		svc, p := &fakeService{dedupes: true}, &holdRecorder{}
		w := open(t, memstore.New(), "w", svc.target(receipt.Contract{KeyTTL: time.Hour}), p.option)
		startRun(t, w)
		for range 1000 {
			svc.next(loseRequest)
		}
		held(t, w, "order")
		time.Sleep(30 * time.Minute)
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
		time.Sleep(5 * time.Hour) // the service has forgotten the key
		require.Equal(t, map[string]int{"order/charge": 2}, p.counts())
		require.False(t, p.messages()[1][0].AutoResolves)
	})
	runBubble(t, "resolved_early", func(t *testing.T) {
		svc, p := &fakeService{}, &holdRecorder{}
		w := open(t, memstore.New(), "w", svc.target(receipt.Contract{}), p.option)
		startRun(t, w)
		svc.next(loseResponse)
		h := held(t, w, "order")
		require.NoError(t, w.Resolve(t.Context(), h.ID, intentlog.Confirm, "ada", "on the statement"))
		time.Sleep(time.Hour)
		require.Empty(t, p.counts())
	})
	runBubble(t, "retry_held_again", func(t *testing.T) {
		svc, p := &fakeService{}, &holdRecorder{}
		w := open(t, memstore.New(), "w", svc.target(receipt.Contract{}), p.option)
		startRun(t, w)
		svc.next(loseResponse, loseResponse)
		h := held(t, w, "order")
		time.Sleep(time.Minute)
		require.NoError(t, w.Resolve(t.Context(), h.ID, intentlog.Retry, "ada", "it is not on the statement"))
		time.Sleep(time.Hour)
		require.Equal(t, 2, svc.sent())
		require.Equal(t, map[string]int{"order/charge": 2}, p.counts())
	})
	runBubble(t, "outage_is_batched", func(t *testing.T) {
		svc, p, st := &fakeService{}, &holdRecorder{}, memstore.New()
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), p.option)
		startRun(t, w)
		const jobs = 100
		for i := range jobs { // for ten minutes
			svc.next(loseResponse)
			held(t, w, fmt.Sprint("order-", i))
			time.Sleep(6 * time.Second)
		}
		time.Sleep(2 * time.Hour) // each probe of the service loses its response
		people := map[string]int{}
		for _, all := range p.messages() {
			for _, h := range all {
				if !h.AutoResolves {
					people[h.Intent.Action]++
				}
			}
		}
		require.Len(t, people, jobs)
		for action, n := range people {
			require.Equal(t, 1, n, action)
		}
		require.Less(t, len(p.messages()), 20)
		require.LessOrEqual(t, countEvents(t, st, store.HoldResolved), svc.sent(), "a hold ends only if a request is sent")
	})
	runBubble(t, "owner_closes", func(t *testing.T) {
		svc, st, here, there := &fakeService{}, memstore.New(), &holdRecorder{}, &holdRecorder{}
		w := open(t, st.Reopen(), "here", svc.target(receipt.Contract{}), here.option)
		stop := startRun(t, w)
		startRun(t, open(t, st.Reopen(), "there", svc.target(receipt.Contract{}), there.option))
		svc.next(loseResponse)
		held(t, w, "order")
		time.Sleep(time.Hour)
		require.Equal(t, map[string]int{"order/charge": 1}, here.counts())
		require.Empty(t, there.counts())
		stop()
		require.NoError(t, w.Close())
		time.Sleep(time.Hour)
		require.Equal(t, map[string]int{"order/charge": 1}, there.counts())
	})
	runBubble(t, "callback_panics", func(t *testing.T) {
		svc, calls := &fakeService{}, 0
		w := open(t, memstore.New(), "w", svc.target(receipt.Contract{}), func(o *intentlog.Options) {
			o.OnHold = func(context.Context, []intentlog.Hold) {
				if calls++; calls < 3 {
					panic("no network")
				}
			}
		})
		stop := startRun(t, w)
		svc.next(loseResponse)
		held(t, w, "order")
		time.Sleep(time.Hour)
		stop()
		require.Equal(t, 3, calls)
	})
	runBubble(t, "corrupt_history", func(t *testing.T) {
		svc, st, p := &fakeService{}, memstore.New(), &holdRecorder{}
		corruptJob(t, st, "broken")
		startRun(t, open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), p.option))
		time.Sleep(time.Hour)
		require.Equal(t, map[string]int{"broken": 1}, p.counts())
	})
	runBubble(t, "clock_ahead", func(t *testing.T) {
		p, log := &holdRecorder{}, newHookStore(memstore.New())
		log.onAppend(func(events []store.Event, do func() error) error {
			for i := range events {
				events[i].EmittedAtMS += (24 * time.Hour).Milliseconds()
			}
			return do()
		})
		w := open(t, log, "w", intentlog.Target{Send: down, Contract: receipt.Contract{Lookup: down}}, p.option)
		startRun(t, w)
		held(t, w, "order")
		time.Sleep(time.Hour)
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
	})
	runBubble(t, "after_restart", func(t *testing.T) {
		svc, st, p := &fakeService{}, memstore.New(), &holdRecorder{}
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
		svc.next(loseResponse)
		held(t, w, "order")
		require.NoError(t, w.Close())
		startRun(t, open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), p.option))
		time.Sleep(time.Hour)
		require.Equal(t, map[string]int{"order/charge": 1}, p.counts())
	})
}

// OnHold is called for each held action of a job.
func TestOnHoldSecondAction(t *testing.T) {
	t.Parallel()
	for _, how := range []intentlog.Resolution{intentlog.Confirm, intentlog.Reject} {
		runBubble(t, string(how), func(t *testing.T) {
			svc, st := &fakeService{}, memstore.New()
			var mu sync.Mutex
			var reported []string
			w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), func(o *intentlog.Options) {
				o.OnHold = func(_ context.Context, all []intentlog.Hold) {
					mu.Lock()
					defer mu.Unlock()
					for _, h := range all {
						reported = append(reported, h.Intent.Action)
					}
				}
			})
			startRun(t, w)
			var held *intentlog.HeldError
			svc.next(loseResponse)
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorAs(t, err, &held)
			time.Sleep(10 * time.Minute)
			require.NoError(t, w.Resolve(t.Context(), held.ID, how, "ada", "asked the bank"))
			svc.next(loseResponse)
			_, err = w.Do(t.Context(), "order", "refund", pay(2))
			require.ErrorAs(t, err, &held)
			time.Sleep(testenv.Sample(t, 24*time.Hour))
			mu.Lock()
			defer mu.Unlock()
			require.Equal(t, []string{"order/charge", "order/refund"}, reported)
		})
	}
}
