package worker

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/intent"
)

// decodeComputed is like decodeResult, but refuses to drop a field. After a release has renamed one,
// its value would otherwise read as zero, and the rest of the job would act on that.
func decodeComputed[T any](what string, text []byte) (T, error) {
	result, err := decodeResult[T](what, text)
	if err != nil {
		return result, err
	}

	if name, isDropped := droppedField(text, result); isDropped {
		var zero T
		return zero, fmt.Errorf("the %s has the field %q, which %T lacks; keep that field in the type until the jobs that have recorded it have ended", what, name, result)
	}
	return result, nil
}

// encodeComputed is like encodeResult, but also refuses a result that decodeComputed would refuse.
// Once recorded, that would fail every run.
func encodeComputed[T any](what string, result T) ([]byte, error) {
	text, err := encodeResult(what, result)
	if err != nil {
		return nil, err
	}

	decoded, _ := decodeResult[T](what, text) // encodeResult has checked that.
	if name, isDropped := droppedField(text, decoded); isDropped {
		return nil, fmt.Errorf("%w: %s must survive a round trip through encoding/json: %T writes the field %q, but doesn't read it; decode that field too, or leave it out",
			intent.ErrInvalid, what, result, name)
	}
	return text, nil
}

// droppedField returns the name of a field that was lost when text was decoded to result.
//
// DisallowUnknownFields alone won't do. It doesn't reach into a type that decodes itself, and it
// refuses a field that a type's MarshalJSON derives from the others.
func droppedField[T any](text []byte, result T) (name string, isDropped bool) {
	again, _ := json.Marshal(result) // After an error, every field is examined below.
	if bytes.Equal(again, text) {
		return "", false
	}

	var strict T
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	hasUnknown := dec.Decode(&strict) != nil

	missing := map[string]bool{}
	eachMissing(treeOf(text), treeOf(again), func(_ map[string]any, name string, value any) {
		missing[name] = missing[name] || hasUnknown || !isEmpty(value) // omitempty leaves an empty one out.
	})
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		if missing[name] && !isRead[T](name, text, again) {
			return name, true
		}
	}
	return "", false
}

// isRead reports whether a field that T doesn't encode affects its value anyway, as when its
// UnmarshalJSON accepts an old name. again is the encoding of the value that text decodes to.
func isRead[T any](name string, text, again []byte) bool {
	tree := treeOf(text)
	eachMissing(tree, treeOf(again), func(object map[string]any, missing string, _ any) {
		if missing == name {
			delete(object, name)
		}
	})

	var with, without T
	whole, _ := json.Marshal(treeOf(text)) // Decoded JSON always encodes.
	rest, _ := json.Marshal(tree)
	return json.Unmarshal(whole, &with) == nil && (json.Unmarshal(rest, &without) != nil || !reflect.DeepEqual(with, without))
}

// eachMissing calls fn for each field in the tree recorded that the tree kept lacks.
func eachMissing(recorded, kept any, fn func(object map[string]any, name string, value any)) {
	switch recorded := recorded.(type) {
	case []any:
		elements, _ := kept.([]any)
		for i := range min(len(recorded), len(elements)) {
			eachMissing(recorded[i], elements[i], fn)
		}
	case map[string]any:
		fields, _ := kept.(map[string]any)
		for name, value := range recorded {
			if field, isKept := fields[name]; isKept {
				eachMissing(value, field, fn)
			} else {
				fn(recorded, name, value)
			}
		}
	}
}

// treeOf decodes JSON, and keeps the digits of its numbers.
func treeOf(text []byte) (tree any) {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	_ = dec.Decode(&tree) // Invalid text has no fields.
	return tree
}

// isEmpty reports whether a decoded value may be the encoding of a zero value.
func isEmpty(value any) bool {
	if object, isObject := value.(map[string]any); isObject {
		return !slices.ContainsFunc(slices.Collect(maps.Values(object)), func(field any) bool { return !isEmpty(field) })
	}
	text := fmt.Sprint(value)
	return value == nil || value == false || strings.Trim(text, "0") == "" || text == "[]" || text == "0001-01-01T00:00:00Z"
}
