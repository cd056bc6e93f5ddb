package worker_test

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// These tests are about how long a worker waits for a contract's lookup, mostly under AtLeastOnce.

func lookupThatHangs(ctx context.Context, _ receipt.Request) (*receipt.Receipt, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func lookupThrottledFor(retryAfter time.Duration) receipt.Lookup {
	return lookupThatReturns(&receipt.ResponseError{Err: receipt.ReasonThrottled, RetryAfter: retryAfter})
}

func TestTimeOfFirstResend(t *testing.T) {
	t.Parallel()
	down := lookupThatReturns(errReset)
	for name, row := range map[string]struct {
		contract      receipt.Contract
		expires, want time.Duration
	}{
		"no_lookup":     {want: 10 * time.Second},
		"absent":        {contract: receipt.Contract{Lookup: lookupThatReturns(receipt.ErrAbsent)}, want: 45 * time.Second},
		"cannot_tell":   {contract: receipt.Contract{Lookup: lookupThatReturns(receipt.ReasonNoLookup)}, want: 45 * time.Second},
		"no_permission": {contract: receipt.Contract{Lookup: lookupThatReturns(receipt.ReasonAuth)}, want: 45 * time.Second},

		"down":           {contract: receipt.Contract{Lookup: down}, want: 30 * time.Minute},
		"retry_after":    {contract: receipt.Contract{Lookup: lookupThrottledFor(time.Hour)}, want: 30 * time.Minute},
		"settles_sooner": {contract: receipt.Contract{Lookup: down, SettlesWithin: time.Minute}, want: 30 * time.Minute},
		"settles_later":  {contract: receipt.Contract{Lookup: down, SettlesWithin: time.Hour}, want: time.Hour},

		"expires_soon":  {contract: receipt.Contract{Lookup: down}, expires: 10 * time.Minute, want: 10 * time.Second},
		"expires_later": {contract: receipt.Contract{Lookup: down}, expires: 25 * time.Minute, want: 15 * time.Minute},

		"keys":       {contract: receipt.Contract{Lookup: down, KeyTTL: time.Hour}},
		"repeatable": {contract: receipt.Contract{Lookup: down, Repeatable: true}},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := answering(reply(503, ""), reply(200, "{}"))
			w := open(t, memstore.New(nil), "w", atLeastOnce(svc.target(row.contract)))
			in := pay(1)
			if row.expires > 0 {
				in.Expires = time.Now().Add(row.expires)
			}
			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", in))
			startRun(t, w)

			time.Sleep(row.want + 7*time.Second) // for the jitter, and for Run to notice
			got := svc.received()
			require.Len(t, got, 2)
			require.GreaterOrEqual(t, got[1].at.Sub(got[0].at), row.want)
		})
	}
}

// lossyTracker is a service without keys that answers every request with 504, but performs it after
// a delay.
type lossyTracker struct {
	delay time.Duration

	requests atomic.Int32
	arrivals sync.Map // the time of the first, by action
}

func (s *lossyTracker) RoundTrip(r *http.Request) (*http.Response, error) {
	s.requests.Add(1)
	s.arrivals.LoadOrStore(r.Header.Get("Idempotency-Key"), time.Now().Add(s.delay))
	return status(http.StatusGatewayTimeout), nil
}

// target returns a target whose lookup is replaced by broken for the length of an outage.
func (s *lossyTracker) target(broken receipt.Lookup, outage time.Duration) intentlog.Target {
	until := time.Now().Add(outage)
	lookup := func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		if time.Now().Before(until) {
			return broken(ctx, r)
		}
		if at, ok := s.arrivals.Load(r.Key); ok && !time.Now().Before(at.(time.Time)) {
			return &receipt.Receipt{Reference: r.Key}, nil
		}
		return nil, receipt.ErrAbsent
	}
	return withoutBreaker(atLeastOnce(intentlog.Target{Base: bankURL, Transport: s, Contract: receipt.Contract{Lookup: lookup}}))
}

func TestResendAvoidsDuplicates(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		delay, outage time.Duration
		broken        receipt.Lookup
	}{
		"late_requests":    {delay: 44 * time.Second},
		"lookup_fails":     {outage: 10 * time.Minute, broken: lookupThatReturns(errReset)},
		"lookup_hangs":     {outage: 5 * time.Minute, broken: lookupThatHangs},
		"lookup_throttled": {outage: 5 * time.Minute, broken: lookupThrottledFor(time.Minute)},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := &lossyTracker{delay: row.delay}
			w := open(t, memstore.New(nil), "w", svc.target(row.broken, row.outage))
			enqueueAll(t, w, "ticket", 30, "/tickets")
			startRun(t, w)

			time.Sleep(row.outage + 6*time.Minute)
			require.EqualValues(t, 30, svc.requests.Load())
			require.Empty(t, mustHolds(t, w))
		})
	}
}

// Only the resend is put off, so a ticket that turns up after five seconds is still found after
// about ten.
func TestResendKeepsEarlyLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &lossyTracker{delay: 5 * time.Second}
		w := open(t, memstore.New(nil), "w", svc.target(nil, 0))
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		startRun(t, w)

		time.Sleep(17 * time.Second)
		require.Equal(t, "confirmed", recorded(t, w))
	})
}

func TestLostRequestRaisesNoAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := downBetween(time.Time{}, time.Now().Add(5*time.Second), 503)
		target := withoutBreaker(atLeastOnce(svc.target(receipt.Contract{Lookup: lookupThatReturns(receipt.ErrAbsent)})))
		w := open(t, memstore.New(nil), "w", target, func(o *worker.Options) {
			o.OnHold = func(_ context.Context, holds []intentlog.Hold) { t.Errorf("reported: %v", holds) }
		})
		enqueueAll(t, w, "mail", 100, "/mail")
		startRun(t, w)

		time.Sleep(55 * time.Second)
		delivered, _ := svc.counts()
		require.Equal(t, 100, delivered)
		time.Sleep(time.Minute)
	})
}

// The service is back in time for a resend, but its lookup never is.
func TestDelaysCostNoDelivery(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	down := lookupThatReturns(errReset)
	var failures atomic.Int32
	erratic := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		return nil, fmt.Errorf("status %d", 500+failures.Add(1)%97)
	}

	for name, row := range map[string]struct {
		lookup          receipt.Lookup
		expires, outage time.Duration
		cron            time.Duration // the interval of RunOnce, or zero for Run
	}{
		"minute":         {lookup: down, expires: time.Minute, outage: 5 * time.Second},
		"hanging_lookup": {lookup: lookupThatHangs, expires: time.Minute, outage: 5 * time.Second},
		"day":            {lookup: down, expires: 24 * time.Hour, outage: 23 * time.Hour},
		"erratic_lookup": {lookup: erratic, expires: time.Hour, outage: 40 * time.Minute},
		"cron":           {lookup: down, expires: 20 * time.Minute, outage: 5 * time.Second, cron: 9 * time.Minute},
		"cron/day":       {lookup: down, expires: 24 * time.Hour, outage: 23 * time.Hour, cron: 9 * time.Minute},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := downBetween(time.Time{}, time.Now().Add(row.outage), 503)
			target := withoutBreaker(atLeastOnce(svc.target(receipt.Contract{Lookup: row.lookup})))
			target.Timeout = time.Minute
			w := open(t, memstore.New(nil), "w", target)
			in := pay(1)
			in.Expires = time.Now().Add(row.expires)
			for i := range 10 {
				require.NoError(t, w.Enqueue(t.Context(), jobID(i), "send", in))
			}

			if row.cron == 0 {
				startRun(t, w)
				time.Sleep(row.expires)
			}
			for ; time.Now().Before(in.Expires); time.Sleep(row.cron) {
				_, err := w.RunOnce(t.Context())
				require.NoError(t, err)
			}
			delivered, _ := svc.counts()
			require.Equal(t, 10, delivered)
		})
	}
}

// A release turns on AtLeastOnce while an action is held for review, and its lookup is told to wait
// for an hour.
func TestResendTakesOverHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := memstore.New(nil)
		svc := answering(reply(503, ""), reply(200, "{}"))
		old := open(t, st, "w", svc.target(receipt.Contract{Lookup: lookupThatReturns(receipt.ErrAbsent)}))
		_, err := old.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, "in doubt: unsafe_retry", outcomeOf(err))
		require.NoError(t, old.Close())

		w := open(t, st.Reopen(), "w", atLeastOnce(svc.target(receipt.Contract{Lookup: lookupThrottledFor(time.Hour)})))
		startRun(t, w)
		time.Sleep(31 * time.Minute)
		require.Equal(t, "confirmed", recorded(t, w))
	})
}

func TestLookupTimeout(t *testing.T) {
	for name, row := range map[string]struct{ timeout, expires, want time.Duration }{
		"default":      {0, time.Hour, 10 * time.Second},
		"shorter":      {time.Second, time.Hour, 10 * time.Second},
		"longer":       {5 * time.Minute, time.Hour, 5 * time.Minute},
		"near_expiry":  {5 * time.Minute, time.Minute, 30 * time.Second},
		"last_seconds": {5 * time.Minute, 12 * time.Second, 10 * time.Second},
	} {
		runBubble(t, name, func(t *testing.T) {
			target := answering(reply(503, "")).target(receipt.Contract{Lookup: lookupThatHangs})
			target.Timeout = row.timeout
			w := open(t, memstore.New(nil), "w", target)

			begun := time.Now()
			in := pay(1)
			in.Expires = begun.Add(row.expires)
			_, err := w.Do(t.Context(), "order", "charge", in)
			require.Equal(t, "in doubt: transport", outcomeOf(err))
			require.Equal(t, row.want, time.Since(begun).Round(time.Second))
		})
	}
}
