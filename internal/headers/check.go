package headers

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/intentlog/intentlog/internal/ids"
)

// maxSize limits the total size of a request's method, path and headers, in bytes.
const maxSize = 64 << 10

// Check returns an error if a request can't be replayed safely: its path would leave
// the target, or a header contains a line break or is specific to one connection.
func Check(method, path string, header http.Header) error {
	switch {
	case method == "" && path == "": // not by HTTP
	case method == "" || !methodByte.Hold(method):
		return fmt.Errorf("method %q", method)
	case method == http.MethodConnect || method == http.MethodTrace:
		return fmt.Errorf("method %s is not valid for an action", method)
	}
	if err := checkPath(path); err != nil {
		return err
	}
	size := len(method) + len(path)
	for name, values := range header {
		for _, value := range values {
			if err := checkField(name, value); err != nil {
				return err
			}
			size += len(name) + len(value) + len(": \n")
		}
	}
	if size > maxSize {
		return fmt.Errorf("method, path and headers have %d bytes, at most %d", size, maxSize)
	}
	return nil
}

func checkPath(path string) error {
	path, query, _ := strings.Cut(path, "?")
	// A path that begins with "//" would name another host when it is resolved.
	hasOneSlash := strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "//")
	if path != "" && !hasOneSlash || !pathByte.Hold(path) {
		return fmt.Errorf("path %q: want one slash first, and escapes as in a URL", path)
	}
	if !queryByte.Hold(query) {
		return fmt.Errorf("path %q: want escapes in its query, as in a URL", path)
	}
	if _, err := url.PathUnescape(path); err != nil {
		return fmt.Errorf("path %q: %w", path, err)
	}
	if HasDotSegment(path) {
		return fmt.Errorf("path %q has a dot segment", path)
	}
	return nil
}

// HasDotSegment reports whether a service may resolve an escaped path to another one. Some services
// unescape a path first, and some end a segment at a backslash or a semicolon.
func HasDotSegment(path string) bool {
	if plain, err := url.PathUnescape(path); err == nil {
		path = plain
	}
	for segment := range strings.FieldsFuncSeq(path, func(c rune) bool { return c == '/' || c == '\\' || c == ';' }) {
		if segment == "." || segment == ".." {
			return true
		}
	}
	return false
}

// reservedPrefix is the prefix of the log's own lines among the recorded headers.
const reservedPrefix = "intentlog-"

func checkField(name, value string) error {
	switch {
	case name == "" || !nameByte.Hold(name) || strings.EqualFold(name[:min(len(name), len(reservedPrefix))], reservedPrefix):
		return fmt.Errorf("header name %q", name)
	case Connection(name):
		return fmt.Errorf("header %q is specific to one connection", name)
	case valueByte.Hold(value):
		return nil
	case strings.TrimSpace(value) != value || !utf8.ValidString(value) || strings.ContainsFunc(value, unicode.IsControl):
		return fmt.Errorf("value of header %q", name)
	}
	return nil
}

// CheckSecrets returns an error for a header or query parameter that may carry a
// credential. Call it before recording a request, but not when reading one: the list of
// secrets may have grown since.
func CheckSecrets(path string, header http.Header) error {
	for name := range header {
		if Secret(name) {
			return fmt.Errorf("header %q may carry a credential: the target's Auth must add it", name)
		}
	}
	_, query, _ := strings.Cut(path, "?")
	for pair := range strings.FieldsFuncSeq(query, func(c rune) bool { return c == '&' || c == ';' }) {
		name, value, _ := strings.Cut(pair, "=")
		if plain, err := url.QueryUnescape(name); err == nil {
			name = plain // as the service reads it
		}
		if SecretParameter(name, value) {
			return fmt.Errorf("query parameter %q may carry a credential: the target's Auth must add it", name)
		}
	}
	return nil
}

var (
	methodByte = ids.BytesOf(ids.Upper)
	nameByte   = ids.BytesOf(ids.Upper + ids.Lower + ids.Digits + "-_.")      // in the name of a saved header
	valueByte  = ids.BytesOf(ids.Upper + ids.Lower + ids.Digits + "-._:/+;=") // in most of their values
	// net/http sends a path of these bytes as it is. With any other byte it would escape the whole
	// path anew, and turn %2F into a slash. It never changes a query.
	pathByte  = ids.BytesOf(inPath)
	queryByte = ids.BytesOf(inPath + `?"<>\^{|}` + "`")
)

const inPath = ids.Upper + ids.Lower + ids.Digits + `-._~:/[]@!$&'()*+,;=%`
