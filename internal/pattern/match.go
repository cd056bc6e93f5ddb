package pattern

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/headers"
)

// A Request holds the parts of an HTTP request that patterns look at.
type Request struct {
	Method string
	Path   string // escaped and relative to the target's Base; may include a query
	Header http.Header
	Form   Form
}

// A Form is the body of a request, if that body is a URL-encoded form. Leave it zero to match
// parameters against the query only.
type Form struct {
	Encoded string

	// Unreadable reports that the request has a form whose fields are unknown, for example because
	// it is compressed. Such a request matches no ?name=value, since the form may hold another
	// value.
	Unreadable bool
}

// MatchAny reports whether a request matches one of the patterns, which must be valid.
func MatchAny(patterns []string, r Request) bool {
	return slices.ContainsFunc(patterns, func(text string) bool {
		p, err := split(text)
		return err == nil && p.Match(r)
	})
}

// Match reports whether a request has everything that the pattern names.
func (p Pattern) Match(r Request) bool {
	if !p.matchRoute(r) {
		return false
	}
	for name, patterns := range p.Params {
		if !matchValues(patterns, r.paramValues(name, patterns)) {
			return false
		}
	}
	for name, patterns := range p.Header {
		if !matchValues(patterns, r.headerValues(name)) {
			return false
		}
	}
	return true
}

// matchRoute reports whether the method and the path match.
func (p Pattern) matchRoute(r Request) bool {
	if p.Method != "" && p.Method != r.Method {
		return false
	}
	path, _, _ := strings.Cut(r.Path, "?")
	return matchPath(p.Path, path)
}

func matchPath(pattern, path string) bool {
	if headers.HasDotSegment(path) {
		// The service may resolve /reads/../refunds to a path that the pattern doesn't describe.
		return false
	}

	want := strings.Split(strings.TrimPrefix(pattern, "/"), "/")
	got := strings.Split(strings.TrimPrefix(path, "/"), "/")
	if fixed := len(want) - 1; strings.HasSuffix(pattern, "...}") && len(got) > fixed {
		want = want[:fixed]
		got = got[:fixed]
	}
	return slices.EqualFunc(want, got, matchSegment)
}

func matchSegment(pattern, segment string) bool {
	literals := wildcard.Split(pattern, -1)
	for i := range literals {
		literals[i] = unescape(literals[i])
	}
	return matchLiterals(literals, unescape(segment))
}

// paramValues returns the values of a parameter that the given patterns must match.
//
// For ?name=value, that includes the form's values: services such as Amazon SNS name the operation
// in a form field. A bare ?name looks only at the query. It usually selects a subresource, like
// S3's ?select, and an upload must not pass for that just because its content has such a field.
func (r Request) paramValues(name string, patterns []string) []string {
	_, query, _ := strings.Cut(r.Path, "?")
	values := valuesOf(query, name)
	switch {
	case acceptsAny(patterns):
		return values
	case r.Form.Unreadable:
		return nil
	}
	return append(values, valuesOf(r.Form.Encoded, name)...)
}

// acceptsAny reports whether the patterns ask only for the presence of a parameter or a header.
func acceptsAny(patterns []string) bool { return slices.Contains(patterns, "") }

// valuesOf returns every value that a service might find for a name in a query or a form.
// [url.ParseQuery] won't do, because it drops pairs with a bad escape or a semicolon, and some
// services split pairs at a semicolon.
func valuesOf(encoded, name string) []string {
	var values []string
	for pair := range strings.SplitSeq(strings.ReplaceAll(encoded, "+", " "), "&") {
		readings := []string{pair}
		if strings.Contains(pair, ";") {
			readings = append(readings, strings.Split(pair, ";")...)
		}
		for _, reading := range readings {
			key, value, _ := strings.Cut(reading, "=")
			if unescape(key) == name {
				values = append(values, unescape(value))
			}
		}
	}
	return values
}

// unescape decodes percent escapes. It returns text unchanged if one of them is malformed.
func unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

// headerValues is like [http.Header.Values], but also finds names that aren't in canonical form.
func (r Request) headerValues(name string) []string {
	var values []string
	for key, more := range r.Header {
		if strings.EqualFold(key, name) {
			values = append(values, more...)
		}
	}
	return values
}

// matchValues reports whether there is at least one value and each value matches one of the
// patterns. All of them must match because services disagree on which of several values counts.
func matchValues(patterns, values []string) bool {
	for _, value := range values {
		matches := func(pattern string) bool {
			return pattern == "" || matchLiterals(wildcard.Split(pattern, -1), value)
		}
		if !slices.ContainsFunc(patterns, matches) {
			return false
		}
	}
	return len(values) > 0
}

// matchLiterals reports whether text consists of the literals in order, with a wildcard's match of
// at least one byte between each pair.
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
		_, text, ok = strings.Cut(text[1:], literal)
		if !ok {
			return false
		}
	}
	return len(text) > len(literals[last]) && strings.HasSuffix(text, literals[last])
}
