package httpbody

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"
)

// Failure looks for a sign of failure in a JSON document: at the top level, and in each object on
// the way to path, which is as for [Field]. It returns the path of the first such field, or "" if
// there is none, and the service's message if [Message] finds one.
//
// The result is a guess. It may withhold a success, but it never proves that nothing happened.
func Failure(doc []byte, path string) (field, message string) {
	object := doc
	prefix := ""
	for next := range strings.SplitSeq(path, ".") {
		var fields map[string]json.RawMessage
		var value []byte
		if json.Unmarshal(object, &fields) == nil {
			value = fields[next]
		} else {
			value = member(object, next) // An array has elements, but no fields.
		}

		name := failedField(fields)
		if name == "" && string(value) == "false" {
			name = next
		}
		if name != "" {
			return prefix + name, cmp.Or(Message(object), Message(doc))
		}

		object = value
		prefix += next + "."
	}
	return "", ""
}

// failedField returns the name of a field with which an object reports a failure, or "".
func failedField(fields map[string]json.RawMessage) string {
	for _, name := range []string{"error", "errors", "error_code", "userErrors"} {
		if value, ok := fields[name]; ok && !isEmpty(value) {
			return name
		}
	}
	for _, name := range []string{"ok", "success"} {
		if string(fields[name]) == "false" {
			return name
		}
	}
	return ""
}

// isEmpty reports whether a JSON value is one that services use for "no error".
func isEmpty(text []byte) bool {
	if text[0] == '[' || text[0] == '{' { // A list of errors can be huge, so don't decode it.
		return len(bytes.TrimSpace(text[1:len(text)-1])) == 0
	}

	var value any
	if json.Unmarshal(text, &value) != nil {
		return false // It is a number that is out of range.
	}
	return value == nil || value == false || value == 0.0 || value == "0" || value == ""
}
