package limit

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// The test runs in real time, where refusals overlap as they do in a Worker with a large backlog. The rate is too low
// to earn a token meanwhile, so it only counts.
func TestRefusalsUseNoTokens(t *testing.T) {
	const day = 24 * time.Hour
	l := newTestSet().Limiter("bank", Config{PerSecond: 1 / day.Seconds()})
	send(t, l, 1, post("/a"), answered)

	var requests sync.WaitGroup
	for range BatchSize {
		requests.Go(func() {
			for range 1000 {
				_, _ = l.Acquire(t.Context(), post("/a"))
			}
		})
	}
	requests.Wait()
	require.Equal(t, day, delayOf(t, l, post("/a")).Round(day))
}

func TestLineKeepsOrderAndClosesGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestSet().Limiter("bank", Config{PerSecond: 1})
		send(t, l, 1, post("/a"), answered)

		// Every other request will give up, including the first in line.
		impatient, giveUp := context.WithCancel(t.Context())
		admitted := make(chan int, 10)
		for i := range 10 {
			go func() {
				ctx := []context.Context{impatient, t.Context()}[i%2]
				if permit, err := l.Acquire(ctx, post("/a")); err == nil {
					admitted <- i
					permit.Release(answered)
				}
			}()
			synctest.Wait()
		}
		require.Equal(t, 11*time.Second, delayOf(t, l, post("/a")), "the line is full")

		giveUp()
		for _, want := range []int{1, 3, 5, 7, 9} {
			time.Sleep(time.Second)
			synctest.Wait()
			require.Len(t, admitted, 1)
			require.Equal(t, want, <-admitted)
		}

		// Those who gave up no longer take up room.
		for range 10 {
			go func() { _, _ = l.Acquire(t.Context(), post("/a")) }()
		}
		synctest.Wait()
		require.Equal(t, 10, l.set.targets["bank"].permits)
	})
}

func TestLookupsAreNeverRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestSet().Limiter("bank", Config{PerSecond: 1})
		results := make(chan error, 100)
		for range cap(results) {
			go func() { results <- l.AwaitLookup(t.Context()) }()
		}

		time.Sleep(30 * time.Second)
		synctest.Wait()
		require.Len(t, results, 31)
		require.Zero(t, delayOf(t, l, post("/a")), "requests have their own line")
		for range cap(results) {
			require.NoError(t, <-results)
		}
	})
}
