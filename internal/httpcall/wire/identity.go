package wire

import (
	"net/http"
	"strings"
)

// identity tells our request from others that the transport makes under the same context, such as
// the token requests of Google's clients and of GitHub Apps. The trace hooks don't say which request
// they are about, so it has to go by what was written.
//
// Mistaking our request for another one would let a duplicate through. A request therefore counts as
// another one only if it was written completely, and the best available test rules ours out:
//
//  1. If our request has an idempotency key: the header wasn't written.
//  2. Otherwise, if it has a body: that is still unread.
//  3. Otherwise: a different path was written, and answered. Only HTTP/2 reports the path.
type identity struct {
	// What our request looks like.
	path      string
	keyHeader string                 // empty if it has no key
	body      interface{ Len() int } // reports how much of the body is unread
	bodySize  int                    // zero if there is no body, or if an unread one proves nothing

	// What the transport has written of its current request.
	wroteKey       bool
	wroteOtherPath bool
	complete       chan struct{} // closed when all of it is written
}

// Identify sets how to recognize the request: by the name of its idempotency header, which may be
// empty, and by the reader behind its body. The reader is observed and not wrapped, because for an
// unfamiliar type of body net/http sends the headers in a separate packet.
func (s *Sending) Identify(keyHeader string, body interface{ Len() int }) {
	for name := range s.req.Header {
		if strings.EqualFold(name, keyHeader) { // hideKeys may have changed its case.
			s.identity.keyHeader = name
		}
	}

	// With Expect: 100-continue, our own request can be sent without its body being read.
	if s.req.Header.Get("Expect") == "" {
		s.identity.body = body
		s.identity.bodySize = body.Len()
	}
}

func identityOf(req *http.Request) identity {
	id := identity{path: req.URL.RequestURI()}
	id.reset()
	return id
}

// reset prepares for the transport's next request.
func (id *identity) reset() {
	id.wroteKey = false
	id.wroteOtherPath = false
	id.complete = make(chan struct{})
}

// noteHeader records a header that the transport has written.
func (id *identity) noteHeader(name string, values []string) {
	if strings.EqualFold(name, id.keyHeader) {
		id.wroteKey = true
	}
	if name == ":path" && len(values) == 1 && values[0] != id.path {
		id.wroteOtherPath = true
	}
}

// noteComplete records that the transport has written all of a request.
func (id *identity) noteComplete() {
	if !id.isComplete() {
		close(id.complete)
	}
}

func (id *identity) isComplete() bool {
	select {
	case <-id.complete:
		return true
	default:
		return false
	}
}

// isOtherRequest reports whether the request that was written last is certainly not ours.
func (id *identity) isOtherRequest(responded bool) bool {
	switch {
	case !id.isComplete():
		return false
	case id.keyHeader != "":
		return !id.wroteKey
	case id.bodySize > 0:
		return id.body.Len() == id.bodySize
	}
	return responded && id.wroteOtherPath
}
