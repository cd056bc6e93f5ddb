package receipttest

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

// client calls the service like a worker.
type client struct {
	web    *httpcall.Service // nil if requests are not sent by HTTP
	send   func(context.Context, receipt.Request) decide.Response
	lookup receipt.Lookup // nil if the contract has none
}

func (s *Service) client(auth func(*http.Request) error) (client, error) {
	c := client{lookup: s.Contract.Lookup}
	if s.Send != nil {
		c.send = func(ctx context.Context, r receipt.Request) decide.Response { return decide.ResponseOf(s.Send(ctx, r)) }
		return c, nil
	}
	c.web = &httpcall.Service{Base: s.Base, HTTP: s.Contract.HTTP, Auth: auth, Transport: s.Transport}
	if s.Handler != nil {
		c.web.Transport = inProcess{s.Handler}
	}
	if err := c.web.Check(); err != nil {
		return c, err
	}
	c.send = c.web.Send
	if lookup := c.lookup; lookup != nil {
		c.lookup = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			return lookup(c.web.LookupContext(ctx, r), r)
		}
	}
	return c, nil
}

// inProcess sends requests to a handler, each in its own goroutine, as a server does. The
// handler continues when the client cancels the request.
type inProcess struct{ h http.Handler }

func (t inProcess) RoundTrip(req *http.Request) (*http.Response, error) {
	var body []byte
	if req.Body != nil {
		defer req.Body.Close()
		var err error
		if body, err = io.ReadAll(req.Body); err != nil {
			return nil, err
		}
	}
	in := httptest.NewRequestWithContext(context.WithoutCancel(req.Context()), req.Method, req.URL.String(), bytes.NewReader(body))
	in.Header = req.Header.Clone()
	done := make(chan *http.Response, 1)
	go func() {
		defer close(done) // without a response if the handler panicked
		defer func() { _ = recover() }()
		w := httptest.NewRecorder()
		t.h.ServeHTTP(w, in)
		resp := w.Result()
		resp.ContentLength, resp.Request = int64(w.Body.Len()), req
		done <- resp
	}()
	select {
	case resp, ok := <-done:
		if !ok {
			return nil, io.ErrUnexpectedEOF
		}
		return resp, nil
	case <-req.Context().Done():
		return nil, req.Context().Err()
	}
}
