package httpcall

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/intentlog/intentlog/internal/httpreq"
)

// BufferBody reads and closes the body of a request, and replaces it with one that can be read
// again. The caller must own req.
//
// If the request's context ends first, BufferBody returns the context's error, which says nothing
// about the request. Any other error wraps [intent.ErrInvalid].
func BufferBody(req *http.Request) ([]byte, error) {
	MakeInterruptible(req)
	body, err := httpreq.ReadBody(req)
	if err != nil && req.Context().Err() != nil {
		return nil, fmt.Errorf("read the request body: %w", ContextError(req.Context()))
	}
	return body, err
}

// MakeInterruptible replaces the body of a request with one whose Read and Close return when the
// request's context ends. The caller must own req.
//
// A body can be a pipe whose writer has stalled. Reading it would then block past any deadline,
// whether this package reads it or http.Transport does.
func MakeInterruptible(req *http.Request) {
	_, already := req.Body.(*interruptibleBody)
	if already || req.Body == nil || req.Body == http.NoBody || req.Context().Done() == nil {
		return
	}
	req.Body = &interruptibleBody{ctx: req.Context(), body: req.Body}
}

type interruptibleBody struct {
	ctx  context.Context
	body io.ReadCloser

	// buf receives the data, because an abandoned read may still write after Read has returned.
	buf []byte
}

func (b *interruptibleBody) Read(p []byte) (int, error) {
	// This check also ensures that no read starts while an abandoned one is still using buf.
	if b.ctx.Err() != nil {
		return 0, ContextError(b.ctx)
	}

	if len(b.buf) < len(p) {
		b.buf = make([]byte, len(p))
	}
	buf := b.buf[:len(p)]
	n, err := b.await(func() (int, error) { return b.body.Read(buf) })
	return copy(p, buf[:n]), err
}

// Close closes the underlying body, which usually also ends an abandoned read.
func (b *interruptibleBody) Close() error {
	_, err := b.await(func() (int, error) { return 0, b.body.Close() })
	return err
}

// await runs a method of the underlying body in a goroutine, and waits until it returns or the
// context ends.
func (b *interruptibleBody) await(method func() (int, error)) (int, error) {
	type result struct {
		n   int
		err error
	}
	done := make(chan result, 1)
	go func() {
		r := result{err: errors.New("the body's reader ended its goroutine")}
		defer func() {
			// The caller can't recover from a panic on this goroutine, so it gets an error instead.
			if v := recover(); v != nil {
				r.err = fmt.Errorf("the body's reader panicked: %v", v)
			}
			done <- r
		}()
		r.n, r.err = method()
	}()

	select {
	case r := <-done:
		return r.n, r.err
	case <-b.ctx.Done():
		return 0, ContextError(b.ctx)
	}
}
