package wrapped_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/worker"
)

// This file tests worker.WithTarget.

// withFindTarget gives the program a worker that finds its targets.
func (w *world) withFindTarget(find func(context.Context, string) (intentlog.Target, error)) {
	require.NoError(w, w.worker.Close())
	transport := w.transport.(*http.Transport)
	transport.DialTLSContext = transport.DialContext // The desk has no certificate.
	w.opts.FindTarget = find
	w.worker = w.open(w.opts)
	w.client.Transport = w.worker.Wrap(w.transport)
}

// findTenant is quoted by the manual.
func findTenant(_ context.Context, name string) (intentlog.Target, error) {
	tenant, ok := strings.CutPrefix(name, "desk/")
	if !ok {
		return intentlog.Target{}, intentlog.ErrUnknownTarget
	}
	return intentlog.Target{Base: "https://" + tenant + ".example"}, nil // or from your database
}

// ticketContext is quoted by the manual.
func ticketContext(ctx context.Context, tenant, order string) context.Context {
	ctx = worker.WithTarget(worker.WithID(ctx, tenant+"/"+order+"/ticket"), "desk/"+tenant)
	return ctx
}

func TestEachTenantHasItsOwnTarget(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.withFindTarget(findTenant)
		deliver := func(tenant string, order int) string {
			return w.post(ticketContext(w.Context(), tenant, fmt.Sprint(order)), "https://"+tenant+".example/tickets", ticket)
		}

		for order := range 5 {
			w.next(respond(503, ""))
			deliver("dead", order)
		}
		require.NoError(w, recovery.Pause(w.Context(), w.log, "desk/paused", intentlog.Cancellation{}, time.Time{}))
		deliver("paused", 1)
		require.Equal(w, receipt.ReasonPaused, heldFor(w.lastErr()))

		begun := time.Now()
		require.Equal(w, first, deliver("acme", 1))
		require.Equal(w, first, deliver("acme", 1))
		require.Equal(w, second, deliver("globex", 1))
		require.Zero(w, time.Since(begun))
	})
	require.Len(t, w.tickets, 2)
	require.NotContains(t, strings.Join(w.events(), ""), ".example")
}

func TestNamedTargetIsMatchedLikeAnyOther(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.opts.Targets = intentlog.Targets{"a": {Base: deskURL}, "b": {Base: deskURL}, "v2": {Base: deskURL + "/v2"}}
		w.withFindTarget(findTenant)
		for n, write := range [][2]string{{"b", deskURL + "/tickets"}, {"b", deskURL + "/v2/tickets"}, {"desk/acme", "https://globex.example/tickets"}} {
			w.post(worker.WithTarget(w.order(n), write[0]), write[1], ticket)
		}
		w.post(w.id(), deskURL+"/tickets", ticket)
		w.post(w.id(), "http://acme.example/tickets", ticket)
	})
	require.Equal(t, []string{first, second, "error", "error", "error"}, w.seen)
	require.Len(t, w.writes, 2)
	for _, want := range []string{"POST b /tickets", "POST v2 /tickets"} {
		require.Contains(t, strings.Join(w.events(), ""), want)
	}
	for _, err := range w.errs {
		require.ErrorIs(t, err, intentlog.ErrUnknownTarget)
		require.ErrorContains(t, err, "worker.WithTarget")
	}
}

func TestFindTargetIsAskedOnceAndWithoutTheID(t *testing.T) {
	asked := 0
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.withFindTarget(func(ctx context.Context, _ string) (intentlog.Target, error) {
			asked++
			w.post(ctx, "http://settings.example/query", "{}")
			return intentlog.Target{Base: fmt.Sprintf("http://acme.example/%d", asked), Contract: withLookup(withKeys)}, nil
		})

		ctx := worker.WithTarget(w.id(), "acme")
		w.do(ctx, http.MethodGet, "http://acme.example/1/search", "")
		w.next(respond(200, "{}"), loseRequest, respond(200, "{}"))
		w.post(ctx, "http://acme.example/1/tickets", ticket)
		require.Equal(w, first, w.post(ctx, "http://acme.example/2/tickets", ticket))
	})
	require.Equal(t, 2, asked)
	require.Equal(t, "acme.example/2/tickets", w.tickets[0].uri)
	require.Len(t, w.errs, 1)
}

func TestWriteIsRefusedIfFindTargetFails(t *testing.T) {
	send := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, nil }
	for name, find := range map[string]func() (intentlog.Target, error){
		"unknown":  func() (intentlog.Target, error) { return intentlog.Target{}, intentlog.ErrUnknownTarget },
		"failing":  func() (intentlog.Target, error) { return intentlog.Target{}, errors.Join(intentlog.ErrNoEffect) },
		"invalid":  func() (intentlog.Target, error) { return intentlog.Target{Base: "nowhere"}, nil },
		"not HTTP": func() (intentlog.Target, error) { return intentlog.Target{Send: send}, nil },
		"panics":   func() (intentlog.Target, error) { panic("oops") },
	} {
		w := run(t, intentlog.Target{}, true, func(w *world) {
			w.withFindTarget(func(context.Context, string) (intentlog.Target, error) { return find() })
			w.post(worker.WithTarget(w.id(), "hook"), deskURL+"/tickets", ticket)
			w.post(worker.WithTarget(w.id(), "hook"), "http://acme.example/session", ticket)
		})
		require.Empty(t, w.writes, name)
		require.Empty(t, w.events(), name)
		for _, err := range w.errs {
			require.ErrorIs(t, err, intentlog.ErrUnknownTarget, name)
			require.False(t, intentlog.IsPermanent(err), name)
		}
	}
}

func TestSlowFindTargetKeepsTheProgramsTimeout(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.withFindTarget(func(ctx context.Context, name string) (intentlog.Target, error) {
			time.Sleep(5 * time.Second)
			return findTenant(ctx, name)
		})

		w.client.Timeout = time.Second
		begun := time.Now()
		w.post(ticketContext(w.Context(), "acme", "1"), "https://acme.example/tickets", ticket)
		require.Equal(w, time.Second, time.Since(begun))
		time.Sleep(time.Minute)
	})
	require.ErrorIs(t, w.lastErr(), context.DeadlineExceeded)
	require.Empty(t, w.writes)
}

// The manual quotes these two functions.

func webhookTarget(url string) intentlog.Target {
	return intentlog.Target{Base: url, InDoubt: intentlog.AtLeastOnce, Contract: receipt.Contract{HTTP: receipt.HTTP{
		RetryStatuses: []int{401, 403, 404, 407, 429}, // Receivers answer these during a deploy.
		ParseResponse: func(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
			if resp.StatusCode/100 == 2 {
				return &receipt.Receipt{}, nil // even a web page, or {"ok":false}
			}
			return nil, nil
		},
	}}}
}

func webhookContext(ctx context.Context, endpointID, eventID string) context.Context {
	return worker.WithTarget(worker.WithID(ctx, "hook/"+endpointID+"/"+eventID), "hook/"+endpointID)
}

func TestWebhooks(t *testing.T) {
	urls := map[string]string{
		"acme-1": "http://acme.example/hooks/s3cr3t-1",
		"acme-2": "http://acme.example/hooks/?key=s3cr3t-2",
		"acme-3": "http://acme.example/s3cr3t-3/auth/token",
	}
	accepted := func(body string) reaction {
		return func(resp http.ResponseWriter, r request, file func() string) {
			file()
			respond(200, body)(resp, r, file)
		}
	}

	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.withFindTarget(func(_ context.Context, name string) (intentlog.Target, error) {
			return webhookTarget(urls[strings.TrimPrefix(name, "hook/")]), nil
		})

		w.next(respond(404, ""), respond(502, ""), loseRequest, accepted("<html>Thanks</html>"), accepted(`{"ok":false}`), accepted(""))
		for range 3 {
			for _, endpoint := range []string{"acme-1", "acme-2", "acme-3"} {
				w.post(webhookContext(w.Context(), endpoint, "event-1"), urls[endpoint], ticket)
			}
			require.Zero(w, w.reviews())
			time.Sleep(time.Minute)
		}
	})

	done := []string{"200 <html>Thanks</html>", `200 {"ok":false}`, "200"}
	require.Equal(t, append(append([]string{"404", "502", "error"}, done...), done...), w.seen)
	require.Len(t, w.tickets, 3)
	for i, got := range w.tickets {
		require.Equal(t, urls[fmt.Sprint("acme-", i+1)], "http://"+got.uri)
	}
	require.NotContains(t, strings.Join(append(w.events(), w.warnings...), ""), "s3cr3t")
}
