package httpbody

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Unmarshal is like [json.Unmarshal], but the error for a value of the wrong type quotes neither
// that value nor the keys of the maps that lead to it. Both may be personal data, and errors end up
// in application logs.
func Unmarshal(doc []byte, v any) error {
	err := json.Unmarshal(doc, v)
	if err == nil {
		return nil
	}
	return unmarshalError{err, reflect.TypeOf(v)}
}

type unmarshalError struct {
	err  error
	root reflect.Type
}

func (e unmarshalError) Unwrap() error { return e.err }

func (e unmarshalError) Error() string {
	mismatch, ok := errors.AsType[*json.UnmarshalTypeError](e.err)
	if !ok {
		return e.err.Error()
	}

	kind, _, _ := strings.Cut(mismatch.Value, " ") // It may be "number 4111".
	text := fmt.Sprintf("json: cannot unmarshal %s into %v", cmp.Or(kind, "value"), mismatch.Type)
	if path := declaredPath(e.root, mismatch.Field); path != "" {
		text += fmt.Sprintf(" in the field %q", path)
	}
	return text
}

// declaredPath returns the fields that t declares at the start of a path, such as "lines.amount"
// for "lines.0.amount". It stops at a map.
func declaredPath(t reflect.Type, path string) string {
	var declared []string
	for name := range strings.SplitSeq(path, ".") {
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}

		if _, err := strconv.Atoi(name); err == nil && (t.Kind() == reflect.Slice || t.Kind() == reflect.Array) {
			t = t.Elem()
			continue
		}
		if t.Kind() != reflect.Struct {
			break
		}

		fields := reflect.VisibleFields(t)
		i := slices.IndexFunc(fields, func(f reflect.StructField) bool { return strings.EqualFold(jsonName(f), name) })
		if i < 0 {
			break
		}
		declared = append(declared, jsonName(fields[i]))
		t = fields[i].Type
	}
	return strings.Join(declared, ".")
}

func jsonName(field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return cmp.Or(name, field.Name)
}
