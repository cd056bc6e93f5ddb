package flussstore_test

// The tests of this file are about what monitoring and the console tell an operator, above all in
// a process that doesn't do the work.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/worker"
)

// workerOn opens a worker on st itself, and not on a wrapper that hides the store's extras.
func workerOn(t *testing.T, st *flussstore.Store, id string, targets intentlog.Targets) *worker.Worker {
	t.Helper()
	w, err := worker.Open(t.Context(), st, &worker.Options{WorkerID: id, Targets: targets})
	require.NoError(t, err)
	t.Cleanup(func() { _ = w.Close() })
	return w
}

// freeze returns a hook that makes a server, or all of them if addr is empty, ignore requests.
func freeze(addr string) func(flusstest.Request) flusstest.Action {
	return func(r flusstest.Request) flusstest.Action {
		return flusstest.Action{DropRequest: addr == "" || r.Addr == addr}
	}
}

// A Prometheus with a timeout of five seconds must still get the metric that reports the outage.
func TestStatsFailsInOutage(t *testing.T) {
	outages := map[string]func(*flusstest.Fake){
		"stopped": func(fake *flusstest.Fake) {
			fake.Stop(0)
			fake.Stop(1)
		},
		"frozen": func(fake *flusstest.Fake) { fake.SetHook(freeze("")) },
	}
	for name, begin := range outages {
		for _, process := range []string{"running", "scraped before", "never scraped"} {
			t.Run(name+", "+process, func(t *testing.T) {
				onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
					w := workerOn(t, st, "shop", nil)
					defer w.Close()
					switch process {
					case "running":
						go w.Run(t.Context())
					case "scraped before":
						_, err := w.Stats(t.Context())
						require.NoError(t, err)
					}
					time.Sleep(5 * time.Second)

					begin(fake)
					for range 10 {
						begun := time.Now()
						_, err := w.Stats(t.Context())
						require.ErrorContains(t, err, "no bucket can be read")
						require.LessOrEqual(t, time.Since(begun), 4*time.Second)
						time.Sleep(15 * time.Second)
					}

					fake.SetHook(nil)
					fake.Start(0)
					fake.Start(1)
					time.Sleep(15 * time.Second)
					_, err := w.Stats(t.Context())
					require.NoError(t, err)
				})
			})
		}
	}
}

// Every poll times out, so the client keeps looking up the leaders, even at servers to which it has
// no connection yet. The scrapes come at all phases of that.
func TestStatsOnSlowServer(t *testing.T) {
	for _, delay := range []time.Duration{1200 * time.Millisecond, 3 * time.Second} {
		for _, runs := range []bool{false, true} {
			withFake(t, flusstest.FakeOptions{Tablets: 3}, func(t *testing.T, fake *flusstest.Fake) {
				w := workerOn(t, mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial}), "shop", nil)
				defer w.Close()
				if runs {
					go w.Run(t.Context())
				}
				_, err := w.Stats(t.Context())
				require.NoError(t, err)

				fake.SetHook(func(flusstest.Request) flusstest.Action { return flusstest.Action{Delay: delay} })
				defer fake.SetHook(nil)
				for range 100 {
					time.Sleep(rand.N(5 * time.Second))
					_, err := w.Stats(t.Context())
					require.NoError(t, err, "delay %v, Run %v", delay, runs)
				}
			})
		}
	}
}

// The process learns of the new leader only when a request to the frozen one times out.
func TestStatsAfterFailover(t *testing.T) {
	withFake(t, flusstest.FakeOptions{Tablets: 2}, func(t *testing.T, fake *flusstest.Fake) {
		st := mustOpen(t, fake.Bootstrap(), flussstore.Options{Create: true, Dial: fake.Dial})
		fake.Move(logPath, 0, 0)
		w := workerOn(t, st, "shop", nil)
		_, err := w.Stats(t.Context())
		require.NoError(t, err)

		fake.SetHook(freeze(fake.Tablet(0)))
		fake.Move(logPath, 0, 1)
		_, err = w.Stats(t.Context())
		require.NoError(t, err)
	})
}

func TestStatsWithDeadBucket(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		w := workerOn(t, st, "shop", nil)
		defer w.Close()
		late := workerOn(t, another(t, fake), "late", nil)
		for b := range 2 {
			require.NoError(t, w.Enqueue(t.Context(), jobIn(b, 0), "pay", intent.POST("bank", "/", 1)))
		}
		_, err := w.Stats(t.Context())
		require.NoError(t, err)

		fake.Move(logPath, 0, -1)
		stats, err := w.Stats(t.Context())
		require.NoError(t, err)
		require.Equal(t, 2, stats.Active, "it uses the last known state")

		_, err = late.Stats(t.Context())
		require.ErrorContains(t, err, "count: ", "a bucket that was never read must not count as empty")
	})
}

// Every alert about jobs can come from a process that only watches.
func TestStatsOfAnotherWorker(t *testing.T) {
	onFake(t, func(t *testing.T, fake *flusstest.Fake, st *flussstore.Store) {
		watcher := workerOn(t, another(t, fake), "watcher", nil)
		lose := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			return nil, errors.New("response lost")
		}
		w := workerOn(t, st, "shop", intentlog.Targets{"bank": {Send: lose}})
		defer w.Close()

		// The fifth failure opens the breaker, which holds back the rest.
		first := time.Now()
		for n := range 5 {
			require.ErrorAs(t, do(t.Context(), w, fmt.Sprint("lost-", n), "pay"), new(*intentlog.HeldError))
			time.Sleep(time.Second)
		}
		enqueued := time.Now()
		for n := range 3 {
			require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("waiting-", n), "pay", intent.POST("bank", "/", 1)))
		}
		time.Sleep(time.Minute) // Both workers send a heartbeat.

		stats, err := watcher.Stats(t.Context())
		require.NoError(t, err)
		require.Equal(t, []worker.HeldStats{{Target: "bank", Reason: receipt.ReasonTransport, Held: 5}}, stats.Holds)
		require.WithinDuration(t, first, stats.Oldest, 0)

		require.Len(t, stats.Backlog, 1)
		require.Equal(t, 3, stats.Backlog[0].Jobs)
		require.WithinDuration(t, enqueued, stats.Backlog[0].Oldest, time.Second)

		require.Len(t, stats.Breakers, 1)
		require.Equal(t, "shop", stats.Breakers[0].Worker)
		require.Equal(t, 3, stats.Breakers[0].Waiting)
	})
}
