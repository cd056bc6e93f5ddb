package httpcall

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
)

// Live is an SDK client that waits for the response to its request. It is nil during
// recovery.
type Live struct {
	action string
	req    *http.Request
	opened chan struct{} // closed when the client can start reading a stream
	done   chan struct{} // closed when the call has ended and err is set
	err    error

	mu       sync.Mutex     // the call runs concurrently with the client
	stream   *http.Response // the response that the client is reading; later ones are only recorded
	response *http.Response
	result   decide.Result // of the last request
	left     bool          // the client closed the stream before its end
	detach   func()        // ends the client's side of the stream
}

// NewLive returns a Live for the SDK's request of an action.
func NewLive(req *http.Request, action string) *Live {
	return &Live{action: action, req: req, opened: make(chan struct{}), done: make(chan struct{})}
}

// Context returns a context that carries l to [Service.Send].
func (l *Live) Context() context.Context { return context.WithValue(l.req.Context(), liveKey{}, l) }

// WaitStream waits until a stream opens or done is closed. It returns the streamed response,
// or nil if there is none. The body ends with the error passed to [Live.End], or with io.EOF.
// A complete refusal also ends with io.EOF.
func (l *Live) WaitStream(done <-chan struct{}) *http.Response {
	select {
	case <-l.opened:
	case <-done: // a stream without data can open and end before this goroutine runs
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stream
}

// End marks the call as ended. err is a failure that the response does not show, or nil.
func (l *Live) End(err error) {
	l.err = err
	close(l.done)
}

// Ended returns a channel that is closed when the call has ended.
func (l *Live) Ended() <-chan struct{} { return l.done }

// Response returns the service's complete response. It returns nil if the outcome came
// from the log or from a lookup instead.
func (l *Live) Response(exists bool) *http.Response {
	l.mu.Lock()
	defer l.mu.Unlock()
	if exists != (l.result == decide.Accepted) {
		return nil
	}
	return l.response
}

type liveKey struct{}

// liveOf returns the client that waits for the action, or nil. The worker may use the
// same context to resolve an earlier action of the job.
func liveOf(ctx context.Context, action string) *Live {
	if l, ok := ctx.Value(liveKey{}).(*Live); ok && l.action == action {
		return l
	}
	return nil
}

// Waits reports whether a client waits for the action's response. Such a client
// supplies its own credentials.
func Waits(ctx context.Context, action string) bool { return liveOf(ctx, action) != nil }

// Streamed reports whether the action's client has already received a streamed
// response. The client would not learn about the effect of a retry.
func Streamed(ctx context.Context, action string) bool {
	return liveIs(ctx, action, func(l *Live) bool { return l.stream != nil })
}

// StreamFailed reports whether the action's client received a stream that broke off or
// ended in a failure. Such a client may retry.
func StreamFailed(ctx context.Context, action string) bool {
	return liveIs(ctx, action, func(l *Live) bool { return l.stream != nil && l.result != decide.Accepted && !l.left })
}

// liveIs reports whether a client waits for the action and satisfies is.
func liveIs(ctx context.Context, action string, is func(*Live) bool) bool {
	l := liveOf(ctx, action)
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return is(l)
}

// setResult stores the result of a request, and returns a.
func (l *Live) setResult(a decide.Response) decide.Response {
	if l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.result = a.Result
	}
	return a
}

// keep stores a complete response for the client.
func (l *Live) keep(resp *http.Response, body []byte) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stream == nil {
		resp.Body, resp.Request = io.NopCloser(bytes.NewReader(body)), l.req
		l.response = resp
	}
}

// open starts streaming the response to the client, and returns the writer for its
// body. It returns nil if the client already has a response or has left. When the
// client closes the body, end cancels the request. If only the client's context ends,
// the rest is still read for the log.
func (l *Live) open(resp *http.Response, end func()) *io.PipeWriter {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stream != nil || l.req.Context().Err() != nil {
		return nil
	}
	r, w := io.Pipe()
	stop := context.AfterFunc(l.req.Context(), func() { _ = w.CloseWithError(context.Cause(l.req.Context())) })
	l.detach = func() { _ = w.CloseWithError(errDetached) }
	resp.Header = resp.Header.Clone() // the client may modify it concurrently
	resp.Body, resp.Request = &stream{PipeReader: r, live: l, stop: stop, end: end}, l.req
	l.stream = resp
	close(l.opened)
	return w
}

var errDetached = errors.New("the response must be read before the function of Worker.Call returns")

// Detach ends the client's side of a stream. The rest of the response is read for the log.
func (l *Live) Detach() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.detach != nil {
		l.detach()
	}
}

// copyHeaders adds the client's unrecorded headers to req: credentials, trace headers,
// the host and accepted encodings. If the request is signed, the client's headers
// replace the recorded ones, because the signature covers them.
func (l *Live) copyHeaders(req *http.Request) {
	if l == nil {
		return
	}
	l.mu.Lock()
	l.response = nil // discard the response to an earlier request
	l.mu.Unlock()
	signed := signed(l.req.Header)
	for name, values := range l.req.Header {
		key := http.CanonicalHeaderKey(name)
		if _, saved := req.Header[key]; !saved || signed {
			delete(req.Header, key)
			req.Header[name] = slices.Clone(values)
		}
	}
	if l.req.Host != "" && l.req.Host != l.req.URL.Host {
		req.Host = l.req.Host
	}
	// Credentials in the query are not recorded either.
	if len(l.req.URL.RawQuery) != len(req.URL.RawQuery) {
		req.URL.RawQuery = l.req.URL.RawQuery
	}
	req.Close = l.req.Close
	if len(l.req.Trailer) > 0 {
		req.Trailer, req.ContentLength = l.req.Trailer, -1
	}
}

// payload returns the recorded body with the client's credentials put back. If the
// service has an Auth, that adds them instead.
func (s *Service) payload(saved []byte, live *Live) []byte {
	if live == nil || s.Auth != nil || live.req.GetBody == nil {
		return saved
	}
	whole, _ := live.req.GetBody()
	body, _ := io.ReadAll(whole) // it is in memory
	names := s.secretFields(body)
	if len(names) == 0 {
		return saved
	}
	_, secrets, _ := cut(live.req.Header.Get("Content-Type"), body, names)
	return put(saved, secrets)
}

// signed reports whether a signature covers headers of the request, such as its date.
// Azure and others use "SharedKey account:signature"; webhooks use a separate header.
func signed(h http.Header) bool {
	scheme, credentials, _ := strings.Cut(strings.ToLower(h.Get("Authorization")), " ")
	if scheme == "signature" || strings.Contains(credentials, "signedheaders=") || strings.Contains(credentials, ":") {
		return true
	}
	for name := range h {
		name = strings.ToLower(name)
		if name == "signature-input" || strings.HasSuffix(name, "signature") || strings.HasSuffix(name, "-sign") {
			return true
		}
	}
	return false
}

// stream is the body of a streamed response.
type stream struct {
	*io.PipeReader
	live  *Live
	stop  func() bool
	end   func()
	over  atomic.Bool  // the client has read to the end
	reads atomic.Int64 // see Progress
}

// Progress returns a counter that grows whenever the client reads data from resp, or finds that it
// has ended or broken off. It returns nil if resp is not streamed.
func Progress(resp *http.Response) *atomic.Int64 {
	if s, ok := resp.Body.(*stream); ok {
		return &s.reads
	}
	return nil
}

// errClosed tells the sender that the client has closed the body.
var errClosed = errors.New("the client closed the response")

// drainTime is how long a closed stream may take to reach its end. Most clients close a
// body a few bytes before its end.
const drainTime = 250 * time.Millisecond

// Read returns io.EOF once the response is complete and recorded.
func (s *stream) Read(p []byte) (int, error) {
	n, err := s.PipeReader.Read(p)
	left := err == io.ErrClosedPipe || s.live.req.Context().Err() != nil // the client caused the error
	if n > 0 || !s.over.Load() && (err == io.EOF || err != nil && !left) {
		s.reads.Add(1)
	}
	if err == io.EOF {
		<-s.live.done
		err = cmp.Or(s.live.err, err)
	}
	if err != nil {
		s.over.Store(true)
	}
	return n, err
}

// Close waits briefly for the call to end, so that the caller's next read of the log
// finds the outcome. It then cancels the request, so that an idle service can't block
// the job.
func (s *stream) Close() error {
	s.stop()
	if !s.over.Load() {
		s.live.mu.Lock()
		s.live.left = true
		s.live.mu.Unlock()
	}
	if s.live.req.Context().Err() != nil {
		return s.PipeReader.Close() // the caller has left
	}
	_ = s.PipeReader.CloseWithError(errClosed)
	for range 2 {
		select {
		case <-s.live.done:
			return nil
		case <-time.After(drainTime):
			s.end()
		}
	}
	return nil
}
