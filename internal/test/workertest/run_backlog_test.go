package workertest

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

func backlog(t *testing.T, jobs int) *memstore.Store {
	st := memstore.New()
	for n := range jobs {
		enqueue(t, st, fmt.Sprint("order-", n), map[string]intent.Intent{"charge": pay(n)}, "charge")
	}
	return st
}

func TestRunPause(t *testing.T) {
	third := func(n int) *http.Response {
		if n == 3 {
			return respondWith(429, "Retry-After", "600.0", "")()
		}
		return status(201)
	}
	for name, slow := range map[string]time.Duration{"requests_wait_for_their_turn": 0, "earlier_requests_succeed": 2500 * time.Millisecond} {
		runBubble(t, name, func(t *testing.T) {
			c := &countingService{slow: slow, respond: third}
			startRun(t, open(t, backlog(t, 30), "w", intentlog.Target{Base: "http://pay.test", Transport: c, PerSecond: 1}))
			time.Sleep(10 * time.Minute)
			require.Equal(t, 3+int(slow.Seconds()), c.requests())
			time.Sleep(10 * time.Minute)
			require.Equal(t, 31, c.requests())
		})
	}
}

func TestRunEnqueued(t *testing.T) {
	runBubble(t, "second_action_has_a_slow_target", func(t *testing.T) {
		b, st := &fakeService{}, memstore.New()
		var mails atomic.Int32
		slow := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			time.Sleep(20 * time.Second)
			mails.Add(1)
			return nil, nil
		}
		for n := range 200 {
			enqueue(t, st, fmt.Sprint("order-", n), map[string]intent.Intent{"charge": pay(n), "mail": intent.POST("mail", "/", nil)}, "charge", "mail")
		}
		startRun(t, open(t, st, "w", b.target(keysForDay), func(o *intentlog.Options) { o.Targets["mail"] = intentlog.Target{Send: slow} }))
		time.Sleep(15 * time.Second)
		require.Equal(t, 200, b.sent())
		time.Sleep(10 * time.Minute)
		require.EqualValues(t, 200, mails.Load())
	})
	runBubble(t, "wake", func(t *testing.T) {
		b, st := &fakeService{}, memstore.New()
		w := open(t, st.Reopen(), "w", b.target(keysForDay))
		startRun(t, w)
		synctest.Wait()
		enqueue(t, st, "order", map[string]intent.Intent{"charge": pay(1)}, "charge")
		w.Wake()
		synctest.Wait()
		require.Equal(t, 1, b.sent())
	})
}

func TestRunKeepsNothingForWaitingJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs = 1000
		log := openFile(t, filepath.Join(t.TempDir(), "log.db")) // not on the heap
		inFlight := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return nil, receipt.ErrInFlight
		}
		w := open(t, log, "w", intentlog.Target{Send: inFlight, Contract: receipt.Contract{Lookup: inFlight}})
		var wg sync.WaitGroup
		for i := range jobs {
			wg.Go(func() { _ = w.Enqueue(t.Context(), fmt.Sprint("order-", i), "charge", pay(1)) })
		}
		wg.Wait()
		used := func() (goroutines, heap int) {
			var m runtime.MemStats
			synctest.Wait()
			runtime.GC()
			runtime.GC() // empties the pools
			runtime.ReadMemStats(&m)
			return runtime.NumGoroutine(), int(m.HeapAlloc)
		}
		goroutines, heap := used()
		startRun(t, w)
		time.Sleep(2 * time.Second)
		goroutinesNow, heapNow := used()
		require.Len(t, mustHolds(t, w), jobs)
		require.Less(t, goroutinesNow-goroutines, jobs/10)
		require.Less(t, heapNow-heap, jobs<<10)
	})
}
