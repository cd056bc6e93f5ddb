package recovery_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// lostOrder places an order whose request is lost on its way to a service without keys. It returns
// the job, and a function that makes one pass, during which the service may be down.
func (s *shop) lostOrder() (job string, pass func(isDown bool)) {
	var down atomic.Bool
	s.gateway = func(*http.Request) *http.Response {
		if down.Load() {
			return respond(http.StatusServiceUnavailable, "")
		}
		return nil
	}
	s.target.Contract.KeyTTL = 0

	return s.place("order", 1, errReset)[0], func(isDown bool) {
		down.Store(isDown)
		require.NoError(s.t, s.recoverOnce(s.t.Context()))
	}
}

func TestOutageKeepsLateReview(t *testing.T) {
	t.Parallel()
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		job, pass := s.lostOrder()
		flicker := func(d time.Duration) {
			for range d / (20 * time.Minute) {
				pass(true)
				time.Sleep(20 * time.Minute)
				pass(false)
			}
		}

		flicker(time.Hour)
		review := s.hold(job)
		require.Equal(t, receipt.ReasonUnsafeRetry, review.Reason)

		flicker(11 * time.Hour)
		pass(true)
		require.Equal(t, review, s.hold(job))
		h, err := s.log.Load(t.Context(), job)
		require.NoError(t, err)
		require.Less(t, len(h.Records), 20)

		s.charges[job+"/charge"] = 1
		pass(false)
		require.NoError(t, s.outcome(job), "recovery keeps asking")
	})
}

// The lookup finds nothing, the request then arrives, and the service goes down. An operator who
// still saw "no record" would send it again, however many holds have come before.
func TestOutageWithdrawsEarlyReview(t *testing.T) {
	for name, flickers := range map[string]int{"first review": 0, "after many holds": 12} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			job, pass := s.lostOrder()
			for range flickers {
				pass(false)
				pass(true)
			}
			pass(false)
			require.False(t, s.hold(job).AutoResolves)

			s.charges[job+"/charge"] = 1
			time.Sleep(time.Hour)
			pass(true)
			require.True(t, s.hold(job).AutoResolves)
			require.NotContains(t, s.hold(job).Message, "no record")

			pass(false)
			require.NoError(t, s.outcome(job))
		})
	}
}

// Recover asks about only a few of the orders before it gives up on the target. The others must
// fare like those, and as they do with a Worker.
func TestOutageWithManyReviews(t *testing.T) {
	t.Parallel()
	maintenance := func(*http.Request) *http.Response {
		resp := tooManyRequests(time.Minute)
		resp.StatusCode = http.StatusServiceUnavailable
		return resp
	}
	for name, row := range map[string]struct {
		reviewAfter time.Duration
		failure     gateway
		isKept      bool
	}{
		"timeouts":     {0, hang, false},
		"maintenance":  {0, maintenance, false},
		"rate limit":   {0, throttle("GET", time.Minute), true},
		"late reviews": {time.Hour, hang, true},
	} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			s.target.Contract.KeyTTL = 0
			jobs := s.place("order", 60, errReset)
			time.Sleep(row.reviewAfter)
			require.NoError(t, s.recoverOnce(t.Context()))

			healthy := s.gateway
			s.gateway = row.failure
			time.Sleep(time.Hour)
			require.NoError(t, s.recoverOnce(t.Context()))
			for _, job := range jobs {
				require.Equal(t, row.isKept, s.hold(job).Reason == receipt.ReasonUnsafeRetry, job)
			}

			s.gateway = healthy
			time.Sleep(time.Hour)
			require.NoError(t, s.recoverOnce(t.Context()))
			for _, job := range jobs {
				require.Equal(t, receipt.ReasonUnsafeRetry, s.hold(job).Reason, job)
			}
		})
	}
}

func TestExpiryReplacesManyReviews(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.target.Contract.KeyTTL = 0
		s.expires = time.Now().Add(30 * time.Minute)
		jobs := s.place("order", 60, errReset)
		require.NoError(t, s.recoverOnce(t.Context()))

		s.gateway = hang
		time.Sleep(time.Hour)
		require.NoError(t, s.recoverOnce(t.Context()))
		for _, job := range jobs {
			require.Equal(t, receipt.ReasonExpired, s.hold(job).Reason, job)
			require.NotContains(t, s.hold(job).Message, "no record", job)
		}
	})
}

// Otherwise a hold would change whenever its lookup is skipped in one pass and made in the next.
func TestSkippedLookupKeepsOtherHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.target.Contract.KeyTTL = 0
		s.target.Contract.Lookup = finds(receipt.ReasonNoLookup, 0)
		jobs := s.place("order", 100, errReset)
		require.NoError(t, s.recoverOnce(t.Context()))

		s.target.Contract.Lookup = finds(errReset, 10*time.Second)
		for range 2 { // The second pass also skips lookups that failed in the first.
			time.Sleep(time.Hour)
			require.NoError(t, s.recoverOnce(t.Context()))
			for _, job := range jobs {
				require.NotContains(t, s.hold(job).Message, "skipped")
			}
		}
	})
}

// The lookup finds nothing right after the request, but its decision waits for an hour behind
// retries that hang. If it were recorded then, it would outlast an outage.
func TestEarlyLookupIsNotRecordedLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		job, pass := s.lostOrder()
		applyLate := func() error {
			d := decisionOf(t, s.log, nil, s.options())
			time.Sleep(time.Hour)
			_, err := d.Apply(t.Context())
			return err
		}

		require.ErrorIs(t, applyLate(), store.ErrConflict)
		require.True(t, s.hold(job).AutoResolves)

		// Even if every pass is that slow, the next one asks for the review.
		require.Equal(t, "held: unsafe_retry", outcomeOf(applyLate()))
		pass(true)
		require.Equal(t, receipt.ReasonUnsafeRetry, s.hold(job).Reason)
	})
}

func TestExpiryReplacesReviewDuringOutage(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.expires = time.Now().Add(2 * time.Hour)
		job, pass := s.lostOrder()
		time.Sleep(time.Hour)
		pass(false)
		require.Equal(t, receipt.ReasonUnsafeRetry, s.hold(job).Reason)

		time.Sleep(2 * time.Hour)
		pass(true)
		require.Equal(t, receipt.ReasonExpired, s.hold(job).Reason)
	})
}
