package httpcall_test

import (
	"context"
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

// send prepares and sends a request, as the engine does.
func send(ctx context.Context, s *httpcall.Service, r receipt.Request) *decide.Result {
	return sendAs(ctx, s, httpcall.Outgoing{Request: r})
}

func sendAs(ctx context.Context, s *httpcall.Service, out httpcall.Outgoing) *decide.Result {
	p, err := s.Prepare(ctx, out)
	if reason, failed := errors.AsType[receipt.Reason](err); failed {
		return decide.NotSent(reason, err)
	}
	result, _ := s.Send(ctx, p, out.Request)
	return result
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
	s.Base = "http://pay.test"
	s.Transport = &http.Transport{DialContext: l.dial}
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
		s := serve(t, httpcall.Service{Contract: receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{422}}}}, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(422)
			_, _ = io.WriteString(w, body)
		})
		a := send(t.Context(), s, savedRequest())
		require.Equal(t, decide.Rejected, a.Proof)
		require.Contains(t, a.Message(), words)
		require.Equal(t, body, string(a.Response.Body))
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
	require.Equal(t, decide.Confirmed, send(t.Context(), s, savedRequest()).Proof)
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
	a := send(t.Context(), service(t, httpcall.Service{Base: "http://" + l.Addr().String()}), savedRequest())
	require.Equal(t, decide.Unprocessed, a.Proof)
	require.Equal(t, receipt.ReasonUnreachable, a.Reason)

	s := service(t, httpcall.Service{Auth: func(*http.Request) error { return errors.New("no token") }})
	a = send(t.Context(), s, savedRequest())
	require.Equal(t, decide.Unprocessed, a.Proof)
	require.Equal(t, receipt.ReasonAuth, a.Reason)

	silent := func(r *http.Request) error { // a token service that hangs
		<-r.Context().Done()
		return r.Context().Err()
	}
	a = send(t.Context(), service(t, httpcall.Service{Timeout: 50 * time.Millisecond, Auth: silent}), savedRequest())
	require.Equal(t, decide.Unprocessed, a.Proof)
	require.Equal(t, receipt.ReasonAuth, a.Reason)

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.Equal(t, decide.Unprocessed, send(ended, service(t, httpcall.Service{}), savedRequest()).Proof)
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
			a := send(t.Context(), s, r)
			require.Equal(t, decide.Unknown, a.Proof, how)
			require.Equal(t, receipt.ReasonTransport, a.Reason, how)
			if strings.HasPrefix(how, "silent") {
				require.Contains(t, a.Message(), "no data from the service for 50ms; if it needs longer, raise Target.Timeout")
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
		a := send(t.Context(), s, savedRequest())
		require.Equal(t, decide.Confirmed, a.Proof, a.Message())
		_, err := s.Get(t.Context(), savedRequest(), nil, "/charges")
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
	a := send(t.Context(), s, savedRequest())
	require.Equal(t, decide.Confirmed, a.Proof)
	require.Empty(t, a.Receipt.Body)
	require.True(t, a.Receipt.BodyOmitted)
	require.Equal(t, http.Header{"Content-Type": {"text/plain; charset=utf-8"}, "X-Message-Id": {"m1"}}, a.Receipt.Header)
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
		a := send(t.Context(), s, savedRequest())
		kept := a.Response
		if a.Proof == decide.Confirmed {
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
	a := send(t.Context(), serve(t, httpcall.Service{}, respond("id=1")), savedRequest())
	require.Equal(t, decide.Confirmed, a.Proof, "headers suffice")

	judged := receipt.HTTP{ParseResponse: func(receipt.Request, receipt.Response) (*receipt.Receipt, error) {
		return &receipt.Receipt{Reference: "1"}, nil
	}}
	a = send(t.Context(), serve(t, httpcall.Service{Contract: receipt.Contract{HTTP: judged}}, respond(`{"ok":`)), savedRequest())
	require.Equal(t, decide.Unknown, a.Proof, "a parsed body may be truncated")
	a = send(t.Context(), serve(t, httpcall.Service{Contract: receipt.Contract{HTTP: judged}}, respond(`{"ok":true}`)), savedRequest())
	require.Equal(t, decide.Confirmed, a.Proof, "complete JSON")
	require.Equal(t, "1", a.Receipt.Reference)
	require.Equal(t, `{"ok":true}`, string(a.Receipt.Body))
}

func TestGet(t *testing.T) {
	s := serve(t, httpcall.Service{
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
	a, err := s.Get(t.Context(), r, []string{"Authorization", "body:token"}, "/charges?key=1")
	require.NoError(t, err)
	require.Equal(t, "/charges?key=1", string(a.Body))
	a, err = s.Get(t.Context(), r, []string{"Authorization", "body:token"}, "/none")
	require.ErrorIs(t, err, receipt.ReasonUnexpectedResponse)
	require.Equal(t, 404, a.StatusCode)
	_, err = s.Get(t.Context(), r, []string{"Authorization", "body:token"}, ".other.example/")
	require.Error(t, err)
	_, err = s.Get(t.Context(), r, []string{"X-Tenant-Key"}, "/none")
	require.ErrorIs(t, err, receipt.ReasonMissingCredentials, "another tenant's 404 is no absence")
}
