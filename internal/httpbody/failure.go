package httpbody

import (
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
		value := member(object, next)
		name := failedField(object)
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
func failedField(object []byte) string {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(object, &fields) // other values have no fields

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
	var value any
	if json.Unmarshal(text, &value) != nil {
		return false // It contains a number that is out of range.
	}

	switch value := value.(type) {
	case []any:
		return len(value) == 0
	case map[string]any:
		return len(value) == 0
	}
	return value == nil || value == false || value == 0.0 || value == "0" || value == ""
}
