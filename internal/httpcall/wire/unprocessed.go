package wire

import (
	"errors"
	"strings"
)

// These are the error texts of net/http's HTTP/2 client for streams that the server didn't process.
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

// notProcessed reports whether err proves that the HTTP/2 server didn't process the stream. It
// never searches for a substring, because errors can quote a GOAWAY's debug data, which may contain
// anything.
func notProcessed(err error) bool {
	for ; err != nil; err = errors.Unwrap(err) {
		text := err.Error()
		if strings.HasPrefix(text, goAwayFirst) {
			return true
		}

		if cause, ok := between(text, cannotRetryPrefix, cannotRetrySuffix); ok {
			text = cause
		}
		if text == goAwayGraceful {
			return true
		}

		streamID, ok := between(text, streamPrefix, refusedSuffix)
		if ok && streamID != "" && strings.Trim(streamID, streamIDDigits) == "" {
			return true
		}
	}
	return false
}

// between returns what is left of text without prefix and suffix, and reports whether it had both.
func between(text, prefix, suffix string) (string, bool) {
	text, hasPrefix := strings.CutPrefix(text, prefix)
	text, hasSuffix := strings.CutSuffix(text, suffix)
	return text, hasPrefix && hasSuffix
}
