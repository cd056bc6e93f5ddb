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
)

// Client is an SDK that waits for the response to one of its requests. The engine's goroutine
// calls [Service.Prepare] and [Service.Send] with it, and then [Client.Response] and
// [Client.End]. The SDK's goroutine receives from [Client.Stream].
type Client struct {
	req  *http.Request
	body []byte // of req

	streams  chan *http.Response
	pipe     *pipe          // of the stream, once there is one
	response *http.Response // to the last request, unless it is streamed
}

// NewClient returns the Client of an SDK's request with the given body.
func NewClient(req *http.Request, body []byte) *Client {
	return &Client{req: req, body: body, streams: make(chan *http.Response, 1)}
}

// Stream returns a channel that receives the response if the SDK gets it before it is complete.
func (c *Client) Stream() <-chan *http.Response { return c.streams }

// HasStream reports whether the SDK has received a stream. It would not learn of a retry. c may
// be nil.
func (c *Client) HasStream() bool { return c != nil && c.pipe != nil }

// Response returns the complete response to the last request, or nil. The caller must close it.
func (c *Client) Response() *http.Response { return c.response }

// End reports that the outcome is recorded. Only now does a complete stream end for the SDK,
// with err or else with io.EOF. So whoever reads the log afterwards finds the outcome.
func (c *Client) End(err error) {
	if c.pipe != nil {
		c.pipe.fail(cmp.Or(err, io.EOF))
	}
}

func (c *Client) keep(resp *http.Response) {
	resp.Request = c.req
	c.response = resp
}

// stream gives the SDK a response whose body is still to come.
func (c *Client) stream(resp *http.Response) *pipe {
	c.pipe = &pipe{ctx: c.req.Context(), written: make(chan struct{}, 1), read: make(chan struct{}, 1)}
	resp.Header = resp.Header.Clone() // the SDK may modify it concurrently
	resp.Body, resp.Request = c.pipe, c.req
	c.streams <- resp
	return c.pipe
}

// complete adds to a recorded request what only the SDK's own has: credentials, trace headers,
// the host and accepted encodings. A recorded header keeps its value, unless the request is
// signed: the signature may cover the SDK's new one, such as a date.
func (c *Client) complete(req *http.Request) {
	if c.response != nil { // to an earlier request
		_ = c.response.Body.Close()
		c.response = nil
	}
	recorded, signed := req.Header.Clone(), isSigned(c.req.Header)
	for name, values := range c.req.Header {
		key := http.CanonicalHeaderKey(name)
		if recorded[key] == nil || signed && key != "Content-Type" {
			delete(req.Header, key)
			req.Header[name] = slices.Clone(values)
		}
	}
	if c.req.Host != "" && c.req.Host != c.req.URL.Host {
		req.Host = c.req.Host
	}
	own, secrets := cutQuery(c.req.URL.RawQuery)
	if recorded, _ := cutQuery(req.URL.RawQuery); own == recorded {
		req.URL.RawQuery = c.req.URL.RawQuery
	} else if len(secrets) > 0 { // the requests are equivalent, but not equal
		req.URL.RawQuery = strings.TrimPrefix(req.URL.RawQuery+"&"+strings.Join(secrets, "&"), "&")
	}
	req.Close = c.req.Close
	if len(c.req.Trailer) > 0 {
		req.Trailer, req.ContentLength = c.req.Trailer, -1
	}
}

// isSigned reports whether a request appears to have a signature that covers its headers or its
// body. Azure and others use "SharedKey account:signature"; webhooks use a separate header.
func isSigned(h http.Header) bool {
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

// pipe is the body of a streamed response. Unlike an io.Pipe it has a buffer, so that the
// outcome doesn't wait for a reader. Only if the buffer is full does the writer wait, and only
// while the reader makes progress.
type pipe struct {
	ctx           context.Context // of the SDK's request
	written, read chan struct{}   // wake the other side

	mu     sync.Mutex
	buf    bytes.Buffer
	err    error // what Read returns after buf; nil while more may come
	closed bool  // the reader takes no more
}

const maxReaderIdle = 5 * time.Second

var errReaderIdle = fmt.Errorf("response dropped: %d bytes were not read for %s", maxKept, maxReaderIdle)

// write adds data, and reports whether anybody may still read it.
func (p *pipe) write(data []byte) bool {
	for {
		p.mu.Lock()
		gone, full := p.closed || p.ctx.Err() != nil, p.buf.Len() > maxKept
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

// fail ends the body after the data so far. The first error counts.
func (p *pipe) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.err = cmp.Or(p.err, err)
	wake(p.written)
}

// drop ends the body at once.
func (p *pipe) drop(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.buf, p.err, p.closed = bytes.Buffer{}, err, true
	wake(p.written)
	wake(p.read)
}

func (p *pipe) Read(to []byte) (int, error) {
	for {
		if p.ctx.Err() != nil { // write has dropped data since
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

// Close doesn't cancel the request: the rest of the response is read for the log.
func (p *pipe) Close() error {
	p.drop(http.ErrBodyReadAfterClose)
	return nil
}

// ContextError returns the error for an SDK whose context has ended. It is not the context's cause,
// which may be the outcome of another action, as in an errgroup. But Worker.ClientFor can pass on a
// deadline only as the cause.
func ContextError(ctx context.Context) error {
	if context.Cause(ctx) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return ctx.Err()
}

func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default: // a wake-up is pending
	}
}
