package fluss

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/intentlog/intentlog/internal/fluss/msg"
	"github.com/intentlog/intentlog/internal/fluss/wire"
)

// call is one request in flight. It belongs to the caller until it is registered, to
// the reader once it is taken out of pending, and to the caller again once ready
// holds a token.
type call struct {
	api    msg.Key
	id     int32
	ready  chan struct{}
	timer  *time.Timer
	frames int64 // conn.frames when it was sent
	kind   wire.Kind
	body   []byte // before the response: a buffer for it, or nil
	err    error
}

// errWait reports that a wait ended before the call did. The response may still
// arrive.
var errWait = errors.New("no response in time")

// wait returns the body of a call's response. If ctx ends or the timeout passes first, it
// returns errWait. The call is then still in flight: wait again, or abandon it.
func (c *conn) wait(ctx context.Context, cl *call, timeout time.Duration) ([]byte, error) {
	select {
	case <-cl.ready:
		return c.finish(cl)
	default:
	}
	if cl.timer == nil {
		cl.timer = time.NewTimer(timeout)
	} else {
		cl.timer.Reset(timeout)
	}
	select {
	case <-cl.ready:
		cl.timer.Stop()
		return c.finish(cl)
	case <-ctx.Done():
		cl.timer.Stop()
		return nil, &TransportError{API: cl.api, Addr: c.addr, Sent: true, Err: errors.Join(errWait, ctx.Err())}
	case <-cl.timer.C:
		return nil, &TransportError{API: cl.api, Addr: c.addr, Sent: true, Err: errors.Join(errWait, os.ErrDeadlineExceeded)}
	}
}

func (c *conn) finish(cl *call) ([]byte, error) {
	api, kind, body, err := cl.api, cl.kind, cl.body, cl.err
	c.release(cl)
	switch {
	case err != nil:
		return nil, &TransportError{API: api, Addr: c.addr, Sent: true, Err: err}
	case kind == wire.KindError:
		var e msg.ErrorResponse
		if err := e.Decode(body); err != nil {
			return nil, &TransportError{API: api, Addr: c.addr, Sent: true, Err: fmt.Errorf("%w: %w", ErrProtocol, err)}
		}
		return nil, serverError(api, c.addr, e.Code, e.Message)
	}
	return body, nil
}

// abandon drops a call after errWait. If the request timed out and the peer has sent nothing
// since, it closes the connection, so that later requests don't have to time out too.
func (c *conn) abandon(cl *call, err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) && c.frames.Load() == cl.frames {
		c.kill(fmt.Errorf("peer does not respond: %w", os.ErrDeadlineExceeded))
		return
	}
	if c.take(cl.id) != nil {
		c.release(cl)
	}
}

// roundTrip sends a request and decodes its response into resp.
func (c *conn) roundTrip(ctx context.Context, req msg.Request, resp msg.Message) error {
	cl, err := c.start(ctx, req, nil)
	if err != nil {
		return err
	}
	body, err := c.wait(ctx, cl, c.timeout)
	if err != nil {
		if errors.Is(err, errWait) {
			c.abandon(cl, err)
		}
		return err
	}
	if err := resp.Decode(body); err != nil {
		return &TransportError{API: req.Key(), Addr: c.addr, Sent: true, Err: fmt.Errorf("%w: %w", ErrProtocol, err)}
	}
	return nil
}
