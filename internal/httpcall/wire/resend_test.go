package wire_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"

	"github.com/intentlog/intentlog/internal/httpcall/wire"
)

// TestResend runs each fault twice: with a plain http.Transport, which sends the
// request twice over HTTP/1, and with [Begin].
func TestResend(t *testing.T) {
	dies := func(whole bool) func(w *world) string {
		return func(w *world) string {
			return "http://" + w.serve(nil, func(p *peer) {
				if p.n == 0 {
					p.warm()
				}
				if whole {
					p.request()
				} else {
					p.head()
				}
				if p.n > 0 { // only a second attempt comes here
					p.write("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
				}
			})
		}
	}
	protocolError := func(w *world) string {
		return "https://" + w.serve(tlsConfig("h2"), over2(func(p *peer2) {
			p.headers(p.whole(), true, ":status", "200") // the warm exchange
			p.rst(p.whole(), http2.ErrCodeProtocol)
			p.headers(p.whole(), true, ":status", "200")
		}))
	}
	body := func(w *world, base string) *http.Request { return w.post(base) }
	empty := func(field string) func(*world, string) *http.Request {
		return func(w *world, base string) *http.Request { return w.postEmpty(base, field) }
	}
	for _, row := range []struct {
		name    string
		server  func(*world) string
		request func(*world, string) *http.Request
	}{
		{"http1/body and Idempotency-Key", dies(true), body},
		{"http1/no body, Idempotency-Key", dies(false), empty("Idempotency-Key")},
		{"http1/no body, X-Idempotency-Key", dies(false), empty("X-Idempotency-Key")},
		{"http2/body, PROTOCOL_ERROR", protocolError, body},
		{"http2/no body, PROTOCOL_ERROR", protocolError, empty("Idempotency-Key")},
	} {
		t.Run(row.name+"/net_http alone", func(t *testing.T) {
			w := newWorld(t)
			tr := w.transport()
			base := row.server(w)
			w.warm(tr, base)
			resp, err := tr.RoundTrip(row.request(w, base))
			if strings.HasPrefix(row.name, "http2") {
				require.ErrorContains(t, err, "PROTOCOL_ERROR", "net/http doesn't retry this")
				return
			}
			require.NoError(t, err)
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
			tr.CloseIdleConnections()
			w.drain()
			require.EqualValues(t, 2, w.seen.Load(), "if net/http no longer does this, the guard can go")
		})
		t.Run(row.name+"/watched, it is sent once", func(t *testing.T) {
			w := newWorld(t)
			tr := w.transport()
			base := row.server(w)
			w.warm(tr, base)
			res, err := send(tr, row.request(w, base))
			tr.CloseIdleConnections()
			w.drain()
			require.Error(t, err)
			require.Equal(t, lost, res.outcome)
			require.Equal(t, 1, res.times)
			require.EqualValues(t, 1, w.seen.Load())
		})
	}
}

// HTTP/1 sometimes begins to write a resend before it notices the cancellation.
func TestStoppedResendIsCountedOnlyIfItCanArrive(t *testing.T) {
	for firstHeader, want := range map[string]int{"Host": 1, ":authority": 2} {
		s, err := wire.Begin(newWorld(t).postEmpty("http://127.0.0.1:1", "Idempotency-Key"))
		require.NoError(t, err)
		trace := httptrace.ContextClientTrace(s.Request().Context())

		open := 0
		for range 2 {
			conn, _ := net.Pipe()
			trace.GetConn("127.0.0.1:1")
			trace.GotConn(httptrace.GotConnInfo{Conn: conn})
			trace.WroteHeaderField(firstHeader, []string{"127.0.0.1:1"})
			trace.WroteHeaderField("User-Agent", []string{"test"})
			if conn.SetDeadline(time.Time{}) == nil {
				open++
			}
		}
		s.End()
		require.Equal(t, want, open, firstHeader)
		require.Equal(t, want, s.Times(), firstHeader)
	}
}

func TestBegin(t *testing.T) {
	t.Run("leaves the caller's request as it was", func(t *testing.T) {
		w := newWorld(t)
		req := w.postEmpty("http://127.0.0.1:1", "Idempotency-Key")
		s, err := wire.Begin(req)
		require.NoError(t, err)
		defer s.End()
		s.HideKeys()
		require.Equal(t, "order-1729/charge", req.Header.Get("Idempotency-Key"))
		small := strings.ToLower("Idempotency-Key")
		require.Equal(t, []string{"order-1729/charge"}, s.Request().Header[small])
	})
	t.Run("a transport that reports nothing proves nothing", func(t *testing.T) {
		w := newWorld(t)
		res, err := send(silent{}, w.post("http://127.0.0.1:1"))
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		require.Equal(t, lost, res.outcome)
	})
	t.Run("a nil request is not sent", func(t *testing.T) {
		res, err := send(silent{}, nil)
		require.Error(t, err)
		require.Equal(t, unsent, res.outcome)
	})
}

type silent struct{}

func (silent) RoundTrip(*http.Request) (*http.Response, error) { return nil, io.ErrUnexpectedEOF }
