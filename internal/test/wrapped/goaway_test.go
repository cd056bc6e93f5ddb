package wrapped_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
)

// This file tests which failures of a connection prove that a request wasn't processed.

// retiring is an HTTP/2 server whose first connections end with a GOAWAY.
type retiring struct {
	goAways int32
	code    http2.ErrCode
	covers  bool // The GOAWAY includes the request, which is processed.

	requests, effects atomic.Int32
}

func (s *retiring) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go s.serve(server)
	return client, nil
}

// queue is a writer that doesn't wait for its reader. A pipe has no buffer, so two peers that write
// at once would block each other.
type queue chan []byte

func (q queue) Write(p []byte) (int, error) {
	q <- bytes.Clone(p)
	return len(p), nil
}

func (s *retiring) serve(conn net.Conn) {
	out := make(queue, 10)
	defer close(out)
	go func() {
		defer conn.Close()
		for frame := range out {
			_, _ = conn.Write(frame)
		}
	}()

	r := bufio.NewReader(conn)
	_, _ = r.Discard(len(http2.ClientPreface))
	framer := http2.NewFramer(out, r)
	_ = framer.WriteSettings()

	for f, err := framer.ReadFrame(); err == nil; f, err = framer.ReadFrame() {
		data, ok := f.(*http2.DataFrame)
		switch {
		case !ok || !data.StreamEnded():
		case s.requests.Add(1) > s.goAways:
			s.effects.Add(1)
			var block bytes.Buffer
			_ = hpack.NewEncoder(&block).WriteField(hpack.HeaderField{Name: ":status", Value: "204"})
			_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: data.StreamID, BlockFragment: block.Bytes(), EndHeaders: true, EndStream: true})
		case s.covers:
			s.effects.Add(1)
			_ = framer.WriteGoAway(data.StreamID, s.code, nil)
			time.AfterFunc(time.Second, func() { _ = conn.Close() })
		default:
			_ = framer.WriteGoAway(0, s.code, nil)
		}
	}
}

func TestGoAway(t *testing.T) {
	for name, row := range map[string]struct {
		server            *retiring
		want              string
		requests, effects int32
	}{
		"once":             {&retiring{goAways: 1}, "204", 2, 1},
		"six times":        {&retiring{goAways: 6}, "204", 7, 1},
		"seven times":      {&retiring{goAways: 7}, "error", 7, 0},
		"with an error":    {&retiring{goAways: 1, code: http2.ErrCodeEnhanceYourCalm}, "error", 1, 0},
		"after processing": {&retiring{goAways: 1, covers: true}, "error", 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := run(t, intentlog.Target{}, true, func(w *world) {
				transport := &http.Transport{Protocols: new(http.Protocols), DialContext: row.server.dial}
				transport.Protocols.SetUnencryptedHTTP2(true)
				defer transport.CloseIdleConnections()
				defer synctest.Wait() // A connection becomes idle only after its response has been returned.

				w.client.Transport = w.worker.Wrap(transport)
				w.deliver()
				if row.effects == 0 {
					w.requireHeld(receipt.ReasonAwaitingCall)
				}
			})
			require.Equal(t, []string{row.want}, w.seen)
			require.Equal(t, row.requests, row.server.requests.Load())
			require.Equal(t, row.effects, row.server.effects.Load())
			require.Len(t, w.events(), 3)
		})
	}
}

// actingOnHeaders is a transport that reports no trace events. Its service acts on the headers alone,
// as one may after Expect: 100-continue, and the connection then breaks.
type actingOnHeaders struct{ effects *int }

func (t actingOnHeaders) RoundTrip(req *http.Request) (*http.Response, error) {
	*t.effects++
	return nil, errors.Join(io.ErrUnexpectedEOF, req.Body.Close())
}

func TestUnreadBodyProvesNothing(t *testing.T) {
	effects := 0
	w := run(t, intentlog.Target{}, true, func(w *world) {
		w.client.Transport = w.worker.Wrap(actingOnHeaders{&effects})
		for range 3 {
			w.deliver("Expect", "100-continue")
		}
	})
	require.Equal(t, "error error error", strings.Join(w.seen, " "))
	require.Equal(t, 1, effects)
}
