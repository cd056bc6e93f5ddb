package recovery_test

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/testenv"
)

// Calls arrive at twice the limit, and their callers give up after two seconds.
func TestPerSecondWithImpatientCallers(t *testing.T) {
	t.Parallel()
	const patience = 2*time.Second + 50*time.Millisecond // Nobody leaves at the very moment of a turn.
	for _, hasDeadline := range []bool{true, false} {
		for _, runs := range []bool{true, false} {
			runShop(t, fmt.Sprintf("deadline=%t/Run=%t", hasDeadline, runs), func(t *testing.T, s *shop) {
				s.target.PerSecond = 5
				w := s.openWorker()
				if runs {
					go w.Run(t.Context())
				}

				for i := range 600 {
					go func() {
						ctx, cancel := context.WithCancel(t.Context())
						time.AfterFunc(patience, cancel)
						if hasDeadline {
							ctx, cancel = context.WithTimeout(t.Context(), patience)
							defer cancel()
						}
						_, _ = w.Do(ctx, fmt.Sprint("order-", i), "charge", charge)
					}()
					time.Sleep(100 * time.Millisecond)
				}
				require.InDelta(t, 5*60, s.posts(), 10)
			})
		}
	}
}

// While the lookup is down, a queue keeps redelivering 60 orders whose responses were lost.
func TestPerSecondWithAbandonedLookups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.target.PerSecond = 1
		isDown := refuseWith(http.StatusBadGateway)(s)
		jobs := s.place("order", 60, errReset)
		for _, job := range jobs {
			s.charges[job+"/charge"] = 1
		}
		w := s.openWorker()
		go w.Run(t.Context())

		var queue sync.WaitGroup
		t.Cleanup(queue.Wait)
		for _, job := range jobs {
			queue.Go(func() {
				for t.Context().Err() == nil {
					ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
					_, _ = w.Do(ctx, job, "charge", charge)
					cancel()
					time.Sleep(10 * time.Second)
				}
			})
		}

		time.Sleep(10 * time.Minute)
		isDown.Store(false)
		s.requirePaidWithin(10*time.Minute, jobs)
	})
}

// Orders arrive at twice the limit, so the oldest in the backlog is always about to expire.
func TestPerSecondWithExpiringBacklog(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, kind := range []string{"HTTP", "function"} {
		runShop(t, kind, func(t *testing.T, s *shop) {
			if kind == "function" {
				s.useSendFunction()
			}
			s.target.PerSecond = 10
			w := s.openWorker()
			go w.Run(t.Context())

			for i := range 20 * 60 {
				in := charge
				in.Expires = time.Now().Add(10*time.Second + 25*time.Millisecond) // not at the very moment of a turn
				require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("order-", i), "charge", in))
				time.Sleep(50 * time.Millisecond)
			}
			require.InDelta(t, 10*60, s.posts(), 20)

			time.Sleep(15 * time.Second)
			stats, err := w.Stats(t.Context())
			require.NoError(t, err)
			require.Zero(t, stats.Active+stats.Held, "the others have expired")
		})
	}
}
