package wire

import (
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// identity tells our request from others that the transport makes under the same context, such as
// the token requests of Google's clients and of GitHub Apps. The trace hooks don't say which
// request they are about, so it has to go by what was written.
//
// A transport may change any header of our request, and its URL too. So the only proof that a
// request wasn't ours is that our body is still unread: see [identity.isOtherRequest]. Anything
// else is a guess: see [identity.seemsOtherRequest].
type identity struct {
	// What our request looks like.
	path           string
	length         string                 // its Content-Length; empty if it has no body
	keyHeader, key string                 // empty if it has no key
	body           interface{ Len() int } // reports how much of the body is unread
	bodySize       int                    // zero if there is no body, or if an unread one proves nothing
	byBody         bool                   // see [Sending.IdentifyByBody]

	wrote    marks         // of the transport's current request
	complete chan struct{} // closed when all of that request is written
}

// marks is what the headers of a request show about its identity.
type marks struct {
	key       bool // A header has our key, perhaps under another name.
	otherKey  bool // Our key's header has another value.
	length    bool // It has our Content-Length.
	path      bool // It has our path. Only HTTP/2 reports paths.
	otherPath bool

	body       bool // It has a body of another length.
	allHeaders bool // The transport has reported all of its headers.
}

// Identify sets how to recognize the request: by the name of its idempotency header, which may be
// empty, and by the reader behind its body. The reader is observed and not wrapped, because for an
// unfamiliar type of body net/http sends the headers in a separate packet.
func (s *Sending) Identify(keyHeader string, body interface{ Len() int }) {
	for name, values := range s.req.Header {
		if strings.EqualFold(name, keyHeader) && len(values) > 0 { // HideKeys may have changed its case.
			s.identity.keyHeader = name
			s.identity.key = values[0]
		}
	}

	// With Expect: 100-continue, our own request can be sent without its body being read.
	if s.req.Header.Get("Expect") == "" {
		s.identity.body = body
		s.identity.bodySize = body.Len()
	}
}

// IdentifyByBody lets a request that has a body pass for another one, if ours has none. On HTTP/1,
// nothing else tells a token request from a DELETE without a key.
func (s *Sending) IdentifyByBody() { s.identity.byBody = true }

// KeyReplaced reports whether the transport has written the request without its idempotency key, or
// with a second one. The same key under another header name doesn't count.
func (s *Sending) KeyReplaced() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.progress.writes == 0 {
		return s.guessLackedKey
	}
	return s.identity.lacksKey()
}

// lacksKey reports whether the request that was written last may be ours, and doesn't have exactly
// our key.
func (id *identity) lacksKey() bool {
	switch {
	case id.keyHeader == "" || id.isOtherRequest():
		return false
	case id.wrote.otherKey:
		return true
	case id.wrote.key || !id.wrote.allHeaders: // The connection may have broken before the key's turn.
		return false
	}
	return id.length != "" || !id.wrote.body // Ours has no body, so one that does is usually for a token.
}

func identityOf(req *http.Request) identity {
	id := identity{path: req.URL.RequestURI()}
	if req.ContentLength > 0 {
		id.length = strconv.FormatInt(req.ContentLength, 10)
	}
	id.reset()
	return id
}

// reset prepares for the transport's next request.
func (id *identity) reset() {
	id.wrote = marks{}
	id.complete = make(chan struct{})
}

// noteHeader records a header that the transport has written.
func (id *identity) noteHeader(name string, values []string) {
	if id.keyHeader != "" && slices.Contains(values, id.key) {
		id.wrote.key = true
	}

	for _, value := range values {
		switch {
		case strings.EqualFold(name, id.keyHeader) && value != id.key:
			id.wrote.otherKey = true
		case strings.EqualFold(name, "Content-Length") && value == id.length:
			id.wrote.length = true
		case strings.EqualFold(name, "Content-Length") && value != "0":
			id.wrote.body = true
		case name == ":path" && value == id.path:
			id.wrote.path = true
		case name == ":path":
			id.wrote.otherPath = true
		}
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
func (id *identity) isOtherRequest() bool {
	return id.isComplete() && !id.wrote.key && id.bodySize > 0 && id.body.Len() == id.bodySize
}

// seemsOtherRequest reports whether the request that was written last lacks our key or has another
// path, and has nothing else in common with ours either.
func (id *identity) seemsOtherRequest() bool {
	differs := id.keyHeader != "" || id.wrote.otherPath || (id.byBody && id.length == "" && id.wrote.body)
	resembles := id.wrote.key || id.wrote.otherKey || id.wrote.length || id.wrote.path
	return id.isComplete() && differs && !resembles
}

// isCalledByDump reports whether httputil.DumpRequestOut is calling the GetConn or GotConn hook.
// Logging transports use that function, which sends the request through an http.Transport of its
// own to a buffer, and so triggers every hook.
//
// The connection's type would show a dump too, but only in GotConn. By then GetConn would have
// stopped the real request, or vouched for a transport that calls no hooks. If a Go release moves
// these calls to another goroutine, dumps count as requests, and this package's tests fail.
func isCalledByDump() bool {
	var callers [48]uintptr // The hooks of each other tracer add several frames.
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])])
	for {
		frame, more := frames.Next()
		if frame.Function == "net/http/httputil.DumpRequestOut" {
			return true
		}
		if !more {
			return false
		}
	}
}
