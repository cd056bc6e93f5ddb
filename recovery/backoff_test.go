package recovery_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

// loop recovers at an interval, for a period.
func (s *shop) loop(interval, period time.Duration) {
	for range period / interval {
		time.Sleep(interval)
		require.NoError(s.t, s.recoverOnce(s.t.Context()))
	}
}

// decision returns what Recover decides about the only open action.
func (s *shop) decision(opts *recovery.Options) recovery.Decision {
	s.t.Helper()
	decisions, err := recovery.Recover(s.t.Context(), s.log, nil, cmp.Or(opts, s.options()))
	require.NoError(s.t, err)
	require.Len(s.t, decisions, 1)
	return decisions[0]
}

// failFor has the service refuse the requests of one order, but not its lookups, until the wait
// between retries has reached its limit. The last retry has only just failed. It returns the
// order's job.
func (s *shop) failFor(firstResult error) (job string) {
	s.gateway = func(r *http.Request) *http.Response {
		if r.Method == http.MethodPost {
			return respond(http.StatusUnauthorized, "{}")
		}
		return nil
	}

	job = s.place("order", 1, firstResult)[0]
	for s.posts() < 120 {
		s.loop(time.Minute, time.Minute)
	}
	return job
}

func TestRecoverBacksOff(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, interval := range []time.Duration{time.Minute, 5 * time.Second} {
		runShop(t, fmt.Sprint(interval), func(t *testing.T, s *shop) {
			testenv.Sweep(t)
			isRevoked := refuseWith(http.StatusUnauthorized)(s)
			job := s.place("order", 1, receipt.ErrUnprocessed)[0]

			s.loop(interval, time.Hour)
			if interval == time.Minute {
				require.Equal(t, 60, s.posts(), "the tutorial's loop isn't slowed down in its first hour")
			}

			s.loop(interval, 2*time.Hour)
			before := s.posts()
			s.loop(interval, 2*time.Hour)
			require.InDelta(t, 12, s.posts()-before, 4, "one retry every 7.5 to 15 minutes")

			isRevoked.Store(false)
			s.loop(interval, 15*time.Minute)
			require.NoError(t, s.outcome(job))
		})
	}
}

func TestFirstTenRetriesAreNotDelayed(t *testing.T) {
	runShop(t, "", func(t *testing.T, s *shop) {
		refuseWith(http.StatusTooManyRequests)(s)
		s.place("order", 1, receipt.ErrUnprocessed)
		time.Sleep(24 * time.Hour) // The action's age doesn't matter.

		s.loop(time.Millisecond, 20*time.Millisecond)
		require.Equal(t, 10, s.posts())
		s.loop(2*time.Second, 2*time.Second)
		require.Equal(t, 11, s.posts())
	})
}

func TestWhileRecoverBacksOff(t *testing.T) {
	t.Parallel()
	runShop(t, "", func(t *testing.T, s *shop) {
		job := s.failFor(receipt.ErrUnprocessed)
		hold := s.hold(job)
		events := s.events(job)

		var due []string
		for range 2 {
			time.Sleep(time.Minute)
			d := s.decision(nil)
			require.Equal(t, "order-0/charge: HoldUnknown (auth)", d.String())

			claim, err := d.Apply(t.Context())
			require.Nil(t, claim)
			held, _ := errors.AsType[*intentlog.HeldError](err)
			require.Equal(t, hold.ID, held.ID)
			require.Equal(t, hold.Recorded, held.Recorded, "an alert for a stalled action still fires")
			require.True(t, held.AutoResolves)
			due = append(due, regexp.MustCompile(`due at (\S+)`).FindStringSubmatch(held.LogValue().String())[1])
		}
		require.Equal(t, events, s.events(job))
		require.Equal(t, due[0], due[1], "all passes agree")

		at, err := time.Parse(time.RFC3339, due[0])
		require.NoError(t, err)
		time.Sleep(time.Until(at) - time.Second)
		require.Equal(t, recovery.HoldUnknown, s.decision(nil).Kind)
		time.Sleep(2 * time.Second)
		require.Equal(t, recovery.Retry, s.decision(nil).Kind)
	})
}

func TestBackoffDelaysOnlyTheLoopsRetry(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	runShop(t, "Alone", func(t *testing.T, s *shop) {
		s.failFor(receipt.ErrUnprocessed)
		opts := s.options()
		opts.Alone = true
		require.Equal(t, recovery.Retry, s.decision(opts).Kind)
	})

	runShop(t, "operator", func(t *testing.T, s *shop) {
		s.allowResend(s.failFor(receipt.ErrUnprocessed))
		s.loop(time.Millisecond, 20*time.Millisecond)
		require.Equal(t, 120+1+10, s.posts(), "the count starts over")
	})

	runShop(t, "Worker", func(t *testing.T, s *shop) {
		s.failFor(receipt.ErrUnprocessed)
		s.usesWorker = true
		require.NoError(t, s.recoverOnce(t.Context()))
		require.Greater(t, s.posts(), 120)
	})

	runShop(t, "Worker's retries", func(t *testing.T, s *shop) {
		s.usesWorker = true
		s.failFor(receipt.ErrUnprocessed)
		require.Equal(t, recovery.Retry, s.decision(nil).Kind)
	})

	runShop(t, "clock set back", func(t *testing.T, s *shop) {
		var behind time.Duration
		s.log = memstore.New(&memstore.Options{Now: func() time.Time { return time.Now().Add(-behind) }})
		s.failFor(receipt.ErrUnprocessed)
		behind = time.Hour
		require.Equal(t, recovery.Retry, s.decision(nil).Kind)
	})

	t.Run("lookup", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			job := s.failFor(errReset)
			require.Equal(t, recovery.HoldUnknown, s.decision(nil).Kind)
			s.charges[job+"/charge"] = 1
			require.Equal(t, recovery.Reconcile, s.decision(nil).Kind)
		})
	})
}

// The service recovers three minutes before it is too late, which is less than the backoff.
func TestBackoffLeavesTimeForRetry(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	const lifetime = 12 * time.Hour
	for _, limit := range []string{"expiry", "key"} {
		runShop(t, limit, func(t *testing.T, s *shop) {
			end := time.Now().Add(lifetime)
			first := receipt.ErrUnprocessed
			if limit == "key" {
				s.target.Contract = receipt.Contract{KeyTTL: lifetime + time.Minute, Margin: time.Minute}
				first = errReset
			} else {
				s.expires = end
			}

			s.failFor(first)
			s.loop(time.Minute, time.Until(end)-8*time.Minute)
			before := s.posts()
			s.loop(time.Minute, 7*time.Minute)
			require.GreaterOrEqual(t, s.posts()-before, 2)
		})
	}
}

func TestDefaultLeaseCoversTimeout(t *testing.T) {
	for name, c := range map[string]struct{ timeout, lease, want time.Duration }{
		"default":       {want: time.Minute},
		"short Timeout": {timeout: time.Second, want: time.Minute},
		"long Timeout":  {timeout: 5 * time.Minute, want: 5*time.Minute + 30*time.Second},
		"huge Timeout":  {timeout: 1000 * time.Hour, want: time.Hour + 30*time.Second}, // as limited by MaxDuration
		"own Lease":     {timeout: 5 * time.Minute, lease: time.Minute, want: time.Minute},
	} {
		runShop(t, name, func(t *testing.T, s *shop) {
			s.target.Contract.Repeatable = true
			s.target.Timeout = c.timeout
			opts := s.options()
			opts.Lease = c.lease
			_, err := recovery.Record(t.Context(), s.log, order, s.target, opts)
			require.NoError(t, err)

			// The first claim comes from Record, and the second from a retry.
			for range 2 {
				time.Sleep(c.want - time.Second)
				decisions, err := recovery.Recover(t.Context(), s.log, nil, opts)
				require.NoError(t, err)
				require.Empty(t, decisions)

				time.Sleep(time.Second)
				claim, err := s.decision(opts).Apply(t.Context())
				require.NotNil(t, claim, err)
			}
		})
	}
}

// The process crashes after Record, and the target's Timeout is five minutes.
func TestDefaultLeaseLeavesTimeForRetry(t *testing.T) {
	for name, c := range map[string]struct {
		contract receipt.Contract
		expires  time.Duration
		retries  bool
	}{
		"key expires":         {receipt.Contract{KeyTTL: 4 * time.Minute}, time.Hour, true},
		"intent expires":      {receipt.Contract{KeyTTL: time.Hour}, 4 * time.Minute, true},
		"Repeatable":          {receipt.Contract{Repeatable: true}, 4 * time.Minute, true},
		"SettlesWithin":       {receipt.Contract{SettlesWithin: time.Minute, Lookup: lookuptest.Trusting("/orders?key=")}, 4 * time.Minute, false},
		"no retry is safe":    {receipt.Contract{}, 4 * time.Minute, false},
		"no retry is in time": {receipt.Contract{KeyTTL: time.Hour}, 30 * time.Second, false},
	} {
		runShop(t, name, func(t *testing.T, s *shop) {
			s.target.Contract = c.contract
			s.target.Timeout = 5 * time.Minute
			in := order
			in.Expires = time.Now().Add(c.expires)
			_, err := recovery.Record(t.Context(), s.log, in, s.target, nil)
			require.NoError(t, err)

			time.Sleep(2 * time.Minute)
			if c.retries {
				require.Equal(t, recovery.Retry, s.decision(nil).Kind)
				return
			}

			decisions, err := recovery.Recover(t.Context(), s.log, nil, s.options())
			require.NoError(t, err)
			require.Empty(t, decisions, "the request may still be running")
		})
	}
}

// The service allows two calls a second, lookups included, and the lookup lacks a permission.
func TestRepeatedLookupDoesNotStarveResend(t *testing.T) {
	for _, entry := range []string{"Run", "Do"} {
		runShop(t, entry, func(t *testing.T, s *shop) {
			limit := withStatus(http.StatusTooManyRequests, tokenBucket(time.Second/2, 2))
			if entry == "Do" { // A call backs off for only a moment, so this limit is by count.
				limit = func(*http.Request) *http.Response {
					if calls := s.received(); len(calls) > 1 && calls[len(calls)-2] == http.MethodGet {
						return respond(http.StatusTooManyRequests, "{}")
					}
					return nil
				}
			}
			s.gateway = func(r *http.Request) *http.Response {
				if resp := limit(r); resp != nil || r.Method == http.MethodPost {
					return resp
				}
				return respond(http.StatusForbidden, "{}")
			}
			s.target.InDoubt = intentlog.AtLeastOnce
			s.target.Contract.Lookup = lookuptest.Trusting("/charges/lookup?key=")
			s.usesWorker = true
			c := s.failReady()

			jobs := s.place("order", 1, errReset)
			time.Sleep(time.Minute)
			require.NoError(t, s.recoverOnce(t.Context()))
			time.Sleep(time.Minute)
			c.isFailing.Store(false)

			if entry == "Run" {
				s.start()
				s.requirePaidWithin(time.Minute, jobs)
				return
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := s.openWorker().Do(ctx, jobs[0], "charge", charge)
			require.NoError(t, err)
		})
	}
}

// Requests work again, but two lookups in three fail, each in its own way. Every such change of
// reason records a new hold.
func TestFailingLookupDoesNotRestartBackoff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		job := s.failFor(errReset)
		lookups := 0
		s.gateway = func(r *http.Request) *http.Response {
			if r.Method == http.MethodPost {
				return nil
			}

			lookups++
			return []*http.Response{
				nil,
				respond(http.StatusServiceUnavailable, "{}"),
				respond(http.StatusUnauthorized, "{}"),
			}[lookups%3]
		}

		s.loop(time.Minute, 15*time.Minute)
		require.NoError(t, s.outcome(job))
	})
}
