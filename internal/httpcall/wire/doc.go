// Package wire sends an HTTP request at most once, and reports whether the server can
// have processed it.
//
//	s, err := wire.Begin(req)
//	defer s.End()
//	resp, err := http.DefaultTransport.RoundTrip(s.Request())
//	if err != nil {
//		unsent, err := s.Failed(err) // if unsent, the request had no effect
//	}
//	err = wire.Copy(w, resp) // nil if the response is complete
//
// http.Transport retries a request by itself if a reused connection dies and the
// request looks idempotent, as a POST with an Idempotency-Key does. With HTTP/2 it
// retries in more cases, even after errors that guarantee nothing. [Begin] prevents
// these retries. A RoundTripper never follows redirects.
//
// The evidence comes from [net/http/httptrace]: a transport that reports GetConn but
// not GotConn wrote nothing. If a RoundTripper reports no events, the request may have
// been sent. A RoundTripper must not send the request with another context as well, or
// after it has returned.
package wire
