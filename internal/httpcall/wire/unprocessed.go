package wire

import (
	"errors"
	"strings"
)

// Error texts of net/http's HTTP/2 client for streams that the peer did not process.
// RFC 9113 guarantees that for REFUSED_STREAM (section 8.7), and for streams above the
// last stream ID of a GOAWAY (section 6.8).
//
// The texts are compared because the transport flattens the cause if the request has no
// GetBody. If a Go release changes them, such requests count as possibly sent, which is
// safe, and this package's tests fail.
const (
	cannotRetryPrefix = "http2: Transport: cannot retry err ["
	cannotRetrySuffix = "] after Request.Body was written; define Request.GetBody to avoid this error"
	goAwayGraceful    = "http2: Transport received Server's graceful shutdown GOAWAY"
	// Used only for stream 1, if the GOAWAY has an error code and a lower last stream ID.
	goAwayFirst    = "http2: Transport received GOAWAY from server ErrCode:"
	streamPrefix   = "stream error: stream ID "
	refusedSuffix  = "; REFUSED_STREAM; received from peer"
	streamIDDigits = "0123456789"
)

// notProcessed reports whether err proves that the HTTP/2 peer did not process the only
// stream that was opened. It never searches for substrings, because a GOAWAY's debug
// data could contain them.
func notProcessed(err error) bool {
	for ; err != nil; err = errors.Unwrap(err) {
		text := err.Error()
		if strings.HasPrefix(text, goAwayFirst) {
			return true
		}
		if inner, ok := strings.CutPrefix(text, cannotRetryPrefix); ok {
			if text, ok = strings.CutSuffix(inner, cannotRetrySuffix); !ok {
				continue
			}
		}
		if text == goAwayGraceful {
			return true
		}
		if id, ok := strings.CutPrefix(text, streamPrefix); ok {
			if id, ok = strings.CutSuffix(id, refusedSuffix); ok && id != "" && strings.Trim(id, streamIDDigits) == "" {
				return true
			}
		}
	}
	return false
}
