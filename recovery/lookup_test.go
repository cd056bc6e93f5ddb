package recovery_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
)

// keyInPath is the contract of a service without keys. Its lookup never finds the default key at a shop.
var keyInPath = receipt.Contract{
	SettlesWithin: 10 * time.Minute,
	Reference:     "id",
	Lookup:        receipt.LookupByKey("/charges/{key}", http.StatusNotFound),
}

// The response to a charge is lost, and the router answers each lookup with 404.
func TestSlashInLookupPath(t *testing.T) {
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
			require.Regexp(t, "query.*UUIDKey", hold.Message)

			s.target.Contract.Lookup = inQuery
			s.start()
			s.requirePaidWithin(time.Hour, jobs)
		})
	}
}

// A request is lost. Each of these contracts still retries it.
func TestSlashRemedies(t *testing.T) {
	for name, change := range map[string]func(*receipt.Contract){
		"UUIDKey": func(c *receipt.Contract) { c.HTTP.Key = receipt.UUIDKey(nil) },
		"query":   func(c *receipt.Contract) { c.Lookup = receipt.LookupByKey("/charges/lookup?key={key}", 404) },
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

// Another router might still find the effect, so InDoubt must not act before SettlesWithin has passed.
func TestSlashDelaysInDoubt(t *testing.T) {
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

func TestSlashInAudit(t *testing.T) {
	s := newShop(t)
	s.target.Contract = keyInPath
	s.place("order", 1, nil)

	opts := s.options()
	opts.Audit = true
	d := decisionOf(t, s.log, nil, opts)
	require.Equal(t, receipt.ReasonNoLookup, d.Reason)
	require.Contains(t, d.Message, "UUIDKey")
}
