package httpcall

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/httpcall/wire"
	"github.com/intentlog/intentlog/receipt"
)

// Save converts a client's request to the form that the log records. target is the
// service's name, and path the result of [Service.Below]. Save replaces req.Body, so
// the caller must own req.
//
// Method, target, path, body, Content-Type and HTTP.SignificantHeaders identify the
// request. Other headers are recorded too, but credentials are not. Terms.Missing lists
// their names if the service has no Auth, and always lists those in the query: see
// [checkQuery]. The error for an invalid request wraps intent.ErrInvalid.
func (s *Service) Save(req *http.Request, target, path string) (detail.Request, error) {
	var saved detail.Request
	if err := wire.Check(req); err != nil {
		if ended := req.Context().Err(); ended != nil {
			return saved, ended
		}
		return saved, invalid("%w", err)
	}
	if req.URL.Opaque != "" || req.URL.User != nil {
		return saved, invalid("URL contains credentials: use Target.Auth instead")
	}
	body, err := readBody(req)
	if err != nil {
		return saved, err
	}
	if body != nil {
		setBody(req, body)
	}
	payload, secrets, err := s.withoutSecrets(req.Header.Get("Content-Type"), body)
	if err != nil {
		return saved, err
	}
	var missing []string
	saved.Method, saved.Target, saved.Payload = req.Method, target, payload
	saved.Path, missing = withoutCredentials(path)
	inQuery := len(missing)
	for _, f := range secrets {
		missing = append(missing, "body:"+url.QueryEscape(f.name))
	}
	for name, values := range req.Header {
		name = http.CanonicalHeaderKey(name)
		switch {
		case name == s.keyHeader() || headers.Connection(name) || transient(name):
		case s.significant(name):
			saved.Header = with(saved.Header, name, values)
		case headers.Secret(name) || slices.ContainsFunc(values, unreadable):
			missing = append(missing, name)
		default:
			saved.Also = with(saved.Also, name, values)
		}
	}
	if len(req.Trailer) > 0 {
		missing = append(missing, "Trailer")
	}
	if s.Auth != nil {
		missing = missing[:inQuery]
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		saved.Terms.Missing = missing
	}
	return saved, nil
}

// significant reports whether a header changes what a request means.
func (s *Service) significant(name string) bool {
	return name == "Content-Type" || slices.ContainsFunc(s.HTTP.SignificantHeaders, func(h string) bool {
		return http.CanonicalHeaderKey(h) == name
	})
}

func with(h http.Header, name string, values []string) http.Header {
	if h == nil {
		h = http.Header{}
	}
	for _, value := range values {
		h[name] = append(h[name], strings.TrimSpace(value)) // as net/http writes it
	}
	return h
}

// unreadable reports whether a value can't be stored as text.
func unreadable(value string) bool { return !utf8.ValidString(value) }

// transient reports whether a header may differ between retries, such as a trace ID,
// the time of a signature, or the accepted encodings.
func transient(name string) bool {
	switch name {
	case "Accept-Encoding", "Traceparent", "Tracestate", "Baggage", "B3", "Sentry-Trace", "Uber-Trace-Id",
		"Date", "X-Amz-Date", "Amz-Sdk-Invocation-Id", "Amz-Sdk-Request":
		return true
	}
	return strings.HasPrefix(name, "X-B3-") || strings.HasPrefix(name, "X-Datadog-") ||
		strings.HasPrefix(name, "Intentlog-") || strings.Contains(name, "Trace-") ||
		strings.HasSuffix(name, "-Retry-Count")
}

// signatureParams lists the query parameters that change with each signature of a URL. The first
// four are Azure's.
var signatureParams = []string{
	"st", "se", "skt", "ske", "expires", "timestamp", "nonce", "x-amz-date", "x-amz-expires", "x-goog-date", "x-goog-expires",
}

// withoutCredentials removes credentials from a path's query, and returns their names,
// each prefixed with "?". It removes the timestamps of a signature too.
func withoutCredentials(path string) (rest string, taken []string) {
	path, query, ok := strings.Cut(path, "?")
	if !ok {
		return path, nil
	}
	var kept []string
	lower := strings.ToLower("&" + query)
	signed := strings.Contains(lower, "&sig=") || strings.Contains(lower, "signature=")
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		if plain, err := url.QueryUnescape(name); err == nil {
			name = plain
		}
		if headers.SecretParameter(name, value) || signed && slices.Contains(signatureParams, strings.ToLower(name)) {
			taken = append(taken, "?"+url.QueryEscape(name))
		} else {
			kept = append(kept, pair)
		}
	}
	if len(kept) == 0 && len(taken) > 0 {
		return path, taken
	}
	return path + "?" + strings.Join(kept, "&"), taken
}

// checkQuery returns an error if a signed request lacks a parameter that was not recorded.
// Only its name suggested a credential, and DELETE /cache is not DELETE /cache?key=a.
func checkQuery(u *url.URL, missing []string) error {
	for _, name := range missing {
		name, inQuery := strings.CutPrefix(name, "?")
		if plain, _ := url.QueryUnescape(name); inQuery && !u.Query().Has(plain) {
			return reasonError{receipt.ReasonAuth, fmt.Errorf("missing query parameter %s: let Target.Auth add it, or call again", name)}
		}
	}
	return nil
}

// readBody buffers the body, even if its length is unknown.
func readBody(req *http.Request) ([]byte, error) {
	if req.Body == nil || req.Body == http.NoBody {
		return nil, nil
	}
	body, err := io.ReadAll(io.LimitReader(req.Body, intent.MaxPayload+1))
	switch {
	case err != nil:
		return nil, invalid("read the body: %w", err)
	case len(body) > intent.MaxPayload:
		return nil, invalid("body exceeds %d bytes", intent.MaxPayload)
	case req.ContentLength > 0 && int64(len(body)) != req.ContentLength:
		return nil, invalid("body has %d bytes, but ContentLength is %d", len(body), req.ContentLength)
	}
	return body, nil
}
