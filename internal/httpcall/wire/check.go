package wire

import (
	"errors"
	"fmt"
	"net/http"

	"golang.org/x/net/http/httpguts"

	"github.com/intentlog/intentlog/internal/ids"
)

// Check returns an error for a request that net/http would refuse before connecting. Such a refusal
// produces no trace events, so without this check the request would count as possibly sent.
func Check(req *http.Request) error {
	switch {
	case req == nil:
		return errors.New("request is nil")
	case req.URL == nil || req.URL.Host == "":
		return errors.New("request names no host")
	case req.URL.Scheme != "http" && req.URL.Scheme != "https":
		return fmt.Errorf("URL scheme %q is not http or https", req.URL.Scheme)
	case req.Header == nil:
		return errors.New("request has a nil header")
	case req.Method != "" && !httpguts.ValidHeaderFieldName(req.Method): // both are tokens
		return fmt.Errorf("method %s is not a token", ids.Quote(req.Method))
	}

	for _, fields := range []http.Header{req.Header, req.Trailer} {
		for name, values := range fields {
			if !httpguts.ValidHeaderFieldName(name) {
				return fmt.Errorf("header name %s is not a token", ids.Quote(name))
			}
			for _, value := range values {
				if !httpguts.ValidHeaderFieldValue(value) {
					return fmt.Errorf("header %q has a control character in its value", name)
				}
			}
		}
	}
	return req.Context().Err()
}
