package worker_test

import (
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// A real server drops connections before and after its effects, and returns random
// errors. No request takes effect twice.
func TestDoUnreliableServer(t *testing.T) {
	for _, ttl := range []time.Duration{0, time.Hour} {
		t.Run(fmt.Sprint("KeyTTL=", ttl), func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			effects := map[string]int{}
			keys := map[string]bool{} // by body, so that a new key can't hide a second effect
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				how := rand.IntN(10)
				if how == 0 {
					panic(http.ErrAbortHandler)
				}
				body, _ := io.ReadAll(r.Body)
				mu.Lock()
				if key := r.Header.Get("Idempotency-Key"); !keys[key] || ttl == 0 {
					effects[string(body)]++
					keys[key] = true
				}
				mu.Unlock()
				switch how {
				case 1:
					panic(http.ErrAbortHandler)
				case 2:
					w.WriteHeader(http.StatusBadGateway)
				case 3:
					w.Header().Set("Content-Length", "100")
					_, _ = w.Write([]byte("half"))
				case 4:
					w.WriteHeader(http.StatusTeapot)
				}
			}))
			defer srv.Close()
			lite, err := sqlitestore.Open(t.Context(), t.TempDir()+"/intents.db", nil)
			require.NoError(t, err)
			defer lite.Close()
			target := intentlog.Target{Base: srv.URL, Contract: receipt.Contract{KeyTTL: ttl}}
			w := open(t, lite, "w", intentlog.Target{}, func(o *worker.Options) { o.Targets = intentlog.Targets{"bank": target} })
			var wg sync.WaitGroup
			var confirmed sync.Map
			for i := range 40 {
				wg.Go(func() {
					for range 3 {
						if _, err := w.Do(t.Context(), fmt.Sprint("order-", i), "charge", intent.POST("bank", "/charges", map[string]int{"n": i})); err == nil {
							confirmed.Store(i, true)
							return
						}
					}
				})
			}
			wg.Wait()
			mu.Lock() // a handler may outlive its dropped connection
			defer mu.Unlock()
			require.NotEmpty(t, effects)
			for body, n := range effects {
				require.Equal(t, 1, n, body)
			}
			for i := range confirmed.Range {
				require.Contains(t, effects, fmt.Sprintf(`{"n":%d}`, i))
			}
		})
	}
}

// valuesContext is a context with the values of another one.
type valuesContext struct {
	context.Context
	values context.Context
}

func (b valuesContext) Value(key any) any { return b.values.Value(key) }

// The client of a handler disconnects, or an SDK has a short timeout of its own.
func TestDoCanceledInFlight(t *testing.T) {
	var requests atomic.Int32
	arrived := make(chan bool, 10)
	release := make(chan bool)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		requests.Add(1)
		arrived <- true
		select {
		case <-release:
		case <-r.Context().Done():
			t.Error("the request was canceled")
		}
		_, _ = io.WriteString(w, `{"id":1}`)
	}))
	defer srv.Close()
	leaving := func() (context.Context, context.CancelFunc) {
		ctx, leave := context.WithCancel(t.Context())
		go func() { <-arrived; leave() }()
		return ctx, leave
	}
	w := open(t, memstore.New(nil), "w", intentlog.Target{Base: srv.URL})
	ctx, leave := leaving()
	defer leave()
	_, err := w.Do(ctx, "order", "charge", intent.POST("bank", "/charges", 1))
	require.ErrorIs(t, err, context.Canceled)
	release <- true
	_, err = w.Do(t.Context(), "order", "charge", intent.POST("bank", "/charges", 1))
	require.NoError(t, err)

	err = w.Call(t.Context(), "order-1", "charge", anyPOST, func(ctx context.Context) error {
		first, leave := leaving()
		defer leave()
		first = valuesContext{first, ctx}
		_, _, _, err := post(first, w.Client(), srv.URL, "a=1")
		require.ErrorIs(t, err, context.Canceled)
		release <- true
		_, _, text, err := post(ctx, w.Client(), srv.URL, "a=1") // the SDK tries again
		require.Equal(t, `{"id":1}`, text)
		return err
	})
	require.NoError(t, err)
	require.EqualValues(t, 2, requests.Load())
}

// Without keys, a 409 means that the resource exists, not that the first request is
// still in flight.
func TestDoStatusConflict(t *testing.T) {
	exists := func(_ receipt.Request, a receipt.Response) (*receipt.Receipt, error) {
		if a.StatusCode == http.StatusConflict {
			return &receipt.Receipt{Reference: "1"}, nil
		}
		return nil, nil
	}
	for name, row := range map[string]struct {
		http receipt.HTTP
		says string
	}{
		"unclear":           {receipt.HTTP{}, "held: false, unclear_refusal"},
		"final":             {receipt.HTTP{FinalStatuses: []int{409}}, "refused"},
		"parsed_as_receipt": {receipt.HTTP{ParseResponse: exists}, "done"},
	} {
		runBubble(t, name, func(t *testing.T) {
			l := &throttlingService{throttled: 1000, respond: respondWith(409, "X", "", `{"message":"exists"}`)}
			w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "http://pay.test", Contract: receipt.Contract{HTTP: row.http}, Transport: l})
			says := "done"
			_, err := w.Do(t.Context(), "order-1", "charge", intent.POST("bank", "/charges", 1))
			if held, ok := errors.AsType[*intentlog.HeldError](err); ok {
				says = fmt.Sprintf("held: %t, %s", held.AutoResolves, string(held.Reason))
			} else if err != nil {
				require.ErrorIs(t, err, intentlog.ErrNoEffect)
				says = "refused"
			}
			require.Equal(t, row.says, says)
			a := callSDK(t.Context(), w, "charge-2", "http://pay.test/charges", "{}")
			if row.says != "held: false, unclear_refusal" {
				require.Equal(t, 409, a.status, "the SDK gets the service's response")
			}
		})
	}
}

// A token that is not a credential is an effect.
func TestDoTokenIsEffect(t *testing.T) {
	made := 0
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		made++
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(201)
		_, _ = w.Write([]byte(`{"token":"GIFT-1234","expires_at":"2027-01-01T00:00:00Z"}`))
	}))
	defer srv.Close()
	w, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"gifts": {Base: srv.URL}}})
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Do(t.Context(), "order", "gift", intent.POST("gifts", "/gift-cards", map[string]int{"amount": 50}))
	require.Equal(t, 1, made)
	require.NotErrorIs(t, err, intentlog.ErrNoEffect)
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestDoLongResponse(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limit, lasts time.Duration // of a stream; without a duration, bytes arrive at once and without end
		want         string
	}{
		"20_minutes":    {lasts: 20 * time.Minute},
		"default_limit": {lasts: 24 * time.Hour, want: "longer than 1h"},
		"MaxDuration":   {lasts: 20 * time.Minute, limit: time.Minute, want: "longer than 1m"},
		"gigabytes":     {want: "more than 268435456 bytes"},
	} {
		runBubble(t, name, func(t *testing.T) {
			begun := time.Now()
			respond := func(r *http.Request) (*http.Response, error) {
				resp := status(200, "Content-Type", "text/event-stream")
				resp.Body = io.NopCloser(readerFunc(func(p []byte) (int, error) {
					if c.lasts == 0 {
						return len(p), nil
					}
					time.Sleep(time.Second)
					if time.Since(begun) > c.lasts {
						return 0, io.EOF
					}
					return copy(p, "\n"), r.Context().Err()
				}))
				return resp, nil
			}
			w := open(t, memstore.New(nil), "w", intentlog.Target{Base: "https://bank.example", MaxDuration: c.limit, Transport: roundTrip(respond)})
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			if c.want == "" {
				require.NoError(t, err)
				return
			}
			require.True(t, isHeld(err), err)
			require.ErrorContains(t, err, c.want)
		})
	}
}

func compressed(open func(io.Writer) io.WriteCloser, text string) string {
	var b strings.Builder
	w := open(&b)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.String()
}

func gzipWriter(w io.Writer) io.WriteCloser { return gzip.NewWriter(w) }
func zlibWriter(w io.Writer) io.WriteCloser { return zlib.NewWriter(w) }

func rawDeflateWriter(w io.Writer) io.WriteCloser {
	raw, _ := flate.NewWriter(w, flate.DefaultCompression)
	return raw
}

// What a response proves, the same for Do and for Call, and again when they are repeated.
func TestResponses(t *testing.T) {
	type responses = []func() *http.Response
	const html, events = "text/html", "text/event-stream"
	var (
		created = reply(201, `{"id":"ch_1"}`)
		final   = receipt.HTTP{FinalStatuses: []int{400, 402}, FromService: isJSON}
		keys    = receipt.Contract{KeyTTL: time.Hour, HTTP: final}
		replays = receipt.Contract{KeyTTL: time.Hour, Replays: true, HTTP: final}
		byState = receipt.Contract{ParseObject: receipt.ByField("state", map[string]error{"paid": nil, "failed": receipt.ErrRejected})}
	)
	storesDeclines := replays
	storesDeclines.HTTP.Stored = func(resp receipt.Response) bool { return resp.StatusCode == 402 }
	keysAt := func(pattern string) receipt.Contract {
		return receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: []string{pattern}, KeyTTL: time.Hour}}}
	}
	grpc := func(body, code string) func() *http.Response {
		return func() *http.Response {
			resp := reply(200, body, "Content-Type", "application/grpc")()
			resp.Trailer = http.Header{"Grpc-Status": {code}}
			return resp
		}
	}
	const failed = `{"state":"failed"}`
	for name, row := range map[string]struct {
		contract  receipt.Contract
		responses responses
		want      string
		requests  int
	}{
		"503_with_retry_after":  {responses: responses{reply(503, "", "Retry-After", "1"), created}, want: "in doubt: transport", requests: 1},
		"403":                   {responses: responses{reply(403, ""), created}, want: "in doubt: forbidden", requests: 1},
		"408":                   {responses: responses{reply(408, ""), created}, want: "in doubt: transport", requests: 1},
		"429_not_listed":        {receipt.Contract{HTTP: receipt.HTTP{RetryStatuses: []int{}}}, responses{reply(429, ""), created}, "in doubt: throttled", 1},
		"token_in_response":     {responses: responses{reply(201, `{"token":"t","expires_at":"2030-01-01"}`)}, want: "confirmed", requests: 1},
		"document_not_promised": {responses: responses{reply(422, `{"contract":"intentlog-receipt/1","action_id":"order/charge","state":"rejected"}`)}, want: "in doubt: unclear_refusal", requests: 1},

		"grpc/ok":                   {responses: responses{grpc("result", "0")}, want: "confirmed", requests: 1},
		"grpc/exhausted_after_data": {responses: responses{grpc("result", "8"), grpc("result", "0")}, want: "in doubt: transport", requests: 1},
		"grpc/unauthenticated":      {responses: responses{grpc("", "16"), grpc("result", "0")}, want: "in doubt: forbidden", requests: 1},
		"grpc/code_is_no_status":    {receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{400}}}, responses{grpc("", "3")}, "in doubt: unclear_refusal", 1},
		"events/end_well":           {responses: responses{reply(200, "data: {\"error\":null}\n\ndata: [DONE]\n\n", "Content-Type", events)}, want: "confirmed", requests: 1},
		"events/end_in_error":       {responses: responses{reply(200, "data: 1\n\nevent: error\ndata: {}\n\n", "Content-Type", events)}, want: "in doubt: transport", requests: 1},
		"events/error_before_done":  {responses: responses{reply(200, "data: {\"error\":{}}\n\ndata: [DONE]\n\n", "Content-Type", events)}, want: "in doubt: transport", requests: 1},
		"events/compressed_error":   {responses: responses{reply(200, compressed(gzipWriter, "event: error\n\n"), "Content-Type", events, "Content-Encoding", "gzip")}, want: "in doubt: transport", requests: 1},
		"lines/end_in_error":        {responses: responses{reply(200, "{}\n{\"error\":\"full\"}\n", "Content-Type", "application/x-ndjson")}, want: "in doubt: transport", requests: 1},

		"gateway/200":              {receipt.Contract{HTTP: final}, responses{reply(200, "<html>", "Content-Type", html)}, "in doubt: unexpected_response", 1},
		"gateway/200_plain":        {receipt.Contract{HTTP: final}, responses{reply(200, "OK", "Content-Type", "text/plain")}, "in doubt: unexpected_response", 1},
		"gateway/400":              {receipt.Contract{HTTP: final}, responses{reply(400, "<html>", "Content-Type", html)}, "in doubt: unexpected_response", 1},
		"lost/then_declined":       {keys, responses{nil, reply(402, "{}")}, "in doubt: retry_rejected", 2},
		"503/then_declined":        {keys, responses{reply(503, ""), reply(402, "{}")}, "in doubt: retry_rejected", 2},
		"lost/decline_replayed":    {storesDeclines, responses{nil, reply(402, "{}")}, "rejected", 2},
		"lost/refusal_not_stored":  {storesDeclines, responses{nil, reply(400, "{}")}, "in doubt: retry_rejected", 2},
		"lost/endpoint_with_keys":  {keysAt("POST /payments"), responses{nil, created}, "confirmed", 2},
		"lost/endpoint_of_no_keys": {keysAt("POST /refunds"), responses{nil, created}, "in doubt: transport", 1},

		"object/paid":           {byState, responses{reply(201, `{"state":"paid"}`)}, "confirmed", 1},
		"object/failed":         {byState, responses{reply(201, failed)}, "rejected", 1},
		"object/new_state":      {byState, responses{reply(201, `{"state":"frozen"}`)}, "in doubt: unexpected_response", 1},
		"object/gzip":           {byState, responses{reply(201, compressed(gzipWriter, failed), "Content-Encoding", "GZIP")}, "rejected", 1},
		"object/deflate":        {byState, responses{reply(201, compressed(zlibWriter, failed), "Content-Encoding", "deflate")}, "rejected", 1},
		"object/raw_deflate":    {byState, responses{reply(201, compressed(rawDeflateWriter, failed), "Content-Encoding", "deflate")}, "rejected", 1},
		"object/twice_encoded":  {byState, responses{reply(201, compressed(gzipWriter, compressed(zlibWriter, failed)), "Content-Encoding", "deflate, gzip")}, "rejected", 1},
		"object/unknown_coding": {byState, responses{reply(201, "\x0b\x07\x80", "Content-Encoding", "br")}, "in doubt: unexpected_response", 1},
		"object/broken_gzip":    {byState, responses{reply(201, `{"state":"paid"}`, "Content-Encoding", "gzip")}, "in doubt: unexpected_response", 1},
	} {
		for _, by := range []string{"Do", "Call"} {
			runBubble(t, name+"/"+by, func(t *testing.T) {
				svc := answering(row.responses...)
				w := open(t, memstore.New(nil), "w", svc.target(row.contract))
				for range 2 {
					var err error
					if by == "Do" {
						_, err = w.Do(t.Context(), "order", "charge", pay(1))
					} else {
						err = w.Call(t.Context(), "order", "charge", anyPOST, func(ctx context.Context) error {
							_ = send(ctx, w, "POST /payments", "1") // the SDK's error would hide a wrong nil
							return nil
						})
					}
					require.Equal(t, row.want, outcomeOf(err), "%v", err)
					require.Equal(t, row.want, recorded(t, w))
					require.Len(t, svc.received(), row.requests)
				}
			})
		}
	}

	// A gateway's refusal is no replay. The next retry gets the real one.
	runBubble(t, "lost/then_gateway_400", func(t *testing.T) {
		svc := answering(nil, reply(400, "<html>", "Content-Type", html), created)
		w := open(t, memstore.New(nil), "w", svc.target(replays))
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, "in doubt: unexpected_response", outcomeOf(err))
		_, err = w.Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
	})
	// A gateway's 404 is no absence.
	runBubble(t, "lookup/gateway_404", func(t *testing.T) {
		svc := answering(nil, reply(404, "<html>", "Content-Type", html))
		w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{
			SettlesWithin: time.Second, HTTP: final,
			Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
				resp, err := r.Get(ctx, "/payments/"+r.Key)
				if resp.StatusCode == 404 {
					err = receipt.ErrAbsent
				}
				return nil, err
			},
		}))
		_, _ = w.Do(t.Context(), "order", "charge", pay(1))
		time.Sleep(time.Minute)
		_, err := w.Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, "in doubt: unexpected_response", outcomeOf(err))
		require.Equal(t, []string{"POST /payments", "GET /payments/order/charge", "GET /payments/order/charge"}, svc.lines())
	})
}

// Retry-After proves nothing, but delays the whole target, for up to an hour.
func TestRetryAfterDelaysTarget(t *testing.T) {
	t.Parallel()
	for after, wait := range map[string]time.Duration{"120": 2 * time.Minute, "Fri, 31 Dec 9999 23:59:59 GMT": time.Hour, "1e300": time.Hour} {
		runBubble(t, after, func(t *testing.T) {
			svc := answering(reply(503, "", "Retry-After", after), reply(201, ""))
			w := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{}))
			startRun(t, w)
			_, err := w.Do(t.Context(), "first", "charge", pay(1))
			require.Equal(t, "in doubt: transport", outcomeOf(err))
			_, err = w.Do(t.Context(), "order", "charge", pay(1))
			require.Equal(t, "unsent: throttled", outcomeOf(err))
			time.Sleep(wait + 5*time.Second)
			require.Equal(t, "confirmed", recorded(t, w))
			got := svc.received()
			require.Len(t, got, 2)
			require.GreaterOrEqual(t, got[1].at.Sub(got[0].at), wait)
		})
	}
}

// zeros is an endless body. It counts what was read.
type zeros struct{ read atomic.Int64 }

func (z *zeros) Read(p []byte) (int, error) {
	z.read.Add(int64(len(p)))
	clear(p)
	return len(p), nil
}

// A few MiB of gzip unpack to gigabytes. Only a client that reads them gets them all.
func TestDoEndlessResponse(t *testing.T) {
	for name, row := range map[string]struct {
		status   int
		contract receipt.Contract
		want     string
	}{
		"success":        {200, receipt.Contract{}, "confirmed"},
		"body_is_needed": {200, receipt.Contract{HTTP: receipt.HTTP{FromService: isJSON}}, "in doubt: unexpected_response"},
		"error":          {500, receipt.Contract{}, "in doubt: transport"},
	} {
		t.Run(name, func(t *testing.T) {
			body := &zeros{}
			w := open(t, memstore.New(nil), "w", answering(func() *http.Response {
				resp := reply(row.status, "")()
				resp.Body = io.NopCloser(body)
				return resp
			}).target(row.contract))
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			require.Equal(t, row.want, outcomeOf(err))
			require.Less(t, body.read.Load(), int64(17<<20))
		})
	}
}

func TestDoUnauthorized(t *testing.T) {
	t.Parallel()
	// accepting returns a service that takes one token, and counts the requests that it has
	// accepted.
	accepting := func(token string, accepted *atomic.Int32) *webService {
		return &webService{respond: func(r *http.Request, _ int) (*http.Response, error) {
			if r.Header.Get("Authorization") != "Bearer "+token {
				return status(401), nil
			}
			accepted.Add(1)
			return status(201), nil
		}}
	}
	runBubble(t, "once", func(t *testing.T) {
		var accepted, tokens atomic.Int32
		svc := accepting("2", &accepted)
		target := svc.target(receipt.Contract{})
		target.Auth = func(r *http.Request) error { return intentlog.Bearer(fmt.Sprint(tokens.Add(1)))(r) }
		begun := time.Now()
		_, err := open(t, memstore.New(nil), "w", target).Do(t.Context(), "order", "charge", pay(1))
		require.NoError(t, err)
		require.Zero(t, time.Since(begun))
	})
	runBubble(t, "four_workers", func(t *testing.T) {
		var accepted atomic.Int32
		var key atomic.Value
		target := accepting("new", &accepted).target(receipt.Contract{})
		st := memstore.New(nil)
		target.Auth = func(r *http.Request) error {
			defer time.Sleep(200 * time.Millisecond) // the other mails find the target throttled meanwhile
			return intentlog.Bearer(key.Load().(string))(r)
		}
		var w *worker.Worker
		for n := range 4 {
			w = open(t, st.Reopen(), fmt.Sprint("w", n), target)
			startRun(t, w)
		}
		for round := range 8 {
			key.Store("old")
			for n := range 20 {
				require.NoError(t, w.Enqueue(t.Context(), fmt.Sprint("mail-", round, "-", n), "send", pay(n)))
			}
			time.Sleep(5*time.Minute + time.Duration(round)*4*time.Second)
			key.Store("new")
			time.Sleep(time.Minute)
			require.EqualValues(t, 20, accepted.Swap(0))
		}
	})
	for _, mails := range []int{1, 20} {
		runBubble(t, fmt.Sprint("for_an_hour/", mails), func(t *testing.T) {
			var accepted, alerts atomic.Int32
			var key atomic.Value
			key.Store("old")
			svc := accepting("new", &accepted)
			target := svc.target(receipt.Contract{})
			target.Auth = func(r *http.Request) error { return intentlog.Bearer(key.Load().(string))(r) }
			w := open(t, memstore.New(nil), "w", target, func(o *worker.Options) {
				o.OnHold = func(_ context.Context, holds []intentlog.Hold) { alerts.Add(int32(len(holds))) }
			})
			startRun(t, w)
			for n := range mails {
				_, err := w.Do(t.Context(), fmt.Sprint("mail-", n), "send", pay(n))
				require.Equal(t, "unsent: auth", outcomeOf(err))
			}
			time.Sleep(50 * time.Second)
			require.Zero(t, alerts.Load(), "it may pass")
			time.Sleep(time.Hour)
			require.EqualValues(t, mails, alerts.Load())
			require.Less(t, len(svc.received()), 150, "one request probes for all, twice a minute")
			key.Store("new")
			time.Sleep(time.Minute)
			require.EqualValues(t, mails, accepted.Load())
			require.Empty(t, mustHolds(t, w))
		})
	}
}

// A service that keeps asking for a retry gets MaxSends requests from one call.
func TestDoAlwaysUnprocessed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := &fakeService{}
		svc.throttleAll()
		_, err := open(t, memstore.New(nil), "w", svc.target(receipt.Contract{})).Do(t.Context(), "order", "charge", pay(1))
		require.Equal(t, "unsent: throttled", outcomeOf(err))
		require.Equal(t, 3, svc.sent())
	})
}

// A failing lookup delays AtMostOnce, but not AtLeastOnce.
func TestInDoubtWithLookup(t *testing.T) {
	for name, row := range map[string]struct {
		inDoubt intentlog.InDoubt
		lookup  error
		want    string
		sends   int
	}{
		"at_least_once/absent":    {intentlog.AtLeastOnce, receipt.ErrAbsent, "confirmed", 2},
		"at_least_once/no_lookup": {intentlog.AtLeastOnce, receipt.ReasonNoLookup, "confirmed", 2},
		"at_least_once/failing":   {intentlog.AtLeastOnce, errReset, "in doubt: transport", 1},
		"at_most_once/failing":    {intentlog.AtMostOnce, errReset, "in doubt: transport", 1},
		"at_most_once/absent":     {intentlog.AtMostOnce, receipt.ErrAbsent, "abandoned", 1},
	} {
		runBubble(t, name, func(t *testing.T) {
			svc := (&fakeService{}).next(loseRequest)
			target := svc.target(receipt.Contract{Lookup: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, row.lookup }})
			target.InDoubt = row.inDoubt
			w := open(t, memstore.New(nil), "w", target)
			startRun(t, w)
			_, _ = w.Do(t.Context(), "order", "charge", pay(1))
			time.Sleep(time.Minute)
			require.Equal(t, row.want, recorded(t, w))
			require.Equal(t, row.sends, svc.sent())
		})
	}
}

// Wrong credentials would have the setting give up on every action.
func TestInDoubtAfterForbidden(t *testing.T) {
	t.Parallel()
	for name, lookup := range map[string]receipt.Lookup{
		"no_lookup": nil,
		"absent":    func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent },
	} {
		runBubble(t, name, func(t *testing.T) {
			target := answering(reply(403, "")).target(receipt.Contract{Lookup: lookup})
			target.InDoubt = intentlog.AtMostOnce
			w := open(t, memstore.New(nil), "w", target)
			startRun(t, w)
			require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
			time.Sleep(3 * time.Hour)
			require.Equal(t, "in doubt: forbidden", recorded(t, w))
			require.False(t, mustHolds(t, w)[0].AutoResolves)
		})
	}
}

// Whether a request may have arrived is the same wherever it shows.
func TestMayHaveArrived(t *testing.T) {
	for name, row := range map[string]struct {
		faults []fault
		want   bool
	}{
		"response_lost":       {[]fault{loseResponse}, true},
		"throttled":           {[]fault{throttle, throttle, throttle}, false},
		"throttled_then_lost": {[]fault{throttle, loseResponse}, true},
	} {
		runBubble(t, name, func(t *testing.T) {
			st := memstore.New(nil)
			w := open(t, st, "w", (&fakeService{}).next(row.faults...).target(receipt.Contract{}))
			_, err := w.Do(t.Context(), "order", "charge", pay(1))
			var held *intentlog.HeldError
			require.ErrorAs(t, err, &held)
			actions, err := w.Actions(t.Context(), "order")
			require.NoError(t, err)
			decided, err := recovery.Recover(t.Context(), st, nil, nil)
			require.NoError(t, err)
			for _, r := range []receipt.Request{held.Request, mustHolds(t, w)[0].Request, actions[0].Request, decided[0].Request} {
				require.Equal(t, row.want, r.MayHaveArrived)
			}
			require.Equal(t, row.want, errors.Is(w.Cancel(t.Context(), "order", "charge", intentlog.Cancellation{}), intentlog.ErrTooLate))
		})
	}
}

// A transport may wait for a connection, or for a token of its own.
func TestExpiresInTransport(t *testing.T) {
	for _, slow := range []string{"dial", "token"} {
		for _, http2 := range []bool{false, true} {
			t.Run(fmt.Sprint(slow, "/http2=", http2), func(t *testing.T) {
				t.Parallel()
				var requests atomic.Int32
				server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
				server.EnableHTTP2 = http2
				server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
				server.StartTLS()
				defer server.Close()
				var in intent.Intent
				wait := func(step string) {
					if step == slow {
						time.Sleep(time.Until(in.Expires) + 10*time.Millisecond)
					}
				}
				transport := server.Client().Transport.(*http.Transport)
				transport.DialContext = func(_ context.Context, network, address string) (net.Conn, error) {
					wait("dial")
					return net.Dial(network, address)
				}
				w := open(t, memstore.New(nil), "w", intentlog.Target{Base: server.URL, Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
					wait("token")
					return transport.RoundTrip(r)
				})})
				if slow == "token" { // the request will find an idle connection
					_, err := w.Do(t.Context(), "earlier", "charge", pay(1))
					require.NoError(t, err)
					requests.Store(0)
				}
				in = expiring(200 * time.Millisecond)
				_, err := w.Do(t.Context(), "order", "charge", in)
				require.Equal(t, "expired", outcomeOf(err))
				server.Close() // waits for requests
				require.Zero(t, requests.Load())
			})
		}
	}
}

func TestInDoubtAfterForbiddenBeyondKeyTTL(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := answering(reply(403, "")).target(receipt.Contract{KeyTTL: 5 * time.Minute})
		target.InDoubt = intentlog.AtMostOnce
		w := open(t, memstore.New(nil), "w", target)
		startRun(t, w)
		require.NoError(t, w.Enqueue(t.Context(), "order", "charge", pay(1)))
		time.Sleep(time.Hour)
		require.Equal(t, "in doubt: forbidden", recorded(t, w))
	})
}

// A redirect or a link repeats the query, with the credential that Auth has put there.
func TestResponseHeaderRepeatsSecret(t *testing.T) {
	for _, code := range []int{201, 308} {
		st := memstore.New(nil)
		target := answering(reply(code, "", "Location", "https://new.example/1?v=2&api_key=hunter2")).target(receipt.Contract{})
		_, _ = open(t, st, "w", target).Do(t.Context(), "order", "charge", pay(1))
		require.Contains(t, logText(t, st), "https://new.example/1?v=2&api_key=xxxxx")
		require.NotContains(t, logText(t, st), "hunter2")
	}
}

// A broker refuses an order with 403 for lack of funds, and the funds arrive six hours later.
func TestForbiddenIsRetriedUnlessRejected(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	rejecting := keysForDay
	rejecting.HTTP.ParseResponse = func(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
		if resp.StatusCode == http.StatusForbidden {
			return nil, receipt.ErrRejected
		}
		return nil, nil
	}

	for want, contract := range map[string]receipt.Contract{"confirmed": keysForDay, "rejected": rejecting, "in doubt: forbidden": {}} {
		runBubble(t, want, func(t *testing.T) {
			funded := time.Now().Add(6 * time.Hour)
			svc := &webService{respond: func(*http.Request, int) (*http.Response, error) {
				if time.Now().Before(funded) {
					return status(http.StatusForbidden), nil
				}
				return status(http.StatusOK), nil
			}}
			w := open(t, memstore.New(nil), "w", svc.target(contract))
			startRun(t, w)

			_, _ = w.Do(t.Context(), "order", "charge", pay(1))
			time.Sleep(20 * time.Hour)
			require.Equal(t, want, recorded(t, w))
		})
	}
}
