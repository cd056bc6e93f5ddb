package workertest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// countingService is a service that counts its requests.
type countingService struct {
	respond func(n int) *http.Response
	slow    time.Duration

	mu           sync.Mutex
	n, now, most int
	at           []time.Time
}

func (c *countingService) RoundTrip(r *http.Request) (*http.Response, error) {
	_, _ = io.Copy(io.Discard, r.Body)
	c.mu.Lock()
	c.n++
	c.now++
	c.most = max(c.most, c.now)
	c.at = append(c.at, time.Now())
	resp := c.respond(c.n)
	c.mu.Unlock()
	time.Sleep(c.slow)
	c.mu.Lock()
	c.now--
	c.mu.Unlock()
	resp.ProtoMajor, resp.Request = 2, r
	return resp, nil
}

func (c *countingService) requests() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.n
}

// Retry-After applies to all workers that share the log.
func TestLimitsSharedRetryAfter(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct{ called bool }{"enqueued": {false}, "called": {true}} {
		runBubble(t, name, func(t *testing.T) {
			c := &countingService{slow: 20 * time.Millisecond, respond: func(int) *http.Response { return respondWith(429, "Retry-After", "600", "")() }}
			st := memstore.New()
			var workers []*intentlog.Worker
			for n := range 20 {
				w := open(t, st.Reopen(), fmt.Sprint("w-", n), intentlog.Target{Base: "http://pay.test", Transport: c})
				startRun(t, w)
				workers = append(workers, w)
			}
			for n := range 200 {
				job := fmt.Sprint("order-", n)
				if row.called {
					go func() { _, _ = workers[n%20].Do(t.Context(), job, "charge", pay(n)) }()
				} else {
					enqueue(t, st, job, map[string]intent.Intent{"charge": pay(n)}, "charge")
				}
			}
			time.Sleep(10 * time.Minute)
			t.Log(c.requests(), "requests in ten minutes")
			require.LessOrEqual(t, c.requests(), 40)
			c.mu.Lock()
			c.respond = func(int) *http.Response { return status(201) }
			c.mu.Unlock()
			time.Sleep(15 * time.Minute)
			groups, err := st.Count(t.Context(), store.Filter{})
			require.NoError(t, err)
			require.Empty(t, groups, "all jobs finish soon after the pause")
		})
	}
}

func TestLimitsSharedByWorkers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &countingService{slow: 3 * time.Second, respond: func(int) *http.Response { return status(201) }}
		st := memstore.New()
		for n := range 4 {
			startRun(t, open(t, st.Reopen(), fmt.Sprint("w-", n), intentlog.Target{Base: "http://pay.test", Transport: c, Parallel: 8, PerSecond: 2}))
		}
		for n := range 2000 {
			enqueue(t, st, fmt.Sprint("order-", n), map[string]intent.Intent{"charge": pay(n)}, "charge")
		}
		time.Sleep(time.Minute) // until the workers have seen each other
		c.mu.Lock()
		begun := c.n
		c.most = c.now
		c.mu.Unlock()
		time.Sleep(5 * time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		t.Log(c.n-begun, "requests in five minutes,", c.most, "at once")
		require.LessOrEqual(t, c.n-begun, 2*300+4)
		require.Greater(t, c.n-begun, 400, "no worker is idle for long")
		require.LessOrEqual(t, c.most, 8)
	})
}

func TestLimitsNegative(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{dedupes: true}
		target := svc.target(keysForDay)
		target.Parallel, target.PerSecond, target.Timeout, target.MaxSends = -1, -1, -1, -1
		w := open(t, memstore.New(), "w", target)
		svc.next(func(ctx context.Context, _ receipt.Request, _ func()) (*receipt.Receipt, error) {
			<-ctx.Done() // the service never responds
			return nil, ctx.Err()
		})
		_, _ = w.Do(t.Context(), "order", "charge", pay(1))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
	})
}

// Limits apply to the targets of FindTarget too.
func TestLimitsOfFoundTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		most, now := 0, 0
		var mu sync.Mutex
		add := func(n int) {
			mu.Lock()
			defer mu.Unlock()
			now += n
			most = max(most, now)
		}
		w := open(t, memstore.New(), "w", intentlog.Target{}, func(o *intentlog.Options) {
			o.Targets, o.FindTarget = nil, func(context.Context, string) (intentlog.Target, error) {
				return intentlog.Target{Parallel: 2, Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
					add(1)
					defer add(-1)
					time.Sleep(time.Second)
					return nil, nil
				}}, nil
			}
		})
		var wg sync.WaitGroup
		for i := range 10 {
			wg.Go(func() {
				_, err := w.Do(t.Context(), jobID(i), "charge", pay(1))
				require.NoError(t, err)
			})
		}
		wg.Wait()
		require.Equal(t, 2, most)
	})
}
