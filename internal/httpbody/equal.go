package httpbody

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/textproto"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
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

// DifferentField returns the path of a field in which two JSON documents or two forms differ, such
// as items[1].price, or "". It is for error messages, where the culprit is often a random value that
// an SDK generates for each call, or a number with other digits.
func DifferentField(typeA string, a []byte, typeB string, b []byte) string {
	return strings.TrimPrefix(differentPath(fieldsOf(typeA, a), fieldsOf(typeB, b)), ".")
}

// differentPath returns the path to the first difference inside two objects or two lists, or "".
func differentPath(a, b any) string {
	switch a := a.(type) {
	case map[string]any:
		b, isObject := b.(map[string]any)
		if !isObject {
			return ""
		}
		for _, name := range slices.Concat(slices.Sorted(maps.Keys(a)), slices.Sorted(maps.Keys(b))) {
			valueA, inA := a[name]
			valueB, inB := b[name]
			if inA != inB || !reflect.DeepEqual(valueA, valueB) {
				return "." + name + differentPath(valueA, valueB)
			}
		}

	case []any:
		b, _ := b.([]any)
		for i := range min(len(a), len(b)) {
			if !reflect.DeepEqual(a[i], b[i]) {
				return "[" + strconv.Itoa(i) + "]" + differentPath(a[i], b[i])
			}
		}
	}
	return ""
}

// fieldsOf returns a JSON document, or the fields of a form, and nil for any other body.
func fieldsOf(contentType string, body []byte) any {
	if json.Valid(body) {
		return decodeJSON(body)
	}
	if _, params, _ := mime.ParseMediaType(contentType); params["boundary"] != "" {
		form, ok := parseMultipartForm(body, params["boundary"])
		return asObject(form, ok)
	}

	form, err := url.ParseQuery(string(body))
	return asObject(form, err == nil && IsForm(contentType) && bytes.Contains(body, []byte("=")))
}

func asObject[V any](form map[string]V, ok bool) any {
	if !ok {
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
