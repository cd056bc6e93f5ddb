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
	// ErrNoEnd reports that the body ended with the connection, so it may be truncated.
	ErrNoEnd = errors.New("response has no declared end")
	// ErrNotFinal reports a status outside the range 200 to 599.
	ErrNotFinal = errors.New("response status is not final")
)

// buffers holds copy buffers, which are larger than most responses.
var buffers = sync.Pool{New: func() any { b := make([]byte, 16<<10); return &b }}

// Copy copies a response's body to w and closes it. It returns nil only if the response
// is final and its framing marks its end.
func Copy(w io.Writer, resp *http.Response) (err error) {
	defer resp.Body.Close()
	if resp.StatusCode < 200 || resp.StatusCode > 599 {
		return fmt.Errorf("%w: %d", ErrNotFinal, resp.StatusCode)
	}
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	n, err := io.CopyBuffer(struct{ io.Writer }{w}, resp.Body, *buffer)
	if err == nil && !marked(resp, n) {
		err = ErrNoEnd
	}
	return err
}

// marked reports whether the framing marks the end of a body of n bytes. RFC 9112,
// section 8, lets a closed connection end a body, but a server that crashed looks the
// same.
func marked(resp *http.Response, n int64) bool {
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
