package wrapped_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// This file tests Parallel and the circuit breaker.

// everySecond begins a message each second, and waits until all have ended.
func (w *world) everySecond(messages int, deliver func(n int)) {
	var all sync.WaitGroup
	for n := range messages {
		all.Go(func() { deliver(n) })
		time.Sleep(time.Second)
	}
	all.Wait()
}

// downFor makes the desk react with failure for a while. It needs a reaction for each write.
func (w *world) downFor(outage time.Duration, writes int, failure reaction) (isDown func() bool) {
	end := time.Now().Add(outage)
	isDown = func() bool { return time.Now().Before(end) }
	w.next(slices.Repeat([]reaction{func(resp http.ResponseWriter, r request, file func() string) {
		if isDown() {
			failure(resp, r, file)
		} else {
			succeed(resp, r, file)
		}
	}}, writes)...)
	return isDown
}

func TestNoCapUnlessParallelIsSet(t *testing.T) {
	for parallel, want := range map[int]int{0: 200, 10: 10} {
		w := run(t, intentlog.Target{Parallel: parallel}, true, func(w *world) {
			begun := time.Now()
			var atOnce atomic.Int32
			w.next(slices.Repeat([]reaction{func(resp http.ResponseWriter, r request, file func() string) {
				if time.Since(begun) == 0 {
					atOnce.Add(1)
				}
				time.Sleep(20 * time.Second)
				succeed(resp, r, file)
			}}, 200)...)
			w.client.Timeout = 30 * time.Second

			var all sync.WaitGroup
			for n := range 200 {
				all.Go(func() { w.post(w.order(n), deskURL+"/tickets", ticket) })
			}
			all.Wait()
			time.Sleep(time.Minute)
			require.EqualValues(w, want, atOnce.Load())
		})
		require.Len(t, w.errs, 200-want)
	}
}

// Ten messages arrive each second, with a timeout of five seconds, and the service hangs.
func TestParallelSparesReviews(t *testing.T) {
	for parallel, want := range map[int]int{0: 360, 64: 80} {
		run(t, intentlog.Target{Parallel: parallel}, true, func(w *world) {
			w.downFor(time.Hour, 1200, func(http.ResponseWriter, request, func() string) { time.Sleep(time.Minute) })
			w.client.Timeout = 5 * time.Second
			w.everySecond(60, func(second int) {
				for n := range 10 {
					go w.post(w.order(10*second+n), deskURL+"/tickets", ticket)
				}
			})
			time.Sleep(2 * time.Minute)

			require.InDelta(w, want, w.reviews(), 15)
		})
	}
}

func TestMailerAfterTenFailures(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		w.next(slices.Repeat([]reaction{respond(503, "")}, 10)...)
		for n := range 300 {
			w.post(w.order(n), deskURL+"/tickets", ticket)
		}
	})
	require.Len(t, plain.tickets, 290)
	require.Equal(t, plain.seen, wrapped.seen)
}

func TestOutageOfTenMinutes(t *testing.T) {
	page := respond(200, "<html>Back soon</html>", "Content-Type", "text/html")
	for name, row := range map[string]struct {
		contract          receipt.Contract
		failure           reaction // nil for a refused connection
		refusals, reviews int      // at most
	}{
		"503":                {receipt.Contract{}, respond(503, ""), 40, 55},
		"a maintenance page": {receipt.Contract{}, page, 40, 55},
		"a short key":        {receipt.Contract{KeyTTL: time.Hour}, respond(503, ""), 40, 0},
		"a long key":         {withKeys, respond(503, ""), 0, 0},
		"no connection":      {receipt.Contract{}, nil, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var refusals atomic.Int32
			w := run(t, intentlog.Target{Contract: row.contract}, true, func(w *world) {
				isDown := w.downFor(10*time.Minute, 700, row.failure)
				transport := w.transport.(*http.Transport)
				dial := transport.DialContext
				transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
					if row.failure == nil && isDown() {
						return nil, syscall.ECONNREFUSED
					}
					return dial(ctx, network, address)
				}

				w.everySecond(700, func(n int) {
					isAfter := !isDown()
					if w.post(w.order(n), deskURL+"/tickets", ticket) == "error" && isAfter {
						refusals.Add(1)
					}
				})
				require.LessOrEqual(w, w.reviews(), row.reviews)
			})
			require.LessOrEqual(t, int(refusals.Load()), row.refusals)
			require.Equal(t, row.refusals > 0, strings.Contains(strings.Join(w.warnings, ""), "circuit breaker opened"))
		})
	}
}

func TestWaitForTheBreaker(t *testing.T) {
	run(t, intentlog.Target{}, true, func(w *world) {
		w.downFor(time.Hour, 100, respond(503, ""))
		n := 0
		timed := func() (string, time.Duration) {
			n++
			begun := time.Now()
			return w.post(w.order(n), deskURL+"/tickets", ticket), time.Since(begun)
		}

		for range 5 {
			timed()
		}
		result, took := timed()
		require.Equal(w, "503", result)
		require.Equal(w, 2*time.Second, took)

		for range 2 { // After these probes, the next is a minute away.
			time.Sleep(9 * time.Minute)
			timed()
		}
		for _, row := range [][2]time.Duration{{0, 20 * time.Second}, {time.Minute, 20 * time.Second}, {10 * time.Second, 5 * time.Second}} {
			w.client.Timeout = row[0]
			_, took = timed()
			require.Equal(w, row[1], took)
			require.Equal(w, receipt.ReasonAwaitingCall, heldFor(w.lastErr()))
			require.ErrorContains(w, w.lastErr(), "circuit breaker")
			require.False(w, w.holdOf(fmt.Sprint("order-", n)).MayHaveArrived)
		}

		w.client.Timeout = 0
		result, took = timed()
		require.Equal(w, "503", result)
		require.Equal(w, 15*time.Second, took)

		// The failures of wrapped calls protect those of Do.
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		_, err := w.worker.Do(ctx, "order-0", "ticket", intent.POST("desk", "/tickets", []byte(ticket)))
		require.ErrorContains(w, err, "circuit breaker")
		require.Len(w, w.writes, 9)
	})
}

func TestReadySparesEveryReview(t *testing.T) {
	var isDown func() bool
	ready := func(context.Context) error {
		if isDown() {
			return errors.New("down")
		}
		return nil
	}

	w := run(t, intentlog.Target{Ready: ready}, true, func(w *world) {
		isDown = w.downFor(time.Minute, 70, respond(503, ""))
		w.everySecond(70, func(n int) { w.post(w.order(n), deskURL+"/tickets", ticket) })
		require.Zero(w, w.reviews())
	})
	require.Len(t, w.tickets, 10)
	require.Len(t, w.writes, 10)
}
