package httpcall

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"net/http"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/httpcall/wire"
	"github.com/intentlog/intentlog/receipt"
)

// read reads a response, passes it to the waiting client, and classifies it. The client
// gets a stream, or a body that is too long to record, as it arrives.
func (s *Service) read(r receipt.Request, resp *http.Response, live *Live, sending *wire.Sending, idle *idleTimeout) decide.Response {
	inner := *resp // the client may get resp, which also receives the trailers
	media := resp.Header.Get("Content-Type")
	good, rpc := resp.StatusCode >= 200 && resp.StatusCode < 300, isRPC(media)
	b := &responseBuffer{
		streaming: good && streams(media), judged: s.HTTP.ParseResponse != nil || rpc,
		limit: s.MaxResponse, idle: idle, left: func() { time.AfterFunc(drainTime, sending.End) },
	}
	if b.judged || !good {
		b.limit = maxRead
	}
	if b.streaming && s.HTTP.StreamEnd != "" && s.HTTP.StreamEnd != headersSuffice {
		b.end = &lastEvent{word: s.HTTP.StreamEnd}
	}
	if live != nil && good && (b.streaming || !b.judged) {
		b.open = func() *io.PipeWriter { return live.open(resp, sending.End) }
	}
	if b.streaming && !rpc { // a refused RPC has no body, so wait for the first byte
		b.handOver()
	}
	return s.conclude(r, resp, &inner, live, b, wire.Copy(b, &inner))
}

// conclude classifies a response after its body was read. err is the read error.
func (s *Service) conclude(r receipt.Request, resp, inner *http.Response, live *Live, b *responseBuffer, err error) decide.Response {
	err = b.idle.cause(err)
	switch {
	case b.end != nil && b.end.found:
		err = nil
	case b.end != nil && (err == nil || errors.Is(err, wire.ErrNoEnd)):
		err = errors.New("the stream ended without its last event")
	case errors.Is(err, wire.ErrNoEnd) && (!b.judged || json.Valid(b.buf.Bytes())):
		err = nil // the headers suffice, or the body is complete JSON
	}
	switch {
	case b.streaming && s.HTTP.StreamEnd == headersSuffice:
		err = nil
	case err == nil && b.judged && b.n > maxRead:
		err = fmt.Errorf("body of %d bytes is too long to parse", b.n)
	}
	b.close(err)
	if err != nil {
		return lost(receipt.ReasonTransport, fmt.Errorf("status %d: %w", inner.StatusCode, err))
	}
	if b.to == nil && b.n <= b.limit {
		live.keep(resp, b.buf.Bytes())
	}
	return s.judge(r, responseOf(inner, resp.Trailer, b))
}

// headersSuffice is the StreamEnd of a service whose effect exists when a stream begins.
const headersSuffice = "-"

// responseBuffer receives a response body. It keeps a short body or the digest of a
// long one, and forwards a stream to the client.
type responseBuffer struct {
	streaming bool // the response is a stream
	judged    bool // the outcome depends on the body
	limit     int64
	idle      *idleTimeout
	open      func() *io.PipeWriter // starts streaming to the client; nil if it waits for the whole body
	to        *io.PipeWriter        // the client's stream
	end       *lastEvent
	left      func() // called once, when the client needs no more data

	buf bytes.Buffer // the body, unless it is too long
	n   int64
	sum hash.Hash // of a response that is too long to keep
}

// maxUnread limits a response that no client is reading. A few bytes of gzip can unpack
// to gigabytes.
const maxUnread = 256 << 20

// Write ignores errors on the client's side, because they don't change the outcome.
func (b *responseBuffer) Write(p []byte) (int, error) {
	b.idle.reset()
	if b.streaming || b.n+int64(len(p)) > b.limit {
		b.handOver()
	}
	b.n += int64(len(p))
	switch {
	case b.n <= b.limit:
		b.buf.Write(p)
	case b.sum == nil:
		b.sum = sha256.New()
		b.sum.Write(b.buf.Bytes())
		b.buf = bytes.Buffer{}
		fallthrough
	default:
		b.sum.Write(p)
	}
	if b.to == nil && b.n > maxUnread {
		return 0, fmt.Errorf("the response has more than %d bytes", maxUnread)
	}
	b.pass(p)
	if b.end != nil && b.end.scan(p) {
		b.close(nil)
		b.leave() // the service may keep the connection open
	}
	return len(p), nil
}

// handOver starts streaming to the client, beginning with the buffered bytes.
func (b *responseBuffer) handOver() {
	if b.open == nil {
		return
	}
	b.to, b.open = b.open(), nil
	b.pass(b.buf.Bytes())
}

// maxClientIdle is how long a client may go without reading. A client that never closes the
// body would otherwise block its job forever.
const maxClientIdle = 10 * time.Minute

var errClientIdle = fmt.Errorf("the client has read nothing for %s", maxClientIdle)

func (b *responseBuffer) pass(p []byte) {
	if b.to == nil || b.left == nil || len(p) == 0 { // even an empty write blocks on a pipe
		return
	}
	b.idle.pause() // a slow client is not the service's fault
	gone := time.AfterFunc(maxClientIdle, func() { b.close(errClientIdle) })
	switch _, err := b.to.Write(p); {
	case err == errClosed:
		b.leave()
	case err != nil:
		b.to = nil // the caller has left: read the rest for the log
	}
	gone.Stop()
	b.idle.reset()
}

// leave signals that the client needs no more data.
func (b *responseBuffer) leave() {
	if b.left != nil {
		b.left()
		b.left = nil
	}
}

// close ends the client's side; a nil error is io.EOF.
func (b *responseBuffer) close(err error) {
	if b.to != nil {
		_ = b.to.CloseWithError(err)
	}
}

// digest returns the SHA-256 of a body that was too long to keep, or "".
func (b *responseBuffer) digest() string {
	if b.sum == nil {
		return ""
	}
	return hex.EncodeToString(b.sum.Sum(nil))
}

// responseOf returns the response with all its headers and trailers. It copies the
// headers before changing them, because the client shares them.
func responseOf(resp *http.Response, trailer http.Header, b *responseBuffer) receipt.Response {
	a := receipt.Response{Code: resp.StatusCode, Header: resp.Header, Body: b.buf.Bytes()}
	sum := b.digest()
	if len(trailer) > 0 || sum != "" {
		a.Header = a.Header.Clone()
		maps.Copy(a.Header, trailer)
	}
	if sum != "" {
		a.Header.Set("Content-Length", fmt.Sprint(b.n))
		a.Header.Set("Repr-Digest", detail.ReprDigest(sum))
		return a
	}
	return decoded(a)
}
