package recovery_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

func answerAll(status int) func(*http.Request) *http.Response {
	return func(*http.Request) *http.Response { return respond(status, `{"message":"ann@example.com"}`) }
}

func TestReviewIsAnnouncedOnce(t *testing.T) {
	t.Parallel()
	runLoop(t, "lookups flap", func(t *testing.T, l *watchedLoop) {
		l.target.Contract.KeyTTL = 0
		l.opts.Interval = 15 * time.Minute
		l.gateway = func(r *http.Request) *http.Response {
			if r.Method == http.MethodPost || time.Now().Minute() >= 30 {
				return answerAll(http.StatusServiceUnavailable)(r)
			}
			return nil
		}
		jobs := l.place("order", 35, io.ErrUnexpectedEOF)
		l.run()
		time.Sleep(10 * time.Second)
		require.Len(t, l.announced(), 35)
		first := l.hold(jobs[0]).ID

		time.Sleep(4 * time.Hour)
		require.NotEqual(t, first, l.hold(jobs[0]).ID)
		require.Len(t, l.calls, 1)
		require.Len(t, l.logged("ERROR"), 35)

		l.allowResend(jobs[0])
		time.Sleep(2 * time.Hour)
		require.Len(t, l.announced(), 36)
		require.False(t, l.announced()[35].AutoResolves)
		require.Empty(t, l.logged("ann@"))
	})
}

func TestContradictionIsAnnouncedAgain(t *testing.T) {
	runLoop(t, "after a review", func(t *testing.T, l *watchedLoop) {
		l.target.Contract = receipt.Contract{Reference: "id", ParseObject: receipt.ByField("status", map[string]error{"paid": nil})}
		job := l.place("order", 1, io.ErrUnexpectedEOF)[0]
		l.run()
		time.Sleep(90 * time.Second)

		// The job never looks ended to the loop.
		report := func(n int) error {
			return recovery.Report(t.Context(), l.log, job, "charge", l.target.Contract, fmt.Appendf(nil, `{"id":"ch_%d","status":"paid"}`, n))
		}
		require.NoError(t, report(1))
		for n := 2; n <= 3; n++ {
			require.NoError(t, report(n))
			time.Sleep(10 * time.Minute)
			require.Len(t, l.announced(), n)
			hold := l.announced()[n-1]
			require.Equal(t, receipt.ReasonDuplicateEffect, hold.Reason)

			confirm := intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "refunded it"}
			require.NoError(t, recovery.Resolve(t.Context(), l.log, hold.ID, confirm))
		}
		require.Empty(t, l.received())
	})
}

func TestOverdueIsAnnouncedAfterReview(t *testing.T) {
	runLoop(t, "accepted late", func(t *testing.T, l *watchedLoop) {
		l.opts.Interval = time.Hour
		l.target.Contract = receipt.Contract{
			Reference: "id", PendingLimit: 5 * time.Hour, ParseObject: receipt.ByField("status", map[string]error{"open": receipt.ErrPending}),
		}
		job := l.place("order", 1, io.ErrUnexpectedEOF)[0]
		l.run()
		time.Sleep(time.Minute)
		require.NoError(t, recovery.Report(t.Context(), l.log, job, "charge", l.target.Contract, []byte(`{"id":"ch_1","status":"open"}`)))

		time.Sleep(24 * time.Hour)
		require.Len(t, l.announced(), 2)
		require.Equal(t, receipt.ReasonOverdue, l.announced()[1].Reason)
	})
}

func TestOldRetryThatNeedsReviewHasNotStalled(t *testing.T) {
	runLoop(t, "refused", func(t *testing.T, l *watchedLoop) {
		l.gateway = func(r *http.Request) *http.Response {
			if r.Method == http.MethodPost {
				return respond(http.StatusBadRequest, "{}")
			}
			return nil
		}
		l.place("order", 1, io.ErrUnexpectedEOF)
		time.Sleep(2 * time.Hour)
		l.run()

		time.Sleep(10 * time.Minute)
		require.Len(t, l.announced(), 1)
		require.False(t, l.announced()[0].AutoResolves)
	})
}

func TestStalled(t *testing.T) {
	for settles, after := range map[time.Duration]time.Duration{0: time.Hour, 3 * time.Hour: 6 * time.Hour} {
		runLoop(t, fmt.Sprint("SettlesWithin ", settles), func(t *testing.T, l *watchedLoop) {
			l.log = memstore.New(&memstore.Options{Now: func() time.Time { return time.Now().Add(-24 * time.Hour) }})
			l.target.Contract.SettlesWithin = settles
			l.opts.Interval = 15 * time.Minute
			l.gateway = answerAll(http.StatusUnauthorized)
			l.place("order", 2, receipt.ErrUnprocessed)
			l.run()

			time.Sleep(after - time.Second)
			require.Empty(t, l.logged("ERROR"))
			time.Sleep(l.opts.Interval + time.Minute)
			require.Len(t, l.logged("ERROR msg=stalled"), 2)
			time.Sleep(5 * time.Hour)
			require.Len(t, l.logged("ERROR"), 2)
			require.Len(t, l.announced(), 2)
			require.True(t, l.announced()[0].AutoResolves)
			require.Empty(t, l.logged("ann@"))
		})
	}
}

func TestPauseIsOneWarning(t *testing.T) {
	t.Parallel()
	for _, isCron := range []bool{false, true} {
		runLoop(t, fmt.Sprint("cron=", isCron), func(t *testing.T, l *watchedLoop) {
			l.gateway = answerAll(http.StatusTooManyRequests)
			l.place("lost", 5, io.ErrUnexpectedEOF)
			l.place("unsent", 5, receipt.ErrUnprocessed)
			l.placeAt("mail", "other-1")
			l.placeAt("mail", "other-2")
			l.pauseTarget("payments")

			wait := time.Sleep
			if isCron {
				wait = func(d time.Duration) {
					for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(5 * time.Minute) {
						require.NoError(t, l.runOnce(t.Context()))
					}
				}
			} else {
				l.run()
			}

			wait(4 * time.Hour)
			require.NotContains(t, l.received(), http.MethodPost)
			l.resumeTarget("payments")
			wait(55 * time.Minute)
			require.Empty(t, l.logged("ERROR"))
			require.Empty(t, l.announced())
			if !isCron {
				require.Len(t, l.logged("WARN"), 2+len(l.logged("lookups are failing")))
				require.Len(t, l.logged("target=mail"), 1)
				require.Len(t, l.logged("paused by ada"), 1)
			}

			wait(10 * time.Minute)
			require.GreaterOrEqual(t, len(l.logged("ERROR msg=stalled")), 10)
		})
	}
}

func TestDamagedJobIsAnnouncedOnce(t *testing.T) {
	runLoop(t, "beside a healthy one", func(t *testing.T, l *watchedLoop) {
		l.pauseTarget("mail")
		damage := func(job string, change func(*store.Event)) {
			h, err := l.log.Load(t.Context(), job)
			require.NoError(t, err)
			e := h.Records[h.Events-1].Event
			e.Step++
			change(&e)
			_, err = l.log.Append(t.Context(), job, h.Head, []store.Event{e}, store.Index{State: store.Active})
			require.NoError(t, err)
		}
		jobs := l.place("order", 3, receipt.ErrUnprocessed)
		damage(jobs[0], func(*store.Event) {})
		damage(jobs[1], func(e *store.Event) {
			e.Type = "FROM_THE_FUTURE"
			e.EventID = e.EventID[:len(e.EventID)-1] + fmt.Sprint(e.Step)
		})

		l.run()
		time.Sleep(time.Hour)
		l.requirePaidWithin(0, jobs[2:])
		require.Len(t, l.announced(), 1)
		require.Equal(t, receipt.ReasonCorruptHistory, l.announced()[0].Reason)
		require.Len(t, l.logged("ERROR"), 1)
		require.Len(t, l.logged("newer version"), 1)

		damage(ids.Pauses, func(*store.Event) {})
		time.Sleep(time.Hour)
		require.Len(t, l.logged("intentctl delete intentlog:pauses --damaged"), 1)
	})
}

func TestOnHold(t *testing.T) {
	runLoop(t, "while its service is busy", func(t *testing.T, l *watchedLoop) {
		l.target.Contract = receipt.Contract{}
		l.gateway = func(*http.Request) *http.Response { time.Sleep(20 * time.Second); return nil }
		l.place("lost", 1, io.ErrUnexpectedEOF)
		l.place("unsent", 20, receipt.ErrUnprocessed)
		l.run()
		time.Sleep(61 * time.Second)
		require.Len(t, l.announced(), 1)
	})

	runLoop(t, "after the context has ended", func(t *testing.T, l *watchedLoop) {
		l.target.Contract = receipt.Contract{}
		l.gateway = func(*http.Request) *http.Response { time.Sleep(20 * time.Second); return nil }
		l.place("lost", 1, io.ErrUnexpectedEOF)
		l.place("unsent", 20, receipt.ErrUnprocessed)
		stop := l.run()
		time.Sleep(time.Second)
		require.Empty(t, l.announced())
		stop()
		require.Len(t, l.announced(), 1)
	})

	runLoop(t, "is slow, and panics once", func(t *testing.T, l *watchedLoop) {
		l.target.Contract = receipt.Contract{}
		var calls, running atomic.Int32
		keep := l.opts.OnHold
		l.opts.OnHold = func(ctx context.Context, holds []intentlog.Hold) {
			assert.EqualValues(t, 1, running.Add(1))
			defer running.Add(-1)
			time.Sleep(4 * time.Minute)
			if calls.Add(1) == 1 {
				panic("boom")
			}
			keep(ctx, holds)
		}

		stop := l.run()
		for n := range 10 {
			l.place(fmt.Sprint("lost", n), 1, io.ErrUnexpectedEOF)
			l.requirePaidWithin(62*time.Second, l.place(fmt.Sprint("unsent", n), 1, receipt.ErrUnprocessed))
		}
		stop()
		require.Len(t, l.announced(), 10)
		require.Len(t, l.logged("OnHold panicked"), 1)
	})
}

func TestDecisionNamesFailedLookup(t *testing.T) {
	for want, gateway := range map[string]func(*http.Request) *http.Response{
		"HoldUnknown (transport); lookup failed: timed out":             func(r *http.Request) *http.Response { <-r.Context().Done(); return nil },
		"HoldUnknown (transport); lookup failed: transport, status 503": answerAll(http.StatusServiceUnavailable),
		"HoldUnknown (auth); lookup failed: auth, status 401":           answerAll(http.StatusUnauthorized),
		"Retry": func(*http.Request) *http.Response { return nil },
	} {
		runLoop(t, want, func(t *testing.T, s *watchedLoop) {
			s.gateway = gateway
			s.place("order", 1, io.ErrUnexpectedEOF)
			d := decisionOf(t, s.log, nil, s.options())
			require.Equal(t, "order-0/charge: "+want, d.String())
			require.Equal(t, d.String(), d.LogValue().String())
		})
	}
}
