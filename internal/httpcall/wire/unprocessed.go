package wire

import (
	"errors"
	"strings"
)

// These are the texts of net/http's errors for a request whose HTTP/2 connection was retired.
//
// The texts are compared because the errors aren't exported, and because the transport flattens the
// cause if the request has no GetBody. If a Go release changes them, such requests count as
// possibly sent, which is safe, and this package's tests fail.
const (
	goAwayGraceful = "http2: Transport received Server's graceful shutdown GOAWAY"
	goAwayWithBody = "http2: Transport: cannot retry err [" + goAwayGraceful +
		"] after Request.Body was written; define Request.GetBody to avoid this error"
	// Used only for stream 1, if the GOAWAY has an error code and a lower last stream ID.
	goAwayFirst  = "http2: Transport received GOAWAY from server ErrCode:"
	cannotRewind = "net/http: cannot rewind body after connection loss"
)

// isAboveGoAway reports whether err says that the request's stream is above the last stream ID of a
// GOAWAY. The server doesn't process such a stream (RFC 9113, section 6.8), even if the transport
// is still writing it.
//
// Section 8.7 promises the same for REFUSED_STREAM, but that proves nothing, because HAProxy also
// sends it if its backend dies after doing the work.
func isAboveGoAway(err error) bool {
	return hasText(err, func(text string) bool {
		return isGraceful(text) || strings.HasPrefix(text, goAwayFirst)
	})
}

// IsRetired reports whether the error of an unsent request comes from a graceful GOAWAY, with which
// a healthy server ends a connection after some number of requests.
func IsRetired(err error) bool {
	return gotNoStream(err) || hasText(err, isGraceful)
}

func isGraceful(text string) bool { return text == goAwayGraceful || text == goAwayWithBody }

// gotNoStream reports whether err is how net/http gives up if a connection is retired just before
// it opens the request's stream. That attempt has ended by then, and has closed the body, which
// keeps net/http from using a new connection. The error only says that the body is gone, so it
// proves nothing if a header was written.
func gotNoStream(err error) bool {
	return hasText(err, func(text string) bool { return text == cannotRewind })
}

// hasText reports whether the text of an error in err's chain matches. Never search for a
// substring, because errors can quote a GOAWAY's debug data, which may contain anything.
func hasText(err error, matches func(string) bool) bool {
	for ; err != nil; err = errors.Unwrap(err) {
		if matches(err.Error()) {
			return true
		}
	}
	return false
}
