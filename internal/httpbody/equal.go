package httpbody

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"io"
	"maps"
	"mime/multipart"
	"net/textproto"
	"net/url"
	"reflect"
	"slices"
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

// parseJSON decodes JSON without losing any difference that a service could notice. Numbers keep
// their exact digits. It fails on duplicate keys and invalid Unicode, both of which json.Unmarshal
// would hide.
func parseJSON(text []byte) (value any, ok bool) {
	if !jsontext.Value(text).IsValid() || isTooDeep(text) {
		return nil, false
	}
	return decodeJSON(text), true
}

// isTooDeep reports whether JSON has a value inside more than 100 arrays and objects. Stored hashes
// depend on that exact limit, because a body beyond it has no [Canonical] text.
func isTooDeep(text []byte) bool {
	const maxDepth = 100
	dec := jsontext.NewDecoder(bytes.NewBuffer(text))
	for {
		depth := dec.StackDepth()
		if _, err := dec.ReadToken(); err != nil {
			return false
		}
		if min(depth, dec.StackDepth()) > maxDepth {
			return true
		}
	}
}
