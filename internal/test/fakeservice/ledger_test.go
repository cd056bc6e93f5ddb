package fakeservice_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/test/fakeservice"
	"github.com/intentlog/intentlog/receipt"
)

const key, payload = "ticket-1/followup", `{"outcome":"needs-followup"}`

type world struct {
	*fakeservice.Ledger
	*fakeservice.Service
	url string
	t   *testing.T
}

func newWorld(t *testing.T) *world {
	l, err := fakeservice.Open(filepath.Join(t.TempDir(), "service.db"))
	require.NoError(t, err)
	s := fakeservice.NewService(l)
	srv := httptest.NewServer(s)
	t.Cleanup(func() {
		srv.Close()
		require.NoError(t, l.Close())
	})
	return &world{l, s, srv.URL, t}
}

func (w *world) post(body string) (int, string, error) {
	req, err := http.NewRequestWithContext(w.t.Context(), "POST", w.url+"/followups", strings.NewReader(body))
	require.NoError(w.t, err)
	req.Header.Set("Idempotency-Key", key)
	req.Header.Set("Authorization", "Bearer test")
	req.GetBody = nil
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

// find looks the action up as a worker does.
func (w *world) find() *decide.Result {
	contract := receipt.Protocol("/receipts/", receipt.Forever)
	s := &httpcall.Service{Base: w.url, Contract: contract}
	require.NoError(w.t, s.Check())
	in := intent.POST("desk", "/followups", []byte(payload))
	in.Action = key
	r := receipt.Request{Key: key, Intent: in}
	r.Get = func(ctx context.Context, path string) (receipt.Response, error) { return s.Get(ctx, r, nil, path) }
	got, err := contract.Lookup(w.t.Context(), r)
	return decide.OfLookup(contract, r, got, err)
}

func TestEffectRepeatedKey(t *testing.T) {
	w := newWorld(t)
	require.Equal(t, decide.Absent, w.find().Proof)
	status, first, err := w.post(payload)
	require.NoError(t, err)
	require.Equal(t, http.StatusCreated, status)
	status, again, err := w.post(payload)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, status)
	require.Equal(t, first, again)
	status, _, err = w.post(`{}`)
	require.NoError(t, err)
	require.Equal(t, http.StatusConflict, status)
	status, _, err = w.post(`not JSON`)
	require.NoError(t, err)
	require.Equal(t, http.StatusUnprocessableEntity, status)
	require.Equal(t, "followup-1", w.find().Receipt.Reference)

	snap, err := w.Snapshot(t.Context())
	require.NoError(t, err)
	require.Equal(t, []fakeservice.Effect{{Key: key, Payload: payload}}, snap.Effects)
	require.Equal(t, []fakeservice.Receipt{{Key: key, Digest: intent.Digest([]byte(payload)), Reference: "followup-1"}}, snap.Receipts)
	var statuses []int
	for _, s := range snap.Sends() {
		require.Equal(t, "test", s.Caller)
		require.Equal(t, intent.Digest([]byte(s.Payload)), s.Digest)
		statuses = append(statuses, s.Status)
	}
	require.Equal(t, []int{201, 200, 409, 422}, statuses)
	require.Len(t, snap.Audit, 6, "lookups are on the audit too")
}

func TestSetFault(t *testing.T) {
	w := newWorld(t)
	_, _, err := w.post(payload)
	require.NoError(t, err)
	for fault, reason := range map[fakeservice.Fault]receipt.Reason{
		fakeservice.Unavailable: receipt.ReasonTransport, fakeservice.ProxyNotFound: receipt.ReasonUnexpectedResponse, fakeservice.Unauthorized: receipt.ReasonAuth,
		fakeservice.UnknownContract: receipt.ReasonUnexpectedResponse, fakeservice.WrongReceiptAction: receipt.ReasonUnexpectedResponse, fakeservice.WrongReceiptDigest: receipt.ReasonUnexpectedResponse,
	} {
		w.SetFault(fault)
		f := w.find()
		require.Equal(t, decide.Unknown, f.Proof, "%s", fault)
		require.Equal(t, reason, f.Reason, "%s: %v", fault, f.Err)
	}
	w.SetFault(fakeservice.Healthy)
	require.Equal(t, decide.Confirmed, w.find().Proof)
}

func TestDropNext(t *testing.T) {
	w := newWorld(t)
	w.DropNext()
	_, _, err := w.post(payload)
	require.Error(t, err)
	require.Equal(t, decide.Confirmed, w.find().Proof)
	snap, err := w.Snapshot(t.Context())
	require.NoError(t, err)
	require.Zero(t, snap.Sends()[0].Status, "no response was given")
}

func TestCatch(t *testing.T) {
	w := newWorld(t)
	caught := w.Catch(fakeservice.Arrived)
	response := make(chan string)
	go func() {
		_, text, _ := w.post(payload)
		response <- text
	}()
	require.NoError(t, caught.Reached(t.Context()))
	require.Equal(t, decide.Absent, w.find().Proof)
	status, first, err := w.post(payload)
	require.NoError(t, err)
	require.Equal(t, http.StatusCreated, status)
	caught.Open()
	require.NoError(t, caught.Left(t.Context()))
	require.Equal(t, first, <-response, "the late one gets the receipt of the other")

	gone, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, w.Catch(fakeservice.Done).Reached(gone), context.Canceled)
}

func TestCompute(t *testing.T) {
	w := newWorld(t)
	for range 2 {
		resp, err := http.Post(w.url+"/computations", "application/json", strings.NewReader(`{"ticket":"ticket-1"}`))
		require.NoError(t, err)
		text, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.JSONEq(t, `{"outcome":"needs-followup"}`, string(text))
	}
	resp, err := http.Get(w.url + "/elsewhere")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusNotFound, resp.StatusCode)
	snap, err := w.Snapshot(t.Context())
	require.NoError(t, err)
	require.Equal(t, 2, snap.Computations)
	require.Len(t, snap.Audit, 3)
}
