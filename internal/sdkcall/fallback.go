package sdkcall

import (
	"context"
	"net/http"
)

// fallback is the transport below Wrap(nil). It reads http.DefaultTransport for each request,
// because a test may install a mock at any time. But the program may also have put the wrapper
// itself there, perhaps inside another transport, so a request that comes back goes to the original.
type fallback struct {
	wrapper  *Wrapper
	original http.RoundTripper // http.DefaultTransport when Wrap was called
}

func (f *fallback) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	switch current := http.DefaultTransport; {
	case isBottom(current):
		return current.RoundTrip(req)
	case current == f.wrapper || ctx.Value(f) != nil:
		return f.original.RoundTrip(req)
	default:
		return current.RoundTrip(req.WithContext(context.WithValue(ctx, f, true)))
	}
}

// CloseIdleConnections has no context to mark, so it avoids any transport that could call it back.
func (f *fallback) CloseIdleConnections() {
	next := f.original
	if isBottom(http.DefaultTransport) {
		next = http.DefaultTransport
	}
	(&http.Client{Transport: next}).CloseIdleConnections()
}

// isBottom reports whether a transport sends its requests itself.
func isBottom(t http.RoundTripper) bool {
	_, ok := t.(*http.Transport)
	return ok
}
