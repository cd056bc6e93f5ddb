package wire_test

import (
	"bufio"
	"context"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
)

// pipe2 is an HTTP/2 connection for a synctest bubble. Its server answers nothing by itself.
type pipe2 struct {
	*http2.Framer
	transport *http.Transport
	server    net.Conn
	streams   atomic.Int32 // that the server has seen
}

func newPipe2(t *testing.T) *pipe2 {
	client, server := net.Pipe()
	t.Cleanup(func() { _ = server.Close() })
	p := &pipe2{Framer: http2.NewFramer(server, nil), server: server}
	p.transport = &http.Transport{
		Protocols:   new(http.Protocols),
		DialContext: func(context.Context, string, string) (net.Conn, error) { return client, nil },
	}
	p.transport.Protocols.SetUnencryptedHTTP2(true)

	go func() {
		r := bufio.NewReader(server)
		_, _ = r.Discard(len(http2.ClientPreface))
		fr := http2.NewFramer(server, r) // The test's goroutines use the other.
		_ = fr.WriteSettings()
		for f, err := fr.ReadFrame(); err == nil; f, err = fr.ReadFrame() {
			if f.Header().Type == http2.FrameHeaders {
				p.streams.Add(1)
			}
		}
	}()
	return p
}

// withTrace adds hooks that net/http calls before those of the request.
func withTrace(next http.RoundTripper, trace *httptrace.ClientTrace) roundTrip {
	return func(r *http.Request) (*http.Response, error) {
		return next.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	}
}

// A canceled request returns while the goroutine that writes it is just about to report its first
// header. So only the server can say that it won't be processed.
func TestRequestIsWrittenAfterItHasFailed(t *testing.T) {
	const quotes = "net/http: cannot rewind body after connection loss"
	for name, c := range map[string]struct {
		server  func(*pipe2)
		want    outcome
		err     string
		streams int32
	}{
		"silence":                 {func(*pipe2) {}, lost, "context canceled", 1},
		"GOAWAY below the stream": {func(p *pipe2) { _ = p.WriteGoAway(0, http2.ErrCodeNo, nil) }, unsent, "graceful shutdown", 1},
		"GOAWAY with an error":    {func(p *pipe2) { _ = p.WriteGoAway(0, http2.ErrCodeInternal, nil) }, unsent, "INTERNAL_ERROR", 1},
		"GOAWAY at the stream":    {func(p *pipe2) { _ = p.WriteGoAway(1, http2.ErrCodeNo, nil) }, lost, "context canceled", 1},
		"REFUSED_STREAM":          {func(p *pipe2) { _ = p.WriteRSTStream(1, http2.ErrCodeRefusedStream) }, lost, "REFUSED_STREAM", 1},
		"GOAWAY above the stream, then closed": {func(p *pipe2) {
			_ = p.WriteGoAway(math.MaxInt32, http2.ErrCodeNo, []byte(quotes))
			_ = p.server.Close()
		}, lost, quotes, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				p := newPipe2(t)
				failed := make(chan struct{})
				stalling := withTrace(p.transport, &httptrace.ClientTrace{
					GotConn:          func(httptrace.GotConnInfo) { time.Sleep(time.Second) }, // for the settings
					WroteHeaderField: func(string, []string) { <-failed },
				})
				time.AfterFunc(2*time.Second, func() { c.server(p) })
				time.AfterFunc(3*time.Second, w.cancel)

				res, err := send(stalling, w.post("http://pay.invalid"))
				close(failed)
				synctest.Wait()
				require.ErrorContains(t, err, c.err)
				require.Zero(t, res.times)
				require.Equal(t, c.want, res.outcome)
				require.Equal(t, c.streams, p.streams.Load())
			})
		})
	}
}

// A transport hedges, and both copies have a connection before either is written. The server
// processes the first, and its GOAWAY turns away only the second.
func TestGoAwayCoversOneAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipe2(t)
		hedging := roundTrip(func(r *http.Request) (*http.Response, error) {
			hedge := r.Clone(r.Context())
			hedge.Body = io.NopCloser(strings.NewReader(payload))
			go func() { _, _ = p.transport.RoundTrip(r) }()
			time.Sleep(time.Second)
			return p.transport.RoundTrip(hedge)
		})
		w := newWorld(t)
		w.ctx = httptrace.WithClientTrace(w.ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { time.Sleep(2 * time.Second) }})
		time.AfterFunc(4*time.Second, func() { _ = p.WriteGoAway(1, http2.ErrCodeNo, nil) })

		res, err := send(hedging, w.post("http://pay.invalid"))
		require.ErrorContains(t, err, "graceful shutdown")
		require.EqualValues(t, 2, p.streams.Load())
		require.Equal(t, lost, res.outcome)
	})
}

// A protocol that was registered with the transport sends the request, and then leaves it to
// net/http, whose error is the same as for a request that got no stream.
func TestCannotRewindAfterRequestWasWritten(t *testing.T) {
	w := newWorld(t)
	tr := w.transport()
	first := w.transport()
	tr.RegisterProtocol("http", roundTrip(func(r *http.Request) (*http.Response, error) {
		_, _ = first.RoundTrip(r)
		return nil, http.ErrSkipAltProtocol
	}))

	res, err := send(tr, w.post("http://"+w.serve(nil, (*peer).request)))
	w.drain()
	require.ErrorContains(t, err, "cannot rewind body")
	require.EqualValues(t, 1, w.processed.Load())
	require.Equal(t, lost, res.outcome)
}
