package wrapped_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// This file tests which requests are recorded.

func TestRedelivery(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		w.deliver()
		w.deliver()
	})
	require.Equal(t, []string{first, second}, plain.seen)
	require.Equal(t, []string{first, first}, wrapped.seen)
	require.Len(t, wrapped.tickets, 1)
}

func TestEachWriteIsAJob(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		w.next(respond(500, ""))
		w.deliver() // The program ignores the failure.
		w.post(worker.WithID(w.Context(), "#1 für/shipping"), deskURL+"/parcels", "{}")

		if w.worker != nil {
			_, err := w.worker.Receipt(w.Context(), intent.ID("#1 für/shipping"), "call")
			require.NoError(w, err)
		}
	})
	require.Equal(t, plain.seen, wrapped.seen)
	require.Len(t, wrapped.tickets, 1)
}

func TestEmptyID(t *testing.T) {
	for _, id := range []string{"", "/ticket", "order-1/", "/"} {
		plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
			ctx := worker.WithID(w.Context(), id)
			w.post(ctx, deskURL+"/tickets", ticket)
			w.do(ctx, http.MethodGet, deskURL+"/search", "")
		})
		require.Len(t, plain.tickets, 1)
		require.Empty(t, wrapped.writes)
		require.Len(t, wrapped.reads, 1)
		require.ErrorIs(t, wrapped.lastErr(), intent.ErrInvalid)
		require.ErrorContains(t, wrapped.lastErr(), "worker.WithID")
	}
}

func TestTargetOfWrite(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		if w.worker != nil {
			w.opts.Targets = intentlog.Targets{
				"desk": {Base: deskURL}, "v2": {Base: deskURL + "/v2"}, "a": {Base: deskURL + "/shared"}, "b": {Base: deskURL + "/shared/"},
			}
			w.client.Transport = w.open(w.opts).Wrap(w.transport)
		}
		for _, url := range []string{deskURL + "/v2/tickets", deskURL + "/shared/tickets", "http://other.example/secret-hook"} {
			w.post(worker.WithID(w.Context(), url), url, ticket)
		}
	})
	require.Len(t, plain.tickets, 3)
	require.Len(t, wrapped.tickets, 1)
	require.Contains(t, wrapped.events()[1], "POST v2 /tickets")
	require.ErrorContains(t, wrapped.errs[0], `"a", "b"`)
	require.ErrorIs(t, wrapped.errs[1], intentlog.ErrUnknownTarget)
	require.Len(t, wrapped.events(), 3)
}

func TestOtherRequestsAreUntouched(t *testing.T) {
	target := intentlog.Target{Auth: intentlog.Bearer("worker"), Contract: receipt.Contract{HTTP: receipt.HTTP{NoEffect: []string{"POST /login"}}}}
	form := []string{"Content-Type", "application/x-www-form-urlencoded", "Authorization", ""}
	plain, wrapped := compare(t, target, func(w *world) {
		for _, ctx := range []context.Context{w.id(), w.Context()} {
			w.do(ctx, http.MethodGet, deskURL+"/search", "", "Authorization", "")
			w.post(ctx, deskURL+"/login", `{"password":"hunter2"}`)
			w.post(ctx, deskURL+"/token", "grant_type=refresh_token&refresh_token=hunter2", form...)
			w.post(ctx, "http://login.example/token", "grant_type=password&password=hunter2", form...)
		}
		w.post(w.Context(), "http://other.example/messages", ticket)
		require.Empty(w, w.warnings)

		w.post(w.Context(), deskURL+"/tickets", ticket)
		w.do(w.Context(), http.MethodDelete, deskURL+"/tickets/1", "")
	})
	require.Equal(t, plain.writes, wrapped.writes)
	require.Equal(t, plain.reads, wrapped.reads)
	require.Equal(t, plain.seen, wrapped.seen)
	require.Empty(t, wrapped.events())
	require.Len(t, wrapped.warnings, 1)
	require.Contains(t, wrapped.warnings[0], "worker.WithID")
}

// tagging is a transport that marks its requests.
type tagging struct {
	tag  string
	next http.RoundTripper
}

func (t tagging) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Add("Via", t.tag)
	if t.next == nil {
		return http.DefaultTransport.RoundTrip(req)
	}
	return t.next.RoundTrip(req)
}

func TestTransportOfActions(t *testing.T) {
	for want, target := range map[string]intentlog.Target{"program": {}, "target": {Transport: tagging{tag: "target"}}} {
		w := run(t, target, true, func(w *world) {
			w.client.Transport = w.worker.Wrap(tagging{"program", w.transport})
			w.deliver()
			w.post(w.Context(), deskURL+"/tickets", ticket)
		})
		require.Equal(t, []string{want, "program"}, w.sent("Via"))
	}
}

func TestWrappedTransportBelowTheWorker(t *testing.T) {
	for name, wrap := range map[string]func(*world){
		"twice":             func(w *world) { w.client.Transport = w.worker.Wrap(w.client.Transport) },
		"the worker's own":  func(w *world) { w.client.Transport = w.worker.Wrap(w.worker.Client().Transport) },
		"without transport": func(w *world) { w.client.Transport = w.worker.Wrap(nil) },
		"the default": func(w *world) {
			http.DefaultTransport = w.worker.Wrap(http.DefaultTransport)
			w.client.Transport = nil
		},
		"nil, as the default": func(w *world) {
			http.DefaultTransport = w.worker.Wrap(nil)
			w.client.Transport = nil
		},
		"nil, inside the default": func(w *world) {
			http.DefaultTransport = tagging{"outer", w.worker.Wrap(nil)}
			w.client.Transport = nil
		},
		"nil, twice": func(w *world) {
			http.DefaultTransport = w.worker.Wrap(nil)
			http.DefaultTransport = w.worker.Wrap(nil)
			w.client.Transport = nil
		},
	} {
		w := run(t, intentlog.Target{}, true, func(w *world) {
			wrap(w)
			w.deliver()
			w.deliver()
			w.client.CloseIdleConnections()
			_, err := w.worker.Do(w.id(), "order-2", "ticket", intent.POST("desk", "/tickets", []byte(ticket)))
			require.NoError(w, err, name)
		})
		require.Equal(t, []string{first, first}, w.seen, name)
		require.Len(t, w.events(), 6, name)
		require.Empty(t, w.warnings, name)
	}
}

func TestMockThatIsInstalledLater(t *testing.T) {
	for _, isDefault := range []bool{false, true} {
		w := run(t, intentlog.Target{}, true, func(w *world) {
			w.client.Transport = w.worker.Wrap(nil)
			if isDefault {
				http.DefaultTransport = w.client.Transport
			}
			http.DefaultTransport = tagging{"mock", http.DefaultTransport} // It passes everything on.
			w.deliver()
			w.do(w.id(), http.MethodGet, deskURL+"/search", "")
		})
		require.Equal(t, []string{first, first}, w.seen)
		require.Equal(t, []string{"mock"}, w.sent("Via"))
		require.Equal(t, "mock", w.reads[0].header.Get("Via"))
	}
}

func TestInnermostWins(t *testing.T) {
	pattern := intent.Match("desk", "POST /tickets")
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		inner := func(ctx context.Context) error {
			w.post(worker.WithID(ctx, "order-1/note"), deskURL+"/notes", "{}")
			w.post(ctx, deskURL+"/tickets", ticket)
			return nil
		}
		for range 2 {
			if w.worker == nil {
				require.NoError(w, inner(w.id()))
			} else {
				require.NoError(w, w.worker.Call(w.id(), "order-1", "ticket", pattern, inner))
			}
		}

		if w.worker != nil {
			_, err := w.worker.Receipt(w.Context(), job, "call")
			require.ErrorIs(w, err, intentlog.ErrNotRecorded)
			_, err = w.worker.Receipt(w.Context(), "order-1/note", "call")
			require.NoError(w, err)

			w.client = w.worker.Client()
			w.deliver()
			require.ErrorIs(w, w.lastErr(), intentlog.ErrUnexpectedRequest)
		}
	})
	require.Len(t, plain.tickets, 4)
	require.Len(t, wrapped.tickets, 2)
}

func TestOneSuccessForAContext(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		w.next(respond(429, ""))
		ctx := w.id()
		for range 3 {
			w.post(ctx, deskURL+"/tickets", ticket)
		}
	})
	require.Equal(t, []string{"429", first, second}, plain.seen)
	require.Equal(t, []string{"429", first, "error"}, wrapped.seen)
	require.ErrorIs(t, wrapped.lastErr(), intentlog.ErrActionReused)
	require.Len(t, wrapped.tickets, 1)
}

func TestMismatch(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		w.post(w.id(), deskURL+"/tickets", `{"order":{"items":[{"sku":"a"},{"sku":"b","at":1}]}}`)
		w.post(w.id(), deskURL+"/tickets", `{"order":{"items":[{"sku":"a"},{"sku":"b","at":2}]}}`)
		w.post(w.id(), deskURL+"/search", `{}`)

		if w.worker != nil {
			_, err := w.worker.Do(w.Context(), job, "call", intent.POST("desk", "/tickets", map[string]any{"order": map[string]int{"items": 0}}))
			require.ErrorContains(w, err, `"order.items" differs`)
		}
	})
	require.Len(t, plain.tickets, 3)
	require.Len(t, wrapped.tickets, 1)
	for i, advice := range []string{`"order.items[1].at" differs`, "HTTP.NoEffect"} {
		require.ErrorIs(t, wrapped.errs[i], intentlog.ErrMismatch)
		require.ErrorContains(t, wrapped.errs[i], advice)
	}
}

func TestPasswordIsRefused(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		ctx := w.id()
		w.post(ctx, deskURL+"/signup", `{"user":{"name":"ada","PassWord":"hunter2"}}`)
		w.post(ctx, deskURL+"/tickets", `{"session_key":"s","author":"ada","secret":true,"password":""}`)
	})
	require.Len(t, plain.tickets, 2)
	require.Equal(t, []string{"error", first}, wrapped.seen)
	require.ErrorIs(t, wrapped.lastErr(), intentlog.ErrNoEffect)
	for _, advice := range []string{`"PassWord"`, "HTTP.NoEffect", "HTTP.SecretFields", "the same in every delivery"} {
		require.ErrorContains(t, wrapped.lastErr(), advice)
	}
	require.NotContains(t, strings.Join(wrapped.events(), "")+wrapped.lastErr().Error(), "hunter2")
}

func TestSecretFieldIsSentButNotRecorded(t *testing.T) {
	target := intentlog.Target{Contract: receipt.Contract{HTTP: receipt.HTTP{SecretFields: []string{"password"}}}}
	plain, wrapped := compare(t, target, func(w *world) {
		w.post(w.id(), deskURL+"/users", `{"password":"hunter2", "name":"ada"}`)
	})
	require.Equal(t, plain.tickets[0].body, wrapped.tickets[0].body)
	require.NotContains(t, strings.Join(wrapped.events(), ""), "hunter2")
}

// Proxies may repeat a request that has a key and no body, so Worker.Do refuses one.
func TestWriteWithoutBody(t *testing.T) {
	plain, wrapped := compare(t, intentlog.Target{}, func(w *world) {
		w.next(respond(429, ""))
		for range 3 {
			w.post(w.id(), deskURL+"/tickets/1/escalate", "")
		}
	})
	require.Equal(t, plain.writes[:2], wrapped.writes)
	require.Equal(t, []string{"429", first, first}, wrapped.seen)
}

func TestRequestIsNotModified(t *testing.T) {
	run(t, intentlog.Target{}, true, func(w *world) {
		body := io.NopCloser(strings.NewReader("a=1"))
		req, err := http.NewRequestWithContext(w.id(), http.MethodPost, deskURL+"/tickets", body)
		require.NoError(w, err)
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")

		resp, err := w.client.Transport.RoundTrip(req)
		require.NoError(w, err)
		require.NoError(w, resp.Body.Close())
		require.Equal(w, body, req.Body)
		require.Len(w, req.Header, 1)
		require.True(w, slices.ContainsFunc(w.tickets, func(r request) bool { return r.body == "a=1" }))
	})
}
