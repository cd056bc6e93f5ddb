package recovery_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/test/pipenet"
	"github.com/intentlog/intentlog/internal/test/sqltest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/worker"
)

var errNotReady = errors.New("closed for maintenance")

// A check is a Target.Ready that fails while isFailing is set.
type check struct {
	isFailing atomic.Bool
	calls     atomic.Int32
}

func (c *check) ready(context.Context) error {
	c.calls.Add(1)
	if c.isFailing.Load() {
		return errNotReady
	}
	return nil
}

// failReady gives the shop a check that fails for now.
func (s *shop) failReady() *check {
	c := &check{}
	c.isFailing.Store(true)
	s.target.Ready = c.ready
	return c
}

// takes returns a check that passes after d, and ignores its context.
func takes(t *testing.T, d time.Duration) func(context.Context) error {
	return func(context.Context) error {
		select {
		case <-time.After(d):
		case <-t.Context().Done():
		}
		return nil
	}
}

func (s *shop) events(job string) int32 {
	h, err := s.log.Load(s.t.Context(), job)
	require.NoError(s.t, err)
	return h.Events
}

// serveDefaultTransport sends the requests of health checks to the shop too.
func (s *shop) serveDefaultTransport() { pipenet.SetDefault(s.t, s) }

// useSendFunction makes the shop send its requests with Target.Send.
func (s *shop) useSendFunction() {
	s.target.Send = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "https://pay.example/charges?key="+r.Key, nil)
		_, err := s.RoundTrip(req)
		return nil, err
	}
}

// claimSenders has the ways to send the request of a claim, and senders all ways to send a first
// request.
var (
	claimSenders = map[string]func(context.Context, *shop) error{
		"Claim.Send": func(ctx context.Context, s *shop) error {
			_, err := s.claim(order).Send(ctx)
			return err
		},
		"Claim.Do": func(ctx context.Context, s *shop) error {
			req := newRequest(s.t, http.MethodPost, s.target.Base+order.Path, nil).WithContext(ctx)
			_, err := s.claim(order).Do(&http.Client{Transport: s}, req)
			return err
		},
	}
	senders = map[string]func(context.Context, *shop) error{
		"Claim.Send": claimSenders["Claim.Send"],
		"Claim.Do":   claimSenders["Claim.Do"],
		"Send":       func(_ context.Context, s *shop) error { return s.submit(order) },
		"Send, function": func(_ context.Context, s *shop) error {
			s.useSendFunction()
			return s.submit(order)
		},
		"Worker.Do": func(_ context.Context, s *shop) error {
			s.usesWorker = true
			return s.submit(order)
		},
		"Worker.Do, function": func(_ context.Context, s *shop) error {
			s.usesWorker = true
			s.useSendFunction()
			return s.submit(order)
		},
		"Worker.Call": func(ctx context.Context, s *shop) error {
			s.usesWorker = true
			w := s.openWorker()
			return w.Call(ctx, "order", "charge", intent.Match("payments", "POST /charges"), func(ctx context.Context) error {
				req := newRequest(s.t, http.MethodPost, s.target.Base+"/charges", strings.NewReader("{}"))
				resp, err := w.Client().Do(req.WithContext(ctx))
				if err != nil {
					return err
				}
				return resp.Body.Close()
			})
		},
	}
)

// However a check fails, nothing is sent and nothing is proved. The contract allows no retry, so
// the request is only sent later if the log knows that.
func TestReadyKeepsRequestUnsent(t *testing.T) {
	t.Parallel()
	returns := func(err error) func(*testing.T) error { return func(*testing.T) error { return err } }
	for failure, fail := range map[string]func(*testing.T) error{
		"error":       returns(errNotReady),
		"ErrRejected": returns(receipt.ErrRejected),
		"ErrPending":  returns(receipt.ErrPending),
		"ErrNoEffect": returns(intentlog.ErrNoEffect),
		"reason":      returns(receipt.ReasonUnclearRefusal),
		"nil pointer": returns((*receipt.ResponseError)(nil)),
		"panic":       func(*testing.T) error { panic("boom") },
		"Goexit":      func(*testing.T) error { runtime.Goexit(); return nil },
		"late":        func(t *testing.T) error { return takes(t, 11*time.Second)(t.Context()) },
	} {
		for name, send := range senders {
			runShop(t, failure+"/"+name, func(t *testing.T, s *shop) {
				var isUp atomic.Bool
				s.target.Ready = func(context.Context) error {
					if isUp.Load() {
						return nil
					}
					return fail(t)
				}

				err := send(t.Context(), s)
				require.Equal(t, "held: unreachable", outcomeOf(err))
				require.ErrorContains(t, err, "Target.Ready failed: ")
				require.False(t, intentlog.IsPermanent(err))
				require.NotErrorIs(t, err, receipt.ErrPending)
				require.True(t, s.hold("order").AutoResolves)
				require.False(t, s.hold("order").MayHaveArrived)
				require.Empty(t, s.received())

				isUp.Store(true)
				s.start()
				s.requirePaidWithin(2*time.Minute, []string{"order"})
			})
		}
	}
}

func TestReadyIsCalledForEachRequest(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		c := &check{}
		s.target.Ready = c.ready
		for i := range 3 {
			in := charge.WithAction(fmt.Sprint("new-", i), "charge")
			require.NoError(t, s.submit(in))
			require.EqualValues(t, i+1, c.calls.Load())
		}

		// Neither a redelivery nor a lookup sends a request.
		c.isFailing.Store(true)
		require.NoError(t, s.submit(charge.WithAction("new-0", "charge")))
		job := s.place("lost", 1, errReset)[0]
		s.charges[job+"/charge"] = 1
		require.NoError(t, s.recoverOnce(t.Context()))
		require.NoError(t, s.outcome(job))
		require.EqualValues(t, 3, c.calls.Load())
	})
}

// afterRecoversCheck lets the first check of Recover pass, so that ready gets its turn with a
// claim.
func (s *shop) afterRecoversCheck(ready func(context.Context) error) func(context.Context) error {
	var calls atomic.Int32
	return func(ctx context.Context) error {
		if calls.Add(1) == 1 && !s.usesWorker {
			return nil
		}
		return ready(ctx)
	}
}

func TestReadyLeavesEarlierRequestInDoubt(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.target.Contract.Lookup = nil
		s.expires = time.Now().Add(10 * time.Minute)
		job := s.place("order", 1, errReset)[0]
		s.target.Ready = s.afterRecoversCheck(func(context.Context) error { return receipt.ErrRejected })

		require.NoError(t, s.recoverOnce(t.Context()))
		require.Equal(t, receipt.ReasonUnreachable, s.hold(job).Reason)
		require.True(t, s.hold(job).MayHaveArrived)
		require.ErrorIs(t, recovery.Cancel(t.Context(), s.log, job, "charge", intentlog.Cancellation{}), intentlog.ErrTooLate)

		s.start()
		time.Sleep(15 * time.Minute)
		require.Equal(t, "held: expired", outcomeOf(s.outcome(job)))
		require.Empty(t, s.received())
	})
}

// The key expires while a slow check is running.
func TestRequestIsDecidedAgainAfterReady(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.target.Contract = receipt.Contract{KeyTTL: 2 * time.Minute, Margin: time.Minute}
		job := s.place("order", 1, errReset)[0]
		s.target.Ready = s.afterRecoversCheck(takes(t, 8*time.Second))

		time.Sleep(56 * time.Second)
		begun := time.Now()
		require.NoError(t, s.recoverOnce(t.Context()))
		require.Equal(t, 8*time.Second, time.Since(begun))
		require.Empty(t, s.received())
		require.True(t, s.hold(job).MayHaveArrived)
	})
}

func TestReadyUsesUpNoResend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.usesWorker = true
		s.target.Contract = receipt.Contract{}
		s.target.InDoubt = intentlog.AtLeastOnce
		s.gateway = func(*http.Request) *http.Response { return respond(http.StatusBadGateway, "") }
		c := s.failReady()
		job := s.place("order", 1, errReset)[0]

		// Each pass comes after the longest wait between resends.
		pass := func() {
			time.Sleep(13 * time.Hour)
			require.NoError(t, s.recoverOnce(t.Context()))
		}
		for range 12 {
			pass()
		}
		require.Zero(t, s.posts())
		require.True(t, s.hold(job).AutoResolves)

		c.isFailing.Store(false)
		for range 12 {
			pass()
		}
		require.Equal(t, 10, s.posts())
	})
}

// A response was lost, and the service has been down for so long that AtLeastOnce no longer waits
// for the lookup. It comes back during a call whose lookup has already failed.
func TestResendRepeatsLookupAfterOutage(t *testing.T) {
	fails := func(context.Context, <-chan struct{}) error { return receipt.ReasonUnreachable }
	hangs := func(ctx context.Context, _ <-chan struct{}) error {
		<-ctx.Done()
		return ctx.Err()
	}
	thaws := func(ctx context.Context, up <-chan struct{}) error {
		select {
		case <-up:
		case <-ctx.Done():
		}
		return ctx.Err()
	}

	type fault func(_ context.Context, up <-chan struct{}) error
	for name, c := range map[string]struct{ lookup, ready fault }{
		"Ready fails":  {fails, fails},
		"Ready thaws":  {fails, thaws},
		"lookup hangs": {hangs, fails},
		"no Ready":     {fails, nil},
	} {
		runShop(t, name, func(t *testing.T, s *shop) {
			up := make(chan struct{})
			whileDown := func(ctx context.Context, f fault) error {
				select {
				case <-up:
					return nil
				default:
					return f(ctx, up)
				}
			}

			s.usesWorker = true
			s.target.InDoubt = intentlog.AtLeastOnce
			s.target.Send = func(ctx context.Context, _ receipt.Request) (*receipt.Receipt, error) {
				err := whileDown(ctx, fails)
				assert.Error(t, err, "the request was repeated")
				return nil, errors.Join(err, receipt.ErrUnprocessed)
			}
			s.target.Contract.Lookup = func(ctx context.Context, _ receipt.Request) (*receipt.Receipt, error) {
				if err := whileDown(ctx, c.lookup); err != nil {
					return nil, err
				}
				return &receipt.Receipt{Reference: "ch_1"}, nil
			}
			if c.ready != nil {
				s.target.Ready = func(ctx context.Context) error { return whileDown(ctx, c.ready) }
			}

			job := s.place("order", 1, errReset)[0]
			time.Sleep(40 * time.Minute)
			require.NoError(t, s.recoverOnce(t.Context()))

			time.AfterFunc(3*time.Second, func() { close(up) })
			_, err := s.openWorker().Do(t.Context(), job, "charge", charge)
			require.NoError(t, err)
		})
	}
}

// The service comes back, but its lookup keeps failing slowly. There is time for neither two whole
// lookups nor a second turn.
func TestResendAfterOutageWithBrokenLookup(t *testing.T) {
	const timeLeft = 15 * time.Second
	for _, limit := range []string{"deadline", "expiry", "hang"} {
		runShop(t, limit, func(t *testing.T, s *shop) {
			var lookups atomic.Int32
			s.target.InDoubt = intentlog.AtLeastOnce
			s.target.PerSecond = 0.01
			s.target.Contract.Lookup = func(ctx context.Context, _ receipt.Request) (*receipt.Receipt, error) {
				lookups.Add(1)
				if limit == "hang" {
					<-ctx.Done()
				}
				return nil, cmp.Or(backoff.Sleep(ctx, 9*time.Second), errReset)
			}
			c := s.failReady()

			end := time.Now().Add(time.Hour)
			ctx, cancel := context.WithDeadline(t.Context(), end)
			defer cancel()
			if limit == "expiry" {
				ctx = t.Context()
				s.expires = end
			}

			s.usesWorker = true
			job := s.place("order", 1, errReset)[0]
			time.Sleep(40 * time.Minute)
			require.NoError(t, s.recoverOnce(ctx))
			require.EqualValues(t, 1, lookups.Load(), "the lookup isn't repeated while Ready fails")

			time.Sleep(time.Until(end) - timeLeft)
			c.isFailing.Store(false)
			require.NoError(t, s.recoverOnce(ctx))
			require.NoError(t, s.outcome(job))
			require.EqualValues(t, 3, lookups.Load())
			if limit == "hang" { // It keeps the permit for only a second, after ten for the first lookup.
				require.Equal(t, timeLeft-11*time.Second, time.Until(end).Round(time.Second))
			}
		})
	}
}

func TestReadyGetsTenSeconds(t *testing.T) {
	for name, send := range senders {
		runShop(t, name, func(t *testing.T, s *shop) {
			s.target.Ready = takes(t, 9*time.Second)
			require.NoError(t, send(t.Context(), s))
		})
	}
}

// The check and the request would each fit before the deadline, but not both.
func TestReadyLeavesTimeForRequest(t *testing.T) {
	for name, send := range claimSenders {
		runShop(t, name, func(t *testing.T, s *shop) {
			s.target.Ready = takes(t, 5*time.Second)
			s.gateway = func(*http.Request) *http.Response {
				time.Sleep(2 * time.Second)
				return nil
			}

			ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
			defer cancel()
			require.ErrorContains(t, send(ctx, s), "Target.Ready failed: no answer within")
			require.False(t, s.hold("order").MayHaveArrived)
		})
	}

	runShop(t, "Recover", func(t *testing.T, s *shop) {
		s.target.Ready = takes(t, time.Hour)
		s.place("order", 1, receipt.ErrUnprocessed)

		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
		defer cancel()
		decisions, err := recovery.Recover(ctx, s.log, nil, s.options())
		require.NoError(t, err)
		require.Equal(t, "Target.Ready failed: no answer within 3s", decisions[0].Message)
	})
}

func TestShutdownDuringReady(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.target.Ready = takes(t, time.Hour)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()

		var err error
		begun := time.Now()
		if s.usesWorker {
			w := s.openWorker()
			time.AfterFunc(3*time.Second, func() { _ = w.Close() })
			_, err = w.Do(ctx, "order", "charge", order)
			require.ErrorIs(t, err, intentlog.ErrClosed)
		} else {
			time.AfterFunc(3*time.Second, stop)
			_, err = recovery.Record(ctx, s.log, order, s.target, nil)
			require.ErrorIs(t, err, context.Canceled)
		}

		require.Equal(t, 3*time.Second, time.Since(begun))
		require.NotContains(t, err.Error(), "Target.Ready", "the check isn't to blame")
		require.False(t, s.hold("order").MayHaveArrived)
	})
}

// doImpatiently makes ten calls that each give up after a second.
func doImpatiently(t *testing.T, w *worker.Worker) (jobs []string) {
	for i := range 10 {
		jobs = append(jobs, fmt.Sprint("order-", i))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_, err := w.Do(ctx, jobs[i], "charge", charge)
		cancel()
		require.Error(t, err)
	}
	time.Sleep(15 * time.Second)
	return jobs
}

func breakersOf(t *testing.T, w *worker.Worker) []worker.BreakerStats {
	stats, err := w.Stats(t.Context())
	require.NoError(t, err)
	return stats.Breakers
}

func TestImpatientCallers(t *testing.T) {
	runShop(t, "don't open the breaker", func(t *testing.T, s *shop) {
		s.target.Ready = takes(t, 2*time.Second)
		w := s.openWorker()
		doImpatiently(t, w)
		require.Empty(t, breakersOf(t, w))
	})

	runShop(t, "leave the cause in the log", func(t *testing.T, s *shop) {
		s.target.Ready = takes(t, time.Hour)
		jobs := doImpatiently(t, s.openWorker())
		require.Equal(t, "Target.Ready failed: no answer within 10s", s.hold(jobs[0]).Message)
	})
}

func TestReadyFollowsPermit(t *testing.T) {
	runShop(t, "", func(t *testing.T, s *shop) {
		s.target.PerSecond = 0.2
		c := &check{}
		s.target.Ready = c.ready
		w := s.openWorker()
		_, err := w.Do(t.Context(), "first", "charge", charge)
		require.NoError(t, err)

		time.AfterFunc(time.Second, func() { c.isFailing.Store(true) }) // The next call is waiting for its turn by then.
		_, err = w.Do(t.Context(), "second", "charge", charge)
		require.ErrorContains(t, err, errNotReady.Error())
		require.Equal(t, 1, s.posts())
	})
}

// Thirty requests are waiting for their checks when the first response arrives.
func TestSlowReadyObeysLimits(t *testing.T) {
	for name, c := range map[string]struct {
		gateway  gateway
		maxPosts int
	}{
		"breaker":     {func(*http.Request) *http.Response { return respond(http.StatusInternalServerError, "") }, 15},
		"Retry-After": {throttle(http.MethodPost, time.Minute), 1},
	} {
		runShop(t, name, func(t *testing.T, s *shop) {
			s.target.Ready = takes(t, 3*time.Second)
			w := s.openWorker()
			_, err := w.Do(t.Context(), "first", "charge", charge)
			require.NoError(t, err)

			s.gateway = c.gateway
			for i := range 50 {
				go w.Do(t.Context(), fmt.Sprint("order-", i), "charge", charge)
				time.Sleep(100 * time.Millisecond)
			}
			time.Sleep(5 * time.Second)
			require.LessOrEqual(t, s.posts()-1, c.maxPosts)
		})
	}
}

// A probe that would cost a review is made only every five minutes, but one that stops at the check
// is free.
func TestReadyOpensBreaker(t *testing.T) {
	t.Parallel()
	runShop(t, "", func(t *testing.T, s *shop) {
		c := s.failReady()
		w := s.openWorker()
		for i := range 200 {
			in := charge
			in.Path = []string{"/charges", "/refunds"}[i%2]
			require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("order-", i), "charge", in))
		}
		go w.Run(t.Context())
		time.Sleep(10 * time.Minute)

		before := c.calls.Load()
		time.Sleep(10 * time.Minute)
		require.InDelta(t, 2*20, c.calls.Load()-before, 20, "about two probes a minute for each endpoint")

		breakers := breakersOf(t, w)
		require.Len(t, breakers, 1)
		require.Equal(t, "Target.Ready", breakers[0].Endpoint)
	})
}

// Tenants that aren't ready don't open the breaker that they share with the others on their host.
func TestUnreadyTenantsDelayNoOthers(t *testing.T) {
	runShop(t, "", func(t *testing.T, s *shop) {
		s.failReady()
		find := func(context.Context, string) (intentlog.Target, error) { return s.target, nil }
		w, err := worker.Open(t.Context(), s.log, &worker.Options{FindTarget: find})
		require.NoError(t, err)
		defer w.Close()

		for i := range 10 {
			_, err := w.Do(t.Context(), fmt.Sprint("order-", i), "charge", intent.POST(fmt.Sprint("tenant-", i), "/charges", []byte("{}")))
			require.ErrorContains(t, err, errNotReady.Error())
		}
		require.Len(t, breakersOf(t, w), 10)
		for _, b := range breakersOf(t, w) {
			require.NotContains(t, b.Target, "*")
		}
	})
}

func TestRecoverChecksEachTargetOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.place("order", 100, receipt.ErrUnprocessed)
		s.place("lost", 100, errReset)

		var calls atomic.Int32
		hangs := func(ctx context.Context) error {
			calls.Add(1)
			return takes(t, time.Hour)(ctx)
		}
		var healthy, idle check
		targets := intentlog.Targets{}
		for name, ready := range map[string]func(context.Context) error{"payments": hangs, "mail": hangs, "desk": healthy.ready, "idle": idle.ready} {
			target := s.target
			target.Ready = ready
			targets[name] = target
		}
		for _, name := range []string{"mail", "desk"} {
			claim := record(t, s.log, intent.POST(name, "/", []byte("{}")).WithAction(name, "post"), s.target.Contract)
			_ = claim.Finish(t.Context(), nil, receipt.ErrUnprocessed)
		}

		begun := time.Now()
		decisions, err := recovery.Recover(t.Context(), s.log, nil, &recovery.Options{Targets: targets})
		require.NoError(t, err)
		require.Len(t, decisions, 202)
		require.Equal(t, recovery.Retry, decisions[0].Kind, "only the desk is ready")

		for _, d := range decisions[1:] {
			require.Equal(t, recovery.HoldUnknown, d.Kind)
			require.Equal(t, receipt.ReasonUnreachable, d.Reason)

			before := s.events(d.Job)
			claim, err := d.Apply(t.Context())
			require.Nil(t, claim)
			var held *intentlog.HeldError
			require.ErrorAs(t, err, &held)
			require.True(t, held.AutoResolves)
			require.Equal(t, strings.HasPrefix(d.Job, "lost"), held.MayHaveArrived)
			require.Equal(t, before, s.events(d.Job))
		}

		require.Less(t, time.Since(begun), 11*time.Second)
		require.Equal(t, []int32{2, 1, 0}, []int32{calls.Load(), healthy.calls.Load(), idle.calls.Load()})
	})
}

func TestWaitingForReadyDoesNotGrowLog(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		c := s.failReady()
		require.Error(t, s.submit(order))
		for range 2 * 24 * 60 {
			require.NoError(t, s.recoverOnce(t.Context()))
			time.Sleep(time.Minute)
		}
		require.Less(t, s.events("order"), int32(10))

		c.isFailing.Store(false)
		require.NoError(t, s.recoverOnce(t.Context()))
		require.NoError(t, s.outcome("order"))
	})
}

// The check is the one that docs/outages.md shows. Without it, each pass would add three events.
func TestReadyDetectsRevokedToken(t *testing.T) {
	runShop(t, "", func(t *testing.T, s *shop) {
		token := "revoked"
		s.serveDefaultTransport()
		s.gateway = func(r *http.Request) *http.Response {
			switch {
			case r.Header.Get("Authorization") != "Bearer renewed":
				return respond(http.StatusUnauthorized, "{}")
			case r.URL.Path == "/me":
				return respond(http.StatusOK, "{}")
			}
			return nil
		}

		desk := &s.target
		desk.Auth = func(r *http.Request) error { return intentlog.Bearer(token)(r) }
		desk.Ready = func(ctx context.Context) error {
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, desk.Base+"/me", nil)
			if err != nil {
				return err
			}
			req.Header.Set("Authorization", "Bearer "+token)

			resp, err := http.DefaultTransport.RoundTrip(req) // follows no redirect
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				return fmt.Errorf("GET /me: status %d", resp.StatusCode)
			}
			return nil
		}

		require.ErrorContains(t, s.submit(order), "GET /me: status 401")
		for range 3 * 24 * 60 {
			require.NoError(t, s.recoverOnce(t.Context()))
			time.Sleep(time.Minute)
		}
		require.EqualValues(t, 4, s.events("order"))

		token = "renewed"
		require.NoError(t, s.recoverOnce(t.Context()))
		s.requirePaidWithin(0, []string{"order"})
	})
}

// A hold that was already unreachable gets the new cause.
func TestReadyReplacesOlderCause(t *testing.T) {
	runShop(t, "", func(t *testing.T, s *shop) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := s.claim(order).Send(ctx)
		require.Equal(t, "held: unreachable", outcomeOf(err))

		s.usesWorker = true
		s.failReady()
		require.NoError(t, s.recoverOnce(t.Context()))
		require.Equal(t, "Target.Ready failed: closed for maintenance", s.hold("order").Message)
	})
}

// Errors show the check's own message. Logs name Ready, but in our words only.
func TestReadyIsNamedAsCause(t *testing.T) {
	requireNamed := func(t *testing.T, err error, values ...any) {
		t.Helper()
		require.ErrorContains(t, err, "Target.Ready failed: closed for maintenance")
		var held *intentlog.HeldError
		require.ErrorAs(t, err, &held)

		for _, value := range append(values, err, held.Hold) {
			var out sqltest.LockedText
			slog.New(slog.NewTextHandler(&out, nil)).Info("", "value", value)
			require.Contains(t, out.String(), "Target.Ready failed")
			require.NotContains(t, out.String(), errNotReady.Error())
		}
	}

	runShop(t, "Recover", func(t *testing.T, s *shop) {
		s.failReady()
		requireNamed(t, s.submit(order))
		requireNamed(t, s.submit(order)) // a redelivery

		d := decisionOf(t, s.log, nil, s.options())
		_, err := d.Apply(t.Context())
		requireNamed(t, err, d)
	})

	runShop(t, "Worker", func(t *testing.T, s *shop) {
		s.failReady()
		var out sqltest.LockedText
		w, err := worker.Open(t.Context(), s.log, &worker.Options{Targets: s.options().Targets, Logger: slog.New(slog.NewTextHandler(&out, nil))})
		require.NoError(t, err)
		defer w.Close()

		for i := range 3 { // The breaker opens during the first call.
			_, err = w.Do(t.Context(), fmt.Sprint("order-", i), "charge", charge)
			requireNamed(t, err)
		}
		require.Regexp(t, `"circuit breaker opened" target=payments endpoint=Target.Ready`, out.String())
		require.Regexp(t, `"action held" .* cause="Target.Ready failed"`, out.String())
		require.NotContains(t, out.String(), errNotReady.Error())
	})
}

// Forty orders arrive six seconds apart, and thirty of them while the service is down.
func TestOutageNeedsNoReview(t *testing.T) {
	answer := func(status int) gateway {
		return func(*http.Request) *http.Response {
			resp := respond(status, webPage)
			resp.Header.Set("Location", "/maintenance")
			return resp
		}
	}

	for name, outage := range map[string]gateway{"502": answer(502), "503": answer(503), "404": answer(404), "302": answer(302), "hang": hang} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			require.Zero(t, s.reviewsAfter(outage, intentlog.HealthCheck("https://pay.example/healthz")))
		})
	}

	withBothAPIs(t, "without Ready", func(t *testing.T, s *shop) {
		reviews := s.reviewsAfter(answer(502), nil)
		t.Log(reviews, "reviews")
		require.GreaterOrEqual(t, reviews, 5)
	})
}

// reviewsAfter runs the outage, and returns how many orders need a review ten minutes later. The
// others must be paid.
func (s *shop) reviewsAfter(outage gateway, ready func(context.Context) error) (reviews int) {
	s.serveDefaultTransport()

	const interval = 6 * time.Second
	begun := time.Now()
	s.target.Contract.KeyTTL = 0
	s.target.Ready = ready
	s.gateway = func(r *http.Request) *http.Response {
		switch at := time.Since(begun); {
		case at > 5*interval-time.Second && at < 35*interval-time.Second:
			return outage(r)
		case r.URL.Path == "/healthz":
			assert.Empty(s.t, r.Header.Get("Authorization"))
			return respond(http.StatusOK, "")
		}
		return nil
	}
	s.target.Auth = intentlog.Bearer("token")

	submit := func(job string) { _ = s.submit(charge.WithAction(job, "charge")) }
	if s.usesWorker {
		w := s.openWorker()
		go w.Run(s.t.Context())
		submit = func(job string) { _, _ = w.Do(s.t.Context(), job, "charge", charge) }
	} else {
		s.start()
	}

	var jobs []string
	for i := range 40 {
		jobs = append(jobs, fmt.Sprint("order-", i))
		go submit(jobs[i])
		time.Sleep(interval)
	}
	time.Sleep(10 * time.Minute)

	for _, job := range jobs {
		if held, ok := errors.AsType[*intentlog.HeldError](s.outcome(job)); ok && !held.AutoResolves {
			reviews++
		} else {
			s.requirePaidWithin(0, []string{job})
		}
	}
	return reviews
}
