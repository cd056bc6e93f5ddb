package httpcall_test

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

const action = "order-1/charge"

// savedRequest is the recorded request of these tests.
func savedRequest() receipt.Request {
	in := intent.POST("pay", "/charges", []byte(`{"amount":1}`)).WithHeader("Content-Type", "application/json")
	in.Action = action
	return receipt.Request{Job: "order-1", Name: "charge", Key: action, Intent: in, Attempt: 3, Deadline: time.Unix(1e9, 0)}
}

// serve returns a service that responds with h.
func serve(t *testing.T, s httpcall.Service, h http.HandlerFunc) *httpcall.Service {
	t.Helper()
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)
	s.Base = srv.URL
	return service(t, s)
}

// bubble is like serve, for a synctest bubble. It connects by pipes, so that a busy
// machine can't cause a timeout.
func bubble(t *testing.T, s httpcall.Service, h http.HandlerFunc) *httpcall.Service {
	t.Helper()
	l := pipes{make(chan net.Conn), t.Context()}
	srv := &http.Server{Handler: h}
	go func() { _ = srv.Serve(l) }()
	t.Cleanup(func() { _ = srv.Close() })
	s.Base, s.Transport = "http://pay.test", &http.Transport{DialContext: l.dial}
	return service(t, s)
}

// pipes is a listener that ends with its context.
type pipes struct {
	conns chan net.Conn
	context.Context
}

func (l pipes) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	l.conns <- server
	return client, nil
}

func (l pipes) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.Done():
		return nil, net.ErrClosed
	}
}

func (pipes) Close() error   { return nil }
func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

func TestSendStatuses(t *testing.T) {
	final := receipt.HTTP{FinalStatuses: []int{402}}
	exists := receipt.HTTP{ParseResponse: func(_ receipt.Request, a receipt.Response) (*receipt.Receipt, error) {
		if a.Code == 409 {
			return &receipt.Receipt{Reference: "1"}, nil
		}
		return nil, nil
	}}
	for name, row := range map[string]struct {
		status int
		http   receipt.HTTP
		header string // Retry-After
		body   string
		result decide.Result
		reason receipt.Reason
		after  time.Duration
	}{
		"200": {status: 200, result: decide.Accepted},
		"201": {status: 201, result: decide.Accepted},
		"202 is accepted, and perhaps not done yet": {status: 202, result: decide.Accepted},
		"204":                                  {status: 204, result: decide.Accepted},
		"a redirect is not followed":           {status: 307, result: decide.Lost, reason: receipt.ReasonUnexpectedResponse},
		"400":                                  {status: 400, result: decide.Lost, reason: receipt.ReasonUnclearRefusal},
		"401":                                  {status: 401, result: decide.Lost, reason: receipt.ReasonAuth},
		"402":                                  {status: 402, result: decide.Lost, reason: receipt.ReasonUnclearRefusal},
		"402 where it is final":                {status: 402, http: final, result: decide.Refused, reason: receipt.ReasonUnclearRefusal},
		"403":                                  {status: 403, result: decide.Lost, reason: receipt.ReasonAuth},
		"404":                                  {status: 404, http: final, result: decide.Lost, reason: receipt.ReasonUnclearRefusal},
		"408":                                  {status: 408, result: decide.Lost, reason: receipt.ReasonTransport},
		"409":                                  {status: 409, result: decide.InFlight, reason: receipt.ReasonInFlight},
		"425":                                  {status: 425, result: decide.InFlight, reason: receipt.ReasonInFlight},
		"409 where it is final":                {status: 409, http: receipt.HTTP{FinalStatuses: []int{409}}, result: decide.Refused, reason: receipt.ReasonUnclearRefusal},
		"409 where it is the proof":            {status: 409, http: exists, result: decide.Accepted},
		"429":                                  {status: 429, header: "3", result: decide.Unprocessed, reason: receipt.ReasonThrottled, after: 3 * time.Second},
		"500":                                  {status: 500, result: decide.Lost, reason: receipt.ReasonTransport},
		"503":                                  {status: 503, result: decide.Lost, reason: receipt.ReasonTransport},
		"503 with Retry-After":                 {status: 503, header: "0", result: decide.Unprocessed, reason: receipt.ReasonThrottled},
		"a receipt document":                   {status: 409, body: `{"contract":"intentlog-receipt/1","action_id":"order-1/charge","state":"conflict"}`, result: decide.Conflict, reason: receipt.ReasonConflict},
		"a receipt document of another action": {status: 200, body: `{"contract":"intentlog-receipt/1","action_id":"order-2/charge","state":"committed"}`, result: decide.Lost, reason: receipt.ReasonUnexpectedResponse},
	} {
		t.Run(name, func(t *testing.T) {
			sends := 0
			s := serve(t, httpcall.Service{HTTP: row.http}, func(w http.ResponseWriter, _ *http.Request) {
				sends++
				w.Header().Set("Content-Type", "application/json")
				if row.header != "" {
					w.Header().Set("Retry-After", row.header)
				}
				w.WriteHeader(row.status)
				if row.status != 204 {
					_, _ = io.WriteString(w, row.body)
				}
			})
			a := decide.Send(t.Context(), s.Send, savedRequest())
			require.Equal(t, row.result, a.Result, a.Message())
			require.Equal(t, row.reason, a.Reason)
			require.Equal(t, row.after, a.After)
			require.Equal(t, 1, sends)
			if a.Result == decide.Accepted {
				require.Equal(t, row.status, a.Receipt.Code)
			} else {
				require.Equal(t, row.status, a.Reply.Code)
			}
		})
	}
}

func TestSendErrorMessages(t *testing.T) {
	for body, words := range map[string]string{
		`{"error":{"type":"card_error","message":"Your card was declined."}}`:                                               "Your card was declined.",
		`{"message":"Validation Failed","errors":[{"message":"x"}]}`:                                                        "Validation Failed",
		`{"errors":[{"message":"bad address"}]}`:                                                                            "bad address",
		`{"error":"invalid_grant","error_description":"expired"}`:                                                           "expired",
		`{"type":"about:blank","title":"Not enough","detail":"30 left"}`:                                                    "30 left",
		`<?xml version="1.0"?><Error><Code>X</Code><Message>no such bucket</Message></Error>`:                               "no such bucket",
		`<?xml version="1.0"?><ErrorResponse><Error><Code>X</Code><Message>no such queue</Message></Error></ErrorResponse>`: "no such queue",
		`{"Message":"Function not found","Type":"User"}`:                                                                    "Function not found",
		`{"ok":false,"error_code":422,"description":"chat not found"}`:                                                      "chat not found",
		"\ufeff" + `<?xml version="1.0" encoding="utf-8"?><Error><Message>no</Message></Error>`:                             "no", // as Azure has it
		`<ErrorResponse xmlns="http://sns"><Error><Message>no topic</Message></Error></ErrorResponse>`:                      "no topic",
		`<html>`: "status 422",
		`[1]`:    "status 422",
	} {
		s := serve(t, httpcall.Service{HTTP: receipt.HTTP{FinalStatuses: []int{422}}}, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(422)
			_, _ = io.WriteString(w, body)
		})
		a := s.Send(t.Context(), savedRequest())
		require.Equal(t, decide.Refused, a.Result)
		require.Contains(t, a.Message(), words)
		require.Equal(t, body, string(a.Reply.Body))
	}
}

func TestSendRequest(t *testing.T) {
	var got http.Header
	var body []byte
	s := serve(t, httpcall.Service{
		Auth: func(r *http.Request) error { r.Header.Set("Authorization", "Bearer x"); return nil },
	}, func(_ http.ResponseWriter, r *http.Request) {
		got = r.Header
		body, _ = io.ReadAll(r.Body)
	})
	require.Equal(t, decide.Accepted, s.Send(t.Context(), savedRequest()).Result)
	for name, value := range map[string]string{
		"Idempotency-Key": action, "Authorization": "Bearer x", "Content-Type": "application/json",
	} {
		require.Equal(t, value, got.Get(name), name)
	}
	require.Equal(t, `{"amount":1}`, string(body))
}

func TestSendUnsent(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, l.Close())
	a := service(t, httpcall.Service{Base: "http://" + l.Addr().String()}).Send(t.Context(), savedRequest())
	require.Equal(t, decide.Unsent, a.Result)
	require.Equal(t, receipt.ReasonUnreachable, a.Reason)

	s := service(t, httpcall.Service{Auth: func(*http.Request) error { return errors.New("no token") }})
	a = s.Send(t.Context(), savedRequest())
	require.Equal(t, decide.Unsent, a.Result)
	require.Equal(t, receipt.ReasonAuth, a.Reason)

	silent := func(r *http.Request) error { // a token service that hangs
		<-r.Context().Done()
		return r.Context().Err()
	}
	a = service(t, httpcall.Service{Timeout: 50 * time.Millisecond, Auth: silent}).Send(t.Context(), savedRequest())
	require.Equal(t, decide.Unsent, a.Result)
	require.Equal(t, receipt.ReasonAuth, a.Reason)

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.Equal(t, decide.Unsent, service(t, httpcall.Service{}).Send(ended, savedRequest()).Result)
}

func TestSendResponseLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := bubble(t, httpcall.Service{Timeout: 50 * time.Millisecond}, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			switch r.Header.Get("X-How") {
			case "cut":
				w.Header().Set("Content-Length", "100")
				_, _ = io.WriteString(w, "{")
				panic(http.ErrAbortHandler)
			case "stalls in the body":
				_, _ = io.WriteString(w, "{")
				_ = http.NewResponseController(w).Flush()
				<-r.Context().Done()
			case "silent":
				<-r.Context().Done()
			}
			panic(http.ErrAbortHandler)
		})
		for _, how := range []string{"closed", "cut", "silent", "stalls in the body"} {
			r := savedRequest()
			r.Intent = r.Intent.WithHeader("X-How", how)
			a := s.Send(t.Context(), r)
			require.Equal(t, decide.Lost, a.Result, how)
			require.Equal(t, receipt.ReasonTransport, a.Reason, how)
			if strings.HasPrefix(how, "silent") {
				require.Contains(t, a.Message(), "no data from the service for 50ms")
			}
		}
	})
}

// slow is a service that takes 20 s for its headers, and 20 s more for its body.
type slow struct{ context.Context }

func (slow) RoundTrip(r *http.Request) (*http.Response, error) {
	body := slow{r.Context()}
	if _, err := body.Read(nil); err != io.EOF {
		return nil, err
	}
	return &http.Response{StatusCode: 200, ProtoMajor: 2, Header: http.Header{}, Body: io.NopCloser(body), Request: r}, nil
}

func (s slow) Read([]byte) (int, error) {
	select {
	case <-time.After(20 * time.Second):
		return 0, io.EOF
	case <-s.Done():
		return 0, s.Err()
	}
}

func TestSendIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := service(t, httpcall.Service{Timeout: 30 * time.Second, Transport: slow{}})
		a := s.Send(t.Context(), savedRequest())
		require.Equal(t, decide.Accepted, a.Result, a.Message())
		_, err := s.Get(t.Context(), savedRequest(), "/charges")
		require.NoError(t, err)
	})
}

func TestSendLongResponse(t *testing.T) {
	long := strings.Repeat("x", 300<<10)
	s := serve(t, httpcall.Service{}, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Message-Id", "m1")
		w.Header().Set("Set-Cookie", "secret")
		w.Header().Set("X-Other", "1")
		_, _ = io.WriteString(w, long)
	})
	a := s.Send(t.Context(), savedRequest())
	sum := sha256.Sum256([]byte(long))
	require.Equal(t, decide.Accepted, a.Result)
	require.Empty(t, a.Receipt.Body)
	require.Equal(t, http.Header{
		"Content-Length": {"307200"}, "Content-Type": {"text/plain; charset=utf-8"}, "X-Message-Id": {"m1"},
		"Repr-Digest": {"sha-256=:" + base64.StdEncoding.EncodeToString(sum[:]) + ":"},
	}, a.Receipt.Header)
}

// AWS and Azure report some errors only in a header. A failed Lambda function returns
// 200 with such a header, and an Azure operation can fail after it was accepted.
func TestSendKeptHeaders(t *testing.T) {
	for name, status := range map[string]int{
		"X-Amzn-Errortype": 400, "X-Ms-Error-Code": 404, "X-Amz-Function-Error": 200, "Azure-Asyncoperation": 201, "Operation-Location": 202,
	} {
		s := serve(t, httpcall.Service{}, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(name, "x")
			w.WriteHeader(status)
		})
		a := s.Send(t.Context(), savedRequest())
		kept := a.Reply
		if a.Result == decide.Accepted {
			kept = a.Receipt.Response
		}
		require.Equal(t, "x", kept.Header.Get(name))
	}
}

func TestSendResponseWithoutLength(t *testing.T) {
	respond := func(body string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			c, _, _ := http.NewResponseController(w).Hijack()
			_, _ = io.WriteString(c, "HTTP/1.0 200 OK\r\n\r\n"+body)
			_ = c.Close()
		}
	}
	a := serve(t, httpcall.Service{}, respond("id=1")).Send(t.Context(), savedRequest())
	require.Equal(t, decide.Accepted, a.Result, "headers suffice")

	judged := receipt.HTTP{ParseResponse: func(receipt.Request, receipt.Response) (*receipt.Receipt, error) {
		return &receipt.Receipt{Reference: "1"}, nil
	}}
	a = serve(t, httpcall.Service{HTTP: judged}, respond(`{"ok":`)).Send(t.Context(), savedRequest())
	require.Equal(t, decide.Lost, a.Result, "a parsed body may be truncated")
	a = serve(t, httpcall.Service{HTTP: judged}, respond(`{"ok":true}`)).Send(t.Context(), savedRequest())
	require.Equal(t, decide.Accepted, a.Result, "complete JSON")
	require.Equal(t, "1", a.Receipt.Reference)
	require.Equal(t, `{"ok":true}`, string(a.Receipt.Body))
}

func TestGet(t *testing.T) {
	s := serve(t, httpcall.Service{
		HTTP: receipt.HTTP{SignificantHeaders: []string{"Stripe-Account"}},
		Auth: func(r *http.Request) error { r.Header.Set("Authorization", "Bearer x"); return nil },
	}, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer x" || r.Header.Get("Stripe-Account") != "acct_1" || r.Header.Get("Content-Type") != "" {
			w.WriteHeader(500)
		}
		if r.URL.Path == "/none" {
			w.WriteHeader(404)
		}
		_, _ = io.WriteString(w, r.URL.RequestURI())
	})
	r := savedRequest()
	r.Intent = r.Intent.WithHeader("Stripe-Account", "acct_1")
	ctx := s.LookupContext(t.Context(), r)
	a, err := r.Get(ctx, "/charges?key=1")
	require.NoError(t, err)
	require.Equal(t, "/charges?key=1", string(a.Body))
	a, err = r.Get(ctx, "/none")
	require.ErrorIs(t, err, receipt.ReasonUnexpectedResponse)
	require.Equal(t, 404, a.Code)
	_, err = r.Get(ctx, ".other.example/")
	require.Error(t, err)
}

func TestSendParseResponseFails(t *testing.T) {
	for name, fail := range map[string]func(context.Context){
		"never_returns": func(ctx context.Context) { <-ctx.Done() },
		"panics":        func(context.Context) { panic("bug") },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := bubble(t, httpcall.Service{HTTP: receipt.HTTP{ParseResponse: func(receipt.Request, receipt.Response) (*receipt.Receipt, error) {
				fail(t.Context())
				return nil, nil
			}}}, func(http.ResponseWriter, *http.Request) {})
			a := decide.Send(t.Context(), s.Send, savedRequest())
			require.Equal(t, decide.Lost, a.Result, name)
			require.Equal(t, receipt.ReasonUnexpectedResponse, a.Reason, name)
		})
	}
}
