package httpcall

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/headers"
)

// A Client connects a request to the SDK that is waiting for its response.
//
// Two goroutines use it. The engine's passes it to [Service.Prepare] and [Service.Send], and then
// calls [Client.Response] and [Client.End]. The SDK's only receives from [Client.Stream].
type Client struct {
	// Transport is the one that the program has passed to Worker.Wrap, or nil. See [Service.For].
	Transport http.RoundTripper
	// Wrapped marks a write under worker.WithID.
	Wrapped bool

	req  *http.Request
	body []byte // the contents of req.Body

	streams  chan *http.Response
	pipe     *pipe          // the body of the streamed response, once there is one
	response *http.Response // the response to the last request, unless it is streamed
	leave    func()         // called when the SDK closes its stream; may be nil
	failure  error          // why the last request got none, if the transport has failed
}

// NewClient returns a Client for an SDK's request, whose body has already been read.
func NewClient(req *http.Request, body []byte) *Client {
	return &Client{req: req, body: body, streams: make(chan *http.Response, 1)}
}

// Stream returns a channel that delivers the response early, if its body is passed to the SDK as it
// arrives.
func (c *Client) Stream() <-chan *http.Response { return c.streams }

// HasStream reports whether the SDK has been given a stream. After that, it can't be given the
// response to a retry. c may be nil.
func (c *Client) HasStream() bool { return c != nil && c.pipe != nil }

// Response returns the complete response to the last request, or nil. The caller must close it.
func (c *Client) Response() *http.Response { return c.response }

// End ends the SDK's stream with err, or with io.EOF if err is nil. Call it after the outcome is
// recorded, so that a program that has read the whole stream is sure to find the outcome in the
// log.
func (c *Client) End(err error) {
	if c.pipe != nil {
		c.pipe.fail(cmp.Or(err, io.EOF))
	}
}

func (c *Client) keep(resp *http.Response) {
	resp.Request = c.req
	c.response = resp
}

// stream gives the SDK a response whose body is still to come, and returns the pipe to write it to.
func (c *Client) stream(resp *http.Response) *pipe {
	c.pipe = &pipe{ctx: c.req.Context(), onDrop: c.leave, written: make(chan struct{}, 1), read: make(chan struct{}, 1)}
	resp.Header = resp.Header.Clone() // The SDK may modify it while the original is being judged.
	resp.Body = c.pipe
	resp.Request = c.req
	c.streams <- resp
	return c.pipe
}

// complete adds the parts of the SDK's request that aren't recorded to req, which was built from
// the record. These are credentials, trace headers, the host and the accepted encodings. With asIs,
// the SDK's headers replace all of the recorded ones.
func (c *Client) complete(req *http.Request, asIs bool) {
	if c.response != nil {
		// This is a retry, so the SDK will never see the previous response.
		_ = c.response.Body.Close()
		c.response = nil
	}
	c.failure = nil

	if asIs {
		req.Header = c.req.Header.Clone()
	} else {
		c.addHeaders(req.Header)
	}
	if c.req.Host != "" && c.req.Host != c.req.URL.Host {
		req.Host = c.req.Host
	}

	sdkQuery, secrets := cutQuery(c.req.URL.RawQuery)
	recordedQuery, _ := cutQuery(req.URL.RawQuery)
	if sdkQuery == recordedQuery {
		req.URL.RawQuery = c.req.URL.RawQuery
	} else if len(secrets) > 0 {
		// The queries are only equivalent. Send the recorded one, with the SDK's credentials.
		req.URL.RawQuery = strings.TrimPrefix(req.URL.RawQuery+"&"+strings.Join(secrets, "&"), "&")
	}

	req.URL.ForceQuery = asIs && c.req.URL.ForceQuery
	req.Close = c.req.Close
	copyTrailer(req, c.req)
}

// addHeaders adds the SDK's headers to the recorded ones in h.
//
// A recorded header normally keeps its value. In a signed request the SDK's value wins, because the
// signature may cover it, as it does a date. A wrapped call adds only what can't be recorded, because
// a header that the first request lacked could choose another account.
func (c *Client) addHeaders(h http.Header) {
	recorded := h.Clone()
	signed := c.IsSigned()
	for name, values := range c.req.Header {
		key := http.CanonicalHeaderKey(name)
		if c.Wrapped && !headers.Secret(key) && !namesSignature(key) && !headers.Connection(key) && !isPerRequest(key) {
			continue
		}
		if recorded[key] == nil || (signed && key != "Content-Type") {
			delete(h, key)
			h[name] = slices.Clone(values)
		}
	}
}

func copyTrailer(to, from *http.Request) {
	if len(from.Trailer) > 0 {
		to.Trailer = from.Trailer
		to.ContentLength = -1 // Trailers require chunked encoding.
	}
}

// isSigned reports whether a request appears to have a signature that covers its headers or its
// body. Azure and others use "SharedKey account:signature"; webhooks use a separate header.
func isSigned(h http.Header) bool {
	scheme, credentials, _ := strings.Cut(strings.ToLower(h.Get("Authorization")), " ")
	isToken := scheme == "bearer" || scheme == "token"
	if scheme == "signature" || strings.Contains(credentials, "signedheaders=") || (strings.Contains(credentials, ":") && !isToken) {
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

// A pipe is the body of a streamed response. Unlike an io.Pipe it is buffered, so that recording
// the outcome doesn't depend on the SDK reading the body. The writer waits only if the buffer is
// full, and only for as long as the reader keeps making progress.
type pipe struct {
	ctx     context.Context // the context of the SDK's request
	onDrop  func()          // may be nil
	written chan struct{}   // wakes the reader
	read    chan struct{}   // wakes the writer

	mu     sync.Mutex
	buf    bytes.Buffer
	err    error // what Read returns once buf is empty; nil while more data may come
	closed bool  // The reader wants no more data.
}

const maxReaderIdle = 5 * time.Second

var errReaderIdle = fmt.Errorf("the response was dropped because the client left %d bytes unread for %s; keep reading the stream, or close it", maxKept, maxReaderIdle)

// write adds data to the buffer, and reports whether there is still a reader for it.
func (p *pipe) write(data []byte) bool {
	for {
		p.mu.Lock()
		gone := p.closed || p.ctx.Err() != nil
		full := p.buf.Len() > maxKept
		if !gone && !full {
			p.buf.Write(data)
		}
		p.mu.Unlock()

		if gone || !full {
			wake(p.written)
			return !gone
		}

		select {
		case <-p.read:
		case <-p.ctx.Done():
		case <-time.After(maxReaderIdle):
			p.drop(errReaderIdle)
		}
	}
}

// fail makes Read return err after the buffered data. Only the first error is kept.
func (p *pipe) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.err = cmp.Or(p.err, err)
	wake(p.written)
}

// drop discards the buffered data, and makes Read return err at once.
func (p *pipe) drop(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.buf = bytes.Buffer{}
	p.err = err
	p.closed = true
	wake(p.written)
	wake(p.read)
	if p.onDrop != nil {
		p.onDrop()
	}
}

func (p *pipe) Read(to []byte) (int, error) {
	for {
		// After cancellation write discards data, so the rest of the buffer isn't the rest of the
		// body.
		if p.ctx.Err() != nil {
			return 0, ContextError(p.ctx)
		}

		p.mu.Lock()
		n, _ := p.buf.Read(to)
		err := p.err
		p.mu.Unlock()

		switch {
		case n > 0 || len(to) == 0:
			wake(p.read)
			return n, nil
		case err != nil:
			return 0, err
		}

		select {
		case <-p.written:
		case <-p.ctx.Done():
		}
	}
}

// Close doesn't cancel the request. The rest of the response is still read, to record the outcome.
func (p *pipe) Close() error {
	p.drop(http.ErrBodyReadAfterClose)
	return nil
}

// ContextError returns the error to give an SDK whose context is done.
//
// It avoids the context's cause. In an errgroup, that may be the outcome of a different action,
// which the caller would take for this one's. The exception is a deadline, which Worker.ClientFor
// can only pass on as the cause.
func ContextError(ctx context.Context) error {
	if context.Cause(ctx) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return ctx.Err()
}

func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default: // A wake-up is already pending.
	}
}
