package httpcall

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/httpcall/wire"
	"github.com/intentlog/intentlog/receipt"
)

// maxLookupBody limits the response body of a lookup.
const maxLookupBody = 4 << 20

// LookupContext returns a context in which r.Get calls this service.
func (s *Service) LookupContext(ctx context.Context, r receipt.Request) context.Context {
	return context.WithValue(ctx, wire.GetKey{}, func(ctx context.Context, path string) (receipt.Response, error) {
		return s.Get(ctx, r, path)
	})
}

// Get sends an authenticated GET for a path below the base. It includes the recorded
// headers of r, except those that describe the body, because they may select an account
// or a version. It returns an error unless the response is complete and has a 2xx
// status.
func (s *Service) Get(ctx context.Context, r receipt.Request, path string) (receipt.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url(path), nil)
	if err != nil || path != "" && path[0] != '/' && path[0] != '?' {
		return receipt.Response{}, reasonError{receipt.ReasonUnexpectedResponse, errors.New("invalid path for a lookup")}
	}
	for name, values := range r.Intent.Header {
		if !strings.HasPrefix(name, "Content-") {
			req.Header[name] = values
		}
	}
	if err := s.sign(req); err != nil {
		return receipt.Response{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	idle := newIdleTimeout(s.timeout(nil), s.MaxDuration, cancel)
	defer idle.stop()
	resp, err := s.Transport.RoundTrip(req.WithContext(ctx))
	if err != nil {
		return receipt.Response{}, reasonError{receipt.ReasonTransport, withoutURL(idle.cause(err))}
	}
	idle.reset()
	b := &responseBuffer{limit: maxLookupBody, idle: idle}
	err = idle.cause(wire.Copy(b, resp))
	if errors.Is(err, wire.ErrNoEnd) && bytes.HasPrefix(bytes.TrimSpace(b.buf.Bytes()), []byte("{")) {
		err = nil // the lookup notices truncated JSON
	}
	switch {
	case err != nil:
		return receipt.Response{}, reasonError{receipt.ReasonTransport, fmt.Errorf("status %d: %w", resp.StatusCode, err)}
	case b.n > b.limit:
		return receipt.Response{}, reasonError{receipt.ReasonUnexpectedResponse, fmt.Errorf("status %d: body has %d bytes, limit is %d", resp.StatusCode, b.n, b.limit)}
	}
	a := responseOf(resp, resp.Trailer, b)
	if a.Code >= 200 && a.Code < 300 {
		return a, nil
	}
	judged := s.byStatus(a.Code, a)
	if judged.Result == decide.Refused || judged.Reason == receipt.ReasonUnclearRefusal {
		judged.Reason = receipt.ReasonUnexpectedResponse // the service refused the lookup, not the action
	}
	return a, reasonError{judged.Reason, judged.Err}
}

// reasonError attaches a reason to an error without changing its message.
type reasonError struct {
	reason receipt.Reason
	error
}

func (e reasonError) Unwrap() []error { return []error{e.reason, e.error} }
