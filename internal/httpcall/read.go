package httpcall

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"time"

	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/httpcall/wire"
	"github.com/intentlog/intentlog/receipt"
)

const (
	// maxKept is the largest body that is kept in memory to be judged. If a body is longer, only
	// its last maxTail bytes are kept, which is enough to see how a stream ends.
	maxKept = 16 << 20
	maxTail = 256 << 10

	// maxUnread limits a stream that no SDK is reading, because a little gzip can expand to
	// gigabytes.
	maxUnread = 256 << 20

	// drainTime is how long to wait for a stream to close after its last event. If it closes by
	// itself, its connection can be reused.
	drainTime = 250 * time.Millisecond
)

// errEnough stops reading a body when nobody needs the rest.
var errEnough = errors.New("the rest of the body is not needed")

var errNoLastEvent = errors.New("the stream ended without its last event")

// A responseReader reads one response to its end, as fast as the service sends it.
//
// If an SDK is waiting, it normally gets the response after the outcome is recorded. A stream, or a
// body that is too long to keep in memory, is passed to it as it arrives.
type responseReader struct {
	resp     *http.Response // net/http puts the trailers here
	own      http.Response  // a private copy, since resp may be handed to the SDK
	isStream bool
	timer    *idleTimer

	client    *Client // may be nil
	lastEvent string  // the contract's HTTP.StreamEnd
	needsBody bool    // The outcome may depend on the body.

	body     []byte // only the tail, if size exceeds maxKept
	size     int64
	pipe     *pipe // set once the SDK has the response
	events   httpbody.EventScanner
	finished bool // lastEvent has arrived.
}

func newResponseReader(resp *http.Response, timer *idleTimer, needsBody bool) *responseReader {
	timer.reset()

	// Fake transports often leave these nil, and http.Client tolerates that.
	if resp.Header == nil {
		resp.Header = http.Header{}
	}
	if resp.Body == nil {
		resp.Body = http.NoBody
	}

	isStream := resp.StatusCode/100 == 2 && httpbody.IsStream(resp.Header.Get("Content-Type"))
	return &responseReader{resp: resp, own: *resp, isStream: isStream, timer: timer, needsBody: needsBody}
}

// readAll returns the response with its trailers and its decompressed body. If it also returns an
// error, the response is incomplete.
func (r *responseReader) readAll() (receipt.Response, error) {
	err := r.copyBody()
	// Only the contract doubts such a stream. A wrapped program judges its end for itself.
	isOnlyDoubted := r.client.IsWrapped() && (err == errNoLastEvent || errors.Is(err, wire.ErrNoEnd))
	if r.pipe != nil && err != nil && !isOnlyDoubted {
		r.pipe.fail(err)
	}

	got := receipt.Response{StatusCode: r.own.StatusCode, Header: r.own.Header.Clone(), Body: r.body}
	if err != nil || r.size > maxKept {
		got.BodyOmitted = true
		if !r.isStream { // The tail of a stream still shows whether it ended in an error.
			got.Body = nil
		}
	} else {
		got = decoded(got)
		got.Body = httpbody.WithoutBOM(got.Body)
		if r.client != nil && r.pipe == nil {
			r.resp.Body = io.NopCloser(bytes.NewReader(r.body))
			r.client.keep(r.resp)
		}
	}

	if err == nil {
		maps.Copy(got.Header, r.resp.Trailer)
	}
	return got, err
}

// copyBody reads the body. It returns nil if the body is complete, or if the rest doesn't matter.
func (r *responseReader) copyBody() error {
	if r.isStream {
		if err := r.openStream(); err != nil {
			_ = r.own.Body.Close()
			return r.timer.cause(err)
		}
	}

	err := r.timer.cause(wire.Copy(r, &r.own))
	endedWithConnection := errors.Is(err, wire.ErrNoEnd)
	switch {
	case r.finished, errors.Is(err, errEnough):
		return nil
	case r.awaitsLastEvent() && (err == nil || endedWithConnection):
		return errNoLastEvent
	case endedWithConnection && !r.mayBeTruncated():
		return nil
	}
	return err
}

// mayBeTruncated reports whether to distrust a body that was ended by closing the connection. A
// server that crashed looks the same, so if the outcome depends on the body, it must be complete
// JSON.
func (r *responseReader) mayBeTruncated() bool {
	isJudged := r.needsBody || httpbody.IsFramed(r.own.Header.Get("Content-Type"))
	return isJudged && !json.Valid(httpbody.WithoutBOM(r.body))
}

func (r *responseReader) awaitsLastEvent() bool {
	return r.isStream && r.lastEvent != "" && !httpbody.IsFramed(r.own.Header.Get("Content-Type"))
}

// openStream sets up decompression for a stream, and hands the stream to the SDK.
func (r *responseReader) openStream() error {
	if codings := httpbody.Codings(r.own.Header); len(codings) > 0 {
		plain, err := httpbody.Decode(r.own.Body, codings)
		if err != nil {
			return err
		}
		r.own.Body = struct {
			io.Reader
			io.Closer
		}{plain, r.own.Body}
		r.own.Header.Del("Content-Encoding")
		r.own.Header.Del("Content-Length")
		r.resp.ContentLength = -1
		r.resp.Uncompressed = true
	}

	// An RPC is handed over only when its first bytes arrive. A refused one has no body, so it can
	// still be retried, or be returned as an ordinary response after it is recorded.
	if !httpbody.IsFramed(r.own.Header.Get("Content-Type")) {
		r.handOver()
	}
	return nil
}

// handOver gives the response to the SDK, along with the part of the body that was read so far.
func (r *responseReader) handOver() {
	if r.client != nil && r.pipe == nil {
		r.pipe = r.client.stream(r.resp)
		r.pipe.write(r.body)
	}
}

// Write receives the next bytes of the body.
func (r *responseReader) Write(p []byte) (int, error) {
	if r.finished {
		return len(p), nil
	}

	r.size += int64(len(p))
	tooLong := r.size > maxKept
	if r.isStream || (tooLong && r.own.StatusCode/100 == 2) {
		r.handOver()
	}

	r.body = append(r.body, p...)
	if tooLong && len(r.body) > 2*maxTail {
		r.body = bytes.Clone(r.body[len(r.body)-maxTail:])
	}

	// Time spent waiting for a slow SDK must not count as the service being idle.
	r.timer.suspend()
	isRead := r.pipe != nil && r.pipe.write(p)
	r.timer.reset()

	switch {
	case r.awaitsLastEvent() && r.events.Find(p, r.lastEvent):
		r.finished = true
		r.timer.resetTo(drainTime)
	case isRead:
		// No size limit applies while the SDK is reading.
	case tooLong && !r.isStream:
		return 0, errEnough
	case r.size > maxUnread:
		return 0, fmt.Errorf("the stream has more than %d bytes", maxUnread)
	}
	return len(p), nil
}

// decoded decompresses the body of a response, or omits the body if that fails. An SDK still gets
// the compressed original, which is what it asked for.
func decoded(resp receipt.Response) receipt.Response {
	codings := httpbody.Codings(resp.Header)
	if len(codings) == 0 || len(resp.Body) == 0 {
		return resp
	}

	plain, err := httpbody.Decode(bytes.NewReader(resp.Body), codings)
	if err == nil {
		resp.Body, err = io.ReadAll(io.LimitReader(plain, maxKept+1))
	}
	if err != nil || len(resp.Body) > maxKept {
		resp.Body = nil
		resp.BodyOmitted = true
	}
	resp.Header.Del("Content-Encoding")
	return resp
}
