// Package pattern matches HTTP requests by their method, path, parameters and headers. Worker.Call
// uses a pattern to identify its action among an SDK's requests, and contracts use patterns to name
// endpoints. The documentation of receipt.Endpoint describes the syntax.
package pattern

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/intentlog/intentlog/internal/ids"
)

// A Pattern selects requests. The values in Params and Header may contain wildcards, and an empty
// value matches any value.
type Pattern struct {
	Method string // if empty, any method matches
	Path   string // escaped, without the query
	Params url.Values
	Header http.Header

	text string
}

var (
	wildcard     = regexp.MustCompile(`\{\w+\}`)
	restWildcard = regexp.MustCompile(`/\{\w+\.\.\.\}$`)

	errSyntax = errors.New(`want [METHOD] /PATH [HEADER:VALUE ...], such as "POST /v1/charges"`)
)

// Parse parses a pattern such as "POST /queues/{name}?wait X-Operation:Send".
func Parse(text string) (Pattern, error) {
	p, err := split(text)
	if err == nil {
		err = p.check()
	}
	if err != nil {
		return Pattern{}, fmt.Errorf("pattern %s: %w", ids.Quote(text), err)
	}
	return p, nil
}

// String returns the whole pattern as it was written.
func (p Pattern) String() string { return p.text }

// split breaks a pattern into its parts without checking them.
func split(text string) (Pattern, error) {
	p := Pattern{Header: http.Header{}, text: text}

	words := strings.Fields(text)
	if len(words) > 0 && words[0][0] != '/' {
		p.Method = words[0]
		words = words[1:]
	}
	if len(words) == 0 {
		return Pattern{}, errSyntax
	}

	path, query, _ := strings.Cut(words[0], "?")
	params, err := url.ParseQuery(query)
	if err != nil {
		return Pattern{}, err
	}
	p.Path = path
	p.Params = params

	for _, word := range words[1:] {
		name, value, ok := strings.Cut(word, ":")
		if !ok {
			return Pattern{}, errSyntax
		}
		p.Header.Add(name, value)
	}
	return p, nil
}

func (p Pattern) check() error {
	withoutWildcards := wildcard.ReplaceAllString(restWildcard.ReplaceAllString(p.Path, "/"), "x")
	switch {
	case strings.Trim(p.Method, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != "":
		return fmt.Errorf("write the method %s in upper case", ids.Quote(p.Method))
	case p.Path != "" && p.Path[0] != '/':
		return errors.New("the path is relative to the target's Base and must begin with a slash")
	case strings.ContainsAny(withoutWildcards, "{}"):
		return errors.New("a wildcard must be {name}, or {name...} as the last segment")
	}

	if _, err := url.PathUnescape(withoutWildcards); err != nil {
		return err
	}
	for name := range p.Header {
		if !httpguts.ValidHeaderFieldName(name) {
			return fmt.Errorf("%s is not a valid header name", ids.Quote(name))
		}
	}
	return nil
}
