package recovery_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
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

// echoClient returns a client whose responses contain the request's key and body.
func echoClient() *http.Client {
	return &http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		body, err := io.ReadAll(r.Body)
		return respond(200, r.Header.Get(keyHeader)+" "+string(body)), err
	})}
}

func TestClaimDoComparesRequests(t *testing.T) {
	const recorded, encoded = `{"amount":1}`, `{ "amount": 1 }` + "\n"
	ownKey := order.WithHeader(keyHeader, "mine")
	bare := intent.New("order", "charge", map[string]int{"amount": 1})
	raw := intent.POST("payments", "/charges", []byte(recorded)).WithAction("order", "charge")

	for name, row := range map[string]struct {
		in      intent.Intent
		body    string
		header  []string
		key     string // that the service receives; empty if the request is refused
		refusal string
		holds   bool // for an operator
	}{
		"NoBody":              {in: order, key: "order/charge"},
		"equal JSON":          {in: order, body: encoded, key: "order/charge"},
		"equal JSON and type": {in: order, body: encoded, header: []string{"Content-Type", "application/json"}, key: "order/charge"},
		"JSON with a charset": {in: order, body: encoded, header: []string{"Content-Type", "application/json; charset=UTF-8"}, key: "order/charge"},
		"intent.New":          {in: bare, body: encoded, key: "order/charge"},
		"type in the request": {in: raw, body: encoded, header: []string{"Content-Type", "application/json"}, key: "order/charge"},
		"bytes of no type":    {in: raw, body: encoded, refusal: "the body"},
		"signature":           {in: order, body: recorded, header: []string{"X-Hub-Signature-256", "1"}, key: "order/charge"},
		"signed equal JSON":   {in: order, body: encoded, header: []string{"X-Hub-Signature-256", "1"}, refusal: "signature"},
		"digest":              {in: order, body: encoded, header: []string{"Content-Digest", "1"}, refusal: "signature"},
		"another type":        {in: order, header: []string{"Content-Type", "text/plain"}, refusal: "Content-Type"},
		"another version":     {in: order.WithHeader("Version", "1"), header: []string{"Version", "2"}, refusal: "Version"},
		"key in the intent":   {in: ownKey, key: "mine"},
		"key in both":         {in: ownKey, header: []string{keyHeader, "mine"}, key: "mine"},
		"the recorded key":    {in: order, header: []string{keyHeader, "order/charge"}, key: "order/charge"},
		"key in the request":  {in: order, header: []string{keyHeader, "mine"}, refusal: "Intent.WithHeader", holds: true},
		"lowercase key":       {in: order, header: []string{"idempotency-key", "mine"}, refusal: "Intent.WithHeader", holds: true},
		"another key":         {in: ownKey, header: []string{keyHeader, "yours"}, refusal: "Intent.WithHeader"},
	} {
		t.Run(name, func(t *testing.T) {
			req := newRequest(t, "POST", chargesURL, strings.NewReader(row.body)) // An empty body becomes http.NoBody.
			if row.header != nil {
				req.Header[row.header[0]] = row.header[1:]
			}

			log := memstore.New(nil)
			r, err := record(t, log, row.in, receipt.Contract{}).Do(echoClient(), req)
			if row.refusal == "" {
				require.NoError(t, err)
				require.Equal(t, row.key+" "+recorded, string(r.Body))
				return
			}
			require.ErrorIs(t, err, intentlog.ErrMismatch)
			require.ErrorContains(t, err, row.refusal)
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			if !row.holds {
				require.Equal(t, recovery.Retry, decisionOf(t, log, nil, alone).Kind, "nothing was sent")
			}
		})
	}
}

// The program's URL is missing from its configuration. Setting Target.Base wouldn't help, because
// Do ignores it.
func TestClaimDoRelativeURL(t *testing.T) {
	for _, url := range []string{"/charges", "pay.example/charges", "https:///charges"} {
		log := memstore.New(nil)
		_, err := record(t, log, order, receipt.Contract{}).Do(echoClient(), newRequest(t, "POST", url, nil))
		require.ErrorContains(t, err, "the request's URL")
		require.Equal(t, recovery.Retry, decisionOf(t, log, nil, alone).Kind, "nothing was sent")
	}
}

// Exchanges and banks sign each request together with a value that changes.
func TestClaimDoWithChangingSignature(t *testing.T) {
	for name, row := range map[string]struct{ query, body, refusal string }{
		"credential":            {query: "?api_key=1"},
		"signature":             {query: "?timestamp=1767000000&nonce=1&signature=9f86"},
		"sig":                   {query: "?expires=1767000000&sig=9f86"},
		"timestamp_alone":       {query: "?timestamp=1767000000", refusal: "the query"},
		"signature_and_another": {query: "?timestamp=1767000000&recvWindow=5000&signature=9f86", refusal: "the query"},
		"nonce_in_body":         {body: `{"amount":1,"nonce":2}`, refusal: "the body"},
	} {
		t.Run(name, func(t *testing.T) {
			req := newRequest(t, "POST", chargesURL+row.query, strings.NewReader(row.body))
			_, err := record(t, memstore.New(nil), order, keys).Do(echoClient(), req)
			if row.refusal == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, intentlog.ErrMismatch)
			require.ErrorContains(t, err, row.refusal)
		})
	}
}

func TestClaimDoSendsProgramsSpellingOfJSON(t *testing.T) {
	const signed = "application/json; charset=utf-8"
	req := newRequest(t, "POST", chargesURL, nil)
	req.Header.Set("Content-Type", signed)
	r, err := record(t, memstore.New(nil), order, keys).Do(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		return respond(http.StatusOK, strings.Join(r.Header["Content-Type"], ",")), nil
	})}, req)
	require.NoError(t, err)
	require.Equal(t, signed, string(r.Body))
}

// The previous release has sent its own key, and the new one sets that key only on the request.
func TestUnrecordedKeyIsHeld(t *testing.T) {
	log := memstore.New(nil)
	client, sent := countingClient()
	req := newRequest(t, "POST", chargesURL, nil)
	req.Header.Set(keyHeader, "mine")
	_, err := record(t, log, order, keys).Do(client, req)

	var held *intentlog.HeldError
	require.ErrorAs(t, err, &held)
	require.Contains(t, held.Message, "check with the service")
	require.Equal(t, recovery.HoldUnknown, decisionOf(t, log, nil, withContract(keys)).Kind)

	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{
		"payments": {Base: chargesURL, Contract: keys, Transport: client.Transport},
	}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.RunOnce(t.Context())
	require.NoError(t, err)
	require.Zero(t, sent.Load())

	require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "it was charged"}))
}

func TestRecordOwnKey(t *testing.T) {
	log := memstore.New(nil)
	claim := record(t, log, order.WithHeader(keyHeader, "mine"), keys)
	require.Equal(t, "mine", claim.Key)

	_, err := recovery.Record(t.Context(), log, order.WithHeader(keyHeader, "yours"), intentlog.Target{Contract: keys}, alone)
	require.ErrorIs(t, err, intentlog.ErrMismatch)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)

	lookup := func(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
		return &receipt.Receipt{Reference: "charge-for-" + r.Key}, nil
	}
	found := decisionOf(t, log, lookup, alone)
	require.Equal(t, "charge-for-mine", found.Receipt.Reference)
	_, err = found.Apply(t.Context())
	require.NoError(t, err)

	_, err = recovery.Record(t.Context(), log, charge.WithAction("order", "again").WithHeader(keyHeader, "mine"), intentlog.Target{Contract: keys}, alone)
	require.ErrorIs(t, err, intent.ErrInvalid)
	require.ErrorIs(t, err, intentlog.ErrNoEffect)
}

func TestRequestWithoutBody(t *testing.T) {
	capture := intent.POST("payments", "/charges", nil).WithAction("order", "charge")

	t.Run("Record", func(t *testing.T) {
		_, err := recovery.Record(t.Context(), memstore.New(nil), capture, intentlog.Target{}, nil)
		require.ErrorIs(t, err, intent.ErrInvalid)
		require.ErrorContains(t, err, "KeyHeader")
	})

	t.Run("the intent has no method", func(t *testing.T) {
		log := memstore.New(nil)
		client, sent := countingClient()
		_, err := record(t, log, intent.Intent{}.WithAction("order", "charge"), receipt.Contract{}).Do(client, newRequest(t, "POST", chargesURL, nil))
		require.ErrorContains(t, err, "KeyHeader")
		require.NotErrorIs(t, err, intentlog.ErrNoEffect)
		require.Zero(t, sent.Load())
	})

	t.Run("enqueued", func(t *testing.T) {
		log := memstore.New(nil)
		w, err := worker.Open(t.Context(), log.Reopen(), nil)
		require.NoError(t, err)
		defer w.Close()
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", capture))

		require.Contains(t, decisionOf(t, log, nil, alone).Message, "Options.Targets")
		require.Contains(t, decisionOf(t, log, nil, withContract(receipt.Contract{})).Message, "KeyHeader")
		require.Equal(t, recovery.Retry, decisionOf(t, log, nil, withContract(keys)).Kind)
	})
}

func TestClaimDoTransportChangesTheKey(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer server.Close()
	fresh := roundTrip(func(r *http.Request) (*http.Response, error) {
		r = r.Clone(r.Context())
		r.Header.Set(keyHeader, "fresh")
		return server.Client().Transport.RoundTrip(r)
	})

	log := memstore.New(nil)
	_, err := record(t, log, order, keys).Do(&http.Client{Transport: fresh}, newRequest(t, "POST", server.URL+"/charges", nil))
	require.ErrorContains(t, err, "Transport")

	// The hold that the first recovery records must not make the second one forget.
	for _, opts := range []*recovery.Options{withContract(keys), alone, withContract(keys)} {
		d := decisionOf(t, log, finds(receipt.ErrAbsent, 0), opts)
		require.Equal(t, recovery.HoldUnknown, d.Kind)
		require.Contains(t, d.Message, "Transport", "no record of our key doesn't mean no effect")
		_, err = d.Apply(t.Context())
		require.ErrorAs(t, err, new(*intentlog.HeldError))
	}
}

func TestClaimDoRedactsSecretURL(t *testing.T) {
	const secret = "T0K3N5ecretPartOfURL"
	quoting := roundTrip(func(r *http.Request) (*http.Response, error) {
		return nil, fmt.Errorf("POST %s giving up after 1 attempt", r.URL)
	})

	for name, row := range map[string]struct {
		in  intent.Intent
		url string
	}{
		"before the path": {order, "https://pay.example/" + secret + "/charges"},
		"whole path":      {intent.POST("payments", "", 1).WithAction("order", "charge"), "https://pay.example/hooks/" + secret},
		"intent.New":      {intent.New("order", "charge", 1), "https://pay.example/hooks/" + secret},
		"user":            {order, "https://" + secret + "@pay.example/charges"},
	} {
		t.Run(name, func(t *testing.T) {
			log := memstore.New(nil)
			_, err := record(t, log, row.in, keys).Do(&http.Client{Transport: quoting}, newRequest(t, "POST", row.url, nil))
			require.ErrorContains(t, err, "giving up")
			require.NotContains(t, err.Error(), secret)

			h, err := log.Load(t.Context(), "order")
			require.NoError(t, err)
			for _, event := range h.Records {
				require.NotContains(t, event.Detail, secret)
			}
		})
	}
}

func TestClaimDoKeepsTrailers(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, r.Trailer.Get("Parts"))
	}))
	defer server.Close()

	req := newRequest(t, "POST", server.URL+"/charges", nil)
	req.Trailer = http.Header{"Parts": {"1"}}
	r, err := record(t, memstore.New(nil), order, keys).Do(server.Client(), req)
	require.NoError(t, err)
	require.Equal(t, "1", string(r.Body))
}

func TestClaimDoKeepsLongTimeouts(t *testing.T) {
	slow := roundTrip(func(r *http.Request) (*http.Response, error) {
		select {
		case <-time.After(2 * time.Hour):
			return respond(200, "{}"), nil
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	})

	synctest.Test(t, func(t *testing.T) {
		_, err := record(t, memstore.New(nil), order, keys).Do(&http.Client{Transport: slow, Timeout: 3 * time.Hour}, newRequest(t, "POST", chargesURL, nil))
		require.NoError(t, err)

		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Hour)
		defer cancel()
		_, err = record(t, memstore.New(nil), order, keys).Do(&http.Client{Transport: slow}, newRequest(t, "POST", chargesURL, nil).WithContext(ctx))
		require.NoError(t, err)
	})
}
