package wire

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
)

var (
	// ErrNoEnd reports that only the closing of the connection ended the body, so it may be
	// truncated.
	ErrNoEnd = errors.New("response has no declared end")
	// ErrNotFinal reports a status outside the range 200 to 599.
	ErrNotFinal = errors.New("response status is not final")
)

// buffers pools the copy buffers, because allocating one would cost more than most responses.
var buffers = sync.Pool{New: func() any { b := make([]byte, 16<<10); return &b }}

// Copy copies a response's body to w and closes it. It returns nil only if the status is final and
// the body is known to be complete.
func Copy(w io.Writer, resp *http.Response) (err error) {
	defer resp.Body.Close()
	if resp.StatusCode < 200 || resp.StatusCode > 599 {
		return fmt.Errorf("%w: %d", ErrNotFinal, resp.StatusCode)
	}

	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	n, err := io.CopyBuffer(struct{ io.Writer }{w}, resp.Body, *buffer)
	if err == nil && !hasExplicitEnd(resp, n) {
		err = ErrNoEnd
	}
	return err
}

// hasExplicitEnd reports whether the protocol marked the end of a body of n bytes. RFC 9112,
// section 8, also lets a server end a body by closing the connection, but that looks just like a
// crash.
func hasExplicitEnd(resp *http.Response, n int64) bool {
	switch {
	case resp.ProtoMajor != 1, resp.ContentLength >= 0:
		return true // HTTP/2 marks the end of a stream; net/http checks a declared length
	case slices.Contains(resp.TransferEncoding, "chunked"):
		return true
	case resp.Uncompressed:
		// net/http checked the gzip trailer, unless the body was empty.
		return n > 0
	}

	isHead := resp.Request != nil && resp.Request.Method == http.MethodHead
	return isHead || resp.StatusCode == http.StatusNoContent || resp.StatusCode == http.StatusNotModified
}
