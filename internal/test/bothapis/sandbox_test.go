package bothapis

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

func (s *service) at(host string, c receipt.Contract) intentlog.Target {
	target := s.target(c)
	target.Base = "https://" + host
	return target
}

func TestUnfinishedRequestLeavesSandbox(t *testing.T) {
	t.Parallel()
	const orders = 4
	for kind, row := range map[string]struct {
		first    reply
		contract receipt.Contract
		inDoubt  intentlog.InDoubt
	}{
		"unsent":        {first: reply{status: http.StatusTooManyRequests}},
		"under a key":   {first: reply{isLost: true}, contract: receipt.Contract{KeyTTL: 24 * time.Hour}},
		"absent":        {first: reply{isLost: true}, contract: receipt.Contract{Lookup: findByKey, SettlesWithin: time.Hour}},
		"at least once": {first: reply{isLost: true}, contract: receipt.Contract{Repeatable: true}, inDoubt: intentlog.AtLeastOnce},
	} {
		// move leaves the orders unfinished in a sandbox, and then recovers them at another host.
		move := func(t *testing.T, api API, host string) (*Program, *service) {
			log := memstore.New(nil)
			sandbox := &service{write: row.first, read: reply{body: `{"tickets":[]}`}}
			trial := api.Open(t, log, sandbox.at("sandbox.example.com", row.contract))
			for i := range orders {
				_, err := trial.Do(fmt.Sprint("trial-", i), name, order)
				require.Error(t, err)
			}
			if trial.Worker != nil {
				require.NoError(t, trial.Worker.Close())
			}

			next := &service{read: sandbox.read}
			target := next.at(host, row.contract)
			target.InDoubt = row.inDoubt
			p := api.Open(t, log, target)
			time.Sleep(2 * time.Hour)
			p.recoverFor(30 * time.Minute)
			return p, next
		}

		Run(t, kind+"/to another sandbox", func(t *testing.T, api API) {
			_, other := move(t, api, "eu.sandbox.example.org")
			require.EqualValues(t, orders, other.writes.Load())
		})

		Run(t, kind+"/to the live service", func(t *testing.T, api API) {
			p, live := move(t, api, "api.example.com")
			_, err := p.Do("trial-0", name, order)
			held := heldBy(t, err)
			require.Contains(t, held.Message, `had the word "sandbox"`)
			require.Contains(t, held.Message, "retry it to send it to the current host")
			require.False(t, held.AutoResolves)
			require.Zero(t, live.writes.Load())

			// The operator's decision also covers the retries that follow.
			live.write = reply{status: http.StatusTooManyRequests}
			require.NoError(t, recovery.Resolve(t.Context(), p.log, held.ID, intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "a real order"}))
			p.recoverFor(time.Minute)
			live.write = reply{}
			live.writes.Store(0)
			p.recoverFor(30 * time.Minute)

			_, err = p.Receipt("trial-0", name)
			require.NoError(t, err)
			require.EqualValues(t, 1, live.writes.Load())
		})
	}
}

// toHost sends each request to another host than its own.
type toHost struct {
	host string
	next http.RoundTripper
}

func (t toHost) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.URL.Host = t.host
	req.Host = t.host
	return t.next.RoundTrip(req)
}

func TestAdviceForRenamedHost(t *testing.T) {
	Run(t, "keep the Base", func(t *testing.T, api API) {
		contract := receipt.Contract{KeyTTL: 24 * time.Hour}
		log := memstore.New(nil)
		old := &service{}
		p := api.Open(t, log, old.at("staging.example.com", contract))
		_, err := p.Do("done", name, order)
		require.NoError(t, err)
		old.write = reply{isLost: true}
		_, _ = p.Do("open", name, order)

		renamed := &service{}
		_, err = api.Open(t, log, renamed.at("qa.example.com", contract)).Do("done", name, order)
		require.ErrorContains(t, err, "keep the old Base, with a Target.Transport that sends to the new host")

		target := old.at("staging.example.com", contract)
		target.Transport = toHost{"qa.example.com", roundTripFunc(func(req *http.Request) (*http.Response, error) {
			require.Equal(t, "qa.example.com", req.URL.Host)
			return renamed.RoundTrip(req)
		})}
		p = api.Open(t, log, target)
		time.Sleep(time.Hour)
		for _, job := range []string{"done", "open", "new"} {
			_, err = p.Do(job, name, order)
			require.NoError(t, err, job)
		}
		require.EqualValues(t, 2, renamed.writes.Load())
	})
}
