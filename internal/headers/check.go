package headers

import (
	"errors"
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

// Check returns an error if a request can't be recorded and later sent exactly as it is. For
// example, its path may escape the target's Base, or a header may contain a line break.
func Check(method, path string, header http.Header) error {
	switch {
	case method == "" && path == "": // It isn't an HTTP request.
	case method == "" || !methodByte.ContainsAll(method):
		return fmt.Errorf("method %s is not valid; use an HTTP method in uppercase, such as POST", ids.Quote(method))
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
		return fmt.Errorf("method, path and headers have %d bytes, but the limit is %d; move data to the body", size, maxSize)
	}
	return nil
}

func checkPath(path string) error {
	path, query, _ := strings.Cut(path, "?")

	// A path that begins with "//" would be resolved as another host.
	hasOneSlash := strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "//")
	if path != "" && !hasOneSlash {
		// It is often a whole URL, which may contain a password or be a secret itself.
		return errors.New("the path must begin with a single slash; the scheme and the host belong in Target.Base")
	}
	if !pathByte.ContainsAll(path) {
		return fmt.Errorf("path %s must be escaped; use url.PathEscape for its segments", ids.Quote(path))
	}
	if !queryByte.ContainsAll(query) {
		return fmt.Errorf("path %s has an unescaped character in its query; use url.QueryEscape", ids.Quote(path))
	}
	if _, err := url.PathUnescape(path); err != nil {
		return fmt.Errorf("path %s: %w", ids.Quote(path), err)
	}
	if HasDotSegment(path) {
		return fmt.Errorf("path %s has a dot segment (. or ..), which could escape the target's Base; remove it", ids.Quote(path))
	}
	return nil
}

// HasDotSegment reports whether an escaped path contains a segment . or .. as any server might read
// it. Some servers unescape a path first, and some end a segment at a backslash or a semicolon.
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

// reservedPrefix marks the lines that the library itself adds to the recorded headers.
const reservedPrefix = "intentlog-"

func checkField(name, value string) error {
	switch {
	case name == "" || !nameByte.ContainsAll(name) || strings.EqualFold(name[:min(len(name), len(reservedPrefix))], reservedPrefix):
		withoutValue := strings.SplitAfter(name, ":")[0] // The name may be a whole line, with a credential.
		return fmt.Errorf("header name %s is not allowed; use letters, digits and - _ . and don't begin with Intentlog-", ids.Quote(withoutValue))
	case Connection(name):
		return fmt.Errorf("header %s is specific to one connection, and can't be recorded; remove it", ids.Quote(name))
	case valueByte.ContainsAll(value):
		return nil
	case strings.TrimSpace(value) != value || !utf8.ValidString(value) || strings.ContainsFunc(value, unicode.IsControl):
		return fmt.Errorf("value of header %s must be UTF-8 without control characters or surrounding spaces", ids.Quote(name))
	}
	return nil
}

// CheckSecrets returns an error for a header or query parameter that may carry a credential. Call
// it before recording a request. Don't call it when reading one, because a later version may
// recognize more names, and must still read old logs.
func CheckSecrets(path string, header http.Header) error {
	for name := range header {
		if Secret(name) {
			return fmt.Errorf("header %s may carry a credential, which can't be recorded; set it in Target.Auth, or on the request that you pass to Claim.Do", ids.Quote(name))
		}
	}

	_, query, _ := strings.Cut(path, "?")
	for pair := range strings.FieldsFuncSeq(query, func(c rune) bool { return c == '&' || c == ';' }) {
		name, value, _ := strings.Cut(pair, "=")
		if plain, err := url.QueryUnescape(name); err == nil {
			name = plain // as the service reads it
		}
		if SecretParameter(name, value) {
			return fmt.Errorf("query parameter %s may carry a credential, which can't be recorded; set it in Target.Auth, or on the request that you pass to Claim.Do; "+
				"if all of the target's requests go to one URL, you can also leave the path empty, and put that URL in Target.Base or in that request", ids.Quote(name))
		}
	}
	return nil
}

var (
	methodByte = ids.BytesOf(ids.Upper)
	nameByte   = ids.BytesOf(ids.Upper + ids.Lower + ids.Digits + "-_.")      // in the name of a saved header
	valueByte  = ids.BytesOf(ids.Upper + ids.Lower + ids.Digits + "-._:/+;=") // a fast path for common header values

	// net/http sends a path unchanged if it has only these bytes. Any other byte makes it escape
	// the whole path again, which turns %2F into a slash. It never changes a query.
	pathByte  = ids.BytesOf(inPath)
	queryByte = ids.BytesOf(inPath + `?"<>\^{|}` + "`")
)

const inPath = ids.Upper + ids.Lower + ids.Digits + `-._~:/[]@!$&'()*+,;=%`
