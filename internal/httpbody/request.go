package httpbody

import (
	"bytes"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"regexp"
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

// AcceptsPage reports whether the request asks for HTML by name.
func (r Request) AcceptsPage() bool {
	for offer := range strings.SplitSeq(strings.Join(r.Header.Values("Accept"), ","), ",") {
		media, params, _ := mime.ParseMediaType(offer) // A malformed offer asks for nothing.
		if quality, err := strconv.ParseFloat(params["q"], 64); isHTML(media) && (err != nil || quality > 0) {
			return true
		}
	}
	return false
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

// asksFor reports whether the request asks for a failed state, as /reject_claim or
// {"action":"reject"} does for "rejected". A sentence that mentions the state doesn't.
func (r Request) asksFor(state string) bool {
	failure := failureIn(state)
	path, _, _ := strings.Cut(r.Path, "?")
	if slices.ContainsFunc(wordsOf(path), func(word string) bool { return failures[word] == failure }) {
		return true
	}
	return r.anyValue(func(_, value string) bool {
		return strings.EqualFold(value, state) || failures[strings.ToLower(value)] == failure
	})
}

// hasField reports whether a field of the response only repeats what the request has sent.
func (r Request) hasField(name string, value []byte) bool {
	if len(value) > 2*len(r.Body)+len(r.Path)+100 { // It is too long for that, and may be too long to decode.
		return false
	}

	sent := map[[2]string]bool{}
	r.anyValue(func(name, value string) bool {
		sent[[2]string{plainName(name), strings.ToLower(value)}] = true
		return false
	})
	isSet := func(_ string, leaf any) bool { return leaf != nil }
	isNew := func(name string, leaf any) bool {
		return leaf != nil && !sent[[2]string{plainName(name), strings.ToLower(fmt.Sprint(leaf))}]
	}
	field := decodeJSON(value)
	return anyLeaf(name, field, isSet) && !anyLeaf(name, field, isNew)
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

// failures maps each form of a word for a failure to that failure.
var failures = map[string]string{
	"fail": "failed", "failed": "failed", "failure": "failed", "failures": "failed", "unsuccessful": "failed", "ko": "failed", "nok": "failed",
	"err": "error", "error": "error", "errors": "error", "errored": "error",
	"decline": "declined", "declined": "declined", "declines": "declined",
	"deny": "denied", "denied": "denied", "denial": "denied", "denials": "denied",
	"refuse": "refused", "refused": "refused", "refusal": "refused", "refusals": "refused",
	"reject": "rejected", "rejected": "rejected", "rejection": "rejected", "rejections": "rejected",
}

// failureIn returns the failure that a state names, such as "declined" for card_declined or
// DeclinedByIssuer, or "". A sentence isn't a state, and neither no_error nor done_with_errors is a
// failure.
func failureIn(state string) string {
	const maxLength = 64
	state = strings.TrimSpace(state)
	if len(state) > maxLength || strings.ContainsAny(state, " \n/") {
		return ""
	}

	words := wordsOf(state)
	isQualifier := func(word string) bool { return slices.Contains([]string{"no", "not", "non", "with", "without"}, word) }
	switch {
	case len(words) == 0 || slices.ContainsFunc(words[:len(words)-1], isQualifier):
		return ""
	case failures[words[0]] == words[0] && words[0] != "error":
		return words[0]
	}
	return failures[words[len(words)-1]]
}

var word = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)

// wordsOf returns the words of a name such as reject_claim or RejectClaim, in lower case.
func wordsOf(name string) []string {
	words := word.FindAllString(name, -1)
	for i := range words {
		words[i] = strings.ToLower(words[i])
	}
	return words
}
