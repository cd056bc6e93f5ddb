package wire

import (
	"net/http"
	"strings"
)

// identity distinguishes the guarded request from others that the transport makes with the
// same context, such as token requests of Google clients and GitHub Apps. A mistake
// would let a duplicate through, so a request counts as another one only if:
//
//   - it was written completely without the idempotency key, or
//   - it was written completely, and the guarded request's body is unread, or
//   - there is no key or body, and it got a response for another path (HTTP/2 only).
type identity struct {
	path string
	key  string                 // name of the key's header, or empty
	body interface{ Len() int } // the unread part of the body
	size int                    // zero if there is no body, or reading it proves nothing

	keyed     bool          // the key was written
	elsewhere bool          // another path was written
	over      chan struct{} // closed when a request was written completely
}

// Watch sets how to recognize the request on the wire: by the name of its key's header,
// if any, and by the reader behind its body. Wrapping the body instead would make
// net/http send the headers in a separate packet.
func (s *Sending) Watch(key string, body interface{ Len() int }) {
	for name := range s.guarded.Header { // perhaps in lower case
		if strings.EqualFold(name, key) {
			s.identity.key = name
		}
	}
	if s.guarded.Header.Get("Expect") == "" { // otherwise the headers may be sent without the body
		s.identity.body, s.identity.size = body, body.Len()
	}
}

func identityOf(req *http.Request) identity {
	o := identity{path: req.URL.RequestURI()}
	o.begin()
	return o
}

// begin resets the state for the next request.
func (o *identity) begin() { o.over, o.elsewhere, o.keyed = make(chan struct{}), false, false }

// field notes a header field that was written.
func (o *identity) field(name string, values []string) {
	o.keyed = o.keyed || strings.EqualFold(name, o.key)
	isOtherPath := name == ":path" && len(values) == 1 && values[0] != o.path
	o.elsewhere = o.elsewhere || isOtherPath
}

// written records that a request was written completely.
func (o *identity) written() {
	select {
	case <-o.over:
	default:
		close(o.over)
	}
}

// foreign reports whether the last written request was certainly not the guarded one.
func (o *identity) foreign(responded bool) bool {
	select {
	case <-o.over:
	default:
		return false
	}
	switch {
	case o.key != "":
		return !o.keyed
	case o.size > 0:
		return o.body.Len() == o.size
	}
	return responded && o.elsewhere
}
