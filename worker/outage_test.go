package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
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
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// unreachable is the Send of a service that refuses connections.
func unreachable(context.Context, receipt.Request) (*receipt.Receipt, error) {
	return nil, errors.Join(receipt.ErrUnprocessed, receipt.ReasonUnreachable)
}

// mailService takes 50 ms for each request, and keeps its own record of them.
type mailService struct {
	// failure returns the status with which a request fails, or zero if it succeeds.
	failure func(*http.Request) int

	mu        sync.Mutex
	failed    int
	delivered []time.Time
}

func (s *mailService) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(50 * time.Millisecond)

	s.mu.Lock()
	defer s.mu.Unlock()
	if code := s.failure(r); code != 0 {
		s.failed++
		return status(code), nil
	}
	s.delivered = append(s.delivered, time.Now())
	return status(http.StatusOK), nil
}

func (s *mailService) target(c receipt.Contract) intentlog.Target {
	return intentlog.Target{Base: bankURL, Contract: c, Transport: s}
}

func (s *mailService) counts() (delivered, failed int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.delivered), s.failed
}

// firstDeliveryAfter returns how long after t the first request succeeded.
func (s *mailService) firstDeliveryAfter(t time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, at := range s.delivered {
		if !at.Before(t) {
			return at.Sub(t)
		}
	}
	return receipt.Forever
}

// downBetween returns a service whose requests all fail during an outage.
func downBetween(start, end time.Time, code int) *mailService {
	return &mailService{failure: func(*http.Request) int {
		if now := time.Now(); now.After(start) && now.Before(end) {
			return code
		}
		return 0
	}}
}

// enqueueAll enqueues one request for each of n jobs, whose IDs begin with prefix.
func enqueueAll(t *testing.T, w *worker.Worker, prefix string, n int, path string) {
	t.Helper()
	for i := range n {
		require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint(prefix, "-", i), "send", intent.POST("bank", path, 1)))
	}
	time.Sleep(time.Millisecond) // Whatever is enqueued next is due later.
}

func mustStats(t *testing.T, w *worker.Worker) worker.Stats {
	t.Helper()
	stats, err := w.Stats(t.Context())
	require.NoError(t, err)
	return stats
}

// The figures are those of the table in docs/outages.md.
func TestOutageCost(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	const day = 24 * time.Hour
	outages := []struct {
		length                       time.Duration
		backlog                      int
		affected, refused            int
		resumesKeyless, resumesKeyed time.Duration
	}{
		{10 * time.Second, 2000, 75, 75, 30 * time.Second, 30 * time.Second},
		{time.Hour, 300, 90, 250, 7 * time.Minute, time.Minute},
		{day, 300, 130, 3000, 65 * time.Minute, 65 * time.Minute},
	}
	services := []struct {
		name     string
		status   int
		contract receipt.Contract
		inDoubt  intentlog.InDoubt
	}{
		{name: "503/no_keys", status: 503},
		{name: "503/AtMostOnce", status: 503, inDoubt: intentlog.AtMostOnce},
		{name: "503/AtLeastOnce", status: 503, inDoubt: intentlog.AtLeastOnce},
		{name: "503/keys", status: 503, contract: receipt.Contract{KeyTTL: 2 * day}},
		{name: "429", status: 429},
		{name: "401", status: 401},
	}

	for _, outage := range outages {
		for _, service := range services {
			runBubble(t, fmt.Sprint(outage.length, "/", service.name), func(t *testing.T) {
				if outage.length == day && !*long {
					t.Skip("a simulated day is slow: make nightly runs it, with -long")
				}
				if outage.length >= time.Hour {
					testenv.Sweep(t)
				}

				// The outage begins while the worker is sending at full speed.
				start := time.Now().Add(120 * time.Millisecond)
				end := start.Add(outage.length)
				svc := downBetween(start, end, service.status)
				st := memstore.New(nil)
				target := svc.target(service.contract)
				target.InDoubt = service.inDoubt
				w := open(t, st.Reopen(), "w", target)
				enqueueAll(t, w, "mail", outage.backlog, "/mails")
				startRun(t, w)

				resumesWithin := outage.resumesKeyless
				if service.contract.KeyTTL > 0 || service.status != 503 {
					resumesWithin = outage.resumesKeyed
				}
				time.Sleep(time.Until(end) + resumesWithin + min(outage.length*10, 2*time.Hour))

				delivered, failed := svc.counts()
				affected := outage.backlog - delivered
				t.Logf("%d failed requests, %d actions not delivered, resumed after %s", failed, affected, svc.firstDeliveryAfter(end))
				require.LessOrEqual(t, svc.firstDeliveryAfter(end), resumesWithin)
				require.Zero(t, mustStats(t, w).Active)

				switch {
				case service.status != 503:
					require.Zero(t, affected)
					require.LessOrEqual(t, failed, outage.refused)
				case service.contract.KeyTTL > 0:
					require.Zero(t, affected)
				default:
					require.LessOrEqual(t, affected, outage.affected)
				}

				// An action that waits writes nothing. Each request writes a few events.
				require.LessOrEqual(t, countEvents(t, st, ""), 2*outage.backlog+2*delivered+5*failed)
			})
		}
	}
}

// The service fails half of its requests at random.
func TestFlakyServiceIsNotSlowedDown(t *testing.T) {
	testenv.Long(t)
	testenv.Sweep(t)
	t.Parallel()

	// timesToDeliver returns how long 1,000 emails take to yield a number of deliveries, once for
	// each seed, shortest first.
	timesToDeliver := func(t *testing.T, deliveries int, seeds uint64, settings intentlog.Target) (times []time.Duration) {
		for seed := range seeds {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(1, seed))
				svc := &mailService{failure: func(*http.Request) int { return 503 * random.IntN(2) }}
				target := settings
				target.Base = bankURL
				target.Transport = svc
				w := open(t, memstore.New(nil), "w", target)
				enqueueAll(t, w, "mail", 1000, "/mails")

				begun := time.Now()
				startRun(t, w)
				for delivered := 0; delivered < deliveries; delivered, _ = svc.counts() {
					time.Sleep(100 * time.Millisecond)
				}
				times = append(times, time.Since(begun))
			})
		}
		return slices.Sorted(slices.Values(times))
	}

	// This is the worst case, because only a probe can close the breaker. It is also the one in
	// which the seed alone decides how many requests fail in a row, so that the mean varies little
	// between runs.
	t.Run("one_at_a_time", func(t *testing.T) {
		const seeds = 8
		mean := func(threshold int) (mean time.Duration) {
			for _, took := range timesToDeliver(t, 200, seeds, intentlog.Target{Parallel: 1, BreakerThreshold: threshold}) {
				mean += took / seeds
			}
			return mean
		}

		with := mean(0)
		without := mean(-1)
		t.Logf("the mean is %v with the breaker, and %v without", with, without)
		require.Less(t, with, 3*without)
	})

	// A breaker that ignores answers while it is open would take many times as long in every run.
	// Ours does in a few, and which ones depends on the order of goroutines.
	t.Run("in_parallel", func(t *testing.T) {
		with := timesToDeliver(t, 900, 21, intentlog.Target{Contract: keysForDay})
		without := timesToDeliver(t, 900, 1, intentlog.Target{Contract: keysForDay, BreakerThreshold: -1})[0]
		t.Logf("with the breaker: %v; without: %v", with, without)
		require.Less(t, with[len(with)/2], 3*without)
	})
}

func TestOutageOfOneEndpoint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		svc := &mailService{failure: func(r *http.Request) int {
			if strings.HasSuffix(r.URL.Path, "/sms") {
				return 503
			}
			return 0
		}}
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
		for i := range 200 {
			enqueueAll(t, w, fmt.Sprint("sms", i), 1, fmt.Sprintf("/users/u%d/sms?lang=%d", i, i))
			enqueueAll(t, w, fmt.Sprint("mail", i), 1, "/mails")
		}
		startRun(t, w)
		time.Sleep(10 * time.Second)

		delivered, failed := svc.counts()
		require.Equal(t, 200, delivered)
		require.Less(t, failed, 75)

		// A caller doesn't wait for another endpoint's breaker either.
		begun := time.Now()
		_, err := w.Do(t.Context(), "order", "send", intent.POST("bank", "/mails", 1))
		require.NoError(t, err)
		require.Less(t, time.Since(begun), time.Second)

		breakers := mustStats(t, w).Breakers
		require.Len(t, breakers, 1)
		require.Equal(t, "POST /users/*/sms", breakers[0].Endpoint)
	})
}

// A few requests that always fail are retried for a day, and must not keep the breaker open.
func TestPoisonRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		svc := &mailService{failure: func(r *http.Request) int {
			if strings.HasPrefix(r.Header.Get("Idempotency-Key"), "poison") {
				return 500
			}
			return 0
		}}
		w := open(t, memstore.New(nil), "w", svc.target(keysForDay))
		enqueueAll(t, w, "poison", 20, "/mails")
		startRun(t, w)
		time.Sleep(time.Minute)

		for i := range 100 {
			begun := time.Now()
			_, err := w.Do(t.Context(), fmt.Sprint("order-", i), "send", intent.POST("bank", "/mails", 1))
			require.NoError(t, err)
			require.Less(t, time.Since(begun), time.Second)
			time.Sleep(30 * time.Second)
		}
		require.Empty(t, mustStats(t, w).Breakers)
	})
}

func TestWhileBreakerIsOpen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		end := time.Now().Add(10 * time.Minute)
		svc := downBetween(time.Time{}, end, 429)
		st := memstore.New(nil)
		w := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}), func(o *worker.Options) {
			o.Logger = slog.New(slog.NewTextHandler(&logged, nil))
		})
		enqueueAll(t, w, "mail", 300, "/mails")
		opened := time.Now()
		stop := startRun(t, w)
		time.Sleep(time.Minute)

		// An operator sees the breaker, from any worker.
		for _, observer := range []*worker.Worker{w, open(t, st.Reopen(), "other", svc.target(receipt.Contract{}))} {
			breakers := mustStats(t, observer).Breakers
			require.Len(t, breakers, 1)
			require.WithinDuration(t, opened, breakers[0].Since, time.Second)
			breakers[0].Since = time.Time{}
			require.Equal(t, worker.BreakerStats{Worker: "w", Target: "bank", Endpoint: "POST /mails", Waiting: 300}, breakers[0])
		}

		// Waiting actions can be canceled, and they expire.
		late := intent.POST("bank", "/mails", 1)
		late.Expires = time.Now().Add(time.Minute)
		require.NoError(t, w.Enqueue(t.Context(), "late", "send", late))
		require.NoError(t, w.Enqueue(t.Context(), "withdrawn", "send", intent.POST("bank", "/mails", 1)))
		require.NoError(t, w.Cancel(t.Context(), "withdrawn", "send", intentlog.Cancellation{}))
		time.Sleep(3 * time.Minute)
		_, err := w.Receipt(t.Context(), "late", "send")
		require.Equal(t, "expired", outcomeOf(err))

		// A caller waits for 20 seconds at most, and continues as soon as a probe succeeds.
		begun := time.Now()
		require.Equal(t, "unsent: throttled", outcomeOf(func() error {
			_, err := w.Do(t.Context(), "early", "send", intent.POST("bank", "/mails", 1))
			return err
		}()))
		require.LessOrEqual(t, time.Since(begun), 21*time.Second)

		time.Sleep(time.Until(end))
		for i := 0; ; i++ {
			_, err := w.Do(t.Context(), fmt.Sprint("order-", i), "send", intent.POST("bank", "/mails", 1))
			if err == nil {
				break
			}
			time.Sleep(time.Second)
		}
		require.Less(t, time.Since(end), svc.firstDeliveryAfter(end)+100*time.Millisecond)

		stop()
		require.Empty(t, mustStats(t, w).Breakers)
		require.Equal(t, 1, strings.Count(logged.String(), `msg="circuit breaker opened" target=bank endpoint="POST /mails"`))
		require.Equal(t, 1, strings.Count(logged.String(), `msg="circuit breaker closed"`))
	})
}

func TestPendingIsPolledDuringOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		paidAt := time.Now().Add(time.Minute)
		payout := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			if time.Now().Before(paidAt) {
				return &receipt.Receipt{Reference: "po_1"}, receipt.ErrPending
			}
			return &receipt.Receipt{Reference: "po_1"}, nil
		}
		w := open(t, memstore.New(nil), "w", intentlog.Target{
			Contract: receipt.Contract{Lookup: payout},
			Send: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
				if r.Job == "order" {
					return payout(ctx, r)
				}
				return unreachable(ctx, r)
			},
		})
		require.Equal(t, "pending", outcomeOf(<-charging(t.Context(), w, "order")))
		enqueueAll(t, w, "mail", 500, "/mails")
		startRun(t, w)

		time.Sleep(2 * time.Minute)
		require.Equal(t, "confirmed", recorded(t, w))
	})
}

func TestRetryAfterBindsEveryEntryPoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := answering(reply(429, "{}", "Retry-After", "300"), reply(200, "{}"))
		st := memstore.New(nil)
		target := svc.target(receipt.Contract{})
		first := open(t, st.Reopen(), "first", target)
		require.Equal(t, 429, callSDK(t.Context(), first, "charge", bankURL+"/charges", "{}").status)
		end := time.Now().Add(300 * time.Second)

		// The SDK retries whatever it gets, and the queue redelivers to a process that knows only
		// the log.
		redeliver := func(w *worker.Worker) error {
			return w.Call(t.Context(), "order-1", "charge", anyPOST, func(ctx context.Context) error {
				if send(ctx, w, "POST /charges", "{}") == nil {
					return nil
				}
				return send(ctx, w, "POST /charges", "{}")
			})
		}
		for range 100 {
			require.True(t, isHeld(redeliver(first)))
		}
		time.Sleep(2 * time.Second)
		other := open(t, st.Reopen(), "other", target)
		require.Equal(t, "unsent: throttled", outcomeOf(<-charging(t.Context(), other, "order-2")))
		require.NoError(t, errors.Join(first.Close(), other.Close()))

		restarted := open(t, st.Reopen(), "restarted", target)
		for range 100 {
			require.True(t, isHeld(redeliver(restarted)))
		}

		kindOfFirst := func() recovery.Kind {
			decisions, err := recovery.Recover(t.Context(), st.Reopen(), nil, nil)
			require.NoError(t, err)
			return decisions[0].Kind
		}
		time.Sleep(time.Until(end) - time.Second)
		require.Equal(t, recovery.HoldUnknown, kindOfFirst())
		require.Len(t, svc.received(), 1)

		time.Sleep(time.Second)
		require.Equal(t, recovery.Retry, kindOfFirst())
		require.NoError(t, redeliver(restarted))
	})
}

// The service has no keys, so only the log's word that a request was never sent allows it to be
// sent.
func TestKilledWhileWaiting(t *testing.T) {
	hang := func(ctx context.Context, _ receipt.Request) (*receipt.Receipt, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	slowAuth := answering(reply(200, "{}")).target(receipt.Contract{})
	slowAuth.Auth = func(r *http.Request) error {
		<-r.Context().Done()
		return r.Context().Err()
	}
	for name, c := range map[string]struct {
		target   intentlog.Target
		inFlight int
	}{
		"unreachable":            {target: intentlog.Target{Send: unreachable}},
		"unreachable/no_breaker": {target: intentlog.Target{Send: unreachable, BreakerThreshold: -1}},
		"Parallel":               {target: intentlog.Target{Send: hang, Parallel: 2}, inFlight: 2},
		"PerSecond":              {target: intentlog.Target{Send: hang, PerSecond: 0.1}, inFlight: 1},
		"Auth":                   {target: slowAuth},
	} {
		runBubble(t, name, func(t *testing.T) {
			st := memstore.New(nil)
			log := newHookStore(st)
			w := open(t, log, "w", c.target)
			for i := range 20 {
				charging(t.Context(), w, fmt.Sprint("order-", i))
			}
			time.Sleep(5*time.Second + time.Microsecond)
			log.onAppend(func([]store.Event, func() error) error { return store.ErrClosed })
			_ = w.Close() // It can record nothing any more, as if it was killed.

			svc := &fakeService{}
			next := open(t, st.Reopen(), "w", svc.target(receipt.Contract{}))
			startRun(t, next)
			time.Sleep(2 * time.Minute)
			require.Equal(t, 20-c.inFlight, svc.sent())
			require.Len(t, mustHolds(t, next), c.inFlight)
		})
	}
}

// An Enqueue makes the append conflict with which a waiting call gives up its claim.
func TestWaitingCallReleasesClaimAfterConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(respondLate("slow", func() { time.Sleep(25 * time.Second) }))
		target := svc.target(receipt.Contract{})
		target.Parallel = 1
		w := open(t, memstore.New(nil), "a", target)
		go w.Do(t.Context(), "slow", "charge", pay(1))
		synctest.Wait()
		go w.Do(t.Context(), "order", "charge", pay(1))
		synctest.Wait()
		require.NoError(t, w.Enqueue(t.Context(), "order", "ship", pay(2)))

		time.Sleep(20 * time.Second)
		require.Equal(t, "unsent: in_flight", recorded(t, w), "a crash now would need manual review")
		time.Sleep(time.Minute)
	})
}

func TestOldBacklogIsRereadRarely(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int32
		log := &hookedLoad{WorkerStore: memstore.New(nil), afterLoad: func() { reads.Add(1) }}
		svc := downBetween(time.Time{}, time.Now().Add(4*time.Hour), 503)
		target := svc.target(receipt.Contract{})
		target.Parallel = 1
		w := open(t, log, "w", target)
		enqueueAll(t, w, "mail", 150, "/mails") // The probes use up about 50.
		startRun(t, w)

		time.Sleep(3 * time.Hour)
		reads.Store(0)
		time.Sleep(time.Hour)
		t.Logf("%d reads for %d waiting actions", reads.Load(), mustStats(t, w).Active)
		require.Less(t, int(reads.Load()), 3000)

		time.Sleep(time.Hour)
		require.Zero(t, mustStats(t, w).Active)
	})
}

// A deploy fixes the fault a minute before the backlog expires. The new worker has no open breaker.
func TestOldBacklogIsRereadBeforeExpiry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		broken := answering(reply(503, "")).target(receipt.Contract{})
		broken.Parallel = 1
		w := open(t, st.Reopen(), "old", broken)
		in := pay(1)
		in.Expires = time.Now().Add(3 * time.Hour)
		for i := range 60 {
			require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("order-", i), "charge", in))
		}
		stop := startRun(t, w)
		time.Sleep(time.Until(in.Expires) - time.Minute)
		stop()
		waiting := mustStats(t, w).Active
		require.Positive(t, waiting)

		svc := &fakeService{}
		startRun(t, open(t, st.Reopen(), "new", svc.target(receipt.Contract{})))
		time.Sleep(time.Minute)
		require.Equal(t, waiting, svc.sent())
	})
}

func TestRunWarnsOfExpiry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var logged logLines
		w := open(t, memstore.New(nil), "w", intentlog.Target{Send: unreachable}, logged.option)
		startRun(t, w)

		in := pay(1)
		in.Expires = time.Now().Add(time.Minute)
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", in))
		time.Sleep(time.Hour)
		require.Equal(t, "expired", recorded(t, w))
		require.Len(t, logged.with(`level=WARN msg="action expired" action=order/charge target=bank`), 1)
	})
}
