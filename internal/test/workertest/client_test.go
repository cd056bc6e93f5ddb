package workertest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent/intenttest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

func TestClient(t *testing.T) {
	held := func(err error) bool { return errors.As(err, new(*intentlog.HeldError)) }
	done := func(err error) bool { return err == nil }
	for name, row := range map[string]struct {
		contract receipt.Contract
		faults   []intenttest.Fault
		calls    int
		status   int // of the last call; 0: the SDK got an error
		outcome  string
		is       func(error) bool // what Worker.Call returned
		effects  int
		requests int
	}{
		"success":                  {calls: 1, status: 201, outcome: "confirmed", is: done, effects: 1, requests: 1},
		"repeated":                 {calls: 2, status: 201, outcome: "confirmed", is: done, effects: 1, requests: 1},
		"lost_response/key_kept":   {contract: keysForHour, faults: []intenttest.Fault{intenttest.LoseResponse}, calls: 1, status: 201, outcome: "confirmed", is: done, effects: 1, requests: 2},
		"lost_response/no_key":     {faults: []intenttest.Fault{intenttest.LoseResponse}, calls: 2, is: held, effects: 1, requests: 1},
		"unclear_refusal":          {faults: []intenttest.Fault{intenttest.Respond(422, "no")}, calls: 1, status: 422, outcome: "held", is: held, requests: 1},
		"unclear_refusal/repeated": {faults: []intenttest.Fault{intenttest.Respond(422, "no")}, calls: 2, status: 422, outcome: "held", is: held, requests: 1},
		"final_refusal/repeated": {
			contract: receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}}, faults: []intenttest.Fault{intenttest.Respond(402, "declined")},
			calls: 2, status: 402, outcome: "rejected", is: intentlog.Permanent, requests: 1,
		},
		"lost_response/then_refused": {
			contract: keysForHour, faults: []intenttest.Fault{intenttest.LoseResponse, intenttest.Respond(400, "no")}, calls: 1, is: held, effects: 1, requests: 2,
		},
		"throttled":          {faults: []intenttest.Fault{intenttest.Respond(429, "later")}, calls: 1, status: 429, outcome: "held", is: held, requests: 1},
		"throttled/repeated": {faults: []intenttest.Fault{intenttest.Respond(429, "later")}, calls: 2, status: 201, outcome: "confirmed", is: done, effects: 1, requests: 2},
	} {
		t.Run(name, func(t *testing.T) {
			pay := intenttest.NewService(t, row.contract)
			pay.Next(row.faults...)
			w := intenttest.Open(t, intentlog.Targets{"pay": pay.Target()})
			var a sdkResult
			for range row.calls {
				a = callSDK(t.Context(), w, "charge", pay.URL()+"/charges", "a=1")
			}
			require.Equal(t, row.status, a.status, "%v", a.sdk)
			require.Equal(t, row.outcome, a.outcome)
			require.True(t, row.is(a.err), "%v", a.err)
			require.Len(t, pay.Effects(), row.effects)
			require.Equal(t, row.requests, pay.Requests())
		})
	}
}

func TestClientOutsideCall(t *testing.T) {
	pay := intenttest.NewService(t, keysForHour)
	target := pay.Target()
	target.Contract.HTTP.SafePaths = []string{"/search"}
	w := intenttest.Open(t, intentlog.Targets{"pay": target})
	_, _, _, err := post(t.Context(), w.Client(), pay.URL()+"/charges", "")
	require.ErrorIs(t, err, intentlog.ErrNoEffect)
	require.ErrorContains(t, err, "Worker.Call")
	require.ErrorIs(t, callSDK(t.Context(), w, "charge", "http://127.0.0.1:1/charges", "").err, intentlog.ErrUnknownTarget)

	status, outcome, _, err := post(t.Context(), w.Client(), pay.URL()+"/search?q=1", "")
	require.NoError(t, err)
	require.Equal(t, 201, status)
	require.Empty(t, outcome)
	resp, err := w.Client().Get(pay.URL() + "/charges")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
}

func TestClientFor(t *testing.T) {
	pay := intenttest.NewService(t, keysForHour)
	w := intenttest.Open(t, intentlog.Targets{"pay": pay.Target()})
	ctx, cancel := context.WithCancel(t.Context())
	err := w.Call(ctx, "order-1", "sms", func(ctx context.Context) error {
		c := w.ClientFor(ctx)
		resp, err := c.PostForm(pay.URL()+"/messages", url.Values{"To": {"1"}})
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		cancel()
		_, err = c.PostForm(pay.URL()+"/messages", url.Values{"To": {"2"}})
		return err
	})
	require.ErrorIs(t, err, context.Canceled)
	require.Len(t, pay.Effects(), 1)
	require.Equal(t, "order-1/sms", pay.Effects()[0].Key)
}

// The SDK's own client would follow a redirect without the key, or treat it as success.
func TestClientRedirect(t *testing.T) {
	for name, row := range map[string]struct {
		status int
		to     string
		paths  []string
	}{
		"307_same_service":  {307, "/v2/charges?a=b", []string{"/v1/charges", "/v2/charges?a=b"}},
		"308_same_service":  {308, "/v2/charges", []string{"/v1/charges", "/v2/charges"}},
		"307_other_service": {307, "http://127.0.0.1:1/charges", []string{"/v1/charges"}},
		"307_loop":          {307, "/v1/charges", slices.Repeat([]string{"/v1/charges"}, 6)},
		"302_login_page":    {302, "/login", []string{"/v1/charges"}},
		"303_result":        {303, "/result", []string{"/v1/charges"}},
	} {
		t.Run(name, func(t *testing.T) {
			var paths []string
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				paths = append(paths, r.URL.RequestURI())
				if r.Method != http.MethodPost || string(body) != "a=1" || r.Header.Get("Idempotency-Key") != "order-1/charge" || r.Header.Get("Authorization") != "Bearer x" {
					w.WriteHeader(http.StatusTeapot)
				} else if r.URL.Path == "/v1/charges" {
					w.Header().Set("Location", row.to)
					w.WriteHeader(row.status)
				}
			}))
			defer srv.Close()
			w := open(t, memstore.New(), "w", intentlog.Target{Base: srv.URL, Auth: intentlog.Bearer("x")})
			a := callSDK(t.Context(), w, "charge", srv.URL+"/v1/charges", "a=1")
			require.Equal(t, row.paths, paths)
			if len(paths) == 2 {
				require.NoError(t, a.err)
				require.Equal(t, 200, a.status)
				return
			}
			require.True(t, isHeld(a.sdk), "the SDK gets an error: %v", a.sdk)
			require.True(t, isHeld(a.err))
		})
	}
}

// statusTransport is a transport whose responses have only a status.
type statusTransport int

func (b statusTransport) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: int(b)}, nil
}

func TestClientStatusOnlyResponse(t *testing.T) {
	w := intenttest.Open(t, intentlog.Targets{"pay": {Base: "http://pay.test", Transport: statusTransport(204)}})
	a := callSDK(t.Context(), w, "charge", "http://pay.test", "")
	require.NoError(t, a.err)
	require.Equal(t, 204, a.status)
	require.Equal(t, "confirmed", a.outcome)
}

type hangingTransport struct{}

func (hangingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	<-req.Context().Done()
	return nil, req.Context().Err()
}

func TestClientIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := intentlog.Target{Base: "https://pay.example", Transport: hangingTransport{}}
		w := open(t, memstore.New(), "w", target)
		err := callSDK(t.Context(), w, "charge", "https://pay.example/charges", "").sdk
		require.ErrorContains(t, err, "no data from the service for 10m")
		require.ErrorAs(t, err, new(*intentlog.HeldError))
	})
}
