package worker_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// perTenant gives each tenant its own target for one service.
func perTenant(svc *mailService) func(*worker.Options) {
	return func(o *worker.Options) {
		o.FindTarget = func(_ context.Context, name string) (intentlog.Target, error) {
			target := svc.target(receipt.Contract{})
			target.Auth = intentlog.HeaderAuth("Tenant", name)
			return target, nil
		}
	}
}

// enqueueForTenants enqueues emails for the targets PREFIX0, PREFIX1 and so on, in turn.
func enqueueForTenants(t *testing.T, w *worker.Worker, prefix string, tenants, each int) {
	t.Helper()
	for i := range tenants * each {
		job := fmt.Sprint(strings.ReplaceAll(prefix, "/", "-"), i)
		require.NoError(t, w.Enqueue(t.Context(), job, "send", intent.POST(fmt.Sprint(prefix, i%tenants), "/mails", i)))
	}
	time.Sleep(time.Millisecond) // Whatever is enqueued next is due later.
}

// No tenant has enough failures to open its own breaker.
func TestOutageOfAllTenants(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for length, row := range map[time.Duration]struct {
		reviews       int
		resumesWithin time.Duration
	}{
		10 * time.Second: {150, 15 * time.Second},
		5 * time.Minute:  {210, 30 * time.Second},
	} {
		runBubble(t, length.String(), func(t *testing.T) {
			if length > time.Minute {
				testenv.Long(t)
				testenv.Sweep(t)
			}

			end := time.Now().Add(length)
			svc := downBetween(time.Time{}, end, 503)
			w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}), perTenant(svc))
			enqueueForTenants(t, w, "mail/tenant-", 400, 5)
			startRun(t, w)

			// Once sending has resumed, an action may keep waiting for a tenth of its age.
			resumed := length + row.resumesWithin
			time.Sleep(resumed + resumed/10)

			delivered, failed := svc.counts()
			t.Logf("%d of 2000 need review, and sending resumed after %s", failed, svc.firstDeliveryAfter(end))
			require.Len(t, mustHolds(t, w), failed)
			require.LessOrEqual(t, failed, row.reviews)
			require.Equal(t, 2000, delivered+failed)
			require.LessOrEqual(t, svc.firstDeliveryAfter(end), row.resumesWithin)
		})
	}
}

func TestBrokenTenantsDoNotBlockOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		svc := &mailService{failure: func(r *http.Request) int {
			if strings.Contains(r.Header.Get("Tenant"), "broken") {
				return 500
			}
			return 0
		}}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}), perTenant(svc))
		enqueueForTenants(t, w, "mail/broken-", 30, 12)
		startRun(t, w)

		// By now the shared breaker probes a minute apart. A healthy tenant doesn't wait for that,
		// and the broken ones can't open the breaker a second time.
		time.Sleep(70 * time.Second)
		for round, patience := range []time.Duration{7 * time.Second, 2 * time.Second, 2 * time.Second} {
			enqueueForTenants(t, w, fmt.Sprint("mail/healthy-", round, "-"), 1, 1)
			time.Sleep(patience)
			delivered, _ := svc.counts()
			require.Equal(t, round+1, delivered)

			time.Sleep(3 * time.Second)
			for _, b := range mustStats(t, w).Breakers {
				require.NotContains(t, b.Target, "*")
			}
		}
	})
}

func TestWhileSharedBreakerIsOpen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		end := time.Now().Add(time.Minute)
		svc := downBetween(time.Time{}, end, 503)
		elsewhere := svc.target(receipt.Contract{})
		elsewhere.Base = "https://other.example"
		elsewhere.Transport = answering(reply(200, "{}"))

		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", elsewhere, perTenant(svc), func(o *worker.Options) {
			o.Logger = slog.New(slog.NewTextHandler(&logged, nil))
		})
		enqueueForTenants(t, w, "mail/tenant-", 400, 1)
		stop := startRun(t, w)
		time.Sleep(30 * time.Second)

		// An operator sees the breaker from any worker, and the log still doesn't name the host.
		for _, observer := range []*worker.Worker{w, open(t, st.Reopen(), "other", elsewhere)} {
			stats := mustStats(t, observer)
			require.Len(t, stats.Breakers, 1)
			require.Greater(t, stats.Active, 200)
			stats.Breakers[0].Since = time.Time{}
			require.Equal(t, worker.BreakerStats{Worker: "w", Target: "mail/tenant-*", Endpoint: "POST /mails", Waiting: stats.Active}, stats.Breakers[0])
		}

		// It delays neither another host nor a caller, whose success closes it.
		enqueueAll(t, w, "elsewhere", 1, "/mails")
		time.Sleep(2 * time.Second)
		_, err := w.Receipt(t.Context(), "elsewhere-0", "send")
		require.NoError(t, err)

		time.Sleep(time.Until(end))
		_, err = w.Do(t.Context(), "login", "send", intent.POST("mail/tenant-0", "/mails", 1))
		require.NoError(t, err)
		require.Less(t, time.Since(end), 100*time.Millisecond)
		require.Empty(t, mustStats(t, w).Breakers)

		stop()
		require.Equal(t, 1, strings.Count(logged.String(), `msg="circuit breaker opened" target=mail/tenant-* endpoint="POST /mails"`))
		require.Equal(t, 1, strings.Count(logged.String(), `msg="circuit breaker closed" target=mail/tenant-*`))
	})
}

// Credentials and rate limits belong to a tenant, and say nothing about the others.
func TestSharedBreakerCountsOnlyOutages(t *testing.T) {
	t.Parallel()
	for code, opens := range map[int]bool{0: true, 500: true, 401: false, 403: false, 429: false} {
		runBubble(t, fmt.Sprint(code), func(t *testing.T) {
			svc := answering(reply(code, "{}"))
			if code == 0 {
				svc = answering(nil)
			}
			w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}), func(o *worker.Options) {
				o.FindTarget = func(context.Context, string) (intentlog.Target, error) { return svc.target(receipt.Contract{}), nil }
			})
			enqueueForTenants(t, w, "tenant-", 10, 1)
			_, err := w.RunOnce(t.Context())
			require.NoError(t, err)
			require.Equal(t, opens, len(mustStats(t, w).Breakers) > 0)
		})
	}
}

const refusedPath = "/messages?to=blocked"

// refusing returns a service that gives a response to the requests for refusedPath, and accepts all
// others.
func refusing(response func() *http.Response) *webService {
	return &webService{respond: func(r *http.Request, _ int) (*http.Response, error) {
		time.Sleep(50 * time.Millisecond)
		if r.URL.RequestURI() == refusedPath {
			return response(), nil
		}
		return status(http.StatusOK), nil
	}}
}

// callRepeatedly starts n calls, each after a wait, and returns how many of them didn't succeed.
func callRepeatedly(t *testing.T, w *worker.Worker, prefix string, n int, wait func() time.Duration) int {
	var calls sync.WaitGroup
	var failed atomic.Int32
	for i := range n {
		time.Sleep(wait())
		calls.Go(func() {
			if _, err := w.Do(t.Context(), fmt.Sprint(prefix, i), "send", intent.POST("bank", "/messages", i)); err != nil {
				failed.Add(1)
			}
		})
	}
	calls.Wait()
	return int(failed.Load())
}

func TestRepeatedRetryAfterDelaysOnlyItsAction(t *testing.T) {
	t.Parallel()
	for _, code := range []int{429, 503} {
		runBubble(t, fmt.Sprint(code), func(t *testing.T) {
			svc := refusing(reply(code, "{}", "Retry-After", "600"))
			w := open(t, memstore.New(nil), "w", svc.target(keysForDay))
			startRun(t, w)
			_, err := w.Do(t.Context(), "refused", "send", intent.POST("bank", refusedPath, 1))
			require.True(t, isHeld(err))

			held := callRepeatedly(t, w, "message-", 60, func() time.Duration { return 59 * time.Second })
			t.Logf("%d of 60 other calls are held", held)
			require.LessOrEqual(t, held, 10)
			require.GreaterOrEqual(t, held, 9, "the first Retry-After delays the target")

			var last time.Time
			for _, r := range svc.received() {
				if r.URL.RequestURI() == refusedPath {
					require.GreaterOrEqual(t, r.at.Sub(last), 600*time.Second)
					last = r.at
				}
			}
		})
	}
}

// Every action of the backlog has had its first Retry-After, and the service still sends one.
func TestRetryAfterOfProbeDelaysTarget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		svc := refusing(reply(429, "{}", "Retry-After", "120"))
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
		enqueueAll(t, w, "refused", 10, refusedPath)
		startRun(t, w)
		time.Sleep(time.Hour)

		before := len(svc.received())
		time.Sleep(time.Hour)
		require.InDelta(t, 30, len(svc.received())-before, 1, "one request after each Retry-After")
	})
}

// The service limits the messages to one phone number, whose owner has asked for a code twenty
// times. Run's retries of those open the breaker whenever the other logins leave a gap.
func TestRateLimitOfOneRecipient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		svc := refusing(reply(429, "{}"))
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
		enqueueAll(t, w, "refused", 20, refusedPath)
		startRun(t, w)

		random := rand.New(rand.NewPCG(1, 1))
		twiceAMinute := func() time.Duration { return time.Duration(random.ExpFloat64() * float64(30*time.Second)) }
		held := callRepeatedly(t, w, "login-", 300, twiceAMinute)
		t.Logf("%d of 300 login codes are held", held)
		require.Zero(t, held)
	})
}

func TestOnlyRateLimitLetsCallersPassBreaker(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		status        int
		retryStatuses []int
		sent          int
	}{
		"429":               {status: 429, sent: 1},
		"429/in_doubt":      {status: 429, retryStatuses: []int{401}},
		"401":               {status: 401},
		"503":               {status: 503},
		"503/not_processed": {status: 503, retryStatuses: []int{503}},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := answering(reply(row.status, "{}"))
			w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{HTTP: receipt.HTTP{RetryStatuses: row.retryStatuses}}))
			enqueueAll(t, w, "backlog", 10, "/messages")
			_, err := w.RunOnce(t.Context())
			require.NoError(t, err)
			before := len(svc.received())

			// The call has time for retries, but ends before the first probe is due.
			ctx, cancel := context.WithTimeout(t.Context(), 400*time.Millisecond)
			defer cancel()
			_, err = w.Do(ctx, "login", "send", intent.POST("bank", "/messages", 1))
			require.True(t, isHeld(err))
			require.Len(t, svc.received(), before+row.sent)
		})
	}
}

// A 429 says nothing about an outage, so its tenant doesn't have to queue for probes with the
// broken ones.
func TestThrottledTenantIsNotTakenForBroken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var throttled sync.Once
		svc := &mailService{failure: func(r *http.Request) (code int) {
			if strings.Contains(r.Header.Get("Tenant"), "broken") {
				return http.StatusInternalServerError
			}
			throttled.Do(func() { code = http.StatusTooManyRequests })
			return code
		}}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}), perTenant(svc))
		enqueueForTenants(t, w, "broken", 30, 12)
		startRun(t, w)
		time.Sleep(70 * time.Second)

		enqueueForTenants(t, w, "healthy", 1, 1)
		time.Sleep(20 * time.Second)
		delivered, _ := svc.counts()
		require.Equal(t, 1, delivered)
	})
}

// Five failures open the tenant's own breaker, and its waiting backlog keeps that from being
// forgotten.
func TestTenantRecoversAmongBrokenOnes(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		hiccups := 5
		svc := &mailService{failure: func(r *http.Request) int {
			if strings.Contains(r.Header.Get("Tenant"), "broken") {
				return 500
			}
			if hiccups == 0 {
				return 0
			}
			hiccups--
			return 503
		}}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}), perTenant(svc))
		enqueueForTenants(t, w, "mail/broken-", 12, 30)
		startRun(t, w)
		time.Sleep(9 * time.Minute)

		for i := range 5 {
			_, err := w.Do(t.Context(), jobID(i), "send", intent.POST("mail/healthy-0", "/mails", i))
			require.True(t, isHeld(err))
		}
		enqueueForTenants(t, w, "mail/healthy-", 1, 1)
		time.Sleep(12 * time.Minute)
		delivered, _ := svc.counts()
		require.Equal(t, 1, delivered)
	})
}
