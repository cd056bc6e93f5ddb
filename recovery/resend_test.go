package recovery_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

// refuseAfterCharge makes the service perform the first request, but answer 400. Without a lookup,
// that needs a review.
func (s *shop) refuseAfterCharge() {
	s.target.Contract.Lookup = nil
	s.gateway = func(*http.Request) *http.Response { return respond(http.StatusBadRequest, "{}") }
	require.Equal(s.t, "held: unclear_refusal", outcomeOf(s.submit(order)))
	s.charges["order/charge"] = 1
}

// A delay keeps the shop's requests from being processed for as long as the returned flag is set,
// which it is at first.
type delay func(*shop) (isDelayed *atomic.Bool)

func refuseWith(status int) delay {
	return func(s *shop) *atomic.Bool {
		var isDelayed atomic.Bool
		isDelayed.Store(true)
		s.gateway = func(*http.Request) *http.Response {
			if isDelayed.Load() {
				return respond(status, "{}")
			}
			return nil
		}
		return &isDelayed
	}
}

var delays = map[string]delay{
	"401": refuseWith(http.StatusUnauthorized),
	"429": refuseWith(http.StatusTooManyRequests),
	"Ready": func(s *shop) *atomic.Bool {
		s.gateway = func(*http.Request) *http.Response { return nil }
		return &s.failReady().isFailing
	},
}

// delayResend has an operator retry a refused request, and delays that for 15 minutes. It returns
// the delay's flag.
func (s *shop) delayResend(begin delay) (isDelayed *atomic.Bool) {
	s.refuseAfterCharge()
	isDelayed = begin(s)

	s.allowResend("order")
	s.start()
	time.Sleep(15 * time.Minute)
	isDelayed.Store(false)
	return isDelayed
}

// An operator retries because the key makes that safe, but the request can't be sent until the key
// has expired.
func TestResendLapsesWithKey(t *testing.T) {
	t.Parallel()
	for name, delay := range delays {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			s.target.Contract.KeyTTL = 10 * time.Minute
			isDelayed := s.delayResend(delay)
			time.Sleep(15 * time.Minute)

			hold := s.hold("order")
			require.Equal(t, receipt.ReasonKeyExpired, hold.Reason)
			require.False(t, hold.AutoResolves)

			// This decision doesn't rest on the key, so it outlasts any delay.
			isDelayed.Store(true)
			s.allowResend("order")
			time.Sleep(15 * time.Minute)
			isDelayed.Store(false)
			time.Sleep(10 * time.Minute)
			require.NoError(t, s.outcome("order"))
			require.Equal(t, 2, s.charges["order/charge"])
		})
	}

	// The operator goes by the recorded contract until a hold shows the shorter one.
	withBothAPIs(t, "KeyTTL was shortened", func(t *testing.T, s *shop) {
		s.refuseAfterCharge()
		s.gateway = func(*http.Request) *http.Response { return nil }
		s.target.Contract.KeyTTL = 10 * time.Minute
		time.Sleep(15 * time.Minute)

		s.allowResend("order")
		require.NoError(t, s.recoverOnce(t.Context()))
		require.Equal(t, receipt.ReasonKeyExpired, s.hold("order").Reason)

		s.allowResend("order")
		require.NoError(t, s.recoverOnce(t.Context()))
		require.NoError(t, s.outcome("order"))
	})
}

// The log's clock was ahead, so by its times the key never gets older.
func TestResendAfterClockSetBack(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		var ahead atomic.Int64
		ahead.Store(int64(24 * time.Hour))
		s.log = memstore.New(&memstore.Options{Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }})
		s.target.Contract = receipt.Contract{KeyTTL: 10 * time.Minute}
		job := s.place("order", 1, errReset)[0]
		ahead.Store(0)

		time.Sleep(15 * time.Minute)
		require.NoError(t, s.recoverOnce(t.Context()))
		require.Equal(t, receipt.ReasonKeyExpired, s.hold(job).Reason)

		s.allowResend(job)
		require.NoError(t, s.recoverOnce(t.Context()))
		require.NoError(t, s.outcome(job))
	})
}

// AtLeastOnce resends anyway. AtMostOnce would abandon the action, although an operator has asked
// for it.
func TestLapsedResendWithInDoubt(t *testing.T) {
	for inDoubt, want := range map[intentlog.InDoubt]string{intentlog.AtLeastOnce: "confirmed", intentlog.AtMostOnce: "held: key_expired"} {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			s.usesWorker = true
			s.target.InDoubt = inDoubt
			s.target.Contract.KeyTTL = 10 * time.Minute
			job := s.place("order", 1, errReset)[0]
			s.allowResend(job)

			time.Sleep(15 * time.Minute)
			s.start()
			time.Sleep(10 * time.Minute)
			require.Equal(t, want, outcomeOf(s.outcome(job)))
		})
	}
}

func TestDelayedResendIsStillSent(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*intentlog.Target){
		"no key":      func(t *intentlog.Target) { t.Contract.KeyTTL = 0 },
		"valid key":   func(t *intentlog.Target) { t.Contract.KeyTTL = 24 * time.Hour },
		"lasting key": func(t *intentlog.Target) { t.Contract.KeyTTL = receipt.Forever },
		"Repeatable":  func(t *intentlog.Target) { t.Contract.Repeatable = true },
	} {
		for cause, delay := range delays {
			withBothAPIs(t, fmt.Sprint(name, "/", cause), func(t *testing.T, s *shop) {
				s.target.Contract.KeyTTL = 10 * time.Minute
				change(&s.target)
				s.delayResend(delay)
				time.Sleep(10 * time.Minute)
				require.NoError(t, s.outcome("order"))
				require.Equal(t, 2, s.charges["order/charge"])
			})
		}
	}
}
