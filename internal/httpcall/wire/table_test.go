package wire_test

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/httpcall/wire"
)

// outcome is what one request proved.
type outcome string

const (
	unsent outcome = "unsent" // no effect can come of it
	lost   outcome = "lost"   // it may have arrived, and no complete response came back
	whole  outcome = "whole"  // a complete final response was received
)

type result struct {
	outcome outcome
	status  int
	body    []byte
	times   int // how often the transport began to write
}

// send sends the request as package httpcall does.
func send(rt http.RoundTripper, req *http.Request) (result, error) {
	s, err := wire.Begin(req)
	if err != nil {
		return result{outcome: unsent}, err
	}
	defer s.End()
	resp, err := rt.RoundTrip(s.Request())
	if err != nil || resp == nil {
		never, err := s.Failed(err)
		if never {
			return result{outcome: unsent, times: s.Times()}, err
		}
		return result{outcome: lost, times: s.Times()}, err
	}
	var body bytes.Buffer
	if err := wire.Copy(&body, resp); err != nil {
		return result{outcome: lost, times: s.Times()}, err
	}
	return result{whole, resp.StatusCode, body.Bytes(), s.Times()}, nil
}

// fault is one row: something that goes wrong between a client and a server over real
// sockets.
type fault struct {
	name string
	why  string
	want outcome
	// seen is how many complete request heads the server's ledger holds afterwards.
	seen int
	// promised is true if the server said with a GOAWAY that it didn't process the request.
	promised bool
	run      func(w *world) (http.RoundTripper, *http.Request)
}

func TestSendingFaults(t *testing.T) {
	rows := append(append(append(connectFaults(), http1Faults()...), http1Responses()...), http2Faults()...)
	require.GreaterOrEqual(t, len(rows), 40)
	names := map[string]bool{}
	for _, row := range rows {
		require.False(t, names[row.name], "two rows named %q", row.name)
		names[row.name] = true
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			rt, req := row.run(w)
			res, err := send(rt, req)
			rt.(*http.Transport).CloseIdleConnections()
			w.drain()
			t.Logf("%s, %d on the wire: %v", res.outcome, res.times, err)

			require.Equal(t, row.want, res.outcome, row.why)
			require.Equal(t, row.want == whole, err == nil, "an error for each outcome but a complete response")
			require.LessOrEqual(t, res.times, 1, "one request is written once")
			require.EqualValues(t, row.seen, w.seen.Load(), "heads in the server's ledger: %s", row.why)
			require.LessOrEqual(t, int(w.seen.Load()), res.times, "the server cannot see what was not begun")
			if res.outcome == unsent {
				// The ledger must agree: the server saw no complete headers, or refused each
				// stream.
				require.Zero(t, w.processed.Load(), "unsent and yet processed: %s", row.why)
				if !row.promised {
					require.Zero(t, w.bytes.Load(), "unsent and yet bytes arrived: %s", row.why)
				}
			}
		})
	}
}
