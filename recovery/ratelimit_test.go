package recovery_test

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/worker"
)

type gateway = func(*http.Request) *http.Response

func tooManyRequests(wait time.Duration) *http.Response {
	resp := respond(http.StatusTooManyRequests, "{}")
	resp.Header.Set("Retry-After", fmt.Sprint(math.Ceil(wait.Seconds())))
	return resp
}

// fixedWindow admits 30 requests in each minute, whatever their methods.
func fixedWindow() gateway {
	var mu sync.Mutex
	used := map[time.Time]int{}
	return func(*http.Request) *http.Response {
		mu.Lock()
		defer mu.Unlock()
		end := time.Now().Truncate(time.Minute).Add(time.Minute)
		used[end]++
		if used[end] > 30 {
			return tooManyRequests(time.Until(end))
		}
		return nil
	}
}

// tokenBucket admits one request for each interval, and saves up to burst of them.
func tokenBucket(interval time.Duration, burst int) gateway {
	bucket := rate.NewLimiter(rate.Every(interval), burst)
	return func(*http.Request) *http.Response {
		if bucket.Allow() {
			return nil
		}
		return tooManyRequests(time.Duration((1 - bucket.Tokens()) * float64(interval)))
	}
}

// thirtyAMinute has two kinds of limit with the same rate.
var thirtyAMinute = map[string]func() gateway{
	"fixed window": fixedWindow,
	"token bucket": func() gateway { return tokenBucket(2*time.Second, 30) },
}

// throttle turns away all requests with one method.
func throttle(method string, wait time.Duration) gateway {
	return func(r *http.Request) *http.Response {
		if r.Method == method {
			return tooManyRequests(wait)
		}
		return nil
	}
}

// withStatus makes a limit answer as a gateway does: with another status, and without Retry-After.
func withStatus(status int, limit gateway) gateway {
	return func(r *http.Request) *http.Response {
		if limit(r) != nil {
			return respond(status, "<html>")
		}
		return nil
	}
}

func hang(r *http.Request) *http.Response {
	<-r.Context().Done()
	return nil
}

// 150 lookups and 150 retries need ten minutes' worth of the limit.
func TestRateLimitBacklog(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for name, limit := range thirtyAMinute {
		withBothAPIs(t, name, func(_ *testing.T, s *shop) {
			s.gateway = limit()
			jobs := s.place("order", 150, errReset)
			s.start()
			s.requirePaidWithin(20*time.Minute, jobs)
		})
	}
}

// A retry that directly follows its lookup never gets through this limit.
func TestRateLimitWithoutBurst(t *testing.T) {
	for _, guarantee := range []string{"KeyTTL", "Repeatable"} {
		withBothAPIs(t, guarantee, func(t *testing.T, s *shop) {
			if guarantee == "Repeatable" {
				s.target.Contract.KeyTTL = 0
				s.target.Contract.Repeatable = true
			}
			s.gateway = tokenBucket(time.Second, 1)
			jobs := s.place("order", 1, errReset)
			s.start()
			s.requirePaidWithin(2*time.Minute, jobs)
			require.Equal(t, []string{"GET", "POST", "POST"}, s.received())
		})
	}
}

// By default, nginx's limit_req answers 503 and HAProxy's deny 403. Neither proves that nothing was
// processed.
func TestLimiterWithOtherStatus(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, status := range []int{http.StatusServiceUnavailable, http.StatusForbidden} {
		withBothAPIs(t, fmt.Sprint(status, "/one request"), func(t *testing.T, s *shop) {
			s.gateway = withStatus(status, tokenBucket(time.Second, 1))
			jobs := s.place("order", 1, errReset)
			s.start()
			s.requirePaidWithin(10*time.Minute, jobs)
			require.Equal(t, []string{"GET", "POST", "GET", "POST", "POST"}, s.received())
		})

		for name, limit := range thirtyAMinute {
			withBothAPIs(t, fmt.Sprint(status, "/", name), func(_ *testing.T, s *shop) {
				s.gateway = withStatus(status, limit())
				jobs := s.place("order", 150, errReset)
				s.start()
				s.requirePaidWithin(2*time.Hour, jobs)
			})
		}
	}
}

// The third request takes effect but gets a 503, which the service then replays.
func TestStoredErrorIsLookedUp(t *testing.T) {
	withBothAPIs(t, "", func(_ *testing.T, s *shop) {
		retries := 0
		s.gateway = func(r *http.Request) *http.Response {
			if r.Method == "GET" {
				return nil
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			retries++
			if retries == 2 {
				s.charges[keyOf(r)]++
			}
			return respond(http.StatusServiceUnavailable, "{}")
		}
		jobs := s.place("order", 1, errReset)
		s.start()
		s.requirePaidWithin(10*time.Minute, jobs)
	})
}

func TestRateLimitWithoutHTTP(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		bucket := rate.NewLimiter(1, 1)
		admit := func(result error) (*receipt.Receipt, error) {
			if bucket.Allow() {
				return nil, result
			}
			return nil, &receipt.ResponseError{Response: receipt.Response{StatusCode: 429}, Err: receipt.ErrUnprocessed}
		}
		s.target.Contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return admit(receipt.ErrAbsent) }
		s.target.Send = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return admit(nil) }

		job := s.place("order", 1, errReset)[0]
		s.start()
		time.Sleep(90 * time.Second)
		require.NoError(t, s.outcome(job))
	})
}

// A retry is turned away, and the first request then turns out to have arrived after all. Each row
// lacks one of the conditions for skipping the lookup, so the next check finds the charge.
func TestLookupAfterThrottledRetry(t *testing.T) {
	for name, row := range map[string]struct{ before, after func(*shop) }{
		"no key": {before: func(s *shop) {
			s.target.Contract.KeyTTL = 0
			s.target.Contract.SettlesWithin = time.Second
		}},
		"key ends during the Retry-After": {before: func(s *shop) {
			s.target.Contract.KeyTTL = 30 * time.Minute
			s.gateway = throttle("POST", time.Hour)
		}},
		"intent expired": {before: func(s *shop) { s.expires = time.Now().Add(2 * time.Minute) }},
		"another status": {before: func(s *shop) {
			s.gateway = func(r *http.Request) *http.Response {
				if r.Method == "POST" {
					return respond(http.StatusUnauthorized, "{}")
				}
				return nil
			}
		}},
		"429 proves nothing": {before: func(s *shop) { s.target.Contract.HTTP.RetryStatuses = []int{401} }},
		"crash during a later retry": {after: func(s *shop) {
			claim, err := decisionOf(s.t, s.log, nil, s.options()).Apply(s.t.Context())
			require.NotNil(s.t, claim, "%v", err)
		}},
	} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			s.gateway = throttle("POST", time.Minute)
			if row.before != nil {
				row.before(s)
			}
			job := s.place("order", 1, errReset)[0]
			time.Sleep(time.Minute)
			require.NoError(t, s.recoverOnce(t.Context()))
			require.Equal(t, []string{"GET", "POST"}, s.received())

			time.Sleep(2 * time.Minute)
			if row.after != nil {
				row.after(s)
			}
			time.Sleep(2 * time.Minute)

			s.charges[job+"/charge"] = 1
			s.requests = nil
			require.NoError(t, s.recoverOnce(t.Context()))
			require.Equal(t, []string{"GET"}, s.received())
			require.NoError(t, s.outcome(job))
		})
	}
}

// The retries get a 429 until SettlesWithin has passed, and the next one is declined. Only a lookup
// in between can show that the first request has had no effect either.
func TestThrottledRetryOutlastsSettling(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.target.Contract.SettlesWithin = 150 * time.Second
		s.target.Contract.HTTP.FinalStatuses = []int{http.StatusPaymentRequired}
		until := time.Now().Add(10 * time.Minute)
		s.gateway = func(r *http.Request) *http.Response {
			switch {
			case r.Method == "GET":
				return nil
			case time.Now().Before(until):
				return tooManyRequests(time.Minute)
			}
			return respond(http.StatusPaymentRequired, "{}")
		}

		job := s.place("order", 1, errReset)[0]
		s.start()
		time.Sleep(20 * time.Minute)
		require.ErrorIs(t, s.outcome(job), intentlog.ErrNoEffect)
		require.Equal(t, 2, strings.Count(fmt.Sprint(s.received()), "GET"))
	})

	// That extra lookup must not starve the retry, even if it can't prove anything.
	withBothAPIs(t, "slash in the path", func(_ *testing.T, s *shop) {
		s.target.Contract = keyInPath
		s.target.Contract.KeyTTL = 24 * time.Hour
		s.gateway = tokenBucket(time.Second, 1)
		jobs := s.place("order", 1, errReset)
		time.Sleep(time.Hour)
		s.start()
		s.requirePaidWithin(2*time.Minute, jobs)
	})
}

// The key expires after Recover has decided on a retry without a lookup.
func TestThrottledRetryOutlivesKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.gateway = throttle("POST", 0)
		s.place("order", 1, errReset)
		require.NoError(t, s.recoverOnce(t.Context()))

		d := decisionOf(t, s.log, nil, s.options())
		require.Equal(t, recovery.Retry, d.Kind)
		time.Sleep(24 * time.Hour)
		claim, err := d.Apply(t.Context())
		require.Nil(t, claim)
		require.Error(t, err)
		require.Equal(t, receipt.ReasonKeyExpired, decisionOf(t, s.log, nil, s.options()).Reason)
	})
}

func TestThrottledLookupAllowsNoRetry(t *testing.T) {
	t.Parallel()
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.gateway = throttle("GET", 2*time.Second)
		for i := range 40 { // The process has crashed, so the first holds come from the lookups.
			record(t, s.log, charge.WithAction(fmt.Sprint("order-", i), "charge"), s.target.Contract)
		}
		s.start()
		time.Sleep(10 * time.Minute)
		require.NotContains(t, s.received(), "POST")
		require.Equal(t, receipt.ReasonThrottled, s.hold("order-0").Reason)
	})
}

func TestThrottledLookupKeepsHold(t *testing.T) {
	t.Parallel()
	for reason, settles := range map[receipt.Reason]time.Duration{receipt.ReasonUnsafeRetry: 0, receipt.ReasonInFlight: 24 * time.Hour} {
		withBothAPIs(t, string(reason), func(t *testing.T, s *shop) {
			var lookups atomic.Int32
			s.gateway = func(*http.Request) *http.Response {
				if lookups.Add(1)%2 == 0 {
					return tooManyRequests(time.Minute)
				}
				return nil
			}
			s.target.Contract.KeyTTL = 0
			s.target.Contract.SettlesWithin = settles
			job := s.place("order", 1, errReset)[0]
			require.NoError(t, s.recoverOnce(t.Context()))
			first := s.hold(job)
			require.Equal(t, reason, first.Reason)

			s.start()
			time.Sleep(time.Hour)
			require.Greater(t, lookups.Load(), int32(4))
			require.Equal(t, first, s.hold(job))
		})
	}
}

// The checks of an old hold are up to an hour apart. A throttled lookup must not cost another such
// wait, because the intent could expire unsent.
func TestThrottledLookupIsRepeatedSoon(t *testing.T) {
	t.Parallel()
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.target.Contract.KeyTTL = 0
		s.target.Contract.SettlesWithin = 3 * time.Hour
		settled := time.Now().Add(3 * time.Hour)
		throttled := make(chan struct{})
		var once sync.Once
		s.gateway = func(*http.Request) (resp *http.Response) {
			if time.Now().After(settled) {
				once.Do(func() {
					resp = tooManyRequests(time.Second)
					close(throttled)
				})
			}
			return resp
		}

		jobs := s.place("order", 1, errReset)
		s.start()
		<-throttled
		s.requirePaidWithin(6*time.Minute, jobs)
	})
}

// The first lookup is told to wait for an hour.
func TestRunFollowsRetryAfterOfLookup(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct{ keyTTL, expires, wait time.Duration }{
		"in full":            {24 * time.Hour, 24 * time.Hour, time.Hour},
		"half of the key":    {20 * time.Minute, 24 * time.Hour, 9 * time.Minute}, // without the Margin
		"half of the intent": {24 * time.Hour, 10 * time.Minute, 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t)
				s.usesWorker = true
				s.target.Contract.KeyTTL = row.keyTTL
				s.expires = time.Now().Add(row.expires)
				s.gateway = func(*http.Request) *http.Response {
					if len(s.received()) == 1 {
						return tooManyRequests(time.Hour)
					}
					return nil
				}
				jobs := s.place("order", 1, errReset)
				s.start()

				time.Sleep(row.wait - 5*time.Second)
				require.Len(t, s.received(), 1)
				s.requirePaidWithin(10*time.Second, jobs)
			})
		})
	}
}

func TestRecoverWithHangingTarget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.gateway = hang
		s.place("order", 2000, errReset)
		opts := s.options()
		opts.Targets["mail"] = intentlog.Target{Contract: receipt.Contract{Lookup: finds(nil, 0)}}
		for i := range 50 {
			in := intent.POST("mail", "/emails", i).WithAction(fmt.Sprint("welcome-", i), "email")
			_ = record(t, s.log, in, receipt.Contract{}).Finish(t.Context(), nil, errReset)
		}

		begun := time.Now()
		decisions, err := recovery.Recover(t.Context(), s.log, nil, opts)
		require.NoError(t, err)
		t.Log(time.Since(begun))
		require.Less(t, time.Since(begun), time.Minute)

		require.Len(t, decisions, 2050)
		require.True(t, slices.IsSortedFunc(decisions, func(a, b recovery.Decision) int { return strings.Compare(a.Intent.Action, b.Intent.Action) }))
		want := map[string]recovery.Kind{"mail": recovery.Reconcile, "payments": recovery.HoldUnknown}
		for _, d := range decisions {
			require.Equal(t, want[d.Intent.Target], d.Kind)
		}
	})
}

func TestRecoverStopsAsking(t *testing.T) {
	t.Parallel()
	var answers atomic.Int32
	for name, row := range map[string]struct {
		setUp func(*shop)
		stops bool
	}{
		"timeouts":      {func(s *shop) { s.gateway = hang }, true},
		"long waits":    {func(s *shop) { s.gateway = throttle("GET", 2*time.Second) }, true},
		"short waits":   {func(s *shop) { s.gateway = throttle("GET", time.Second) }, false},
		"quick errors":  {func(s *shop) { s.target.Contract.Lookup = finds(errReset, 0) }, false},
		"own timeouts":  {func(s *shop) { s.target.Contract.Lookup = finds(os.ErrDeadlineExceeded, 5*time.Second) }, true},
		"opaque errors": {func(s *shop) { s.target.Contract.Lookup = finds(errReset, 10*time.Second) }, true},
		"Target.Timeout": {func(s *shop) {
			s.gateway = hang
			s.target.Timeout = 5 * time.Second
		}, true},
		"not in a row": {func(s *shop) {
			s.gateway = func(*http.Request) *http.Response {
				if answers.Add(1)%8 == 0 {
					return nil
				}
				return tooManyRequests(time.Minute)
			}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t)
				row.setUp(s)
				s.place("order", 100, errReset)

				var asked atomic.Int32
				lookup := s.target.Contract.Lookup
				s.target.Contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
					asked.Add(1)
					return lookup(ctx, r)
				}
				decisions, err := recovery.Recover(t.Context(), s.log, nil, s.options())
				require.NoError(t, err)
				require.Len(t, decisions, 100)

				if row.stops {
					require.InDelta(t, 28, asked.Load(), 4, "24, and those that were in flight")
				} else {
					require.EqualValues(t, 100, asked.Load())
				}
			})
		})
	}
}

// A skipped lookup before a resend could cause a second charge.
func TestRecoverKeepsAskingForOperators(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.gateway = func(r *http.Request) *http.Response {
			if strings.HasPrefix(keyOf(r), "stuck") {
				return tooManyRequests(time.Minute)
			}
			return nil
		}
		s.place("stuck", 1000, errReset)
		for _, job := range s.place("resent", 10, errReset) {
			s.charges[job+"/charge"] = 1
			s.allowResend(job)
		}

		decisions, err := recovery.Recover(t.Context(), s.log, nil, s.options())
		require.NoError(t, err)
		require.Less(t, len(s.received()), 1000)
		require.Len(t, decisions, 1010)
		for _, d := range decisions[:10] {
			require.Equal(t, recovery.Reconcile, d.Kind)
		}
	})
}

// The old holds come first by both age and name, and are enough to use up the limit.
func TestOldHoldsDontStarveNewOrders(t *testing.T) {
	withBothAPIs(t, "", func(_ *testing.T, s *shop) {
		s.gateway = fixedWindow()
		s.place("a", 60, receipt.ReasonUnclearRefusal)
		time.Sleep(time.Hour)
		jobs := s.place("b", 5, errReset)
		for _, job := range jobs {
			s.charges[job+"/charge"] = 1
		}
		s.start()
		s.requirePaidWithin(time.Hour, jobs)
	})
}

// Delaying a target after a throttled lookup, or sleeping in Recover, would drain more backlogs.
// These are the programs that would pay for it.
func TestLookupsDelayNobodyElse(t *testing.T) {
	t.Parallel()
	withBothAPIs(t, "intents that expire", func(_ *testing.T, s *shop) {
		s.gateway = throttle("GET", time.Hour)
		s.place("old", 50, errReset)
		s.start()
		time.Sleep(10 * time.Second)

		s.expires = time.Now().Add(90 * time.Second)
		s.requirePaidWithin(time.Minute, s.place("new", 20, receipt.ErrUnprocessed))
	})

	withBothAPIs(t, "cron job with a deadline", func(t *testing.T, s *shop) {
		s.gateway = fixedWindow()
		jobs := s.place("order", 60, errReset)
		for range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			require.NoError(t, s.recoverOnce(ctx))
			require.NoError(t, ctx.Err())
			cancel()
			time.Sleep(time.Minute)
		}
		s.requirePaidWithin(0, jobs)
	})

	for name, broken := range map[string]gateway{"thirty lookups hang": hang, "thirty lookups are throttled": throttle("GET", 10*time.Minute)} {
		withBothAPIs(t, name, func(_ *testing.T, s *shop) {
			s.gateway = func(r *http.Request) *http.Response {
				if strings.HasPrefix(keyOf(r), "broken") {
					return broken(r)
				}
				return nil
			}
			s.place("broken", 30, errReset)
			jobs := s.place("healthy", 100, errReset)
			s.start()
			s.requirePaidWithin(time.Minute, jobs)
		})
	}
}

// pace applies the recipe of docs/rate-limits.md, for a limit of 30 requests a minute.
func (s *shop) pace() *rate.Limiter {
	const paymentsKey = "key"
	payments := &s.target
	limiter := rate.NewLimiter(0.85*30/60, 1) // 85% of 30 requests a minute
	payments.Auth = func(req *http.Request) error {
		if err := limiter.Wait(req.Context()); err != nil {
			return fmt.Errorf("%w: %w", receipt.ReasonThrottled, err)
		}
		return intentlog.Bearer(paymentsKey)(req)
	}

	if s.usesWorker {
		payments.Timeout = 15 * time.Minute
		payments.MaxDuration = 30 * time.Second
		payments.PerSecond = 0.85 * 30 / 60
	} else {
		s.lookupTimeout = 15 * time.Minute
	}
	return limiter
}

// Without pacing, the lookups of "many holds" and "no keys" use up each of the limits on every pass
// of Recover.
func TestPacing(t *testing.T) {
	t.Parallel()
	backlogs := map[string]func(*shop) []string{
		"lost requests": func(s *shop) []string { return s.place("order", 150, errReset) },
		"many holds": func(s *shop) []string {
			s.place("held", 30, receipt.ReasonUnclearRefusal)
			s.place("pending", 30, receipt.ErrPending)
			return s.place("order", 5, errReset)
		},
		"no keys": func(s *shop) []string {
			s.target.Contract.KeyTTL = 0
			s.target.Contract.SettlesWithin = time.Second
			return s.place("order", 60, errReset)
		},
	}
	limits := maps.Clone(thirtyAMinute)
	limits["503 without burst"] = func() gateway { return withStatus(503, tokenBucket(2*time.Second, 1)) }

	for name, backlog := range backlogs {
		for kind, limit := range limits {
			withBothAPIs(t, name+"/"+kind, func(t *testing.T, s *shop) {
				s.gateway = limit()
				s.pace()
				jobs := backlog(s)
				s.start()
				s.requirePaidWithin(time.Hour, jobs)
				if name == "lost requests" {
					require.Len(t, s.received(), 2*len(jobs))
				}
			})
		}
	}
}

// Each lookup reads five pages, and waits in line for each. If it timed out, the loop would never
// finish, and AtLeastOnce would resend.
func TestPacingKeepsLookupsWorking(t *testing.T) {
	t.Parallel()
	withBothAPIs(t, "", func(_ *testing.T, s *shop) {
		lastPage := s.target.Contract.Lookup
		s.target.Contract.Lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			for range 4 {
				if _, err := lastPage(ctx, r); err != nil {
					return nil, err
				}
			}
			return lastPage(ctx, r)
		}
		s.gateway = tokenBucket(2*time.Second, 1)
		s.target.Contract.KeyTTL = 0
		s.target.InDoubt = intentlog.AtLeastOnce
		s.pace()

		orders := s.place("new", 100, receipt.ErrUnprocessed)
		lost := s.place("lost", 50, errReset)
		for _, job := range lost {
			s.charges[job+"/charge"] = 1
		}
		s.start()
		s.requirePaidWithin(time.Hour, append(lost, orders...))
	})
}

// Nothing fails, and orders arrive at two thirds of the limit.
func TestPacingCostsNoOrders(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.usesWorker = true
		s.gateway = fixedWindow()
		s.pace()
		s.start()

		var jobs []string
		for minute := range 30 {
			s.expires = time.Now().Add(5 * time.Minute)
			jobs = append(jobs, s.place(fmt.Sprint("order-", minute), 20, receipt.ErrUnprocessed)...)
			time.Sleep(time.Minute)
		}
		s.requirePaidWithin(time.Minute, jobs)
	})
}

// Orders arrive faster than the limiter allows, so some must expire. If those used up their turns,
// all would. PerSecond keeps most of them out of the line, and wastes a few turns at random.
func TestPacingUnderOverload(t *testing.T) {
	t.Parallel()
	for hasPerSecond, maxWasted := range map[bool]float64{false: 0.05, true: 0.2} {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			s.usesWorker = true
			limiter := s.pace()
			if !hasPerSecond {
				s.target.PerSecond = 0
			}
			s.start()

			const period = 30 * time.Minute
			for i := range int(period / (2 * time.Second)) {
				s.expires = time.Now().Add(2 * time.Minute)
				s.place(fmt.Sprint("order-", i), 1, receipt.ErrUnprocessed)
				time.Sleep(2 * time.Second)
			}
			require.InEpsilon(t, float64(limiter.Limit())*period.Seconds(), len(s.received()), maxWasted)
		})
	}
}

// pacedWorkers starts n Workers that share the limit of pace.
func (s *shop) pacedWorkers(n int) (workers []*worker.Worker) {
	s.usesWorker = true
	for range n {
		limiter := s.pace()
		limiter.SetLimit(limiter.Limit() / rate.Limit(n))
		s.target.Timeout *= time.Duration(n)

		w := s.openWorker()
		go func() { _ = w.Run(s.t.Context()) }()
		workers = append(workers, w)
	}
	return workers
}

// After one burst, orders arrive at two thirds of the limit, and their callers don't wait long.
// Without PerSecond, the line would stay longer than that, and most turns would go to callers that
// have left.
func TestPacingRecoversFromBurst(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		workers  int
		patience time.Duration
	}{{1, 5 * time.Second}, {1, 30 * time.Second}, {3, 30 * time.Second}} {
		t.Run(fmt.Sprint(c.workers, " workers/", c.patience), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t)
				s.gateway = fixedWindow()
				workers := s.pacedWorkers(c.workers)
				time.Sleep(time.Minute) // The burst finds them idle.

				const burst = 60
				var jobs []string
				for i := range burst + 400 {
					job := fmt.Sprint("order-", i)
					go func() {
						ctx, cancel := context.WithTimeout(t.Context(), c.patience)
						defer cancel()
						_, _ = workers[i%c.workers].Do(ctx, job, "charge", charge)
					}()
					if i >= burst {
						jobs = append(jobs, job)
						time.Sleep(3 * time.Second)
					}
				}
				if c.workers == 1 { // Several Workers need longer to catch up.
					require.Greater(t, s.posts(), 430)
				}
				s.requirePaidWithin(time.Hour, jobs)
			})
		})
	}
}

func TestPacingWithSeveralWorkers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.gateway = fixedWindow()
		jobs := s.place("order", 150, errReset)
		s.pacedWorkers(3)
		s.requirePaidWithin(time.Hour, jobs)
	})
}

func TestPacingSurvivesHungConnection(t *testing.T) {
	withBothAPIs(t, "", func(_ *testing.T, s *shop) {
		s.gateway = func(r *http.Request) *http.Response {
			if len(s.received()) == 1 {
				return hang(r)
			}
			return nil
		}
		s.pace()
		s.expires = time.Now().Add(10 * time.Minute)
		jobs := s.place("order", 1, receipt.ErrUnprocessed)
		s.start()
		s.requirePaidWithin(3*time.Minute, jobs)
	})
}

// A wait that fails leaves the request unsent, so that even a service without keys gets it later.
func TestPacingGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.target.Contract = receipt.Contract{}
		s.target.Timeout = time.Second
		s.pace()
		jobs := s.place("order", 2, receipt.ErrUnprocessed)

		require.NoError(t, s.recoverOnce(t.Context()))
		require.Equal(t, receipt.ReasonThrottled, s.hold(jobs[1]).Reason)
		s.start()
		s.requirePaidWithin(2*time.Minute, jobs)
	})
}

// The line is longer than a lease. Orders that waited with a claim would be held for review,
// although unsent.
func TestPacingWithDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.gateway = tokenBucket(2*time.Second, 1)
		s.target.Contract = receipt.Contract{}
		limiter := s.pace()
		s.start()

		var orders sync.WaitGroup
		for i := range 100 {
			orders.Go(func() {
				assert.NoError(t, limiter.Wait(t.Context()))
				claim := record(t, s.log, charge.WithAction(fmt.Sprint("order-", i), "charge"), s.target.Contract)
				req, _ := http.NewRequestWithContext(t.Context(), claim.Intent.Method, s.target.Base+claim.Intent.Path, nil)
				_, err := claim.Do(&http.Client{Transport: s}, req)
				assert.NoError(t, err)
			})
		}
		orders.Wait()
	})
}
