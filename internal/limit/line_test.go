package limit

import (
	"context"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
)

// The test runs in real time, where refusals overlap as they do in a Worker with a large backlog.
// The rate is too low to earn a token meanwhile, so it only counts.
func TestRefusalsUseNoTokens(t *testing.T) {
	const day = 24 * time.Hour
	l := newTestSet().Limiter("bank", Config{PerSecond: 1 / day.Seconds()})
	send(t, l, 1, post("/a"), answered)

	var requests sync.WaitGroup
	for range 32 {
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
					permit.Use()
					permit.Release(answered)
				}
			}()
			synctest.Wait()
		}
		require.Equal(t, 3500*time.Millisecond, delayOf(t, l, post("/a")), "the line is full, and its turn would be in 11 seconds")

		giveUp()
		for _, want := range []int{1, 3, 5, 7, 9} {
			synctest.Sleep(time.Second)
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

		synctest.Sleep(30 * time.Second)
		require.Len(t, results, 31)
		require.Zero(t, delayOf(t, l, post("/a")), "requests have their own line")
		for range cap(results) {
			require.NoError(t, <-results)
		}
	})
}

func TestUnusedTurnGoesToFirstInLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestSet().Limiter("bank", Config{PerSecond: 0.2})
		unused, err := l.Acquire(t.Context(), post("/a"))
		require.NoError(t, err)
		time.AfterFunc(2*time.Second, func() { unused.Release(Result{}) })

		begun := time.Now()
		send(t, l, 1, post("/a"), answered)
		require.Equal(t, 2*time.Second, time.Since(begun))
		send(t, l, 1, post("/a"), answered)
		require.Equal(t, 7*time.Second, time.Since(begun).Round(time.Second), "a turn that was used isn't returned")
	})
}

func TestWaitFollowsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := newTestSet()
		l := set.Limiter("bank", Config{PerSecond: 0.5})
		send(t, l, 1, post("/a"), answered)
		time.AfterFunc(time.Second, func() { set.ApplyNotes([]store.Incarnation{{Note: set.Note()}, {Note: set.Note()}}) })

		begun := time.Now()
		send(t, l, 1, post("/a"), answered)
		require.Equal(t, time.Second+3*time.Second, time.Since(begun), "half of the wait was left")
	})
}

func TestWindow(t *testing.T) {
	for config, want := range map[Config]int{
		{}:                           math.MaxInt,
		{Parallel: 1}:                2,
		{Parallel: 8}:                8,
		{PerSecond: 15}:              15,
		{PerSecond: 15, Parallel: 4}: 4,
		{PerSecond: 0.5}:             2,
		{PerSecond: 0.4}:             1,
		{PerSecond: 1e-30}:           1,
		{PerSecond: math.Inf(1)}:     1e9,
	} {
		require.Equal(t, want, newTestSet().Limiter("bank", config).Window(false).Jobs, "%+v", config)
	}
}
