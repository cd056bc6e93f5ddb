package wire

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"time"
)

// ErrResend reports that the transport tried to send the request a second time, and was stopped.
var ErrResend = errors.New("the transport was stopped from sending a second request (turn off its retries, or fetch tokens in Target.Auth or before Claim.Do)")

// ErrLate reports that the request expired before it could be written. See [Sending.BeginBy].
var ErrLate = errors.New("the request expired before it had a connection")

// A Sending watches one request from [Begin] to [Sending.End]. Call [Sending.Identify],
// [Sending.IdentifyByBody], [Sending.HideKeys], [Sending.BeginBy], [Sending.OnlyIf] and
// [Sending.ExpectNoDumps], if at all, before the transport gets the request.
//
// For each attempt to send a request, net/http calls these trace hooks, in this order:
//
//	GetConn               It needs a connection, and may now dial one.
//	GotConn               It has a connection. From here on, bytes may reach the server.
//	WroteHeaderField      Called for each header, before the bytes leave its buffer.
//	WroteHeaders          It has reported the last header.
//	WroteRequest          It has written the whole request, or has failed to.
//	GotFirstResponseByte  The server has begun to answer. This may overtake WroteRequest.
//
// A Sending records how far that sequence got, and draws two conclusions:
//
//   - If the request fails after GetConn but before GotConn, it was never sent. See
//     [Sending.Failed].
//   - If the sequence starts over after a header was written, the transport is about to resend the
//     request, and must be stopped. See [Sending.stopIfNotAllowed].
//
// There are two complications. A transport may first make a request of its own under the same
// context, usually for an access token, and the hooks report that one too: see
// [Sending.forgetOtherRequest]. And it may dump the request for a log, which calls the hooks
// without sending anything: see [isCalledByDump].
type Sending struct {
	req       *http.Request // a copy whose context carries the hooks
	cancel    context.CancelCauseFunc
	beginBy   time.Time    // zero if there is no limit
	isAllowed func() error // see [Sending.OnlyIf]
	noDumps   bool         // see [Sending.ExpectNoDumps]

	// mu guards the remaining fields, because the transport may call the hooks from any goroutine.
	mu       sync.Mutex
	identity identity
	isTraced bool // The transport has called a hook, so it supports httptrace.
	progress progress
	conn     connection

	isDumping bool // The hooks are reporting a dump, and must be ignored.
	guessed   int  // The number of earlier requests that seemed not to be ours, but may have been.

	guessLackedKey bool // If the last of those was ours, the transport had removed its key.

	stopped       bool  // stopIfNotAllowed has canceled the request, as a resend or as too late.
	unsentBecause error // Why it was too late, if no part of it can have reached the server.
}

// progress is how far the request has got, over all of the transport's attempts.
type progress struct {
	connected bool // It was given a connection, so bytes may have been sent.
	writes    int  // The number of times that the transport began to write it.
	responded bool // The server has begun to answer.
}

// connection is the connection of the transport's current attempt.
type connection struct {
	net.Conn
	written bool // The transport has begun to write the request to it.
	closed  bool // It was closed in order to stop the request.
}

// Begin prepares req to be sent once. Pass [Sending.Request] to the transport, and call
// [Sending.End] afterward. req is not modified, but its body is consumed. Begin returns an error if
// net/http would refuse the request, or if its context is already canceled.
//
// All methods are treated alike, because even a GET can be an action with an effect.
func Begin(req *http.Request) (*Sending, error) {
	if err := Check(req); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancelCause(req.Context())
	s := &Sending{cancel: cancel, identity: identityOf(req)}
	s.req = req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn:              s.onGetConn,
		GotConn:              s.onGotConn,
		WroteHeaderField:     s.onHeaderField,
		WroteHeaders:         s.onWroteHeaders,
		WroteRequest:         s.onWroteRequest,
		GotFirstResponseByte: s.onResponse,
	}))

	// The hooks are only the last line of defense. First make the request one that net/http doesn't
	// want to resend: to send a body again, it needs GetBody.
	s.req.GetBody = nil
	return s, nil
}

// HideKeys keeps net/http from wanting to resend a request that has no body. It decides that by the
// idempotency headers, but recognizes only their canonical spelling, so HideKeys puts their names
// in lowercase. (An empty non-nil body would work too, but it causes chunked encoding, which some
// services refuse.)
//
// A server treats both spellings the same. But a transport that calls Header.Get no longer finds
// the key, and may add one of its own.
func (s *Sending) HideKeys() {
	if s.req.Body != nil && s.req.Body != http.NoBody {
		return
	}

	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values := s.req.Header[name]; values != nil {
			s.req.Header = s.req.Header.Clone()
			delete(s.req.Header, name)
			s.req.Header[strings.ToLower(name)] = values
		}
	}
}

// BeginBy stops the request if it has no connection by t. Dialing, waiting in the transport's queue
// and fetching a token can each outlast an intent's expiry. The zero time sets no limit.
func (s *Sending) BeginBy(t time.Time) { s.beginBy = t }

// OnlyIf stops the request if isAllowed returns an error once the request has a connection, which
// can take just as long. The transport may call it from any goroutine. It may be nil.
func (s *Sending) OnlyIf(isAllowed func() error) { s.isAllowed = isAllowed }

// ExpectNoDumps declares that the transport never dumps a request. That saves two walks of the call
// stack.
func (s *Sending) ExpectNoDumps() { s.noDumps = true }

// Request returns the request to pass to the transport.
func (s *Sending) Request() *http.Request { return s.req }

// End cancels the request's context, which also aborts a response that is still being read.
func (s *Sending) End() { s.cancel(nil) }

// Times returns how many times the transport may have begun to write the request. An attempt
// doesn't count if its connection was closed before the first header.
func (s *Sending) Times() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.guessed + s.progress.writes
}

// Failed interprets the error of a transport that returned no response. It reports unsent only if
// the request is proven to have had no effect, and returns the error to show.
func (s *Sending) Failed(err error) (unsent bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetOtherRequest()

	switch {
	case s.unsentBecause != nil:
		return s.guessed == 0, s.unsentBecause
	case err == nil:
		err = errors.New("the transport returned neither a response nor an error")
	case s.stopped && !errors.Is(err, ErrResend):
		err = fmt.Errorf("%w: %w", ErrResend, err)
	}

	if s.guessed > 0 {
		return false, err
	}
	if !s.progress.connected {
		// Without a connection nothing was sent. But the absence of GotConn means that only if the
		// transport calls the hooks at all.
		return s.isTraced, err
	}

	// The request may have been sent even if no header was reported yet, because HTTP/2 can return
	// from a canceled request while another goroutine is still writing it. The only proof left is
	// the error of a connection that an HTTP/2 server has retired, which covers just one attempt.
	if s.progress.writes > 1 || s.stopped || s.progress.responded {
		return false, err
	}
	return isAboveGoAway(err) || (s.progress.writes == 0 && gotNoStream(err)), err
}

func (s *Sending) onGetConn(string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.noteAttempt()
	if !s.isDumping {
		s.stopIfNotAllowed(nil)
	}
}

func (s *Sending) onGotConn(info httptrace.GotConnInfo) {
	var refusal error
	if s.isAllowed != nil {
		refusal = s.isAllowed() // It may block, so mu isn't held.
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.noteAttempt()
	if !s.isDumping {
		s.progress.connected = true
		s.conn = connection{Conn: info.Conn}
		s.stopIfNotAllowed(refusal)
	}
}

// noteAttempt records that the transport is starting an attempt or a dump. The caller holds mu,
// which may be released briefly.
func (s *Sending) noteAttempt() {
	if !s.noDumps && isCalledByDump() {
		s.awaitWroteRequest() // Otherwise the last request's hook could pass for the dump's.
		s.isDumping = true
		return
	}

	s.forgetOtherRequest()
	s.isDumping = false
	s.isTraced = true
}

// stopIfNotAllowed cancels the attempt that is starting, if it would be a resend or is too late,
// or if there is a refusal.
//
// Canceling is enough for HTTP/2, which checks the context before it writes any header. HTTP/1 may
// start writing regardless, so [Sending.onHeaderField] also closes its connection.
func (s *Sending) stopIfNotAllowed(refusal error) {
	if !s.beginBy.IsZero() && !time.Now().Before(s.beginBy) {
		refusal = ErrLate
	}

	switch {
	case s.progress.writes > 0:
		s.stopped = true
		s.cancel(ErrResend)
	case refusal != nil:
		s.stopped = true
		s.unsentBecause = refusal
		s.cancel(refusal)
	}
}

// onHeaderField counts the request as written. net/http calls it before the bytes are sent, which
// errs on the safe side and leaves time to close the connection.
func (s *Sending) onHeaderField(name string, values []string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.isDumping {
		return
	}

	// Host is the first header of HTTP/1, so closing the connection now leaves the server without a
	// complete request. HTTP/2 has no such header, and its connection is shared with other
	// requests.
	isHTTP1 := name == "Host"
	if s.stopped && isHTTP1 && s.conn.Conn != nil {
		_ = s.conn.Close()
		s.conn.closed = true
	}

	// A transport that hedges may get connections for two attempts before it writes either, so the
	// first header of each counts too.
	isFirst := isHTTP1 || name == ":authority" || !s.conn.written
	if isFirst && !s.conn.closed {
		s.conn.written = true
		s.progress.writes++
	}
	if !s.conn.closed {
		// If the request was stopped, the transport has ignored that, and is sending it anyway.
		s.unsentBecause = nil
	}

	s.identity.noteHeader(name, values)
}

func (s *Sending) onWroteHeaders() {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.isDumping {
		s.identity.wrote.allHeaders = true
	}
}

func (s *Sending) onWroteRequest(info httptrace.WroteRequestInfo) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if info.Err == nil && !s.isDumping {
		s.identity.noteComplete()
	}
}

// onResponse is also called for an informational response such as 100 Continue. Even that shows
// that the server has started on the request.
func (s *Sending) onResponse() {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.isDumping {
		s.progress.responded = true
	}
}

// forgetOtherRequest resets the progress if the one request written so far wasn't ours. Otherwise a
// token request would make our own request look like a resend, or make it look sent when the
// transport failed before getting to it. The caller holds mu, which may be released briefly.
//
// For a request without a body there is no proof, and stopping it after every token request would
// make such transports useless. So if the earlier request was answered and doesn't look like ours,
// the transport may continue. That request still counts as one that may have taken effect.
func (s *Sending) forgetOtherRequest() {
	s.awaitWroteRequest()

	switch {
	case s.progress.writes != 1 || s.stopped:
		return
	case s.identity.isOtherRequest():
	case s.progress.responded && s.identity.seemsOtherRequest():
		s.guessed++
		s.guessLackedKey = s.identity.lacksKey()
	default:
		return
	}

	s.progress = progress{}
	s.conn.written = false
	s.identity.reset()
}

// awaitWroteRequest gives the WroteRequest hook a moment to run. net/http calls it on the goroutine
// that writes, so a fast response can overtake it, and a request can't be identified before it is
// complete. If the wait times out, the request counts as ours, which is the safe assumption.
func (s *Sending) awaitWroteRequest() {
	if !s.progress.responded {
		return
	}
	complete := s.identity.complete

	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-complete:
	case <-time.After(100 * time.Millisecond):
	}
}
