package bothapis

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

// gateway answers with an error page of 6 kB, which ends with the number of the request.
type gateway struct{ status, requests atomic.Int32 }

func (g *gateway) RoundTrip(*http.Request) (*http.Response, error) {
	page := fmt.Sprintf("<html>%s ray %d.", strings.Repeat("x", 6000), g.requests.Add(1))
	return &http.Response{StatusCode: int(g.status.Load()), Header: http.Header{"Content-Type": {"text/html"}}, Body: io.NopCloser(strings.NewReader(page))}, nil
}

func openBehindGateway(t *testing.T, api API) (*Program, *gateway, *memstore.Store) {
	g := &gateway{}
	g.status.Store(http.StatusServiceUnavailable)
	log := memstore.New(nil)
	contract := receipt.Contract{Repeatable: true, HTTP: receipt.HTTP{FinalStatuses: []int{422}}}
	return api.Open(t, log, intentlog.Target{Base: "https://api.example.com", Transport: g, Contract: contract}), g, log
}

// recoverFor runs a recovery loop or a worker for a while.
func (p *Program) recoverFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(p.t.Context(), d)
	defer cancel()

	if p.Worker != nil {
		_ = p.Worker.Run(ctx)
		return
	}
	for ctx.Err() == nil {
		time.Sleep(30 * time.Second)
		p.Recover(job)
	}
}

func heldBy(t *testing.T, err error) (held *intentlog.HeldError) {
	t.Helper()
	require.ErrorAs(t, err, &held)
	return held
}

func TestErrorPageIsStoredOnce(t *testing.T) {
	t.Parallel()
	pages := func(t *testing.T, log *memstore.Store) int { return strings.Count(recorded(t, log), " ray ") }

	Run(t, "in an hour of 503", func(t *testing.T, api API) {
		p, g, log := openBehindGateway(t, api)
		_, err := p.Do(job, name, order)
		require.True(t, heldBy(t, err).AutoResolves)

		p.recoverFor(time.Hour)
		t.Logf("%d requests, %d bytes", g.requests.Load(), len(recorded(t, log)))
		require.Greater(t, g.requests.Load(), int32(8))
		require.Equal(t, 1, pages(t, log))
		require.Less(t, len(recorded(t, log)), 40_000)

		g.status.Store(http.StatusUnprocessableEntity)
		p.recoverFor(2 * time.Hour)
		require.Contains(t, recorded(t, log), fmt.Sprintf(" ray %d.", g.requests.Load()), "a refusal is kept whole")
	})

	Run(t, "but again for another status, and for a review", func(t *testing.T, api API) {
		p, g, log := openBehindGateway(t, api)
		_, _ = p.Do(job, name, order)
		p.recoverFor(5 * time.Minute)

		g.status.Store(http.StatusBadGateway)
		p.recoverFor(time.Hour)
		require.Equal(t, 2, pages(t, log))

		g.status.Store(http.StatusBadRequest)
		p.recoverFor(2 * time.Hour)
		for want := 3; want < 5; want++ {
			require.Equal(t, want, pages(t, log))
			_, err := p.Receipt(job, name)
			held := heldBy(t, err)
			require.False(t, held.AutoResolves)
			require.Contains(t, string(held.Response.Body), fmt.Sprintf(" ray %d.", g.requests.Load()))

			require.NoError(t, recovery.Resolve(t.Context(), log, held.ID, intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "fixed"}))
			p.recoverFor(10 * time.Minute)
		}
	})

	Run(t, "and an operator's rejection still has one", func(t *testing.T, api API) {
		p, _, log := openBehindGateway(t, api)
		_, _ = p.Do(job, name, order)
		p.recoverFor(10 * time.Minute)

		_, err := p.Receipt(job, name)
		require.NoError(t, recovery.Resolve(t.Context(), log, heldBy(t, err).ID, intentlog.Resolution{Verdict: intentlog.Reject, By: "ada", Why: "not there"}))

		var rejected *intentlog.RejectedError
		_, err = p.Do(job, name, order)
		require.ErrorAs(t, err, &rejected)
		require.False(t, rejected.Response.BodyOmitted)
		require.Contains(t, string(rejected.Response.Body), " ray ")
	})

	Run(t, "and the sender gets its own", func(t *testing.T, api API) {
		p, g, _ := openBehindGateway(t, api)
		_, _ = p.Do(job, name, order)
		time.Sleep(time.Hour)

		var err error
		if p.Worker != nil {
			_, err = p.Do(job, name, order)
		} else {
			decisions, _ := recovery.Recover(t.Context(), p.log, nil, &recovery.Options{Targets: intentlog.Targets{Target: p.target}})
			claim, _ := decisions[0].Apply(t.Context())
			_, err = claim.Send(t.Context())
		}
		require.Contains(t, string(heldBy(t, err).Response.Body), fmt.Sprintf(" ray %d.", g.requests.Load()))
	})
}

func TestShortErrorIsStoredEachTime(t *testing.T) {
	Run(t, "another cause", func(t *testing.T, api API) {
		s := &service{write: reply{status: http.StatusTooManyRequests, body: `{"code":"rate_limit_exceeded"}`}}
		p := api.Open(t, memstore.New(nil), s.target(receipt.Contract{}))
		_, _ = p.Do(job, name, order)
		before := s.writes.Load()

		s.write.body = `{"code":"insufficient_quota"}`
		p.recoverFor(10 * time.Minute)
		require.Greater(t, s.writes.Load(), before)
		_, err := p.Receipt(job, name)
		require.Equal(t, s.write.body, string(heldBy(t, err).Response.Body))
	})
}
