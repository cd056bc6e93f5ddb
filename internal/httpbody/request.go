package httpbody

import (
	"bytes"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// A Request is what was sent to a service. It shows which parts of a response were asked for.
type Request struct {
	Path   string // escaped, with its query
	Header http.Header
	Body   []byte
}

// PrefersPage reports whether the request asks for HTML by name, and for nothing else before that.
func (r Request) PrefersPage() bool {
	var page, other float64
	for offer := range strings.SplitSeq(strings.Join(r.Header.Values("Accept"), ","), ",") {
		media, params, _ := mime.ParseMediaType(offer) // A malformed offer asks for nothing.
		quality, err := strconv.ParseFloat(params["q"], 64)
		if err != nil {
			quality = 1
		}

		if isHTML(media) {
			page = max(page, quality)
		} else if media != "" {
			other = max(other, quality)
		}
	}
	return page > 0 && page >= other
}

// Contains reports whether a text occurs anywhere in the request, escaped or not.
func (r Request) Contains(text string) bool {
	path, _ := url.PathUnescape(r.Path) // A malformed path is only searched as it is.
	if strings.Contains(r.Path, text) || strings.Contains(path, text) || bytes.Contains(r.Body, []byte(text)) {
		return true
	}

	for _, values := range r.Header {
		if slices.ContainsFunc(values, func(value string) bool { return strings.Contains(value, text) }) {
			return true
		}
	}
	return r.anyValue(func(_, value string) bool {
		return strings.Contains(strings.ReplaceAll(value, `\/`, "/"), text) // The value may be JSON itself.
	})
}

// anyValue reports whether match is true for a parameter of the query or a value in the body.
func (r Request) anyValue(match func(name, value string) bool) bool {
	_, query, _ := strings.Cut(r.Path, "?")
	return anyLeaf("", []any{decodeForm(query), r.decodeBody()}, func(name string, leaf any) bool {
		return leaf != nil && match(name, fmt.Sprint(leaf))
	})
}

// decodeBody returns the body in the form of decoded JSON, whatever its format.
func (r Request) decodeBody() any {
	if json.Valid(r.Body) {
		return decodeJSON(r.Body)
	}
	if root, isXML := parseXML(r.Body); isXML {
		return root.value()
	}

	_, params, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // Without a type, there is no boundary.
	parts, isMultipart := parseMultipartForm(r.Body, params["boundary"])
	if !isMultipart {
		return []any{string(r.Body), decodeForm(string(r.Body))}
	}

	var fields []any
	for name, values := range parts {
		for _, part := range values {
			fields = append(fields, map[string]any{name: part.content})
		}
	}
	return fields
}

// decodeForm returns the fields of a form. Of a name such as run[status], it keeps the last part.
func decodeForm(encoded string) (fields []any) {
	form, _ := url.ParseQuery(encoded) // It returns the pairs that are valid.
	for name, values := range form {
		name = strings.TrimRight(name, "[]")
		name = name[strings.LastIndexByte(name, '[')+1:]
		for _, value := range values {
			fields = append(fields, map[string]any{name: value})
		}
	}
	return fields
}

// decodeJSON decodes valid JSON, and keeps the digits of its numbers.
func decodeJSON(text []byte) (value any) {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	_ = dec.Decode(&value)
	return value
}

// anyLeaf reports whether match is true for a scalar in a decoded JSON value. It also passes the
// name of the closest field.
func anyLeaf(name string, value any, match func(name string, leaf any) bool) bool {
	switch value := value.(type) {
	case []any:
		return slices.ContainsFunc(value, func(element any) bool { return anyLeaf(name, element, match) })
	case map[string]any:
		for name, field := range value {
			if anyLeaf(name, field, match) {
				return true
			}
		}
		return false
	}
	return match(name, value)
}
