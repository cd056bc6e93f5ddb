package recovery_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// stop stops a job's charge twice. The second time must add nothing.
func (s *shop) stop(job string) {
	c := badRelease
	c.Stop = true
	require.ErrorIs(s.t, recovery.Cancel(s.t.Context(), s.log, job, "charge", c), intentlog.ErrTooLate)

	events := s.eventTypes(job)
	require.Equal(s.t, store.HoldUnknown, events[len(events)-1])
	require.ErrorContains(s.t, recovery.Cancel(s.t.Context(), s.log, job, "charge", c), "it is stopped")
	require.Equal(s.t, events, s.eventTypes(job))
}

func TestCancelWithoutStopGoesOn(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		jobs := s.place("order", 1, errors.New("timeout"))
		require.ErrorIs(t, recovery.Cancel(t.Context(), s.log, jobs[0], "charge", badRelease), intentlog.ErrTooLate)
		s.start()
		s.requirePaidWithin(2*time.Minute, jobs)
	})
}

func TestStoppedRequestIsNeverSent(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		change  func(*shop)
		arrived bool
		want    string // a part of the outcome; empty for a success
	}{
		"found":          {arrived: true},
		"not found":      {want: "is held (canceled)"},
		"disproved":      {change: func(s *shop) { s.target.Contract.SettlesWithin = time.Minute }, want: "canceled by ada: wrong prices"},
		"no lookup":      {change: func(s *shop) { s.target.Contract.Lookup = nil }, want: "is held (canceled): wrong prices"},
		"repeatable":     {change: func(s *shop) { s.target.Contract.Repeatable = true }, want: "is held (canceled)"},
		"lookup is down": {change: func(s *shop) { s.gateway = func(*http.Request) *http.Response { return respond(503, "") } }, want: "is held (canceled)"},
	} {
		for _, end := range []string{"timeout", "crash"} {
			withBothAPIs(t, name+"/"+end, func(t *testing.T, s *shop) {
				if row.change != nil {
					row.change(s)
				}
				claim := record(t, s.log, charge.WithAction("order", "charge"), s.target.Contract)
				if end == "timeout" {
					_ = claim.Finish(t.Context(), nil, errors.New(end))
				}
				if row.arrived {
					s.charges["order/charge"]++
				}

				s.stop("order")
				hold := s.hold("order")
				require.Equal(t, receipt.ReasonCanceled, hold.Reason)
				require.False(t, hold.AutoResolves)

				s.start()
				time.Sleep(3 * time.Hour)
				require.NotContains(t, s.received(), http.MethodPost)
				require.Less(t, len(s.eventTypes("order")), 15)
				if row.want == "" {
					require.NoError(t, s.outcome("order"))
				} else {
					require.ErrorContains(t, s.outcome("order"), row.want)
				}
			})
		}
	}
}

func TestResendUndoesStop(t *testing.T) {
	t.Parallel()
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		jobs := s.place("order", 1, errors.New("timeout"))
		resend := func() {
			r := intentlog.Resolution{Verdict: intentlog.Resend, By: "bob", Why: "this one was right"}
			require.NoError(t, recovery.Resolve(t.Context(), s.log, s.hold(jobs[0]).ID, r))
		}

		// A stop also takes back a resend that is still to be made.
		resend()
		s.stop(jobs[0])
		s.start()
		time.Sleep(time.Hour)
		require.NotContains(t, s.received(), http.MethodPost)

		resend()
		s.requirePaidWithin(2*time.Minute, jobs)
	})
}

// A lookup would find the effect of the other request that used the key.
func TestStopKeepsConflict(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		job := s.place("order", 1, receipt.ErrConflict)[0]
		s.charges[job+"/charge"]++
		s.stop(job)
		s.start()
		time.Sleep(time.Hour)
		require.Equal(t, receipt.ReasonConflict, s.hold(job).Reason)
	})
}

// Stripe's lookup, for one, leaves the answer to a retry for as long as there can be one.
func TestLookupSeesStopAsExpiry(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.target.Contract.Lookup = func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if r.Intent.Expires.IsZero() || time.Now().Before(r.Intent.Expires) {
				return nil, receipt.ReasonNoLookup
			}
			return &receipt.Receipt{Reference: "ch_1"}, nil
		}
		job := s.place("order", 1, errors.New("timeout"))[0]
		s.stop(job)
		require.NoError(t, s.recoverOnce(t.Context()))
		require.NoError(t, s.outcome(job))
	})
}

func TestStopWaitsForLiveClaim(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.gateway = func(*http.Request) *http.Response {
			time.Sleep(10 * time.Second)
			return nil
		}
		ordered := make(chan error)
		go func() { ordered <- s.order("order") }()
		time.Sleep(time.Second)

		err := recovery.Cancel(t.Context(), s.log, "order", "charge", intentlog.Cancellation{Stop: true})
		require.ErrorContains(t, err, "the action is confirmed")
		require.NoError(t, <-ordered)
	})
}
