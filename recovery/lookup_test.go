package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
)

func TestExampleLookup(t *testing.T) {
	const object = `{"id":"ch_1","status":"paid","key":%q,"sha256":%q}`
	lookuptest.Check(t, lookuptest.Example{
		Contract:     contract,
		Lookup:       findCharge,
		Intent:       order,
		Absent:       lookuptest.Answer{Status: 404, Body: `{"error":"no_such_charge"}`},
		Own:          fmt.Sprintf(object, order.Action, intent.Digest(order.Payload)),
		OtherAction:  fmt.Sprintf(object, "other/charge", intent.Digest(order.Payload)),
		OtherContent: fmt.Sprintf(object, order.Action, intent.Digest(nil)),
	})
}

// keyInPath is the contract of a service without keys. Its lookup never finds the default key at a
// shop, and says that it may be blind.
var keyInPath = receipt.Contract{
	SettlesWithin: 10 * time.Minute,
	Reference:     "id",
	Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		found, err := lookuptest.Trusting("/charges/")(ctx, r)
		if errors.Is(err, receipt.ErrAbsent) && strings.Contains(r.Key, "/") {
			return nil, fmt.Errorf("%w, but the key has a slash: %w", err, receipt.ReasonNoLookup)
		}
		return found, err
	},
}

// The response to a charge is lost, and the router answers each lookup with 404.
func TestSlashInLookupPath(t *testing.T) {
	t.Parallel()
	for _, reason := range []receipt.Reason{receipt.ReasonNoLookup, receipt.ReasonExpired} {
		withBothAPIs(t, string(reason), func(t *testing.T, s *shop) {
			inQuery := s.target.Contract.Lookup
			s.target.Contract = keyInPath
			if reason == receipt.ReasonExpired {
				s.expires = time.Now().Add(time.Minute)
			}
			jobs := s.place("order", 1, errReset)
			s.charges["order-0/charge"] = 1

			time.Sleep(5 * time.Minute)
			require.NoError(t, s.recoverOnce(t.Context()))
			require.Equal(t, receipt.ReasonInFlight, s.hold(jobs[0]).Reason)

			time.Sleep(time.Hour)
			require.NoError(t, s.recoverOnce(t.Context()))
			hold := s.hold(jobs[0])
			require.Equal(t, reason, hold.Reason)
			require.False(t, hold.AutoResolves)
			require.Contains(t, hold.Message, "the key has a slash")

			s.target.Contract.Lookup = inQuery
			s.start()
			s.requirePaidWithin(time.Hour, jobs)
		})
	}
}

// A request is lost. Each of these contracts still retries it.
func TestSlashRemedies(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*receipt.Contract){
		"UUIDKey": func(c *receipt.Contract) { c.HTTP.Key = receipt.UUIDKey(nil) },
		"query":   func(c *receipt.Contract) { c.Lookup = lookuptest.Trusting("/charges/lookup?key=") },
		"KeyTTL":  func(c *receipt.Contract) { c.KeyTTL = 24 * time.Hour },
	} {
		withBothAPIs(t, name, func(_ *testing.T, s *shop) {
			s.target.Contract = keyInPath
			change(&s.target.Contract)
			jobs := s.place("order", 1, errReset)
			s.start()
			s.requirePaidWithin(time.Hour, jobs)
		})
	}
}

// Another router might still find the effect, so InDoubt must not act before SettlesWithin has
// passed.
func TestSlashDelaysInDoubt(t *testing.T) {
	t.Parallel()
	for setting, want := range map[intentlog.InDoubt]error{intentlog.AtLeastOnce: nil, intentlog.AtMostOnce: intentlog.ErrAbandoned} {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			s.usesWorker = true
			s.target.Contract = keyInPath
			s.target.InDoubt = setting
			job := s.place("order", 1, errReset)[0]
			s.start()

			time.Sleep(9 * time.Minute)
			require.Equal(t, receipt.ReasonInFlight, s.hold(job).Reason)
			time.Sleep(10 * time.Minute)
			require.ErrorIs(t, s.outcome(job), want)
		})
	}
}

// answer gives all requests with one method the same response of status 200.
func answer(method, body string) gateway {
	return func(r *http.Request) *http.Response {
		if r.Method == method {
			return respond(http.StatusOK, body)
		}
		return nil
	}
}

var byState = receipt.ByField("state", map[string]error{"": nil, "queued": receipt.ErrPending, "failed": receipt.ErrRejected})

// A card is charged and the response is lost. For an hour, lookups then get a body that isn't a
// charge.
func TestLookupWithoutID(t *testing.T) {
	t.Parallel()
	const noID = `lookup: the response has no ID in the field "id"`
	for body, want := range map[string]struct {
		reason  receipt.Reason
		message string
	}{
		`{}`:       {receipt.ReasonUnexpectedResponse, noID},
		`{"id":0}`: {receipt.ReasonUnexpectedResponse, noID},
		`{"id":"00000000-0000-0000-0000-000000000000"}`: {receipt.ReasonUnexpectedResponse, noID},

		`{"state":"failed","error":"ratelimited"}`: {receipt.ReasonUnexpectedResponse, "state is failed: ratelimited"},
		`{"state":"failed","id":0}`:                {receipt.ReasonUnexpectedResponse, "state is failed"},
	} {
		withBothAPIs(t, body, func(t *testing.T, s *shop) {
			s.target.Contract.ParseObject = byState
			until := time.Now().Add(time.Hour)
			s.gateway = func(*http.Request) *http.Response {
				if time.Now().Before(until) {
					return respond(http.StatusOK, body)
				}
				return nil
			}
			jobs := s.place("order", 1, errReset)
			s.charges["order-0/charge"] = 1
			s.start()

			time.Sleep(50 * time.Minute)
			require.Equal(t, want.reason, s.hold(jobs[0]).Reason)
			require.Contains(t, s.hold(jobs[0]).Message, want.message)
			s.requirePaidWithin(2*time.Hour, jobs)
		})
	}
}

// The response is lost. One lookup says "queued" without an ID, and the others fail until the
// payout is done.
func TestPendingWithoutIDIsNotResent(t *testing.T) {
	t.Parallel()
	for name, allowResend := range map[string]func(*intentlog.Target){
		"AtLeastOnce": func(target *intentlog.Target) { target.InDoubt = intentlog.AtLeastOnce },
		"Repeatable":  func(target *intentlog.Target) { target.Contract.Repeatable = true },
	} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			s.target.Contract.KeyTTL = 0
			s.target.Contract.ParseObject = byState
			allowResend(&s.target)
			done := time.Now().Add(3 * time.Hour)
			s.gateway = func(*http.Request) *http.Response {
				switch {
				case len(s.received()) == 1:
					return respond(http.StatusOK, `{"state":"queued"}`)
				case time.Now().Before(done):
					return respond(http.StatusBadGateway, "{}")
				}
				return nil
			}
			jobs := s.place("payout", 1, errReset)
			s.charges["payout-0/charge"] = 1
			s.start()

			time.Sleep(2 * time.Hour)
			require.ErrorIs(t, s.outcome(jobs[0]), receipt.ErrPending, "a hold would be reported as stalled")
			s.requirePaidWithin(3*time.Hour, jobs)
			require.NotContains(t, s.received(), "POST")
		})
	}
}

// The service assigns an ID only on success, and a pending payout fails.
func TestFailureWithoutID(t *testing.T) {
	withBothAPIs(t, "ParseObject decides", func(t *testing.T, s *shop) {
		s.target.Contract.ParseObject = byState
		s.gateway = answer("GET", `{"state":"failed"}`)
		job := s.place("payout", 1, receipt.ErrPending)[0]
		s.start()

		time.Sleep(2 * time.Minute)
		require.False(t, s.hold(job).AutoResolves)
		require.Contains(t, s.hold(job).Message, "state is failed")
	})

	withBothAPIs(t, "the lookup decides", func(t *testing.T, s *shop) {
		s.target.Contract.ParseObject = byState
		s.target.Contract.Lookup = finds(receipt.ErrPending, 0)
		job := s.place("payout", 1, errReset)[0]
		require.NoError(t, s.recoverOnce(t.Context()))
		require.ErrorIs(t, s.outcome(job), receipt.ErrPending)

		s.target.Contract.Lookup = finds(receipt.ErrRejected, 0)
		s.start()
		time.Sleep(2 * time.Minute)
		require.ErrorIs(t, s.outcome(job), intentlog.ErrNoEffect)
	})
}

// Only a failure with an ID is the key's one object, and so speaks for an earlier request too.
func TestResponseWithoutID(t *testing.T) {
	for name, row := range map[string]struct {
		first    error
		body     string
		rejected bool
	}{
		"only request":      {receipt.ErrUnprocessed, `{"state":"failed"}`, true},
		"retry":             {errReset, `{"state":"failed"}`, false},
		"retry, zero ID":    {errReset, `{"state":"failed","id":0}`, false},
		"retry, with an ID": {errReset, `{"state":"failed","id":10}`, true},
	} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			s.target.Contract.ParseObject = byState
			s.gateway = answer("POST", row.body)
			job := s.place("order", 1, row.first)[0]
			s.start()

			time.Sleep(2 * time.Minute)
			if row.rejected {
				require.ErrorIs(t, s.outcome(job), intentlog.ErrNoEffect)
			} else {
				require.Equal(t, receipt.ReasonRetryRejected, s.hold(job).Reason)
			}
		})
	}
}

// This is what the documentation of ByField recommends for a general error flag.
func TestErrorFlagInParseResponse(t *testing.T) {
	withBothAPIs(t, "", func(t *testing.T, s *shop) {
		s.target.Contract.ParseObject = receipt.ByField("ok", map[string]error{"true": nil})
		s.target.Contract.HTTP.ParseResponse = func(receipt.Request, receipt.Response) (*receipt.Receipt, error) {
			return nil, receipt.ErrRejected
		}
		s.gateway = answer("GET", `{"ok":false,"id":"req_1"}`)
		job := s.place("order", 1, errReset)[0]
		require.NoError(t, s.recoverOnce(t.Context()))
		require.Equal(t, receipt.ReasonUnexpectedResponse, s.hold(job).Reason)
	})
}

func TestPollFindsNoRecord(t *testing.T) {
	for want, lookup := range map[string]receipt.Lookup{
		"lookup: no record": lookuptest.Trusting("/charges/lookup?key="),
		"":                  keyInPath.Lookup, // It may be blind.
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			s.target.Contract.Lookup = lookup
			s.place("order", 1, receipt.ErrPending)

			d := decisionOf(t, s.log, nil, s.options())
			require.Equal(t, recovery.Pending, d.Kind)
			require.Equal(t, want, d.Message)
		})
	}
}

// A server that honors these headers on a GET would perform the action for every lookup.
func TestLookupOmitsMethodOverride(t *testing.T) {
	for _, name := range []string{"X-HTTP-Method-Override", "X-HTTP-Method", "x-method-override"} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			var requests []string
			s.gateway = func(r *http.Request) *http.Response {
				requests = append(requests, fmt.Sprint(r.Method, r.Header.Values(name), r.Header.Values("Tenant")))
				return nil
			}
			record(t, s.log, order.WithHeader(name, "DELETE").WithHeader("Tenant", "acme"), s.target.Contract)

			time.Sleep(time.Hour)
			require.NoError(t, s.recoverOnce(t.Context()))
			require.Equal(t, []string{"GET[] [acme]", "POST[DELETE] [acme]"}, requests)
		})
	}
}

// A small server answers one lookup at a time, in two seconds, and doesn't notice that a client has
// left. Eight at once need 16 seconds.
func TestLookupTimeoutSaysToRaiseIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		jobs := s.place("order", 20, errReset)
		for _, job := range jobs {
			s.charges[job+"/charge"] = 1
		}

		var freeAt time.Time
		s.gateway = func(r *http.Request) *http.Response {
			s.mu.Lock()
			turn := max(time.Until(freeAt), 0) + 2*time.Second
			freeAt = time.Now().Add(turn)
			s.mu.Unlock()

			select {
			case <-time.After(turn):
			case <-r.Context().Done():
			}
			return nil
		}

		decisions, err := recovery.Recover(t.Context(), s.log, nil, s.options())
		require.NoError(t, err)
		held := slices.DeleteFunc(decisions, func(d recovery.Decision) bool { return d.Kind == recovery.Reconcile })
		require.NotEmpty(t, held)
		for _, d := range held {
			require.Contains(t, d.Message, "raise Options.LookupTimeout")
		}

		time.Sleep(time.Minute)
		s.lookupTimeout = 17 * time.Second
		require.NoError(t, s.recoverOnce(t.Context()))
		s.requirePaidWithin(0, jobs)
	})
}

func TestLookupTimeoutAdviceSurvivesClipping(t *testing.T) {
	long := strings.Repeat("подробности ", 30) // Limits count bytes, not characters.
	for name, row := range map[string]struct {
		lookup    receipt.Lookup
		hasAdvice bool
	}{
		"stops in time":       {finds(errors.New(long), 10*time.Second), true},
		"ignores its context": {finds(errors.New(long), 15*time.Second), true},
		"has its own limit":   {finds(context.DeadlineExceeded, time.Second), false},
	} {
		withBothAPIs(t, name, func(t *testing.T, s *shop) {
			// The refusal's own message stays, and leaves little room for that of the lookup.
			s.place("order", 1, fmt.Errorf("%s: %w", long, receipt.ReasonUnclearRefusal))
			s.target.Contract.Lookup = row.lookup
			defer time.Sleep(time.Minute) // for the lookup that ignores its context

			var err error
			advice := "raise Options.LookupTimeout"
			if s.usesWorker {
				advice = "raise Target.Timeout"
				actions, _ := s.openWorker().RunOnce(t.Context())
				require.Len(t, actions, 1)
				err = actions[0].Err
			} else {
				_, err = decisionOf(t, s.log, nil, s.options()).Apply(t.Context())
			}
			require.ErrorContains(t, err, "lookup: ")
			require.Equal(t, row.hasAdvice, strings.Contains(err.Error(), advice), err)
		})
	}
}
