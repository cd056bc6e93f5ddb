package wire_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/httpcall/wire"
)

// login is a transport that asks for a token first, under the same context, and then sends
// the request a number of times.
type login struct {
	to    http.RoundTripper
	url   string
	times int
}

func (l login) RoundTrip(r *http.Request) (resp *http.Response, err error) {
	ask, err := http.NewRequestWithContext(r.Context(), http.MethodPost, l.url, strings.NewReader("null"))
	if err != nil {
		return nil, err
	}
	ask.Header.Set("Content-Type", "application/json")
	resp, err = l.to.RoundTrip(ask)
	if err != nil {
		return nil, err
	}
	for range l.times {
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		resp, err = l.to.RoundTrip(r.Clone(r.Context()))
		if err != nil {
			return nil, err
		}
	}
	return resp, nil
}

func TestSendingInnerRequests(t *testing.T) {
	for name, row := range map[string]struct {
		http2           bool
		key             bool
		body            string
		distinguishable bool // without it, the request cannot be told from the login
	}{
		"by_the_key":              {key: true, distinguishable: true},
		"by_the_body":             {body: "null", distinguishable: true},
		"by_the_path":             {http2: true, distinguishable: true},
		"by_the_key_over_HTTP/2":  {http2: true, key: true, distinguishable: true},
		"by_the_body_over_HTTP/2": {http2: true, body: "null", distinguishable: true},
		"by_nothing":              {},
	} {
		t.Run(name, func(t *testing.T) {
			effects := 0
			srv := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				if r.URL.Path == effectPath {
					effects++
				}
			}))
			srv.EnableHTTP2 = row.http2
			srv.StartTLS()
			defer srv.Close()
			do := func(times int) error {
				body := bytes.NewReader([]byte(row.body))
				req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, srv.URL+effectPath, body)
				require.NoError(t, err)
				req.Header.Set("Content-Type", "application/json")
				if row.key {
					req.Header.Set("Idempotency-Key", "order-1/charge")
				}
				s, err := wire.Begin(req)
				require.NoError(t, err)
				defer s.End()
				s.Identify("Idempotency-Key", body)
				resp, err := login{srv.Client().Transport, srv.URL + "/login", times}.RoundTrip(s.Request())
				if err == nil {
					return resp.Body.Close()
				}
				unsent, err := s.Failed(err)
				require.False(t, unsent)
				return err
			}
			if !row.distinguishable {
				require.ErrorIs(t, do(1), wire.ErrResend, "in doubt nothing may leave")
				require.Zero(t, effects)
				return
			}
			require.NoError(t, do(1))
			require.Equal(t, 1, effects)
			require.ErrorIs(t, do(2), wire.ErrResend)
			require.Equal(t, 2, effects, "the second of them was stopped")
		})
	}
}

// beginKeyed begins a request that has an idempotency key.
func beginKeyed(t *testing.T, srv *httptest.Server, text string) *wire.Sending {
	t.Helper()
	body := strings.NewReader(text)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, srv.URL+effectPath, body)
	require.NoError(t, err)
	req.Header.Set("Idempotency-Key", "order-1/charge")
	s, err := wire.Begin(req)
	require.NoError(t, err)
	s.Identify("Idempotency-Key", body)
	return s
}

// Only an unread body proves that the request that was written wasn't ours.
func TestSendingLoginFails(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		srv := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
		srv.EnableHTTP2 = http2
		srv.StartTLS()
		for _, body := range []string{"", payload} {
			s := beginKeyed(t, srv, body)
			resp, err := login{srv.Client().Transport, srv.URL + "/login", 0}.RoundTrip(s.Request())
			require.NoError(t, err)
			require.NoError(t, resp.Body.Close())
			unsent, _ := s.Failed(errors.New("the login was refused"))
			require.Equal(t, body != "", unsent)
			s.End()
		}
		srv.Close()
	}
}

// A request that the transport has changed is still ours, whether its response is lost or the
// transport turns it into an error.
func TestSendingRewritten(t *testing.T) {
	for name, rewrite := range map[string]func(*http.Request){
		"key_renamed": func(r *http.Request) { r.Header = http.Header{"X-Request-Id": {"order-1/charge"}} },
		"key_removed": func(r *http.Request) { r.Header = http.Header{} },
		"all_changed": func(r *http.Request) {
			r.Header = http.Header{}
			r.URL.RawQuery = "signed=1"
		},
	} {
		for variant := range 8 {
			http2 := variant&1 != 0
			isLost := variant&2 != 0
			body := payload[:variant&4]
			t.Run(fmt.Sprintf("%s/http2=%t/lost=%t/body=%s", name, http2, isLost, body), func(t *testing.T) {
				var effects atomic.Int32
				srv := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					_, _ = io.Copy(io.Discard, r.Body)
					effects.Add(1)
					if isLost {
						panic(http.ErrAbortHandler)
					}
				}))
				srv.EnableHTTP2 = http2
				srv.StartTLS()
				defer srv.Close()

				s := beginKeyed(t, srv, body)
				defer s.End()
				attempt := func() {
					r := s.Request().Clone(s.Request().Context())
					rewrite(r)
					if body != "" { // as a transport does that can retry
						_, _ = io.Copy(io.Discard, r.Body)
						r.Body = io.NopCloser(strings.NewReader(body))
					}
					if resp, err := srv.Client().Transport.RoundTrip(r); err == nil {
						_ = resp.Body.Close()
					}
				}

				attempt()
				unsent, _ := s.Failed(errors.New("it failed"))
				require.False(t, unsent)

				// A second attempt is stopped, unless the first looked just like a token request.
				// It then counts, so that its rejection can't pass for that of both.
				attempt()
				if name == "key_renamed" || body != "" || isLost {
					require.EqualValues(t, 1, effects.Load())
				}
				require.GreaterOrEqual(t, s.Times(), int(effects.Load()))
			})
		}
	}
}

// slowClose is a connection that is still open for a moment after net/http has seen a cancellation.
type slowClose struct{ net.Conn }

func (c slowClose) Close() error {
	<-time.After(5 * time.Millisecond)
	return c.Conn.Close()
}

func TestSendingRepeatedOnIdleConnection(t *testing.T) {
	var effects atomic.Int32
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == effectPath {
			effects.Add(1)
		}
	}))
	defer srv.Close()
	transport := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return slowClose{conn}, err
	}}
	defer transport.CloseIdleConnections()
	for n := range int32(20) { // net/http chooses at random between the connection and the cancellation
		s := beginKeyed(t, srv, "")
		_, err := login{transport, srv.URL + "/login", 2}.RoundTrip(s.Request())
		require.Equal(t, n+1, effects.Load())
		unsent, err := s.Failed(err)
		require.False(t, unsent)
		require.ErrorIs(t, err, wire.ErrResend)
		s.End()
	}
}
