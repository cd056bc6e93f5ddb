// Package httpreq edits an HTTP request before it is sent: it adds static credentials, and buffers
// the body. It also compares a request with the recorded one.
package httpreq

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/httpbody"
)

// SetHeader puts a static credential into a header of a request.
//
// Only SetHeader and [SetField] report a replaced credential. Short-lived tokens and signatures are
// expected to differ from the SDK's, so other Auth functions would raise false alarms.
func SetHeader(req *http.Request, name, value string) {
	if old := req.Header.Get(name); old != "" && old != value && headers.Secret(name) {
		reportReplaced(req, name)
	}
	req.Header.Set(name, value)
}

// SetField puts a static credential into the body of a request, which must be a form or a JSON
// object. It does nothing if the request has no body, as is the case for lookups.
func SetField(req *http.Request, name, value string) error {
	old, err := ReadBody(req)
	if err != nil || old == nil {
		return err
	}

	contentType := req.Header.Get("Content-Type")
	body, err := httpbody.Set(contentType, old, name, value)
	if err != nil {
		return err
	}

	_, replaced := httpbody.Cut(contentType, old, []string{name})
	if len(replaced) > 0 && !bytes.Equal(old, body) && !httpbody.Equal(contentType, old, contentType, body) {
		reportReplaced(req, name)
	}
	setBody(req, body)
	return nil
}

type replacedKey struct{}

// OnReplaced returns a context for a request, with which [SetHeader] and [SetField] call report
// when they replace a different credential. report may be nil.
func OnReplaced(ctx context.Context, report func(ctx context.Context, name string)) context.Context {
	return context.WithValue(ctx, replacedKey{}, report)
}

func reportReplaced(req *http.Request, name string) {
	if report, _ := req.Context().Value(replacedKey{}).(func(context.Context, string)); report != nil {
		report(req.Context(), name)
	}
}

// ReadBody reads and closes the body of a request, and replaces it with one that can be read again.
// It ignores the request's context, so the body must be in memory or interruptible. Its errors wrap
// [intent.ErrInvalid].
func ReadBody(req *http.Request) ([]byte, error) {
	if req.Body == nil || req.Body == http.NoBody {
		return nil, nil
	}
	defer req.Body.Close()

	buf := bytes.NewBuffer(make([]byte, 0, min(max(req.ContentLength, 0), intent.MaxPayload)+bytes.MinRead))
	_, err := buf.ReadFrom(io.LimitReader(req.Body, intent.MaxPayload+1))
	body := buf.Bytes()
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: read the request body: %w", intent.ErrInvalid, err)
	case len(body) > intent.MaxPayload:
		return nil, fmt.Errorf("%w: the body exceeds %d bytes; record a reference to the data and upload it in Target.Send",
			intent.ErrInvalid, intent.MaxPayload)
	case req.ContentLength > 0 && int64(len(body)) != req.ContentLength:
		return nil, fmt.Errorf("%w: the body has %d bytes, but ContentLength is %d", intent.ErrInvalid, len(body), req.ContentLength)
	}

	setBody(req, body)
	return body, nil
}

// setBody gives a request a body that can be read again.
func setBody(req *http.Request, body []byte) {
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	req.Body, _ = req.GetBody()
	req.ContentLength = int64(len(body))
}
