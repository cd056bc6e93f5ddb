// Package wire sends an HTTP request at most once, and reports whether the server can have
// processed it.
//
//	s, err := wire.Begin(req)
//	defer s.End()
//	resp, err := http.DefaultTransport.RoundTrip(s.Request())
//	if err != nil {
//		unsent, err := s.Failed(err) // If unsent is true, the request had no effect.
//	}
//	err = wire.Copy(w, resp) // It returns nil only if the response is complete.
//
// The package exists because net/http does neither of these things:
//
//   - http.Transport silently resends a request if a reused connection breaks and the request looks
//     idempotent, as any POST with an Idempotency-Key header does. If the service ignores that
//     header, the card is charged twice. HTTP/2 resends in even more cases.
//   - Its errors don't say whether the request was written. That difference decides between a safe
//     retry and manual review.
//
// Both are solved by watching the transport through [net/http/httptrace]. sending.go does the
// watching, and is the file to read first. identity.go tells our request from others that the
// transport makes and from dumps, unprocessed.go recognizes HTTP/2's guarantees, and response.go
// detects truncated responses.
//
// A RoundTripper that reports no trace events is assumed to have sent the request. The package
// can't protect against one that also sends the request under an unrelated context, or after it has
// returned.
package wire
