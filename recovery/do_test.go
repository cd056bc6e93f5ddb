package recovery_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

const chargesURL = "https://pay.example/v1/charges"

func newRequest(t *testing.T, method, url string, body io.Reader) *http.Request {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, body)
	require.NoError(t, err)
	return req
}

func respond(status int, body string) *http.Response {
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}
}

// countingClient returns a client whose requests all succeed, and their number.
func countingClient() (*http.Client, *atomic.Int32) {
	var sent atomic.Int32
	return &http.Client{Transport: roundTrip(func(*http.Request) (*http.Response, error) {
		sent.Add(1)
		return respond(200, `{"id":"ch_1"}`), nil
	})}, &sent
}

func withContract(c receipt.Contract) *recovery.Options {
	return &recovery.Options{Alone: true, Targets: intentlog.Targets{"payments": {Contract: c}}}
}

func TestClaimDo(t *testing.T) {
	var received string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		received = fmt.Sprintln(r.Method, r.RequestURI, r.Header["X-Request-Id"], r.Header["Content-Type"], r.Header["Authorization"], string(body))
		fmt.Fprint(w, `{"id":"ch_1"}`)
	}))
	defer server.Close()

	log := memstore.New(nil)
	contract := receipt.Contract{Reference: "id", HTTP: receipt.HTTP{KeyHeader: "X-Request-Id"}}
	claim := record(t, log, order, contract)
	req := newRequest(t, "POST", server.URL+"/v1/charges?api_key=secret", nil)
	req.Header.Set("Authorization", "Bearer secret")

	r, err := claim.Do(nil, req)
	require.NoError(t, err)
	require.Equal(t, "ch_1", r.Reference)
	require.Equal(t, `POST /v1/charges?api_key=secret [order/charge] [application/json] [Bearer secret] {"amount":1}`+"\n", received)
	require.Len(t, req.Header, 1, "the program's request is not modified")

	h, err := log.Load(t.Context(), "order")
	require.NoError(t, err)
	require.Equal(t, store.ActionConfirmed, h.Records[len(h.Records)-1].Type)
	for _, event := range h.Records {
		require.NotContains(t, event.Detail, "secret")
	}
}

// The service has no keys, and breaks every third connection after it has charged the card. On a
// connection that it has reused, net/http then sends a request with Idempotency-Key again.
func TestClaimDoOnBrokenConnections(t *testing.T) {
	const orders = 30
	for name, body := range map[string]any{"body": 1799, "no body": nil} {
		t.Run(name, func(t *testing.T) {
			var charges atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				if charges.Add(1)%3 == 0 {
					panic(http.ErrAbortHandler)
				}
			}))
			defer server.Close()

			log := memstore.New(nil)
			contract := receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "Idempotency-Key"}}
			for i := range orders {
				claim := record(t, log, intent.POST("payments", "/charges", body).WithAction(fmt.Sprint(i), "charge"), contract)
				_, _ = claim.Do(http.DefaultClient, newRequest(t, "POST", server.URL+"/charges", strings.NewReader(string(claim.Intent.Payload))))
			}
			require.EqualValues(t, orders, charges.Load())

			decisions, err := recovery.Recover(t.Context(), log, nil, alone)
			require.NoError(t, err)
			require.Len(t, decisions, orders/3)
			for _, d := range decisions {
				require.Equal(t, recovery.HoldUnknown, d.Kind)
			}
		})
	}
}

// Without a contract, only a request that is known to be unsent is retried.
func TestClaimDoKnowsWhatWasSent(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch r.URL.Path {
		case "/302/charges":
			http.Redirect(w, r, "/login", http.StatusFound)
		case "/307/charges":
			http.Redirect(w, r, "/v2/charges", http.StatusTemporaryRedirect)
		case "/retried/charges":
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer server.Close()
	closed := httptest.NewServer(nil)
	closed.Close()

	silent := roundTrip(func(*http.Request) (*http.Response, error) { return nil, errReset })
	retrying := roundTrip(func(r *http.Request) (resp *http.Response, err error) {
		for range 2 {
			again := r.Clone(r.Context())
			again.Body = io.NopCloser(strings.NewReader(string(order.Payload)))
			resp, err = http.DefaultTransport.RoundTrip(again)
			if err == nil {
				resp.Body.Close()
			}
		}
		return resp, err
	})
	// This one reports two requests, can't be stopped, and returns the refusal of the second.
	unstoppable := roundTrip(func(r *http.Request) (*http.Response, error) {
		trace := httptrace.ContextClientTrace(r.Context())
		for range 2 {
			trace.GetConn("pay.example:443")
			trace.GotConn(httptrace.GotConnInfo{})
			trace.WroteHeaderField("Idempotency-Key", []string{"order/charge"})
			trace.WroteRequest(httptrace.WroteRequestInfo{})
		}
		return respond(402, "{}"), nil
	})

	for name, row := range map[string]struct {
		url       string
		transport http.RoundTripper
		requests  int32
		want      recovery.Kind
	}{
		"connection refused":    {closed.URL, nil, 0, recovery.Retry},
		"silent transport":      {server.URL, silent, 0, recovery.HoldUnknown},
		"retrying transport":    {server.URL + "/retried", retrying, 1, recovery.HoldUnknown},
		"unstoppable transport": {server.URL, unstoppable, 0, recovery.HoldUnknown},
		"302":                   {server.URL + "/302", nil, 1, recovery.HoldUnknown},
		"307":                   {server.URL + "/307", nil, 1, recovery.HoldUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			requests.Store(0)
			log := memstore.New(nil)
			claim := record(t, log, order, receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{402}}})

			_, err := claim.Do(&http.Client{Transport: row.transport}, newRequest(t, "POST", row.url+"/charges", nil))
			require.ErrorAs(t, err, new(*intentlog.HeldError))
			require.Equal(t, row.requests, requests.Load())
			require.Equal(t, row.want, decisionOf(t, log, nil, nil).Kind)
		})
	}
}

func TestClaimDoRefusesAnotherRequest(t *testing.T) {
	contract := receipt.Contract{HTTP: receipt.HTTP{SignificantHeaders: []string{"Account"}}}
	otherAccount := newRequest(t, "POST", chargesURL, nil)
	otherAccount.Header.Set("Account", "acct_2")

	for part, req := range map[string]*http.Request{
		"the body":           newRequest(t, "POST", chargesURL, strings.NewReader("{")),
		"the method":         newRequest(t, "PUT", chargesURL, nil),
		"the path":           newRequest(t, "POST", "https://pay.example/v1/refunds", nil),
		"the query":          newRequest(t, "POST", chargesURL+"?capture=false", nil),
		"the header Account": otherAccount,
	} {
		t.Run(part, func(t *testing.T) {
			log := memstore.New(nil)
			client, sent := countingClient()
			_, err := record(t, log, order, contract).Do(client, req)
			require.ErrorIs(t, err, intentlog.ErrMismatch)
			require.ErrorContains(t, err, part+" differs")
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			require.Zero(t, sent.Load())

			claim, err := decisionOf(t, log, nil, withContract(contract)).Apply(t.Context())
			require.NoError(t, err)
			_, err = claim.Do(client, newRequest(t, "POST", chargesURL, nil))
			require.NoError(t, err)
		})
	}
}

func TestClaimDoSendsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		log := memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
			if down.Load() {
				return errReset, nil
			}
			return nil, nil
		}})
		client, sent := countingClient()
		claim := record(t, log, order, keys)

		down.Store(true)
		_, err := claim.Do(client, newRequest(t, "POST", chargesURL, nil))
		require.Error(t, err)

		down.Store(false)
		r, err := claim.Do(client, newRequest(t, "POST", chargesURL, nil))
		require.NoError(t, err)
		require.JSONEq(t, `{"id":"ch_1"}`, string(r.Body))
		require.EqualValues(t, 1, sent.Load())
	})
}

func TestClaimDoWithEndedContext(t *testing.T) {
	log := memstore.New(nil)
	client, sent := countingClient()
	claim := record(t, log, order, receipt.Contract{})
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	_, err := claim.Do(client, newRequest(t, "POST", chargesURL, nil).WithContext(ended))
	require.ErrorIs(t, err, context.Canceled)
	require.Error(t, claim.Finish(t.Context(), nil, nil), "a Finish after Do can't invent a receipt")
	require.Zero(t, sent.Load())
	require.Equal(t, recovery.Retry, decisionOf(t, log, nil, nil).Kind)
}

func TestClaimDoBodyNeverEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(nil)
		client, sent := countingClient()
		claim := record(t, log, order, receipt.Contract{})
		stalled, _ := io.Pipe()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		_, err := claim.Do(client, newRequest(t, "POST", chargesURL, stalled).WithContext(ctx))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Zero(t, sent.Load())
		require.Equal(t, recovery.Retry, decisionOf(t, log, nil, nil).Kind)
	})
}

func TestClaimDoRedactsEchoedCredential(t *testing.T) {
	const token = "sk_live_0123456789"
	log := memstore.New(nil)
	echo := roundTrip(func(*http.Request) (*http.Response, error) {
		return respond(401, `{"message":"invalid key `+token+`"}`), nil
	})
	req := newRequest(t, "POST", chargesURL, nil)
	req.Header.Set("Authorization", "Bearer "+token)

	_, err := record(t, log, order, keys).Do(&http.Client{Transport: echo}, req)
	require.ErrorContains(t, err, "invalid key")
	require.NotContains(t, err.Error(), token)

	h, err := log.Load(t.Context(), "order")
	require.NoError(t, err)
	for _, event := range h.Records {
		require.NotContains(t, event.Detail, token)
	}
}

func TestClaimDoAfterAWait(t *testing.T) {
	retry := func(t *testing.T, log store.Store) *recovery.Claim {
		claim, err := decisionOf(t, log, nil, withContract(keys)).Apply(t.Context())
		require.NoError(t, err)
		return claim
	}
	for name, row := range map[string]struct {
		wait      time.Duration
		takenOver bool
		sent      int32
	}{
		"still valid": {wait: time.Minute, sent: 1},
		"taken over":  {wait: time.Minute, takenOver: true},
		"key expired": {wait: keys.KeyTTL},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := memstore.New(nil)
				record(t, log, order, keys)
				claim := retry(t, log)
				time.Sleep(row.wait)
				if row.takenOver {
					retry(t, log)
				}

				client, sent := countingClient()
				_, err := claim.Do(client, newRequest(t, "POST", chargesURL, nil))
				require.Equal(t, row.sent, sent.Load())
				require.Equal(t, row.sent == 1, err == nil, "%v", err)
			})
		})
	}
}

// The log doesn't have the functions with which a contract reads responses.
func TestClaimDoNeedsTheContract(t *testing.T) {
	log := memstore.New(nil)
	record(t, log, order, keys)
	claim, err := decisionOf(t, log, nil, alone).Apply(t.Context())
	require.NoError(t, err)

	client, sent := countingClient()
	_, err = claim.Do(client, newRequest(t, "POST", chargesURL, nil))
	require.ErrorContains(t, err, "Options.Targets")
	require.Zero(t, sent.Load())
}

// A receipt that the lookup has found is recorded, although another program has claimed the job
// since.
func TestApplyKeepsAReceipt(t *testing.T) {
	log := memstore.New(nil)
	record(t, log, order, keys)
	found := decisionOf(t, log, finds(nil, 0), alone)
	_, err := decisionOf(t, log, nil, alone).Apply(t.Context())
	require.NoError(t, err)

	claim, err := found.Apply(t.Context())
	require.NoError(t, err)
	require.Nil(t, claim)
	decisions, err := recovery.Recover(t.Context(), log, nil, alone)
	require.NoError(t, err)
	require.Empty(t, decisions)
}

func TestClaimDoWithoutPath(t *testing.T) {
	const url = "https://ci.example/build/?token=hunter2secret&cause=push"
	client := &http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		require.Equal(t, url, r.URL.String())
		return respond(500, "no such token: hunter2secret"), nil
	})}

	log := memstore.New(nil)
	claim := record(t, log, intent.POST("ci", "", 1).WithAction("push", "hook"), receipt.Contract{})
	_, err := claim.Do(client, newRequest(t, "POST", url, nil))
	require.ErrorContains(t, err, "status 500")

	h, err := log.Load(t.Context(), "push")
	require.NoError(t, err)
	for _, event := range h.Records {
		require.NotContains(t, event.Detail, "hunter2")
	}
}

func TestHeldErrorHasResponse(t *testing.T) {
	for _, status := range []int{500, 422} {
		client := &http.Client{Transport: roundTrip(func(*http.Request) (*http.Response, error) { return respond(status, "ada@example.com"), nil })}
		_, err := record(t, memstore.New(nil), order, receipt.Contract{}).Do(client, newRequest(t, "POST", chargesURL, nil))

		var held *intentlog.HeldError
		require.ErrorAs(t, err, &held)
		require.Equal(t, status, held.Response.StatusCode)
		require.Equal(t, "ada@example.com", string(held.Response.Body))

		encoded, err := json.Marshal(held)
		require.NoError(t, err)
		shown := fmt.Sprintf("%+v %#v %+v %s %s", held, held, *held, held.LogValue(), encoded)
		require.NotContains(t, shown, "ada@")
		require.NotContains(t, shown, base64.StdEncoding.EncodeToString(held.Response.Body))
	}
}

func TestClaimDoSetsContentType(t *testing.T) {
	for _, row := range []struct {
		in        intent.Intent
		own, want string
	}{
		{intent.New("order", "charge", map[string]int{"amount": 1}), "", "application/json"},
		{intent.New("order", "charge", map[string]int{"amount": 1}), "application/vnd.api+json", "application/vnd.api+json"},
		{intent.Intent{Payload: []byte("a=1")}.WithAction("order", "charge"), "", ""},
	} {
		var got string
		client := &http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
			got = r.Header.Get("Content-Type")
			return respond(200, "{}"), nil
		})}
		req := newRequest(t, "POST", chargesURL, nil)
		if row.own != "" {
			req.Header.Set("Content-Type", row.own)
		}

		_, err := record(t, memstore.New(nil), row.in, receipt.Contract{}).Do(client, req)
		require.NoError(t, err)
		require.Equal(t, row.want, got)
	}
}

// A response such as a shipping label may be impossible to fetch again.
func TestClaimDoLongResponse(t *testing.T) {
	for _, row := range []struct {
		size               int
		returned, recorded bool
	}{{400_000, true, true}, {1_000_000, true, true}, {16 << 20, true, false}, {16<<20 + 1, false, false}} {
		t.Run(fmt.Sprint(row.size), func(t *testing.T) {
			label := strings.Repeat("x", row.size)
			client := &http.Client{Transport: roundTrip(func(*http.Request) (*http.Response, error) { return respond(200, label), nil })}
			log := memstore.New(nil)

			r, err := record(t, log, order, keys).Do(client, newRequest(t, "POST", chargesURL, nil))
			require.NoError(t, err)
			require.Equal(t, row.returned, string(r.Body) == label)
			require.Equal(t, !row.returned, r.BodyOmitted)

			r, err = recovery.Receipt(t.Context(), log, "order", "charge")
			require.NoError(t, err)
			require.Equal(t, row.recorded, string(r.Body) == label)
			require.Equal(t, !row.recorded, r.BodyOmitted)
		})
	}
}

// The request's deadline passes while Do waits for the log to confirm the claim. That must not cost
// a review.
func TestClaimDoDeadlineDuringOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var until time.Time
		log := memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
			if time.Now().Before(until) {
				return errReset, nil
			}
			return nil, nil
		}})
		claim := record(t, log, order, receipt.Contract{})
		time.Sleep(time.Second)
		until = time.Now().Add(3 * time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		client, sent := countingClient()
		_, err := claim.Do(client, newRequest(t, "POST", chargesURL, nil).WithContext(ctx))
		require.Error(t, err)
		require.Zero(t, sent.Load())

		time.Sleep(2 * time.Minute)
		require.Equal(t, recovery.Retry, decisionOf(t, log, nil, nil).Kind)
	})
}

// During a switchover, the old primary first refuses writes, and then goes away.
func TestClaimDoDuringSwitchover(t *testing.T) {
	for readOnly := time.Second; readOnly < 3*time.Second; readOnly += 100 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			var begun time.Time
			log := memstore.New(&memstore.Options{Fault: func(method, _ string, _ []store.Event) (before, after error) {
				since := time.Since(begun)
				if since < readOnly+3*time.Second && (method == "Append" || since >= readOnly) {
					return errReset, nil
				}
				return nil, nil
			}})
			claim := record(t, log, order, receipt.Contract{})
			begun = time.Now()

			client, sent := countingClient()
			_, err := claim.Do(client, newRequest(t, "POST", chargesURL, nil))
			require.NoError(t, err)
			require.EqualValues(t, 1, sent.Load())
		})
	}
}

func TestSecondFinishWaitsForLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var until time.Time
		log := memstore.New(&memstore.Options{Fault: func(string, string, []store.Event) (before, after error) {
			if time.Now().Before(until) {
				return errReset, nil
			}
			return nil, nil
		}})
		claim := record(t, log, order, receipt.Contract{})
		until = time.Now().Add(75 * time.Second)

		for range 2 {
			begun := time.Now()
			require.ErrorIs(t, claim.Finish(t.Context(), nil, nil), errReset)
			require.Equal(t, 30*time.Second, time.Since(begun))
		}
		require.NoError(t, claim.Finish(t.Context(), nil, nil))
	})
}
