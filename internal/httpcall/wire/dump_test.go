package wire_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// logging returns a transport that dumps each request before and after it is sent. It has trace
// hooks of its own, as a tracing library does, so that ours are called indirectly.
func logging(next http.RoundTripper, withBody bool) roundTrip {
	return func(r *http.Request) (*http.Response, error) {
		r = r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{GetConn: func(string) {}, GotConn: func(httptrace.GotConnInfo) {}}))
		_, _ = httputil.DumpRequestOut(r, withBody)
		defer httputil.DumpRequestOut(r, false)
		return next.RoundTrip(r)
	}
}

func TestSendingDumped(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		for _, withBody := range []bool{false, true} {
			var effects atomic.Int32
			long := strings.Repeat("x", 1<<20) // The second dump must not cut the response short.
			srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				effects.Add(1)
				_, _ = io.WriteString(w, long)
			}))
			srv.EnableHTTP2 = http2
			srv.StartTLS()
			w := newWorld(t)
			transport := logging(srv.Client().Transport, withBody)

			res, err := send(transport, w.post(srv.URL))
			require.NoError(t, err)
			require.Len(t, res.body, len(long))
			require.Equal(t, 1, res.times)

			twice := roundTrip(func(r *http.Request) (*http.Response, error) {
				if resp, err := transport(r); err == nil {
					_ = resp.Body.Close()
				}
				return transport(r)
			})
			res, _ = send(twice, w.postEmpty(srv.URL, "Idempotency-Key"))
			require.Equal(t, lost, res.outcome)

			srv.Close()
			require.EqualValues(t, 2, effects.Load(), "a dump doesn't hide a resend")
		}
	}
}

func TestSendingDumpProvesNothing(t *testing.T) {
	w := newWorld(t)
	res, _ := send(logging(w.transport(), true), w.post("http://127.0.0.1:1"))
	require.Equal(t, unsent, res.outcome)

	res, _ = send(logging(silent{}, false), w.post("http://127.0.0.1:1"))
	require.Equal(t, lost, res.outcome)

	// A canceled dump may ask for a connection and never get one.
	ctx, cancel := context.WithCancel(t.Context())
	canceled := roundTrip(func(r *http.Request) (*http.Response, error) {
		cancel()
		return logging(silent{}, false)(r)
	})
	res, _ = send(canceled, w.post("http://127.0.0.1:1").WithContext(ctx))
	require.Equal(t, lost, res.outcome)
}
