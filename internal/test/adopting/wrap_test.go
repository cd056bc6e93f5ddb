package adopting

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

// These tests check what docs/adopting.md and docs/clients.md say about Worker.Wrap.

// A wrappedClient reaches a service that answers every request with one status.
type wrappedClient struct {
	t      *testing.T
	url    string
	client *http.Client

	mu       sync.Mutex
	received []http.Header
}

func newWrappedClient(t *testing.T, contract receipt.Contract, status int) *wrappedClient {
	c := &wrappedClient{t: t}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.received = append(c.received, r.Header)
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	c.url = server.URL

	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"desk": {Base: c.url, Contract: contract}}})
	c.client = &http.Client{Transport: w.Wrap(nil)}
	return c
}

// post sends a write under an ID. header has names and values.
func (c *wrappedClient) post(id, path, body string, header ...string) error {
	req, err := http.NewRequestWithContext(worker.WithID(c.t.Context(), id), http.MethodPost, c.url+path, strings.NewReader(body))
	require.NoError(c.t, err)
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}

	resp, err := c.client.Do(req)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

func (c *wrappedClient) requests() []http.Header {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.received
}

func TestWrapRefusesAtFirstCall(t *testing.T) {
	ownBatch := provider.PayPal()
	ownBatch.HTTP.Key = func(action string) string { return "batch-" + strings.TrimSuffix(action, "/write/call") }
	const payout = `{"sender_batch_header":{"sender_batch_id":"batch-order-1"},"items":[{"receiver":"ada@example.com"}]}`
	withHTTP := func(h receipt.HTTP) *receipt.Contract { return &receipt.Contract{HTTP: h} }

	for name, row := range map[string]struct {
		contract   receipt.Contract
		path, body string
		header     []string
		wayOut     *receipt.Contract // nil if no contract accepts the request
	}{
		"login":         {path: "/enter", body: `{"password":"x"}`, wayOut: withHTTP(receipt.HTTP{NoEffect: []string{"POST /enter"}})},
		"secret":        {path: "/users", body: `{"password":"x"}`, wayOut: withHTTP(receipt.HTTP{SecretFields: []string{"password"}})},
		"nested secret": {contract: *withHTTP(receipt.HTTP{SecretFields: []string{"secret"}}), path: "/hooks", body: `{"config":{"secret":"x"}}`},
		"key with space": {
			path: "/tickets", body: `{}`, header: []string{"Idempotency-Key", "order 1"}, wayOut: withHTTP(receipt.HTTP{KeyHeader: "-"}),
		},
		"own batch":  {contract: provider.PayPal(), path: "/v1/payments/payouts", body: payout, wayOut: &ownBatch},
		"large body": {path: "/tickets", body: `"` + strings.Repeat("x", 1<<20) + `"`},
	} {
		t.Run(name, func(t *testing.T) {
			c := newWrappedClient(t, row.contract, http.StatusOK)
			require.ErrorIs(t, c.post("order-1/write", row.path, row.body, row.header...), intent.ErrInvalid)
			require.Empty(t, c.requests())

			if row.wayOut != nil {
				c = newWrappedClient(t, *row.wayOut, http.StatusOK)
				require.NotErrorIs(t, c.post("order-1/write", row.path, row.body, row.header...), intent.ErrInvalid)
				require.Len(t, c.requests(), 1)
				if row.header != nil {
					require.Equal(t, row.header[1], c.requests()[0].Get(row.header[0]))
				}
			}
		})
	}
}

func TestWrapCompares(t *testing.T) {
	contract := receipt.Contract{HTTP: receipt.HTTP{SecretFields: []string{"password"}, SignificantHeaders: []string{"X-Region"}}}
	c := newWrappedClient(t, contract, http.StatusOK)
	post := func(password string, header ...string) error {
		return c.post("order-1/user", "/users", `{"password":"`+password+`"}`, append([]string{"X-Tenant-ID", "acme", "Authorization", "Bearer a"}, header...)...)
	}

	require.NoError(t, post("a"))
	require.NoError(t, post("b"))
	require.NoError(t, post("a", "Authorization", "Bearer b"))
	require.NoError(t, post("a", "X-Request-Id", "2", "Idempotency-Key", "another"))
	for _, name := range []string{"X-Tenant-ID", "X-Account", "X-Region"} {
		require.ErrorIs(t, post("a", name, "other"), intentlog.ErrMismatch, name)
	}
	require.Len(t, c.requests(), 1)
}

func TestWrapReplaysRejection(t *testing.T) {
	for _, final := range [][]int{nil, {422}} {
		c := newWrappedClient(t, receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: final}}, http.StatusUnprocessableEntity)
		require.NoError(t, c.post("order-1/ticket", "/tickets", `{"subject":""}`))
		require.NoError(t, c.post("order-1/ticket", "/tickets", `{"subject":""}`))
		require.ErrorIs(t, c.post("order-1/ticket", "/tickets", `{"subject":"Help"}`), intentlog.ErrMismatch)
		require.Len(t, c.requests(), 1)

		require.NoError(t, c.post("order-1/ticket-2", "/tickets", `{"subject":"Help"}`))
		require.Len(t, c.requests(), 2)
	}
}

func TestWrapBelowRetryingTransport(t *testing.T) {
	above := newWrappedClient(t, receipt.Contract{}, http.StatusUnauthorized)
	above.client.Transport = resender{above.client.Transport}
	require.NoError(t, above.post("order-1/ticket", "/tickets", `{}`))
	require.Len(t, above.requests(), 2)
	require.Equal(t, "Bearer fresh", above.requests()[1].Get("Authorization"))
}

// resender repeats a request with a fresh token after a 401.
type resender struct{ next http.RoundTripper }

func (r resender) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := r.next.RoundTrip(req)
	if err != nil || resp.StatusCode != http.StatusUnauthorized {
		return resp, err
	}
	_ = resp.Body.Close()

	again := req.Clone(req.Context())
	again.Header.Set("Authorization", "Bearer fresh")
	again.Body, err = req.GetBody()
	if err != nil {
		return nil, err
	}
	return r.next.RoundTrip(again)
}
