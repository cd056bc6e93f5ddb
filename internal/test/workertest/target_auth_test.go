package workertest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/intent/intenttest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store/memstore"
)

// The SDK has no credentials, or a placeholder.
func TestAuthReads(t *testing.T) {
	g := newTokenService(t, "/login")
	target := intentlog.Target{Base: g.URL, Auth: intentlog.Bearer("ghs_secret0")}
	target.Contract.HTTP.SafePaths = []string{"/search"}
	target.Contract.HTTP.IsQuery = func(in intent.Intent) bool { return string(in.Payload) == "query" }
	w := open(t, memstore.New(), "w", target)
	for _, r := range []struct{ method, path, body string }{{"GET", "/mails", ""}, {"POST", "/search", ""}, {"POST", "/graphql", "query"}} {
		for _, auth := range []string{"", "Bearer ", "Bearer unused"} {
			req, err := http.NewRequestWithContext(t.Context(), r.method, g.URL+r.path, strings.NewReader(r.body))
			require.NoError(t, err)
			if auth != "" {
				req.Header.Set("Authorization", auth)
			}
			resp, err := w.Client().Do(req)
			require.NoError(t, err)
			require.NoError(t, resp.Body.Close())
			require.Equal(t, 200, resp.StatusCode, "%s %s with %q", r.method, r.path, auth)
			require.Equal(t, auth, req.Header.Get("Authorization"), "the caller's request is not modified")
		}
	}
}

// Target.Auth may fetch its token through the worker's client, with the context of the
// request that it signs.
func TestAuthLoginThroughWorker(t *testing.T) {
	g := newTokenService(t, "/login")
	var w *intentlog.Worker
	target := intentlog.Target{Base: g.URL, Auth: func(r *http.Request) error {
		_, _, text, err := post(r.Context(), w.Client(), g.URL+"/login", "")
		_, rest, _ := strings.Cut(text, `"token":"`)
		token, _, _ := strings.Cut(rest, `"`)
		r.Header.Set("Authorization", "Bearer "+token)
		return err
	}}
	w = open(t, memstore.New(), "w", target)
	require.NoError(t, callSDK(t.Context(), w, "mail", g.URL+"/mails", "hello").err)
	_, err := w.Do(t.Context(), "order-2", "mail", intent.POST("bank", "/mails", nil))
	require.NoError(t, err)
	require.EqualValues(t, 2, g.effects.Load())
}

// PagerDuty takes its credential in the body. The log must not store it.
func TestAuthBodyField(t *testing.T) {
	bodies := make(chan string, 10)
	var up atomic.Bool
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
		if !up.Load() {
			panic(http.ErrAbortHandler)
		}
		fmt.Fprint(w, `{"status":"success","dedup_key":"d1"}`)
	}))
	defer srv.Close()
	const event = `{"routing_key":"R0secret","dedup_key":"d1"}`
	log := memstore.New()
	target := intentlog.Target{Base: srv.URL, Contract: provider.PagerDuty(), MaxSends: 1}
	w := open(t, log, "w", target)
	require.True(t, isHeld(callSDK(t.Context(), w, "page", srv.URL+"/v2/enqueue", event, "Content-Type", "application/json").err))
	require.NotContains(t, logText(t, log), "R0secret")
	require.NoError(t, w.Close())

	up.Store(true)
	target.Auth = intentlog.BodyField("routing_key", "R0secret")
	_, err := open(t, log.Reopen(), "w", target).Recover(t.Context())
	require.NoError(t, err)
	require.Len(t, bodies, 2)
	require.Equal(t, []string{event, event}, []string{<-bodies, <-bodies})
	_, err = open(t, log.Reopen(), "w", target).Receipt(t.Context(), "order-1", "page")
	require.NoError(t, err)
}

// Recovery does not have the credentials that the SDK sent.
func TestAuthMissingInRecovery(t *testing.T) {
	auth := make(chan string, 10)
	var up atomic.Bool
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		auth <- r.Header.Get("Authorization")
		if !up.Load() {
			panic(http.ErrAbortHandler)
		}
	}))
	defer srv.Close()
	target := intentlog.Target{Base: srv.URL, Contract: keysForHour, MaxSends: 1}
	w := intenttest.Open(t, intentlog.Targets{"pay": target})
	do := func() error { return callSDK(t.Context(), w, "charge", srv.URL, "", "Authorization", "Bearer sdk").err }
	require.ErrorAs(t, do(), new(*intentlog.HeldError))
	up.Store(true)
	w = intenttest.Reopen(t, w, intentlog.Targets{"pay": target})
	require.Equal(t, "Bearer sdk", <-auth)
	require.Empty(t, auth, "nothing is sent without them")
	require.NoError(t, do(), "the SDK retries with its credentials")
	require.Equal(t, "Bearer sdk", <-auth)
}

// tokenTransport is a transport that fetches a token with the context of the request, as those
// of GitHub Apps and Google do.
type tokenTransport struct {
	login   string
	repeats int // how often it repeats a request that got a response
}

func (k tokenTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	login, err := http.NewRequestWithContext(r.Context(), http.MethodPost, k.login, strings.NewReader(`null`))
	if err != nil {
		return nil, err
	}
	login.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultTransport.RoundTrip(login)
	if err != nil {
		return nil, err
	}
	text, _ := io.ReadAll(resp.Body)
	resp.Body.Close()
	_, rest, _ := strings.Cut(string(text), `"token":"`)
	token, _, _ := strings.Cut(rest, `"`)
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+token)
	for range k.repeats {
		if resp, err = http.DefaultTransport.RoundTrip(r); err != nil {
			return nil, err
		}
		resp.Body.Close()
	}
	return http.DefaultTransport.RoundTrip(r)
}

func TestTransportFetchesToken(t *testing.T) {
	for _, keyless := range []bool{false, true} {
		t.Run(fmt.Sprint("keyless=", keyless), func(t *testing.T) {
			g := newTokenService(t, "/login")
			c := receipt.Contract{KeyTTL: time.Hour}
			if keyless {
				c = receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-"}}
			}
			w := open(t, memstore.New(), "w", intentlog.Target{Base: g.URL, Contract: c, Transport: tokenTransport{g.URL + "/login", 0}})
			_, err := w.Do(t.Context(), "order-1", "mail", intent.POST("bank", "/mails", map[string]int{"a": 1}))
			require.NoError(t, err)
			require.EqualValues(t, 1, g.effects.Load())

			w = open(t, memstore.New(), "w", intentlog.Target{Base: g.URL, Contract: c, MaxSends: 1, Transport: tokenTransport{g.URL + "/login", 1}})
			_, err = w.Do(t.Context(), "order-1", "mail", intent.POST("bank", "/mails", map[string]int{"a": 1}))
			require.True(t, isHeld(err), "%v", err)
			require.ErrorContains(t, err, "a second request on the wire was stopped")
			require.EqualValues(t, 2, g.effects.Load())
		})
	}
}
