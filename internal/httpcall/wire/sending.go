package wire

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"
)

// ErrResend reports that the transport was stopped from writing the request a second time.
var ErrResend = errors.New("a second request on the wire was stopped")

// ErrLate reports that the transport was not ready for the request in time: see [Sending.BeginBy].
var ErrLate = errors.New("the request expired before it had a connection")

// Sending watches one request from [Begin] to [Sending.End]. The transport may call its
// hooks from any goroutine.
type Sending struct {
	guarded  *http.Request
	cancel   context.CancelCauseFunc
	identity identity
	beginBy  time.Time // zero if there is no limit

	mu        sync.Mutex
	traced    bool // the transport reported GetConn, so it supports httptrace
	got       bool // a connection was handed to the request: bytes may have been written
	begun     bool // the current connection saw the first header field
	times     int  // connections that saw a first header field
	responded bool // the peer began to respond
	stopped   bool // a second request on the wire was stopped, or a late one
	late      bool // it was stopped for being late, and nothing of it was written

	conn   net.Conn // the current connection
	closed bool     // it was closed to stop the request
}

// Begin prepares req to be sent once. Pass [Sending.Request] to the transport, and call
// [Sending.End] afterwards. req is not modified, but its body is consumed. Begin
// returns an error if net/http would refuse the request, or if its context has ended.
//
// Begin removes GetBody, so that the transport can't rewind the body. Without a body,
// it writes Idempotency-Key and X-Idempotency-Key in lower case, because http.Transport
// retries a POST only if it finds the canonical name. (An empty non-nil body would work
// too, but causes chunked encoding, which some services refuse.) If the transport still
// asks for a connection after it began to write, the context is canceled. HTTP/2 checks
// it before writing a header. HTTP/1 doesn't, so its connection is closed as well.
//
// That applies to all methods: a GET that is an action has an effect.
//
// A transport may make requests of its own first, such as one for a token. They do not
// count: see [identity].
func Begin(req *http.Request) (*Sending, error) {
	if err := Check(req); err != nil {
		return nil, err
	}
	s := &Sending{identity: identityOf(req)}
	ctx, cancel := context.WithCancelCause(req.Context())
	s.cancel = cancel
	s.guarded = req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn:          func(string) { s.connection(false, nil) },
		GotConn:          func(i httptrace.GotConnInfo) { s.connection(true, i.Conn) },
		WroteHeaderField: func(name string, values []string) { s.wrote(name, values) },
		WroteRequest:     s.ended,
		// This includes informational responses: a peer that responds has processed something.
		GotFirstResponseByte: func() { s.mu.Lock(); s.responded = true; s.mu.Unlock() },
	}))
	s.guarded.GetBody = nil
	if req.Body == nil || req.Body == http.NoBody {
		s.guarded.Header = hideKeys(req.Header)
	}
	return s, nil
}

// BeginBy stops the request if the transport asks for its connection, or gets it, after t. A
// transport may spend long on a dial, in a queue or on a token. The zero time sets no limit.
func (s *Sending) BeginBy(t time.Time) { s.beginBy = t }

// Request returns the request to pass to the transport.
func (s *Sending) Request() *http.Request { return s.guarded }

// End releases the context that the request carries, and ends a response that is still
// being read.
func (s *Sending) End() { s.cancel(nil) }

// Times counts how often the transport began to write the request.
func (s *Sending) Times() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.times
}

// Failed classifies the error of a transport that returned no response. unsent is true
// if the request can have no effect: it never got a connection, it was stopped for being
// late, or an HTTP/2 peer guarantees that it did not process it.
func (s *Sending) Failed(err error) (unsent bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.skipForeign()
	switch {
	case s.late:
		return true, ErrLate
	case err == nil:
		err = errors.New("the transport returned neither response nor error")
	case s.stopped:
		err = fmt.Errorf("%w: %w", ErrResend, err)
	}
	if s.got {
		// Even when no header field was reported: HTTP/2 may return from a canceled
		// request while another goroutine still encodes it.
		isOnlyAttempt := s.times == 1 && !s.stopped
		return isOnlyAttempt && !s.responded && notProcessed(err), err
	}
	return s.traced, err
}

// connection records that the transport asked for a connection or got one, and stops it
// when it has written before, or is late.
func (s *Sending) connection(got bool, conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.skipForeign()
	s.traced = true
	if got {
		s.got, s.begun, s.conn, s.closed = true, false, conn, false
	}
	switch {
	case s.times > 0:
		s.stopped = true
		s.cancel(ErrResend)
	case !s.beginBy.IsZero() && !time.Now().Before(s.beginBy):
		s.stopped, s.late = true, true
		s.cancel(ErrLate)
	}
}

// ended records that a request was written to its end.
func (s *Sending) ended(i httptrace.WroteRequestInfo) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i.Err == nil {
		s.identity.written()
	}
}

// skipForeign resets the state if the transport wrote a request of its own.
func (s *Sending) skipForeign() {
	if over := s.identity.over; s.responded { // net/http may report the end of the request after the response
		s.mu.Unlock()
		select {
		case <-over:
		case <-time.After(100 * time.Millisecond):
		}
		s.mu.Lock()
	}
	if s.times == 1 && !s.stopped && s.identity.foreign(s.responded) {
		s.got, s.begun, s.times, s.responded = false, false, 0, false
		s.identity.begin()
	}
}

// wrote records that a header field was encoded. net/http reports that before it sends
// the bytes, which errs on the safe side.
func (s *Sending) wrote(name string, values []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.begun {
		s.begun = true
		s.times++
	}
	// Only HTTP/1 has this field, as its first. HTTP/2 shares its connection with other requests.
	if s.stopped && name == "Host" && s.conn != nil {
		_ = s.conn.Close() // the headers are incomplete, so the peer can't act on them
		s.closed = true
	}
	s.late = s.late && s.closed // otherwise the transport has ignored its context
	s.identity.field(name, values)
}

// hideKeys returns h with the two idempotency fields in lower case; h itself, if it has
// neither.
func hideKeys(h http.Header) http.Header {
	key, xkey := h["Idempotency-Key"], h["X-Idempotency-Key"]
	if key == nil && xkey == nil {
		return h
	}
	h = h.Clone()
	delete(h, "Idempotency-Key")
	delete(h, "X-Idempotency-Key")
	if key != nil {
		h["idempotency-key"] = key
	}
	if xkey != nil {
		h["x-idempotency-key"] = xkey
	}
	return h
}
