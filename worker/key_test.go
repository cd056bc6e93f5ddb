package worker_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/test/lookuptest"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

const keyHeader = "Idempotency-Key"

// payWithKey returns a payment that brings its own idempotency key.
func payWithKey(key string) intent.Intent { return pay(1).WithHeader(keyHeader, key) }

// keys returns the idempotency keys of the requests that the service has received, except lookups.
func (s *webService) keys() (keys []string) {
	for _, r := range s.received() {
		for name, values := range r.Header {
			if r.Method != http.MethodGet && strings.EqualFold(name, keyHeader) {
				keys = append(keys, values...)
			}
		}
	}
	return keys
}

// recordAndCrash records the action order/charge with the given terms, whether or not a worker
// would accept it today, and leaves it as a crash during its first request would.
func recordAndCrash(t *testing.T, log store.WorkerStore, in intent.Intent, terms history.Terms) {
	t.Helper()
	in = in.WithAction("order", "charge")
	detail, err := history.Request{Intent: in, Terms: terms}.Encode()
	require.NoError(t, err)

	call := uuid.New().String()
	_, err = log.Append(t.Context(), "order", store.Head{}, []store.Event{
		{JobID: "order", EventID: ids.Event("order", 1, call, 1), Attempt: 1, Step: 1, Type: store.Started, Detail: `{"worker":"old","lease_ms":1}`},
		{
			JobID: "order", EventID: ids.Event("order", 1, call, 2), Attempt: 1, Step: 2, Type: store.ActionRequested,
			ActionID: in.Action, PayloadDigest: intent.Digest(in.Payload), Detail: detail,
		},
	}, store.Index{Target: in.Target})
	require.NoError(t, err)
	time.Sleep(time.Second) // The claim's lease ends.
}

func TestOwnKey(t *testing.T) {
	lowercase := pay(1)
	lowercase.Header["idempotency-key"] = []string{"mine"}
	agreeing := func(action string) string { return strings.Replace(action, "order/charge", "mine", 1) }

	for name, row := range map[string]struct {
		in  intent.Intent
		key func(string) string
	}{
		"header":          {in: payWithKey("mine")},
		"lowercase":       {in: lowercase},
		"no_body":         {in: intent.POST("bank", "/payments", nil).WithHeader(keyHeader, "mine")},
		"HTTP.Key_agrees": {in: payWithKey("mine"), key: agreeing},
	} {
		for _, by := range []string{"Do", "Enqueue", "store"} {
			runBubble(t, name+"/"+by, func(t *testing.T) {
				c := keysForDay
				c.HTTP.Key = row.key
				c.Lookup = lookuptest.Trusting("/payments/")
				svc := answering(nil, reply(404, "{}"), reply(200, "{}"))
				log := memstore.New(nil)
				w := open(t, log, "w", svc.target(c))
				switch by {
				case "Enqueue":
					require.NoError(t, w.Enqueue(t.Context(), "order", "charge", row.in))
				case "store":
					enqueue(t, log, "order", map[string]intent.Intent{"charge": row.in}, "charge")
				}

				r, err := w.Do(t.Context(), "order", "charge", row.in)
				require.NoError(t, err)
				require.Equal(t, "mine", r.Key)
				require.Equal(t, []string{"mine", "mine"}, svc.keys())
				require.Equal(t, []string{"POST /payments", "GET /payments/mine", "POST /payments"}, svc.lines())
				require.Empty(t, svc.received()[1].Header.Get(keyHeader), "a lookup isn't another request with this key")
			})
		}
	}
}

// A request that a contract can't send safely is refused before it is recorded. If it was enqueued
// without the contract, it is held unsent, and sent once the contract is corrected.
func TestKeyRefusals(t *testing.T) {
	derived := receipt.Contract{HTTP: receipt.HTTP{Key: receipt.UUIDKey(nil)}}
	elsewhere := receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: []string{"POST /other"}, KeyTTL: time.Hour}}}
	noHeader := receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-"}}
	fixes := []string{"KeyTTL", "Repeatable", "KeyHeader", `"-"`}

	for name, row := range map[string]struct {
		in       intent.Intent
		contract receipt.Contract
		fix      []string
	}{
		"HTTP.Key_disagrees":    {payWithKey("mine"), derived, []string{keyHeader, "HTTP.Key"}},
		"two_keys":              {payWithKey("mine").WithHeader(keyHeader, "yours"), keysForDay, []string{keyHeader}},
		"empty_key":             {payWithKey(""), keysForDay, []string{keyHeader}},
		"POST_without_body":     {intent.POST("bank", "/capture", nil), receipt.Contract{}, fixes},
		"PATCH_without_body":    {intent.PATCH("bank", "/capture", []byte{}), receipt.Contract{}, fixes},
		"unusual_method":        {intent.Intent{Target: "bank", Method: "MOVE", Path: "/a"}, receipt.Contract{}, fixes},
		"keys_of_another_route": {intent.POST("bank", "/capture", nil), elsewhere, fixes},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := answering(reply(200, "{}"))
			log := memstore.New(nil)
			w := open(t, log, "w", svc.target(row.contract))

			_, refused := w.Do(t.Context(), "order", "charge", row.in)
			require.ErrorIs(t, refused, intent.ErrInvalid)
			require.ErrorIs(t, refused, intentlog.ErrNoEffect)
			require.ErrorIs(t, w.Enqueue(t.Context(), "order", "charge", row.in), intent.ErrInvalid)
			require.Zero(t, countEvents(t, log, ""))

			enqueue(t, log, "order", map[string]intent.Intent{"charge": row.in}, "charge")
			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", row.in), "it is already recorded")
			_, held := w.Do(t.Context(), "order", "charge", row.in)
			require.Equal(t, "unsent: unknown_target", outcomeOf(held))
			require.NotErrorIs(t, held, intentlog.ErrNoEffect)
			require.Empty(t, svc.received())
			for _, fix := range row.fix {
				require.ErrorContains(t, refused, fix)
				require.ErrorContains(t, held, fix)
			}

			require.NoError(t, w.Close())
			_, err := open(t, log.Reopen(), "next", svc.target(noHeader)).Do(t.Context(), "order", "charge", row.in)
			require.NoError(t, err)
		})
	}
}

func TestRequestWithoutBody(t *testing.T) {
	capture := intent.POST("bank", "/v1/capture", nil)
	named := func(header string) receipt.Contract { return receipt.Contract{HTTP: receipt.HTTP{KeyHeader: header}} }

	for name, row := range map[string]struct {
		in       intent.Intent
		contract receipt.Contract
		keys     []string
	}{
		"KeyTTL":     {capture, keysForDay, []string{"order/charge"}},
		"Repeatable": {capture, receipt.Contract{Repeatable: true}, []string{"order/charge"}},
		"KeyHeader":  {capture, named(keyHeader), []string{"order/charge"}},
		"no_header":  {capture, named("-"), nil},
		"own_key":    {capture.WithHeader(keyHeader, "mine"), receipt.Contract{}, []string{"mine"}},
		"DELETE":     {intent.DELETE("bank", "/cards/1", nil), receipt.Contract{}, []string{"order/charge"}},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := answering(reply(200, "{}"))
			_, err := open(t, memstore.New(nil), "w", svc.target(row.contract)).Do(t.Context(), "order", "charge", row.in)
			require.NoError(t, err)
			require.Equal(t, row.keys, svc.keys())
		})
	}

	runBubble(t, "Send", func(t *testing.T) {
		_, err := open(t, memstore.New(nil), "w", new(fakeService).target(receipt.Contract{})).Do(t.Context(), "order", "charge", capture)
		require.NoError(t, err)
	})

	runBubble(t, "Call", func(t *testing.T) {
		svc := answering(reply(200, "{}"))
		got := callSDK(t.Context(), open(t, memstore.New(nil), "w", svc.target(receipt.Contract{})), "charge", bankURL+"/capture", "")
		require.ErrorIs(t, got.err, intent.ErrInvalid)
		require.ErrorContains(t, got.err, "KeyHeader")
		require.Empty(t, svc.received())
	})

	runBubble(t, "built-in_contract", func(t *testing.T) {
		svc := answering(reply(200, `{"id":"em_1"}`))
		cancel := intent.POST("bank", "/emails/em_1/cancel", nil) // Resend has no keys for this request.
		_, err := open(t, memstore.New(nil), "w", svc.target(provider.Resend())).Do(t.Context(), "order", "cancel", cancel)
		require.NoError(t, err)
	})
}

// An action keeps the key that it was recorded with, and is finished even if it would be refused
// today.
func TestRecordedKeyNeverChanges(t *testing.T) {
	runBubble(t, "header_in_an_older_log", func(t *testing.T) {
		svc := answering(reply(200, "{}"))
		log := memstore.New(nil)
		recordAndCrash(t, log, payWithKey("mine"), history.Terms{KeyTTL: time.Hour})

		c := keysForHour
		c.HTTP.Key = receipt.UUIDKey(nil)
		w := open(t, log, "w", svc.target(c))
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", payWithKey("mine")))
		_, err := w.Do(t.Context(), "order", "charge", payWithKey("mine"))
		require.NoError(t, err)
		require.Equal(t, []string{"order/charge"}, svc.keys())
	})

	runBubble(t, "no_body_in_an_older_log", func(t *testing.T) {
		svc := answering(reply(200, "{}"))
		log := memstore.New(nil)
		capture := intent.POST("bank", "/capture", nil)
		recordAndCrash(t, log, capture, history.Terms{})

		w := open(t, log, "w", svc.target(receipt.Contract{}))
		_, err := w.Do(t.Context(), "order", "charge", capture)
		require.Equal(t, "in doubt: no_lookup", outcomeOf(err))
		require.NoError(t, w.Resolve(t.Context(), mustHolds(t, w)[0].ID, byAda(intentlog.Resend)))
		_, err = w.Do(t.Context(), "order", "charge", capture)
		require.NoError(t, err)
	})

	for name, again := range map[string]intent.Intent{"another_key": payWithKey("yours"), "no_key": pay(1)} {
		runBubble(t, "redelivery_with_"+name, func(t *testing.T) {
			svc := answering(nil, reply(200, "{}"))
			target := svc.target(keysForDay)
			target.MaxSends = 1
			log := memstore.New(nil)
			w := open(t, log, "w", target)
			_, err := w.Do(t.Context(), "order", "charge", payWithKey("mine"))
			require.Equal(t, "in doubt: transport", outcomeOf(err))

			_, err = w.Do(t.Context(), "order", "charge", again)
			require.ErrorIs(t, err, intentlog.ErrMismatch)
			require.NotErrorIs(t, err, intentlog.ErrNoEffect)
			require.NotContains(t, err.Error(), "use a new name", "that would charge twice")
			require.ErrorIs(t, w.Enqueue(t.Context(), "order", "charge", again), intentlog.ErrMismatch)
			require.NoError(t, w.Close())

			target.Equivalent = func(_, _ intent.Intent) bool { return true }
			_, err = open(t, log.Reopen(), "next", target).Do(t.Context(), "order", "charge", again)
			require.NoError(t, err)
			require.Equal(t, []string{"mine", "mine"}, svc.keys())
		})
	}
}

func TestOneKeyForTwoActions(t *testing.T) {
	refund := intent.POST("bank", "/refunds", map[string]int{"amount": 1}).WithHeader(keyHeader, "mine")
	setUp := func(t *testing.T) (*worker.Worker, *webService, *memstore.Store) {
		svc := answering(reply(200, "{}"))
		log := memstore.New(nil)
		return open(t, log, "w", svc.target(keysForDay), func(o *worker.Options) { o.Targets["mail"] = svc.target(keysForDay) }), svc, log
	}

	for name, first := range map[string]intent.Intent{"mine": payWithKey("mine"), "order/charge": pay(1)} {
		runBubble(t, "Do/"+name, func(t *testing.T) {
			w, svc, _ := setUp(t)
			_, err := w.Do(t.Context(), "order", "charge", first)
			require.NoError(t, err)

			_, err = w.Do(t.Context(), "order", "again", payWithKey(name))
			require.ErrorIs(t, err, intent.ErrInvalid)
			require.ErrorContains(t, err, `"charge"`)
			require.Len(t, svc.received(), 1)

			mail := intent.POST("mail", "/emails", 1).WithHeader(keyHeader, name)
			_, err = w.Do(t.Context(), "order", "email", mail)
			require.NoError(t, err, "another target has its own keys")
		})
	}

	runBubble(t, "Enqueue", func(t *testing.T) {
		w, _, _ := setUp(t)
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", payWithKey("mine")))
		require.ErrorIs(t, w.Enqueue(t.Context(), "order", "refund", refund), intent.ErrInvalid)

		require.NoError(t, w.Cancel(t.Context(), "order", "charge", intentlog.Cancellation{}))
		require.NoError(t, w.Enqueue(t.Context(), "order", "refund", refund), "the service has never seen the key")
	})

	runBubble(t, "store", func(t *testing.T) {
		w, svc, log := setUp(t)
		enqueue(t, log, "order", map[string]intent.Intent{"charge": payWithKey("mine"), "refund": refund}, "charge", "refund")

		_, err := w.Do(t.Context(), "order", "refund", refund)
		require.Equal(t, "unsent: unknown_target", outcomeOf(err))
		require.ErrorContains(t, err, "cancel")
		require.Equal(t, []string{"POST /payments"}, svc.lines())
		require.NoError(t, w.Cancel(t.Context(), "order", "refund", intentlog.Cancellation{}))
	})
}

func TestAuthMustNotChangeTheRequest(t *testing.T) {
	in := pay(1).WithHeader("Account", "acct_1")
	for name, row := range map[string]struct {
		auth    func(http.Header)
		refusal string
	}{
		"fresh_key":     {func(h http.Header) { h.Set(keyHeader, "fresh") }, keyHeader},
		"second_key":    {func(h http.Header) { h.Add(keyHeader, "fresh") }, keyHeader},
		"lowercase_key": {func(h http.Header) { h[strings.ToLower(keyHeader)] = []string{"fresh"} }, keyHeader},
		"no_key":        {func(h http.Header) { h.Del(keyHeader) }, keyHeader},
		"other_account": {func(h http.Header) { h.Set("Account", "acct_2") }, "Account"},
		"same_account":  {func(h http.Header) { h.Set("Account", "acct_1") }, ""},
		"content_type":  {func(h http.Header) { h.Set("Content-Type", "application/vnd.api+json") }, ""},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := answering(reply(200, "{}"))
			target := svc.target(keysForDay)
			target.Auth = func(r *http.Request) error {
				row.auth(r.Header)
				return nil
			}
			log := memstore.New(nil)
			w := open(t, log, "w", target)

			_, err := w.Do(t.Context(), "order", "charge", in)
			if row.refusal == "" {
				require.NoError(t, err)
				return
			}
			require.Equal(t, "unsent: unknown_target", outcomeOf(err))
			require.ErrorContains(t, err, "Target.Auth")
			require.ErrorContains(t, err, row.refusal)
			require.Empty(t, svc.received())

			require.NoError(t, w.Close())
			_, err = open(t, log.Reopen(), "next", svc.target(keysForDay)).Do(t.Context(), "order", "charge", in)
			require.NoError(t, err)
		})
	}
}

// The service loses the first response. Only a request that carried the recorded key may be
// retried, by this worker or by the next.
func TestTransportChangesTheKey(t *testing.T) {
	rename := func(h http.Header) {
		h["X-Request-Id"] = h[keyHeader]
		h.Del(keyHeader)
	}
	ifAbsent := func(h http.Header) {
		if h.Get(keyHeader) == "" {
			h.Set(keyHeader, uuid.New().String())
		}
	}
	fresh := func(h http.Header) { h.Set(keyHeader, uuid.New().String()) }
	settles := receipt.Contract{SettlesWithin: time.Second, Lookup: lookuptest.Trusting("/payments?key=")}
	settles.HTTP.KeyHeader = keyHeader

	for name, row := range map[string]struct {
		rewrite  func(http.Header)
		contract receipt.Contract
		want     string
		requests int32
		warnings int
	}{
		"fresh":           {fresh, keysForDay, "in doubt", 1, 1},
		"added":           {func(h http.Header) { h.Add(keyHeader, uuid.New().String()) }, keysForDay, "in doubt", 1, 1},
		"removed":         {func(h http.Header) { h.Del(keyHeader) }, keysForDay, "in doubt", 1, 1},
		"fresh_lookup":    {fresh, settles, "in doubt", 1, 1},
		"fresh_repeating": {fresh, receipt.Contract{Repeatable: true}, "confirmed", 2, 1},
		"set_if_absent":   {ifAbsent, keysForDay, "confirmed", 2, 0},
		"renamed":         {rename, keysForDay, "confirmed", 2, 0},
	} {
		for _, body := range []any{1799, nil} {
			t.Run(fmt.Sprint(name, "/body=", body), func(t *testing.T) {
				var requests atomic.Int32
				server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					_, _ = io.Copy(io.Discard, r.Body)
					if r.Method == http.MethodGet {
						http.NotFound(w, r)
						return
					}
					n := requests.Add(1)
					if n == 1 {
						panic(http.ErrAbortHandler)
					}
				}))
				defer server.Close()

				target := intentlog.Target{Base: server.URL, Contract: row.contract, Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
					r = r.Clone(r.Context())
					row.rewrite(r.Header)
					return server.Client().Transport.RoundTrip(r)
				})}
				var logged bytes.Buffer
				log := memstore.New(nil)
				in := intent.POST("bank", "/payments", body)
				for _, id := range []string{"first", "next"} {
					w := open(t, log.Reopen(), id, target, func(o *worker.Options) { o.Logger = slog.New(slog.NewTextHandler(&logged, nil)) })
					_, err := w.Do(t.Context(), "order", "charge", in)
					require.Contains(t, outcomeOf(err), row.want)
					if err != nil {
						require.ErrorContains(t, err, "Transport")
					}
					require.NoError(t, w.Close())
				}
				require.Equal(t, row.requests, requests.Load())
				require.Equal(t, row.warnings, strings.Count(logged.String(), "Target.Transport"))
			})
		}
	}
}

func TestCallKeepsKeysWithHTTPKey(t *testing.T) {
	c := keysForDay
	c.HTTP.Key = func(action string) string { return "shop-" + action }
	svc := answering(reply(200, "{}"))
	w := open(t, memstore.New(nil), "w", svc.target(c))

	require.NoError(t, w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
		return send(ctx, w, "POST /charges", "{}", keyHeader, uuid.New().String())
	}))
	require.Equal(t, []string{"shop-order/charge"}, svc.keys())
}

// firstFails returns a server whose first request goes to fail, and the number of its other
// requests.
func firstFails(t *testing.T, fail http.HandlerFunc) (*httptest.Server, *atomic.Int32) {
	var first sync.Once
	var later atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		handle := func(http.ResponseWriter, *http.Request) { later.Add(1) }
		first.Do(func() { handle = fail })
		handle(w, r)
	}))
	t.Cleanup(server.Close)
	return server, &later
}

func breakConnection(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// The transport removes the key of a request without a body, and turns a 500 into an error.
func TestRemovedKeyOfAnsweredRequest(t *testing.T) {
	server, retries := firstFails(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	w := open(t, memstore.New(nil), "w", intentlog.Target{Base: server.URL, Contract: keysForDay, Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		r = r.Clone(r.Context())
		r.Header.Del(keyHeader)
		resp, err := server.Client().Transport.RoundTrip(r)
		if err == nil && resp.StatusCode >= 500 {
			return nil, errors.Join(errReset, resp.Body.Close())
		}
		return resp, err
	})})

	_, err := w.Do(t.Context(), "order", "charge", intent.POST("bank", "/capture", nil))
	require.True(t, isHeld(err), err)
	require.Zero(t, retries.Load())
}

// The log is down for longer than a call usually waits, and only that call knows of the replaced
// key.
func TestReplacedKeyOutlastsLogOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		web := &webService{respond: func(r *http.Request, _ int) (*http.Response, error) {
			httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
			httptrace.ContextClientTrace(r.Context()).WroteHeaderField(keyHeader, []string{uuid.New().String()})
			down.Store(true)
			time.AfterFunc(5*time.Minute, func() { down.Store(false) })
			return nil, errReset
		}}
		w := open(t, failingLog(&down), "w", web.target(keysForDay))
		startRun(t, w)

		_, _ = w.Do(t.Context(), "order", "charge", pay(1))
		time.Sleep(time.Hour)
		require.Len(t, web.received(), 1)
	})
}

type brokenConn struct{ net.Conn }

func (brokenConn) Write([]byte) (int, error) { return 0, errReset }

// Nobody changes the key in these cases, so the action must be retried.
func TestIntactKeyIsNotTakenForReplaced(t *testing.T) {
	t.Run("connection_breaks_before_the_key", func(t *testing.T) {
		server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		defer server.Close()
		var dials atomic.Int32
		transport := &http.Transport{DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			if dials.Add(1) == 1 {
				return brokenConn{conn}, err
			}
			return conn, err
		}}
		defer transport.CloseIdleConnections()

		longToken := intentlog.Bearer(strings.Repeat("x", 5000)) // It fills the transport's buffer.
		w := open(t, memstore.New(nil), "w", intentlog.Target{Base: server.URL, Contract: keysForDay, Transport: transport, Auth: longToken})
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
	})

	t.Run("token_request_fails", func(t *testing.T) {
		server, _ := firstFails(t, breakConnection)
		next := server.Client().Transport
		w := open(t, memstore.New(nil), "w", intentlog.Target{Base: server.URL, Contract: keysForDay, Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
			login, _ := http.NewRequestWithContext(r.Context(), "POST", server.URL+"/token", strings.NewReader("grant_type=client_credentials"))
			resp, err := next.RoundTrip(login)
			if err != nil {
				return nil, err
			}
			resp.Body.Close()
			return next.RoundTrip(r)
		})})
		_, err := w.Do(t.Context(), "order", "charge", intent.POST("bank", "/capture", nil))
		require.NoError(t, err)
	})
}

// Neither request has a body, so the library can't tell the token request from the action without
// its key.
func TestFailedTokenRequestIsNamedAsCause(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	login := roundTrip(func(r *http.Request) (*http.Response, error) {
		_, _, _, _ = post(r.Context(), server.Client(), server.URL+"/token", "")
		return nil, errors.New("login refused")
	})

	var logged logLines
	w := open(t, memstore.New(nil), "w", intentlog.Target{Base: server.URL, Contract: keysForDay, Transport: login}, logged.option)
	_, err := w.Do(t.Context(), "order", "capture", intent.POST("bank", "/capture", nil))
	require.Regexp(t, "a token request of the Transport failed.*login refused", err)
	require.Len(t, logged.with("if it fetches tokens"), 1)
}
