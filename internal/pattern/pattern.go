// Package pattern matches HTTP requests by their method, path, query and headers, but never by
// their body. Worker.Call names its request with a pattern, and contracts name endpoints with
// them. The documentation of receipt.Endpoint describes the syntax.
package pattern

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/intentlog/intentlog/internal/headers"
)

// Pattern selects requests. An empty Method matches all methods. An empty Path is the same
// as "/".
type Pattern struct {
	Method, Path string
	Header       http.Header
}

// Parse parses a pattern such as "POST /queues/{name}?wait X-Operation:Send".
func Parse(text string) (Pattern, error) {
	p, ok := split(text)
	if !ok {
		return p, fmt.Errorf("pattern %q: want [METHOD] /PATH [HEADER:VALUE ...]", text)
	}
	if err := p.Check(); err != nil {
		return p, fmt.Errorf("pattern %q: %w", text, err)
	}
	return p, nil
}

func split(text string) (p Pattern, ok bool) {
	words := strings.Fields(text)
	if len(words) > 0 && words[0][0] != '/' {
		p.Method, words = words[0], words[1:]
	}
	if len(words) == 0 {
		return p, false
	}
	p.Path, p.Header = words[0], http.Header{}
	for _, word := range words[1:] {
		name, value, ok := strings.Cut(word, ":")
		if !ok {
			return p, false
		}
		p.Header.Add(name, value)
	}
	return p, true
}

var (
	wildcard     = regexp.MustCompile(`\{\w+\}`)
	restWildcard = regexp.MustCompile(`/\{\w+\.\.\.\}$`)
)

// Check returns an error if the pattern is malformed.
func (p Pattern) Check() error {
	path, query, _ := strings.Cut(p.Path, "?")
	literal := wildcard.ReplaceAllString(restWildcard.ReplaceAllString(path, "/"), "x")
	switch {
	case strings.Trim(p.Method, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != "":
		return fmt.Errorf("method %q is not in upper case", p.Method)
	case path != "" && path[0] != '/':
		return errors.New("the path must begin with a slash")
	case strings.ContainsAny(literal, "{}"):
		return errors.New("a wildcard must be {name}, or {name...} as the last segment")
	}
	if _, err := url.PathUnescape(literal); err != nil {
		return err
	}
	if _, err := url.ParseQuery(query); err != nil {
		return err
	}
	for name := range p.Header {
		if !httpguts.ValidHeaderFieldName(name) {
			return fmt.Errorf("header name %q is not a token", name)
		}
	}
	return nil
}

// String returns the method and the path, for error messages.
func (p Pattern) String() string { return strings.TrimSpace(p.Method + " " + p.Path) }

// MatchAny reports whether a request matches one of the patterns, which must be valid.
func MatchAny(patterns []string, method, path string, header http.Header) bool {
	return slices.ContainsFunc(patterns, func(text string) bool {
		p, ok := split(text)
		return ok && p.Match(method, path, header)
	})
}

// Match reports whether a request has everything that the pattern names. path is escaped, and
// may have a query.
func (p Pattern) Match(method, path string, header http.Header) bool {
	wantPath, wantQuery, _ := strings.Cut(p.Path, "?")
	path, query, _ := strings.Cut(path, "?")
	if p.Method != "" && p.Method != method || !matchPath(wantPath, path) {
		return false
	}
	want, _ := url.ParseQuery(wantQuery)
	got := queryValues(query)
	for name, patterns := range want {
		if !matchValues(patterns, got[name]) {
			return false
		}
	}
	for name, patterns := range p.Header {
		if !matchValues(patterns, headerValues(header, name)) {
			return false
		}
	}
	return true
}

func matchPath(pattern, path string) bool {
	if headers.HasDotSegment(path) {
		return false // the service may resolve it to any other path
	}
	want := strings.Split(strings.TrimPrefix(pattern, "/"), "/")
	got := strings.Split(strings.TrimPrefix(path, "/"), "/")
	if fixed := len(want) - 1; strings.HasSuffix(pattern, "...}") && len(got) > fixed {
		want, got = want[:fixed], got[:fixed]
	}
	return slices.EqualFunc(want, got, func(pattern, segment string) bool {
		literals := wildcard.Split(pattern, -1)
		for i := range literals {
			literals[i] = unescape(literals[i])
		}
		return matchLiterals(literals, unescape(segment))
	})
}

// queryValues returns every value that a service may find in a query. [url.ParseQuery] would drop
// a pair with a bad escape, or with a semicolon, at which some services split it.
func queryValues(query string) url.Values {
	values := url.Values{}
	for pair := range strings.SplitSeq(strings.ReplaceAll(query, "+", " "), "&") {
		readings := []string{pair}
		if strings.Contains(pair, ";") {
			readings = append(readings, strings.Split(pair, ";")...)
		}
		for _, reading := range readings {
			name, value, _ := strings.Cut(reading, "=")
			values.Add(unescape(name), unescape(value))
		}
	}
	return values
}

func unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

// matchValues reports whether there are values, and each matches one of the patterns. It
// takes all of them because services differ in which of several values they use. An empty
// pattern matches any value.
func matchValues(patterns, values []string) bool {
	for _, value := range values {
		matches := func(pattern string) bool { return pattern == "" || matchLiterals(wildcard.Split(pattern, -1), value) }
		if len(patterns) > 0 && !slices.ContainsFunc(patterns, matches) {
			return false
		}
	}
	return len(values) > 0
}

// matchLiterals reports whether text consists of the literals, with at least one byte between
// each two.
func matchLiterals(literals []string, text string) bool {
	text, ok := strings.CutPrefix(text, literals[0])
	last := len(literals) - 1
	if !ok || last == 0 {
		return ok && text == ""
	}
	for _, literal := range literals[1:last] {
		if text == "" {
			return false
		}
		if _, text, ok = strings.Cut(text[1:], literal); !ok {
			return false
		}
	}
	return len(text) > len(literals[last]) && strings.HasSuffix(text, literals[last])
}

// headerValues is like [http.Header.Values], but also finds names that are not canonical.
func headerValues(header http.Header, name string) (values []string) {
	for key, more := range header {
		if strings.EqualFold(key, name) {
			values = append(values, more...)
		}
	}
	return values
}
