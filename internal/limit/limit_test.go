package limit

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

var (
	failed   = Result{Failure: receipt.ReasonTransport, IsOutage: true}
	answered = Result{Answered: true}
)

func newTestSet() *Set { return NewSet(slog.New(slog.DiscardHandler)) }

func post(path string) Request { return Request{Method: "POST", Path: path} }

// send sends n requests that all end with the same result.
func send(t *testing.T, l *Limiter, n int, req Request, result Result) {
	t.Helper()
	for range n {
		permit, err := l.Acquire(t.Context(), req)
		require.NoError(t, err)
		permit.Use()
		permit.Release(result)
	}
}

// delayOf returns how long a request would have to wait.
func delayOf(t *testing.T, l *Limiter, req Request) time.Duration {
	t.Helper()
	permit, err := l.Acquire(t.Context(), req)
	if delay, ok := errors.AsType[*DelayError](err); ok {
		return delay.Wait
	}
	require.NoError(t, err)
	permit.Release(Result{})
	return 0
}

func TestEndpointOf(t *testing.T) {
	require.Equal(t, "POST /*/orders/*/refunds", endpointOf("POST", "/v1/orders/o_17/refunds?reason=late"))
	require.Equal(t, "DELETE /users/ada", endpointOf("DELETE", "/users/ada"))
	require.Empty(t, endpointOf("", ""))
}

func TestBreakerThreshold(t *testing.T) {
	for _, threshold := range []int{0, 1, 20} {
		synctest.Test(t, func(t *testing.T) {
			l := newTestSet().Limiter("bank", Config{BreakerThreshold: threshold})
			almost := cmp.Or(threshold, defaultThreshold) - 1

			// An answer resets the count, and a safe retry doesn't add to it.
			send(t, l, almost, post("/a"), failed)
			send(t, l, 1, post("/a"), answered)
			send(t, l, almost, post("/a"), failed)
			send(t, l, 3, Request{Method: "POST", Path: "/a", SafeRetry: true}, failed)
			require.Zero(t, delayOf(t, l, post("/a")))

			send(t, l, 1, post("/a"), failed)
			require.Equal(t, firstProbeWait, delayOf(t, l, post("/a")))
			require.Zero(t, delayOf(t, l, Request{Method: "POST", Path: "/a", SafeRetry: true}))
			require.Zero(t, delayOf(t, l, post("/b")))
		})
	}

	off := newTestSet().Limiter("bank", Config{BreakerThreshold: -1})
	send(t, off, 100, post("/a"), failed)
}

func TestOnlyAnswersFromAfterTheFirstFailureCloseTheBreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestSet().Limiter("bank", Config{})
		send(t, l, 1, post("/a"), answered)
		before, err := l.Acquire(t.Context(), post("/a"))
		require.NoError(t, err)
		send(t, l, 1, post("/a"), failed)
		after, err := l.Acquire(t.Context(), post("/a"))
		require.NoError(t, err)
		send(t, l, defaultThreshold-1, post("/a"), failed)

		before.Release(answered)
		require.NotZero(t, delayOf(t, l, post("/a")))
		after.Release(answered)
		require.Zero(t, delayOf(t, l, post("/a")))
	})
}

func TestProbesBecomeRarerIfEachCostsAReview(t *testing.T) {
	lastWait := func(failure Result, outage time.Duration) (wait time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			l := newTestSet().Limiter("bank", Config{})
			send(t, l, defaultThreshold, post("/a"), failure)
			for begun := time.Now(); time.Since(begun) < outage; {
				wait = delayOf(t, l, post("/a"))
				time.Sleep(wait)
				send(t, l, 1, post("/a"), failure)
			}
		})
		return wait
	}
	retryable := Result{Failure: receipt.ReasonThrottled, RetryableFor: receipt.Forever}

	require.Equal(t, 30*time.Second, lastWait(retryable, 24*time.Hour))
	require.Equal(t, 5*time.Minute, lastWait(failed, 30*time.Minute))
	require.Equal(t, time.Hour, lastWait(failed, 24*time.Hour))
}

func TestFailingEndpointsBeyondTheLimitShareABreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := newTestSet()
		l := set.Limiter("bank", Config{})
		for i := range maxEndpoints + defaultThreshold {
			send(t, l, 1, post(fmt.Sprintf("/users/%c", 'a'+i)), failed)
		}

		require.Equal(t, []Breaker{{Worker: "w", Target: "bank", Endpoint: otherEndpoints, Since: time.Now()}}, set.Breakers("w"))
		require.NotZero(t, delayOf(t, l, post("/users/zoe")))
		require.Zero(t, delayOf(t, l, post("/users/a")))
	})
}

func TestSharedBreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := newTestSet()
		tenant := func(i int) *Limiter { return set.Limiter(fmt.Sprint("tenant-", i), Config{Host: "bank.example"}) }
		backlog := Request{Method: "POST", Path: "/a", Backlog: true}
		const healthy = 99

		// However often a target fails, it counts once.
		for i := range defaultThreshold - 1 {
			send(t, tenant(i), 2, backlog, failed)
		}
		require.Zero(t, delayOf(t, tenant(healthy), backlog))

		send(t, tenant(defaultThreshold), 1, backlog, failed)
		require.Equal(t, firstProbeWait, delayOf(t, tenant(healthy), backlog))
		require.Zero(t, delayOf(t, tenant(healthy), post("/a")))
		require.Zero(t, delayOf(t, tenant(healthy), Request{Method: "POST", Path: "/b", Backlog: true}))
		require.Zero(t, delayOf(t, set.Limiter("off", Config{Host: "bank.example", BreakerThreshold: -1}), backlog))

		// Only the targets that have failed wait longer and longer.
		for i := 10; i < 15; i++ {
			time.Sleep(delayOf(t, tenant(i), backlog))
			send(t, tenant(i), 1, backlog, failed)
		}
		require.Equal(t, 16*time.Second, delayOf(t, tenant(0), backlog))
		require.Equal(t, healthyProbeWait, delayOf(t, tenant(healthy), backlog))

		// Once an answer has closed it, the same broken targets can't open it again.
		send(t, tenant(healthy), 1, post("/a"), answered)
		for i := 10; i < 15; i++ {
			send(t, tenant(i), 1, backlog, failed)
		}
		require.Empty(t, set.Breakers("w"))
	})
}

func TestRetryAfterIsSharedAndNeverShortened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := newTestSet()
		l := set.Limiter("bank", Config{})
		send(t, l, 1, post("/a"), Result{Failure: receipt.ReasonThrottled, RetryAfter: time.Minute})
		send(t, l, 1, Request{Method: "POST", Path: "/a", SDKRetry: true}, answered)
		require.Equal(t, time.Minute, delayOf(t, l, post("/b")))

		other := newTestSet()
		other.ApplyNotes([]store.Incarnation{{Worker: "w", Note: set.Note(), Silent: 10 * time.Second}})
		require.Equal(t, 50*time.Second, delayOf(t, other.Limiter("bank", Config{}), post("/b")))
		require.Zero(t, delayOf(t, other.Limiter("email", Config{}), post("/b")))
	})
}

func TestUnusedTargetsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := newTestSet()
		for i := range 1000 {
			send(t, set.Limiter(fmt.Sprint("tenant-", i), Config{PerSecond: 10, Host: fmt.Sprint(i)}), 1, post("/a"), answered)
		}
		send(t, set.Limiter("failing", Config{Host: "bank.example"}), defaultThreshold, post("/a"), failed)
		send(t, set.Limiter("throttled", Config{}), 1, post("/a"), Result{RetryAfter: time.Hour})
		inFlight, err := set.Limiter("slow", Config{}).Acquire(t.Context(), post("/a"))
		require.NoError(t, err)

		time.Sleep(forgetAfter + time.Minute)
		set.Note()
		require.Len(t, set.targets, 2)
		require.NotZero(t, delayOf(t, set.Limiter("throttled", Config{}), post("/a")))

		inFlight.Release(answered)
		time.Sleep(time.Hour)
		require.Empty(t, set.Note())
		require.Empty(t, set.targets)
		require.Empty(t, set.hosts)
	})
}
