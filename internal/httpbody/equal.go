package httpbody

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"mime/multipart"
	"net/textproto"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"unicode/utf8"
)

// Equal reports whether two bodies mean the same, given their Content-Types. Comparing bytes isn't
// enough for an SDK that repeats a request: multipart boundaries are random, and encoders vary the
// whitespace of JSON and the order of fields.
//
// An erased request keeps only a hash of its [Canonical] text, and must get the same answer.
func Equal(typeA string, a []byte, typeB string, b []byte) bool {
	textA, okA := Canonical(typeA, a)
	textB, okB := Canonical(typeB, b)
	return okA && okB && textA == textB
}

// A formPart is one value of a multipart form. Its header holds any file name and content type.
type formPart struct {
	header  textproto.MIMEHeader
	content string
}

// parseMultipartForm returns the values of each field, in their original order.
func parseMultipartForm(body []byte, boundary string) (form map[string][]formPart, ok bool) {
	form = map[string][]formPart{}
	parts := multipart.NewReader(bytes.NewReader(body), boundary)
	for {
		part, err := parts.NextRawPart()
		if err == io.EOF {
			return form, len(form) > 0
		}
		if err != nil {
			return nil, false
		}

		name := part.FormName()
		content, err := io.ReadAll(part)
		if err != nil || name == "" {
			return nil, false
		}
		form[name] = append(form[name], formPart{part.Header, string(content)})
	}
}

// DifferentField returns the name of a field in which two JSON objects or two forms differ, or "".
// It is for error messages, where the culprit is often a random value that an SDK generates for
// each call, or a number with other digits.
func DifferentField(contentType string, a, b []byte) string {
	fieldsA := topFields(contentType, a)
	fieldsB := topFields(contentType, b)
	if fieldsA == nil || fieldsB == nil {
		return ""
	}

	for _, fields := range []map[string]any{fieldsA, fieldsB} {
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			valueA, inA := fieldsA[name]
			valueB, inB := fieldsB[name]
			if inA != inB || !reflect.DeepEqual(valueA, valueB) {
				return name
			}
		}
	}
	return ""
}

// topFields returns the fields of a JSON object or a form, and nil for any other body.
func topFields(contentType string, body []byte) map[string]any {
	if json.Valid(body) {
		object, _ := decodeJSON(body).(map[string]any)
		return object
	}

	form, err := url.ParseQuery(string(body))
	if err != nil || !IsForm(contentType) || !bytes.Contains(body, []byte("=")) {
		return nil
	}
	fields := map[string]any{}
	for name, values := range form {
		fields[name] = values
	}
	return fields
}

// jsonEscape matches an escape in a JSON string. Its group is set for half of a surrogate pair.
var jsonEscape = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|(\\ud[89a-f])|\\.`)

// parseJSON decodes JSON without losing any difference that a service could notice. Numbers keep
// their exact digits. It fails on duplicate keys and invalid Unicode, both of which json.Unmarshal
// would hide. U+FFFD itself is valid, and encoding/json escapes it or not depending on its version.
func parseJSON(text []byte) (value any, ok bool) {
	isHalfPair := func(match [][]byte) bool { return match[1] != nil }
	if !utf8.Valid(text) || slices.ContainsFunc(jsonEscape.FindAllSubmatch(text, -1), isHalfPair) {
		return nil, false
	}

	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	value, ok = parseValue(dec, 0)
	_, err := dec.Token()
	return value, ok && err == io.EOF
}

func parseValue(dec *json.Decoder, depth int) (value any, ok bool) {
	const maxDepth = 100
	token, err := dec.Token()
	if err != nil || depth > maxDepth {
		return nil, false
	}

	switch token {
	case json.Delim('['):
		list := []any{}
		for dec.More() {
			element, ok := parseValue(dec, depth+1)
			if !ok {
				return nil, false
			}
			list = append(list, element)
		}
		_, err = dec.Token()
		return list, err == nil
	case json.Delim('{'):
		object := map[any]any{}
		for dec.More() {
			name, ok := parseValue(dec, depth+1) // the decoder accepts only a string here
			if _, duplicate := object[name]; !ok || duplicate {
				return nil, false
			}
			object[name], ok = parseValue(dec, depth+1)
			if !ok {
				return nil, false
			}
		}
		_, err = dec.Token()
		return object, err == nil
	}
	return token, true
}
