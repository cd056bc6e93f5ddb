package wrapped_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// This file tests when an idempotency key is added.

func TestKeyIsAddedOnlyIfTheContractUsesIt(t *testing.T) {
	const key = job + "/call"
	for name, row := range map[string]struct {
		contract receipt.Contract
		want     string
	}{
		"zero":        {receipt.Contract{}, ""},
		"no header":   {receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-"}}, ""},
		"Repeatable":  {receipt.Contract{Repeatable: true, Reference: "id"}, ""},
		"KeyTTL":      {withKeys, key},
		"an endpoint": {receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: []string{"POST /tickets"}, KeyTTL: withKeys.KeyTTL}}}, key},
		"KeyHeader":   {receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "Idempotency-Key"}}, key},
		"Key":         {receipt.Contract{HTTP: receipt.HTTP{Key: func(id string) string { return "shop/" + id }}}, "shop/" + key},
		"Lookup":      {withLookup(receipt.Contract{}), key},
		"ParseObject": {receipt.Contract{ParseObject: func(receipt.Request, []byte) (string, error) { return "t1", nil }}, key},
	} {
		w := run(t, intentlog.Target{Contract: row.contract}, true, func(w *world) {
			w.deliver()
			_, err := w.worker.Do(w.Context(), "order-2", "ticket", intent.POST("desk", "/tickets", []byte(ticket)))
			require.NoError(w, err)
		})
		require.Equal(t, row.want, w.sent("Idempotency-Key")[0], name)
		require.Equal(t, name == "no header", w.sent("Idempotency-Key")[1] == "", "Do: %s", name)
	}
}

func TestKeyOfAWriteWithoutBody(t *testing.T) {
	for want, contract := range map[string]receipt.Contract{"": withLookup(receipt.Contract{}), job + "/call": withKeys} {
		w := run(t, intentlog.Target{Contract: contract}, true, func(w *world) { w.post(w.id(), deskURL+"/tickets/1/escalate", "") })
		require.Equal(t, []string{want}, w.sent("Idempotency-Key"))
	}
}

func TestRecordedActionKeepsItsKey(t *testing.T) {
	for _, row := range []struct {
		before, after receipt.Contract
		own           string // in the second delivery
		want          []string
	}{
		{withKeys, receipt.Contract{}, "", []string{job + "/call", job + "/call"}},
		{receipt.Contract{}, withKeys, "", []string{"", ""}},
		{receipt.Contract{}, receipt.Contract{}, "own", []string{"", "own"}},
	} {
		w := run(t, intentlog.Target{Contract: row.before}, true, func(w *world) {
			w.next(respond(429, ""), loseResponse)
			w.deliver()
			w.release(intentlog.Target{Contract: row.after})
			w.deliver("Idempotency-Key", row.own)
			w.deliver("Idempotency-Key", row.own)
		})
		require.Equal(t, row.want, w.sent("Idempotency-Key"))
		require.Len(t, w.tickets, 1)
	}
}

// fetchingToken is a transport that first asks for a token, under the context of the request.
type fetchingToken struct{ next http.RoundTripper }

func (t fetchingToken) RoundTrip(req *http.Request) (*http.Response, error) {
	if err := t.fetch(req.Context()); err != nil {
		return nil, err
	}
	return t.next.RoundTrip(req)
}

func (t fetchingToken) fetch(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://login.example/token", strings.NewReader("{}"))
	if err != nil {
		return err
	}
	resp, err := t.next.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

func TestTokenIsFetchedBelowAWriteWithoutKeyOrBody(t *testing.T) {
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.client.Transport = w.worker.Wrap(fetchingToken{w.transport})
		w.next(respond(200, "{}"))
		w.do(w.id(), http.MethodDelete, deskURL+"/tickets/1", "")
	})
	require.Equal(t, []string{first}, w.seen)
	require.Len(t, w.tickets, 1)
}
