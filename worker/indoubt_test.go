package worker_test

import (
	"context"
	"fmt"
	"net/http"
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

func atLeastOnce(target intentlog.Target) intentlog.Target {
	target.InDoubt = intentlog.AtLeastOnce
	return target
}

func lookupThatReturns(err error) receipt.Lookup {
	return func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, err }
}

func TestAtLeastOnceOutlastsOutage(t *testing.T) {
	t.Parallel()
	for name, contract := range map[string]receipt.Contract{"no_lookup": {}, "lookup": {Lookup: lookupThatReturns(receipt.ErrAbsent)}} {
		for _, outage := range []time.Duration{3 * time.Second, time.Hour} {
			runBubble(t, fmt.Sprint(name, "/", outage), func(t *testing.T) {
				svc := downBetween(time.Now(), time.Now().Add(outage), 503)
				w := open(t, memstore.New(nil), "w", atLeastOnce(svc.target(contract)), func(o *worker.Options) {
					o.OnHold = func(_ context.Context, holds []intentlog.Hold) {
						for _, h := range holds {
							if !h.AutoResolves {
								t.Errorf("a wait was reported as needing a decision: %v", h)
							}
						}
					}
				})
				startRun(t, w)

				_, err := w.Do(t.Context(), "order", "charge", pay(1))
				require.Equal(t, "in doubt: transport", outcomeOf(err))
				enqueueAll(t, w, "mail", 19, "/payments")

				time.Sleep(2*outage + time.Minute)
				delivered, _ := svc.counts()
				require.Equal(t, 20, delivered)
				require.Empty(t, mustHolds(t, w))
			})
		}
	}
}

// Each call is made by a new worker, so the schedule can only come from the log.
func TestAtLeastOnceSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		svc := answering(reply(503, ""))
		redeliver := func() (held *intentlog.HeldError) {
			w := open(t, st.Reopen(), "w", atLeastOnce(svc.target(receipt.Contract{})))
			defer w.Close()
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.ErrorAs(t, err, &held)
			return held
		}

		for i, seconds := range []time.Duration{10, 30, 60, 300, 900, 1800, 3600, 3 * 3600, 7 * 3600, 12 * 3600} {
			require.True(t, redeliver().AutoResolves)
			events := countEvents(t, st, "")

			time.Sleep((seconds - 1) * time.Second)
			require.True(t, redeliver().AutoResolves)
			require.Len(t, svc.received(), i+1)
			require.Equal(t, events, countEvents(t, st, ""))
			time.Sleep(time.Second)
		}

		for range 2 {
			require.False(t, redeliver().AutoResolves)
			require.Len(t, svc.received(), 11)
			time.Sleep(100 * time.Hour)
		}
	})
}

func TestAtLeastOnceObeysRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unavailable := reply(503, "", "Retry-After", "600")
		svc := answering(unavailable, unavailable, reply(200, "{}"))
		w := open(t, memstore.New(nil), "w", atLeastOnce(svc.target(receipt.Contract{})))
		for range 25 {
			_, _ = w.Do(t.Context(), "order", "charge", pay(1))
			time.Sleep(time.Minute)
		}

		got := svc.received()
		require.Len(t, got, 3)
		require.GreaterOrEqual(t, got[2].at.Sub(got[0].at), 20*time.Minute)
	})
}

func TestAtLeastOnceWaitsForLaggingSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := (&fakeService{}).next(loseResponse)
		indexed := time.Now().Add(5 * time.Second)
		search := func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if time.Now().Before(indexed) {
				return nil, receipt.ReasonNoLookup
			}
			return svc.lookup(ctx, r)
		}
		w := open(t, memstore.New(nil), "w", atLeastOnce(svc.target(receipt.Contract{Lookup: search})))
		startRun(t, w)

		_, _ = w.Do(t.Context(), "order", "charge", pay(1))
		time.Sleep(time.Minute)
		require.Equal(t, "confirmed", recorded(t, w))
		require.Equal(t, 1, svc.sent())
	})
}

func TestInDoubtEndsAtExpiry(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for name, row := range map[string]struct {
		atMostOnce   bool
		status       int
		contract     receipt.Contract
		expires      time.Duration // zero for an hour
		before       string        // the outcome just before that
		autoResolves bool
		requests     int
	}{
		"waiting":          {status: 503, before: "in doubt: transport", autoResolves: true, requests: 7},
		"out_of_resends":   {status: 503, expires: 25 * time.Hour, before: "in doubt: no_lookup", requests: 11},
		"400":              {status: 400, before: "abandoned", requests: 1},
		"403":              {status: 403, before: "in doubt: forbidden", requests: 1},
		"403/at_most_once": {status: 403, atMostOnce: true, before: "in doubt: forbidden", requests: 1},
		"302":              {status: 302, before: "in doubt: unexpected_response", requests: 1},
		"302/lookup": {
			status: 302, contract: receipt.Contract{Lookup: lookupThatReturns(receipt.ErrAbsent)},
			before: "in doubt: unexpected_response", requests: 1,
		},
		"302/failing_lookup": {
			status: 302, contract: receipt.Contract{Lookup: lookupThatReturns(errReset)},
			before: "in doubt: unexpected_response", requests: 1,
		},
		"failing_lookup": {
			status: 503, contract: receipt.Contract{Lookup: lookupThatReturns(errReset)},
			before: "in doubt: transport", autoResolves: true, requests: 5, // after 0, 30, 50, 51 and 56 minutes
		},
		"404_of_gateway": {
			status: 404, contract: receipt.Contract{HTTP: receipt.HTTP{FromService: isJSON}},
			before: "in doubt: transport", autoResolves: true, requests: 7,
		},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := answering(reply(row.status, "", "Content-Type", "text/html"))
			target := atLeastOnce(svc.target(row.contract))
			if row.atMostOnce {
				target.InDoubt = intentlog.AtMostOnce
			}
			var logged logLines
			w := open(t, memstore.New(nil), "w", target, logged.option)
			startRun(t, w)

			in := pay(1)
			in.Expires = time.Now().Add(max(row.expires, time.Hour))
			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", in))

			time.Sleep(time.Until(in.Expires) - time.Second)
			require.Equal(t, row.before, recorded(t, w))
			for _, h := range mustHolds(t, w) {
				require.Equal(t, row.autoResolves, h.AutoResolves)
			}

			time.Sleep(5 * time.Second)
			require.Equal(t, "abandoned", recorded(t, w))
			require.Len(t, svc.received(), row.requests)
			require.Len(t, logged.with(`level=WARN msg="action abandoned"`), 1)
		})
	}
}

// If resends counted as failures, a few messages that always fail would keep the breaker open for a
// day. After a spell of 429s, those resends are its probes.
func TestResendsDoNotBlockHealthyRequests(t *testing.T) {
	t.Parallel()
	for _, throttled := range []time.Duration{0, 2 * time.Minute} {
		runBubble(t, fmt.Sprint("throttled_for_", throttled), func(t *testing.T) {
			from := time.Now().Add(90 * time.Second)
			var resent atomic.Int32
			svc := &webService{respond: func(r *http.Request, _ int) (*http.Response, error) {
				switch since := time.Since(from); {
				case since > 0 && since < throttled:
					return status(429), nil
				case r.URL.RawQuery == "poison":
					resent.Add(1)
					return status(500), nil
				}
				return status(200), nil
			}}
			w := open(t, memstore.New(nil), "w", atLeastOnce(svc.target(receipt.Contract{})))
			startRun(t, w)
			enqueueAll(t, w, "poison", 4, "/mail?poison")

			time.Sleep(4 * time.Minute)
			for i := range 45 {
				time.Sleep(time.Minute)
				_, err := w.Do(t.Context(), fmt.Sprint("healthy-", i), "mail", intent.POST("bank", "/mail", 1))
				require.NoError(t, err)
			}
			require.EqualValues(t, 4*6, resent.Load())
		})
	}
}

// A resend that is turned away doesn't count toward the ten, so only the breaker limits its
// attempts.
func TestResendsThatAreTurnedAwayObeyBreaker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var code atomic.Int32
		svc := &webService{respond: func(*http.Request, int) (*http.Response, error) {
			time.Sleep(50 * time.Millisecond)
			return status(int(code.Load())), nil
		}}
		w := open(t, memstore.New(nil), "w", atLeastOnce(svc.target(receipt.Contract{})))
		enqueueAll(t, w, "mail", 20, "/mail")

		code.Store(503)
		startRun(t, w)
		time.Sleep(5 * time.Second)
		code.Store(401)
		time.Sleep(30 * time.Minute)
		require.Less(t, len(svc.received()), 250)

		code.Store(200)
		time.Sleep(2 * time.Minute)
		require.Empty(t, mustHolds(t, w))
	})
}

// The hold is the only record of the 302, so a worker that lacks the target must not replace it.
func TestOtherWorkerKeepsHoldForRedirect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		svc := answering(reply(302, ""))
		w := open(t, st, "w", atLeastOnce(svc.target(receipt.Contract{Lookup: lookupThatReturns(receipt.ErrAbsent)})))
		other := open(t, st.Reopen(), "other", intentlog.Target{}, func(o *worker.Options) {
			o.Targets = intentlog.Targets{"mail": svc.target(receipt.Contract{})}
		})

		for range 3 {
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.Equal(t, "in doubt: unexpected_response", outcomeOf(err))
			time.Sleep(2 * time.Hour)
			_, _ = other.RunOnce(t.Context())
		}
		require.Len(t, svc.received(), 1)
	})
}

// OnHold reports an action's need for a decision once, so a false alarm would also hide the real
// one. But the retries of a repeatable request never run out, so that alarm is the only one.
func TestErrorPageOfGatewayIsOnlyAWait(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, isRepeatable := range []bool{false, true} {
		runBubble(t, fmt.Sprint("repeatable_", isRepeatable), func(t *testing.T) {
			svc := answering(reply(404, "", "Content-Type", "text/html"))
			contract := receipt.Contract{HTTP: receipt.HTTP{FromService: isJSON}, Lookup: lookupThatReturns(receipt.ErrAbsent), Repeatable: isRepeatable}
			var needsDecision atomic.Bool
			w := open(t, memstore.New(nil), "w", atLeastOnce(svc.target(contract)), func(o *worker.Options) {
				o.OnHold = func(_ context.Context, holds []intentlog.Hold) {
					if !holds[0].AutoResolves {
						needsDecision.Store(true)
					}
				}
			})
			startRun(t, w)
			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))

			time.Sleep(23 * time.Hour)
			require.Equal(t, isRepeatable, needsDecision.Load())
			time.Sleep(2 * time.Hour)
			require.True(t, needsDecision.Load())
		})
	}
}

// The service takes ten requests a second, and answers the rest with 503.
func TestResendsSpreadOutABurst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		accepted := map[int64]int{}
		svc := &mailService{failure: func(*http.Request) int {
			second := time.Now().Unix()
			if accepted[second] == 10 {
				return 503
			}
			accepted[second]++
			return 0
		}}
		w := open(t, memstore.New(nil), "w", withoutBreaker(atLeastOnce(svc.target(receipt.Contract{}))))
		enqueueAll(t, w, "mail", 200, "/mail")
		startRun(t, w)

		time.Sleep(30 * time.Minute)
		delivered, _ := svc.counts()
		require.Equal(t, 200, delivered)
	})
}

func TestAtLeastOnceWithFailingLookup(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	contracts := map[string]receipt.Contract{
		"none": {}, "keys": keysForHour, "repeatable": {Repeatable: true}, "settles": {SettlesWithin: time.Minute},
	}
	for name, contract := range contracts {
		for _, failure := range []error{errReset, receipt.ReasonAuth, receipt.ReasonThrottled} {
			contract.Lookup = lookupThatReturns(failure)

			runBubble(t, fmt.Sprint(name, "/", failure, "/one_503"), func(t *testing.T) {
				svc := answering(reply(503, ""), reply(200, "{}"))
				w := open(t, memstore.New(nil), "w", atLeastOnce(svc.target(contract)))
				startRun(t, w)
				require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))

				switch {
				case contract.KeyTTL > 0 || contract.Repeatable:
					time.Sleep(20 * time.Second)
				case failure == receipt.ReasonAuth:
					time.Sleep(time.Minute)
				default:
					time.Sleep(31 * time.Minute)
				}
				require.Equal(t, "confirmed", recorded(t, w))
				require.Len(t, svc.received(), 2)
			})

			runBubble(t, fmt.Sprint(name, "/", failure, "/out_of_resends"), func(t *testing.T) {
				w := open(t, memstore.New(nil), "w", atLeastOnce(answering(reply(503, "")).target(contract)))
				require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
				for range 48 {
					_, _ = w.RunOnce(t.Context())
					time.Sleep(time.Hour)
				}

				require.Equal(t, contract.Repeatable, mustHolds(t, w)[0].AutoResolves, "only those retries never run out")
			})
		}
	}
}

// The second resend is due after 40 seconds, and jitter must not push it past the expiry.
func TestJitterLeavesTimeForLastResend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := downBetween(time.Time{}, time.Now().Add(20*time.Second), 503)
		w := open(t, memstore.New(nil), "w", withoutBreaker(atLeastOnce(svc.target(receipt.Contract{}))))
		in := pay(1)
		in.Expires = time.Now().Add(50 * time.Second)
		for i := range 20 {
			require.NoError(t, w.Enqueue(t.Context(), jobID(i), "send", in))
		}
		startRun(t, w)

		time.Sleep(time.Minute)
		delivered, _ := svc.counts()
		require.Equal(t, 20, delivered)
	})
}

// ErrInFlight from a request leaves the action in doubt, and isn't a failure of the service. From a
// lookup, it means that a result is coming.
func TestInDoubtAppliesToRequestInFlight(t *testing.T) {
	for name, row := range map[string]struct {
		inDoubt intentlog.InDoubt
		lookup  receipt.Lookup
		sends   int // for each action, in the first 20 seconds
		want    string
	}{
		"AtLeastOnce":        {intentlog.AtLeastOnce, nil, 2, "in doubt: transport"},
		"AtMostOnce":         {intentlog.AtMostOnce, nil, 1, "abandoned"},
		"AtLeastOnce_lookup": {intentlog.AtLeastOnce, lookupThatReturns(receipt.ErrInFlight), 1, "in doubt: in_flight"},
		"AtMostOnce_lookup":  {intentlog.AtMostOnce, lookupThatReturns(receipt.ErrInFlight), 1, "in doubt: in_flight"},
	} {
		runBubble(t, name, func(t *testing.T) {
			var sends atomic.Int32
			w := open(t, memstore.New(nil), "w", intentlog.Target{
				InDoubt:  row.inDoubt,
				Contract: receipt.Contract{Lookup: row.lookup},
				Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
					sends.Add(1)
					return nil, receipt.ErrInFlight
				},
			})
			const actions = 20 // more than the breaker would let through
			enqueueAll(t, w, "mail", actions-1, "/payments")
			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
			startRun(t, w)

			time.Sleep(20 * time.Second)
			require.EqualValues(t, actions*row.sends, sends.Load())
			require.Equal(t, row.want, recorded(t, w))
		})
	}
}

// The name of the setting is part of the log's format.
func TestInDoubtIsRecordedByName(t *testing.T) {
	for inDoubt, want := range map[intentlog.InDoubt]string{intentlog.AtLeastOnce: "AtLeastOnce", intentlog.AtMostOnce: "AtMostOnce"} {
		runBubble(t, want, func(t *testing.T) {
			st := memstore.New(nil)
			target := new(fakeService).next(loseRequest).target(receipt.Contract{})
			target.InDoubt = inDoubt
			w := open(t, st, "w", target)
			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
			startRun(t, w)
			time.Sleep(time.Minute)
			require.Contains(t, logText(t, st), `"reason":"InDoubt: `+want+`"`)
		})
	}
}
