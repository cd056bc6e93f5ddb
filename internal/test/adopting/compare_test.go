package adopting

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

const keyHeader = "Idempotency-Key"

// A middleware is what a program's HTTP client does to a request. It may modify r.
type middleware func(next http.RoundTripper, r *http.Request) (*http.Response, error)

type transport struct {
	next http.RoundTripper
	do   middleware
}

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	return t.do(t.next, r.Clone(r.Context()))
}

func rewriting(rewrite func(http.Header)) middleware {
	return func(next http.RoundTripper, r *http.Request) (*http.Response, error) {
		rewrite(r.Header)
		return next.RoundTrip(r)
	}
}

var clients = map[string]middleware{
	"plain": http.RoundTripper.RoundTrip,
	"logging": func(next http.RoundTripper, r *http.Request) (*http.Response, error) {
		if _, err := httputil.DumpRequestOut(r, true); err != nil {
			return nil, err
		}
		return next.RoundTrip(r)
	},
	"renaming": rewriting(func(h http.Header) {
		for name, values := range h {
			if strings.EqualFold(name, keyHeader) {
				delete(h, name)
				h["X-Request-Id"] = values
			}
		}
	}),
	"fresh_key":     rewriting(func(h http.Header) { h.Set(keyHeader, rand.Text()) }),
	"key_if_absent": rewriting(func(h http.Header) { h.Set(keyHeader, cmp.Or(h.Get(keyHeader), rand.Text())) }),
	"retrying":      retrying,
	"oauth":         oauth,
}

// retrying sends a request again after an error or a 5xx.
func retrying(next http.RoundTripper, r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body) // It is in memory.
	}
	attempt := func() (*http.Response, error) {
		r := r.Clone(r.Context())
		if len(body) > 0 {
			r.Body = io.NopCloser(bytes.NewReader(body))
		}
		return next.RoundTrip(r)
	}

	resp, err := attempt()
	if err == nil && resp.StatusCode < 500 {
		return resp, nil
	}
	if err == nil {
		_ = resp.Body.Close()
	}
	return attempt()
}

// oauth fetches a token under the request's own context, as Google's clients do.
func oauth(next http.RoundTripper, r *http.Request) (*http.Response, error) {
	login, err := http.NewRequestWithContext(r.Context(), "POST", "http://"+r.URL.Host+"/token", strings.NewReader("grant_type=client_credentials"))
	if err != nil {
		return nil, err
	}
	resp, err := next.RoundTrip(login)
	if err != nil {
		return nil, err
	}
	_ = resp.Body.Close()

	r.Header.Set("Authorization", "Bearer token")
	return next.RoundTrip(r)
}

var faults = map[string]fault{
	"none":         nil,
	"request_lost": func(http.ResponseWriter, func()) { panic(http.ErrAbortHandler) },
	"response_lost": func(_ http.ResponseWriter, commit func()) {
		commit()
		panic(http.ErrAbortHandler)
	},
	"late_500": func(w http.ResponseWriter, commit func()) {
		commit()
		w.WriteHeader(http.StatusInternalServerError)
	},
}

// A setup is a kind of service, with the contract for it and the key that the program sends, if
// any.
type setup struct {
	contract receipt.Contract
	key      string
}

var setups = map[string]setup{
	"empty_contract": {},
	"no_keys":        {contract: receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-"}}},
	"keys":           {contract: receipt.Contract{KeyTTL: time.Hour}},
	"own_key":        {contract: receipt.Contract{KeyTTL: time.Hour}, key: "charge-1"},
}

// A scenario is one program that makes one charge, and what happens around it.
type scenario struct{ setup, client, path, fault, body string }

// A program makes the charge of a scenario with the given client.
type program func(t *testing.T, sc scenario, client *http.Client, base string) error

func (sc scenario) request(t *testing.T, base string) *http.Request {
	req, err := http.NewRequestWithContext(t.Context(), "POST", base+"/charges", strings.NewReader(sc.body))
	require.NoError(t, err)
	if key := setups[sc.setup].key; key != "" {
		req.Header.Set(keyHeader, key)
	}
	return req
}

func (sc scenario) intent() intent.Intent {
	in := intent.POST("payments", "/charges", []byte(sc.body)).WithAction("order", "charge")
	if key := setups[sc.setup].key; key != "" {
		in = in.WithHeader(keyHeader, key)
	}
	return in
}

// withoutLibrary tries only once, so that its own retries can't excuse those of the library.
func withoutLibrary(t *testing.T, sc scenario, client *http.Client, base string) error {
	resp, err := client.Do(sc.request(t, base))
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

func withWorker(t *testing.T, sc scenario, client *http.Client, base string) error {
	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{
		"payments": {Base: base, Transport: client.Transport, Contract: setups[sc.setup].contract},
	}})
	require.NoError(t, err)
	defer w.Close()

	_, err = w.Do(t.Context(), "order", "charge", sc.intent())
	if err != nil && sc.fault != "none" { // The queue redelivers the order.
		_, err = w.Do(t.Context(), "order", "charge", sc.intent())
	}
	return err
}

func withDo(t *testing.T, sc scenario, client *http.Client, base string) error {
	target := intentlog.Target{Contract: setups[sc.setup].contract}
	return withClaim(t, sc, target, func(c *recovery.Claim) (*receipt.Receipt, error) { return c.Do(client, sc.request(t, base)) })
}

func withSend(t *testing.T, sc scenario, client *http.Client, base string) error {
	target := intentlog.Target{Base: base, Transport: client.Transport, Contract: setups[sc.setup].contract}
	return withClaim(t, sc, target, func(c *recovery.Claim) (*receipt.Receipt, error) { return c.Send(t.Context()) })
}

func withClaim(t *testing.T, sc scenario, target intentlog.Target, send func(*recovery.Claim) (*receipt.Receipt, error)) error {
	log := memstore.New(nil)
	claim, err := recovery.Record(t.Context(), log, sc.intent(), target, nil)
	if err != nil {
		return err
	}
	_, err = send(claim)
	if err == nil || sc.fault == "none" {
		return err
	}

	decisions, err := recovery.Recover(t.Context(), log, nil, &recovery.Options{Alone: true, Targets: intentlog.Targets{"payments": target}})
	require.NoError(t, err)
	require.Len(t, decisions, 1)
	claim, err = decisions[0].Apply(t.Context())
	if claim != nil {
		_, err = send(claim)
	}
	return err
}

// run runs a program against a new service, and returns the number of effects and the program's
// error.
func (sc scenario) run(t *testing.T, charge program) (effects int, err error) {
	var protocols http.Protocols
	protocols.SetHTTP1(sc.path != "http2")
	protocols.SetUnencryptedHTTP2(sc.path == "http2")

	payments := &service{hasKeys: setups[sc.setup].contract.KeyTTL > 0, faultAt: 1, fault: faults[sc.fault]}
	server := httptest.NewUnstartedServer(payments)
	server.Config.Protocols = &protocols
	server.Start()
	defer server.Close()

	base := server.URL
	if sc.path == "proxy" {
		upstream, err := url.Parse(server.URL)
		require.NoError(t, err)
		proxy := httputil.NewSingleHostReverseProxy(upstream)
		proxy.Transport = server.Client().Transport
		proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
		front := httptest.NewServer(proxy)
		defer front.Close()
		base = front.URL
	}

	network := &http.Transport{Protocols: &protocols}
	defer network.CloseIdleConnections()
	client := &http.Client{Transport: transport{network, clients[sc.client]}}

	// net/http resends a request only on a connection that it has used before.
	resp, err := client.Get(base + "/warm")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, sc.path == "http2", resp.ProtoMajor == 2)

	err = charge(t, sc, client, base)
	for _, n := range payments.ledger() {
		effects += n
	}
	return effects, err
}

// The library never causes more effects than the program had without it. If nothing goes wrong, the
// charge succeeds, except in two cases that docs/http-clients.md describes.
func TestWithAndWithoutLibrary(t *testing.T) {
	var scenarios []scenario
	for setup := range setups {
		for client := range clients {
			for _, path := range []string{"direct", "proxy", "http2"} {
				for fault := range faults {
					scenarios = append(scenarios, scenario{setup, client, path, fault, ""}, scenario{setup, client, path, fault, `{"id":"order"}`})
				}
			}
		}
	}

	for _, sc := range scenarios {
		t.Run(fmt.Sprintf("%s/%s/%s/%s/body=%t", sc.setup, sc.client, sc.path, sc.fault, sc.body != ""), func(t *testing.T) {
			t.Parallel()
			before, _ := sc.run(t, withoutLibrary)

			for name, charge := range map[string]program{"Worker.Do": withWorker, "Claim.Do": withDo, "Claim.Send": withSend} {
				effects, err := sc.run(t, charge)
				require.LessOrEqual(t, effects, max(before, 1), "%s: %v", name, err)

				switch {
				case sc.setup == "empty_contract" && sc.body == "":
					require.ErrorIs(t, err, intent.ErrInvalid, name)
					require.ErrorContains(t, err, "KeyHeader", name)
					require.Zero(t, effects, name)
				case sc.setup == "no_keys" && sc.body == "" && sc.client == "oauth" && sc.path != "http2":
					// Nothing distinguishes the token request from the charge.
					require.ErrorContains(t, err, "Target.Auth", name)
					require.Zero(t, effects, name)
				case sc.fault == "none" || err == nil:
					require.NoError(t, err, name)
					require.Positive(t, effects, name)
				default:
					held, _ := errors.AsType[*intentlog.HeldError](err)
					require.True(t, held != nil && held.MayHaveArrived, "%s: %v", name, err)
				}
			}
		})
	}
}
