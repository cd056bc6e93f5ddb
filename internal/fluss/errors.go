package fluss

import (
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/internal/fluss/msg"
)

var (
	// ErrClosed means that the client was closed.
	ErrClosed = errors.New("fluss: client is closed")
	// ErrPlaintextCredentials means that a password would have been sent unencrypted
	// over a network.
	ErrPlaintextCredentials = errors.New("fluss: refusing to send a password without TLS to an address that is not loopback")
	// ErrUntrustedAddr means that the password was not sent to an address that the cluster
	// announced. See Options.Credentials.
	ErrUntrustedAddr = errors.New("fluss: refusing to send the password to a host that is not in the bootstrap list")
	// ErrUnsupported means that the server has no version of an API that this client
	// speaks.
	ErrUnsupported = errors.New("fluss: API not supported by the server")
	// ErrProtocol means that a server's response contradicts the protocol.
	ErrProtocol = errors.New("fluss: protocol violation")
	// ErrNoServer means that no server of the cluster could be reached; the errors
	// of each are joined to it.
	ErrNoServer = errors.New("fluss: no server responded")
)

// ServerError is an error response of a server.
type ServerError struct {
	API     msg.Key
	Addr    string
	Code    msg.Code
	Message string // truncated
}

func (e *ServerError) Error() string {
	return fmt.Sprintf("fluss: %s at %s: %s (%d): %q", e.API, e.Addr, e.Code, int32(e.Code), e.Message)
}

// Is makes errors.Is(err, &ServerError{Code: c}) match any refusal with that code.
func (e *ServerError) Is(target error) bool {
	t, ok := target.(*ServerError)
	return ok && t.Code == e.Code && (t.API == 0 || t.API == e.API)
}

// maxServerText bounds how much of a server's text (often a Java stack trace) is
// kept.
const maxServerText = 256

func serverError(api msg.Key, addr string, code msg.Code, text string) *ServerError {
	if len(text) > maxServerText {
		text = text[:maxServerText]
	}
	return &ServerError{API: api, Addr: addr, Code: code, Message: text}
}

// CodeOf returns the code of the ServerError in err, [msg.None] when there is none.
func CodeOf(err error) msg.Code {
	var s *ServerError
	if errors.As(err, &s) {
		return s.Code
	}
	return msg.None
}

// TransportError is a request without a response.
type TransportError struct {
	API  msg.Key
	Addr string
	// Sent reports whether any part of the request may have been sent. If it is false,
	// the request had no effect.
	Sent bool
	Err  error
}

func (e *TransportError) Error() string {
	sent := "nothing sent"
	if e.Sent {
		sent = "sent, no response"
	}
	what := "connect"
	if e.API != 0 {
		what = e.API.String()
	}
	return fmt.Sprintf("fluss: %s to %s (%s): %v", what, e.Addr, sent, e.Err)
}

func (e *TransportError) Unwrap() error { return e.Err }

// SafeToRetry reports whether err proves that no part of the request was sent.
func SafeToRetry(err error) bool {
	var t *TransportError
	return errors.As(err, &t) && !t.Sent
}

// TableChangedError means that a table is not the one that was opened: it was
// dropped, or dropped and created again.
type TableChangedError struct {
	Path     Path
	Was, Now int64 // table ids; Now is -1 when the table is gone
}

func (e *TableChangedError) Error() string {
	if e.Now < 0 {
		return fmt.Sprintf("fluss: table %s (id %d) no longer exists", e.Path, e.Was)
	}
	return fmt.Sprintf("fluss: table %s was recreated: id %d, opened as %d", e.Path, e.Now, e.Was)
}
