package httpbody

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/ids"
)

// A RawField is one name=value pair of a form, or one member of a JSON object, in its original
// encoding.
type RawField struct {
	Name string
	text []byte
}

// Cut removes the named fields from a form, or from the top level of a JSON object, and returns
// them separately. It returns any other kind of body unchanged.
func Cut(contentType string, body []byte, names []string) (rest []byte, fields []RawField) {
	switch {
	case len(names) == 0 || len(body) == 0:
	case IsForm(contentType):
		return cutForm(body, names)
	case isJSON(contentType):
		return cutJSON(body, names)
	}
	return body, nil
}

func cutForm(body []byte, names []string) (rest []byte, fields []RawField) {
	var kept [][]byte
	for pair := range bytes.SplitSeq(body, []byte("&")) {
		name, _, _ := bytes.Cut(pair, []byte("="))
		if plain, err := url.QueryUnescape(string(name)); err == nil && slices.Contains(names, plain) {
			fields = append(fields, RawField{plain, pair})
		} else {
			kept = append(kept, pair)
		}
	}
	return bytes.Join(kept, []byte("&")), fields
}

func cutJSON(body []byte, names []string) (rest []byte, fields []RawField) {
	dec := json.NewDecoder(bytes.NewReader(body))
	if first, err := dec.Token(); err != nil || first != json.Delim('{') {
		return body, nil
	}

	start := body[:dec.InputOffset()]
	var kept [][]byte
	for dec.More() {
		from := dec.InputOffset()
		token, err := dec.Token()
		if err != nil || dec.Decode(new(json.RawMessage)) != nil {
			return body, nil
		}
		member := bytes.TrimLeft(body[from:dec.InputOffset()], ", \t\r\n")
		if name, _ := token.(string); slices.Contains(names, name) {
			fields = append(fields, RawField{name, member})
		} else {
			kept = append(kept, member)
		}
	}

	if len(fields) == 0 {
		return body, nil
	}
	return slices.Concat(start, bytes.Join(kept, []byte(",")), body[dec.InputOffset():]), fields
}

// Put adds fields that [Cut] has removed to a body, which must be of the same kind as the original.
func Put(body []byte, fields []RawField) []byte {
	for _, f := range fields {
		inJSON := f.text[0] == '"'
		before, inner, _ := bytes.Cut(body, []byte("{"))
		switch {
		case !inJSON && len(body) == 0:
			body = f.text
		case !inJSON:
			body = slices.Concat(body, []byte("&"), f.text)
		case bytes.HasPrefix(bytes.TrimSpace(inner), []byte("}")):
			body = slices.Concat(before, []byte("{"), f.text, inner)
		default:
			body = slices.Concat(before, []byte("{"), f.text, []byte(","), inner)
		}
	}
	return body
}

// Set returns a form or a JSON object with one field set to a string.
func Set(contentType string, body []byte, name, value string) ([]byte, error) {
	var text []byte
	switch {
	case IsForm(contentType):
		text = []byte(url.QueryEscape(name) + "=" + url.QueryEscape(value))
	case isJSON(contentType) && bytes.HasPrefix(bytes.TrimSpace(body), []byte("{")):
		object, _ := json.Marshal(map[string]string{name: value}) // strings always encode
		text = object[1 : len(object)-1]
	default:
		return nil, fmt.Errorf("field %s: a body of type %s is neither a form nor a JSON object", ids.Quote(name), ids.Quote(contentType))
	}

	body, _ = Cut(contentType, body, []string{name})
	return Put(body, []RawField{{name, text}}), nil
}

// MayHaveField reports whether a body may contain a field with the given name, at any depth and
// ignoring case. It keeps credentials out of the log, so it errs toward true. In a format that it
// can't parse, any mention of the name counts.
func MayHaveField(header http.Header, body []byte, name string) bool {
	contentType := header.Get("Content-Type")
	name = strings.ToLower(name)
	switch {
	case len(body) == 0:
		return false
	case header.Get("Content-Encoding") != "":
		return true
	case json.Valid(body):
		return jsonHasField(body, name)
	case IsForm(contentType):
		if form, err := url.ParseQuery(string(body)); err == nil {
			return formHasField(form, name)
		}
	}

	text := string(bytes.ToLower(body))
	if strings.HasPrefix(MediaType(contentType), "multipart/") {
		// An attached file can mention any word, so look only for spellings that suggest a field.
		forms := []string{`"` + name + `"`, "name=" + name, "[" + name + "]", "<" + name}
		return slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(text, form) })
	}
	return strings.Contains(text, name)
}

// jsonHasField reports whether valid JSON has the field. It also searches strings that contain
// JSON.
func jsonHasField(text []byte, name string) bool {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	for {
		token, err := dec.Token()
		if err != nil {
			return false
		}
		word, _ := token.(string)
		isKey := bytes.HasPrefix(bytes.TrimLeft(text[dec.InputOffset():], " \t\r\n"), []byte(":"))
		if (isKey && strings.EqualFold(word, name)) || embedsField(word, name) {
			return true
		}
	}
}

// formHasField reports whether a form has the field. It also finds nested names, as in
// card[number], and searches values that contain JSON.
func formHasField(form url.Values, name string) bool {
	for key, values := range form {
		key = strings.ToLower(key)
		parts := strings.FieldsFunc(key, func(c rune) bool { return strings.ContainsRune("[].", c) })
		if key == name || slices.Contains(parts, name) {
			return true
		}
		if slices.ContainsFunc(values, func(value string) bool { return embedsField(value, name) }) {
			return true
		}
	}
	return false
}

// embedsField reports whether a string is itself a JSON text with the field.
func embedsField(value, name string) bool {
	return strings.Contains(value, `"`) && json.Valid([]byte(value)) && jsonHasField([]byte(value), name)
}
