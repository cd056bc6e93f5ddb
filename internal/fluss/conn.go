package fluss

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/fluss/msg"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// conn is a connection. Callers write their own requests. One goroutine reads the responses,
// passes each to its call, and discards those of abandoned calls. A partial write or an
// unreadable response closes the connection.
type conn struct {
	addr     string
	nc       net.Conn
	limit    int
	timeout  time.Duration
	versions map[msg.Key]int16 // what the handshake agreed on; written before the conn is shared

	// writing has a token that guards out and writes to nc. It is not a mutex, because its
	// holder may block on the network: other calls must be able to time out.
	writing chan struct{}
	out     []byte

	frames atomic.Int64  // frames received, to tell a slow response from a dead peer
	done   chan struct{} // closed when the reader has ended

	mu      sync.Mutex
	pending map[int32]*call
	nextID  int32
	free    []*call // finished calls; kept per connection, so that channels never cross a synctest bubble
	err     error   // why the connection was closed; nil while it is open
}

func newConn(addr string, nc net.Conn, o *Options) *conn {
	c := &conn{
		addr: addr, nc: nc, limit: o.MaxFrame, timeout: o.RequestTimeout,
		writing: make(chan struct{}, 1), done: make(chan struct{}), pending: map[int32]*call{},
	}
	c.writing <- struct{}{}
	return c
}

// readLoop runs until the connection ends.
func (c *conn) readLoop() {
	defer close(c.done)
	r := bufio.NewReaderSize(c.nc, 64<<10)
	var scratch [9]byte
	for {
		h, err := wire.ReadHeader(r, &scratch, c.limit)
		if err != nil {
			c.kill(err)
			return
		}
		if h.Kind == wire.KindFailure {
			c.kill(c.failure(r, h))
			return
		}
		cl := c.take(h.ID)
		if cl == nil {
			if _, err := r.Discard(h.Body); err != nil {
				c.kill(err)
				return
			}
			c.frames.Add(1)
			continue
		}
		cl.kind = h.Kind
		cl.body, cl.err = wire.ReadBody(r, h.Body, cl.body)
		c.frames.Add(1)
		err = cl.err // the caller owns cl once ready has the token
		cl.ready <- struct{}{}
		if err != nil {
			c.kill(err)
			return
		}
	}
}

// failure reads the body of a frame that says why the server ends the connection.
func (c *conn) failure(r *bufio.Reader, h wire.Header) error {
	body, err := wire.ReadBody(r, h.Body, nil)
	if err != nil {
		return err
	}
	var e msg.ErrorResponse
	if err := e.Decode(body); err != nil {
		return err
	}
	// This is not a ServerError: it belongs to no request, so its code proves nothing
	// about those in flight.
	return fmt.Errorf("the server ended the connection: %s (%d): %.256q", e.Code, int32(e.Code), e.Message)
}

// kill ends the connection and every call in flight. Only the first reason counts.
func (c *conn) kill(why error) {
	c.mu.Lock()
	if c.err != nil {
		c.mu.Unlock()
		return
	}
	c.err = why
	orphans := c.pending
	c.pending = nil
	c.mu.Unlock()
	_ = c.nc.Close()
	for _, cl := range orphans {
		cl.err = why
		cl.ready <- struct{}{}
	}
}

// alive reports whether the connection can still be used, as far as is known.
func (c *conn) alive() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err == nil
}

func (c *conn) take(id int32) *call {
	c.mu.Lock()
	defer c.mu.Unlock()
	cl := c.pending[id]
	delete(c.pending, id)
	return cl
}

func (c *conn) register(api msg.Key, buf []byte) (*call, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return nil, c.err
	}
	var cl *call
	if n := len(c.free); n > 0 {
		cl, c.free = c.free[n-1], c.free[:n-1]
	} else {
		cl = &call{ready: make(chan struct{}, 1)}
	}
	c.nextID++
	cl.api, cl.id, cl.frames, cl.body = api, c.nextID, c.frames.Load(), buf
	c.pending[cl.id] = cl
	return cl, nil
}

// maxFree bounds the finished calls that are kept for reuse.
const maxFree = 64

func (c *conn) release(cl *call) {
	cl.body, cl.err = nil, nil
	c.mu.Lock()
	if len(c.free) < maxFree {
		c.free = append(c.free, cl)
	}
	c.mu.Unlock()
}

// version returns the version of an API that both sides speak.
func (c *conn) version(api msg.Key) (int16, error) {
	if v, ok := c.versions[api]; ok {
		return v, nil
	}
	return 0, fmt.Errorf("%w: %s at %s", ErrUnsupported, api, c.addr)
}

// start writes a request and returns the call that waits for its response. The body of
// the response is read into buf when it is large enough; buf belongs to the call until
// wait has returned without errWait.
func (c *conn) start(ctx context.Context, req msg.Request, buf []byte) (*call, error) {
	v, err := c.version(req.Key())
	if err != nil {
		return nil, err
	}
	if err := c.lock(ctx, req.Key()); err != nil {
		return nil, err
	}
	c.out = req.Append(wire.AppendRequest(c.out[:0], int16(req.Key()), v, 0, 0))
	cl, err := c.prepare(req.Key(), c.out, buf)
	if err == nil {
		err = c.write(req.Key(), c.out)
	}
	if cap(c.out) > 1<<20 {
		c.out = nil
	}
	c.writing <- struct{}{}
	if err != nil {
		return nil, err
	}
	return cl, nil
}

// startFrame is like start for an encoded frame. It sets the header in place, and
// sends the body unchanged. If next is not nil, it follows in the same write, with buf
// for its response.
func (c *conn) startFrame(ctx context.Context, api msg.Key, frame []byte, next msg.Request, buf []byte) (cl, second *call, err error) {
	v, err := c.version(api)
	if err != nil {
		return nil, nil, err
	}
	binary.BigEndian.PutUint16(frame[6:], uint16(v))
	if err := c.lock(ctx, api); err != nil {
		return nil, nil, err
	}
	defer func() { c.writing <- struct{}{} }()
	if cl, err = c.prepare(api, frame, nil); err != nil {
		return nil, nil, err
	}
	if next != nil {
		end := len(frame)
		frame = next.Append(wire.AppendRequest(frame, int16(next.Key()), c.versions[next.Key()], 0, 0))
		if second, err = c.prepare(next.Key(), frame[end:], buf); err != nil {
			return nil, nil, err
		}
	}
	if err := c.write(api, frame); err != nil {
		return nil, nil, err
	}
	return cl, second, nil
}

// lock takes the writer's token.
func (c *conn) lock(ctx context.Context, api msg.Key) error {
	if err := ctx.Err(); err != nil {
		return &TransportError{API: api, Addr: c.addr, Err: err}
	}
	select {
	case <-c.writing:
		return nil
	default:
	}
	t := time.NewTimer(c.timeout)
	defer t.Stop()
	select {
	case <-c.writing:
		return nil
	case <-ctx.Done():
		return &TransportError{API: api, Addr: c.addr, Err: ctx.Err()}
	case <-t.C:
		return &TransportError{API: api, Addr: c.addr, Err: os.ErrDeadlineExceeded}
	}
}

// prepare registers the call for a frame, and completes the frame's header.
func (c *conn) prepare(api msg.Key, frame, buf []byte) (*call, error) {
	if len(frame) > c.limit {
		return nil, &TransportError{API: api, Addr: c.addr, Err: fmt.Errorf("%w: request of %d bytes", wire.ErrFrameSize, len(frame))}
	}
	cl, err := c.register(api, buf)
	if err != nil {
		return nil, &TransportError{API: api, Addr: c.addr, Err: err}
	}
	wire.SetRequest(frame, cl.id)
	return cl, nil
}

// write sends frames. The caller holds the token. Only the request timeout interrupts it,
// because a partial frame breaks the connection for all calls.
func (c *conn) write(api msg.Key, frames []byte) error {
	_ = c.nc.SetWriteDeadline(time.Now().Add(c.timeout))
	if _, err := c.nc.Write(frames); err != nil {
		// A part of the frame may have been sent.
		c.kill(fmt.Errorf("write: %w", err))
		return &TransportError{API: api, Addr: c.addr, Sent: true, Err: err}
	}
	return nil
}
