package worker

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"strconv"
	"strings"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/httpbody"
)

// encodeResult encodes the result of a computation or a job. It refuses one that can't be decoded
// again: once recorded, that would fail every later run, even after the program is fixed.
func encodeResult[T any](what string, result T) ([]byte, error) {
	text, err := json.Marshal(result)
	if err == nil {
		err = checkDecodes(result, text)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %s must survive a round trip through encoding/json: %w", intent.ErrInvalid, what, err)
	case len(text) > intent.MaxPayload:
		return nil, fmt.Errorf("%w: %s has %d bytes, and at most %d can be recorded; store it elsewhere and return a reference",
			intent.ErrInvalid, what, len(text), intent.MaxPayload)
	}
	return text, nil
}

func decodeResult[T any](what string, text []byte) (T, error) {
	var result, zero T
	if err := httpbody.Unmarshal(text, &result); err != nil {
		return zero, fmt.Errorf("the recorded %s can't be decoded as %T; use a type that is compatible with the earlier run's: %w", what, result, err)
	}
	return result, nil
}

// checkDecodes returns an error if the encoding of result can't be decoded, or if that would round
// a number. encoding/json decodes a number in an interface value as a float64, which changes most
// 64-bit IDs.
func checkDecodes[T any](result T, text []byte) error {
	var decoded, unrounded T
	if err := httpbody.Unmarshal(text, &decoded); err != nil || reflect.DeepEqual(decoded, result) {
		return err
	}

	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()

	// A long number that is there without UseNumber too was kept by the type's own decoder.
	count := func(v *T) int { return longNumbers(reflect.ValueOf(v), map[pointee]bool{}) }
	if dec.Decode(&unrounded) == nil && count(&unrounded) > count(&decoded) {
		return errors.New("a long number in an interface value would be rounded to a float64; use a string, or a field of type int64 or json.Number")
	}
	return nil
}

// A pointee identifies what a pointer, a map or a slice refers to.
type pointee struct {
	t       reflect.Type
	address uintptr
	length  int
}

// longNumbers counts the interface values in v that have a json.Number which a float64 can't hold.
// It looks at each pointee once, because an UnmarshalJSONFrom method may have made a cycle.
func longNumbers(v reflect.Value, seen map[pointee]bool) (n int) {
	if !v.IsValid() || decodesWithoutOptions(v.Type()) {
		return 0
	}

	if kind := v.Kind(); kind == reflect.Pointer || kind == reflect.Map || kind == reflect.Slice {
		p := pointee{t: v.Type(), address: v.Pointer()}
		if kind == reflect.Slice {
			p.length = v.Len()
		}
		if seen[p] {
			return 0
		}
		seen[p] = true
	}

	switch v.Kind() {
	case reflect.Interface:
		if number, ok := v.Interface().(json.Number); ok && isRounded(number) {
			return 1
		}
		return longNumbers(v.Elem(), seen)
	case reflect.Pointer:
		return longNumbers(v.Elem(), seen)
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, element := range v.Seq2() {
			n += longNumbers(element, seen)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			isEncoded := field.IsExported() || (field.Anonymous && field.Type.Kind() == reflect.Struct)
			if isEncoded && field.Tag.Get("json") != "-" {
				n += longNumbers(value, seen)
			}
		}
	}
	return n
}

// decodesWithoutOptions reports whether a type decodes itself out of the reach of UseNumber. An
// UnmarshalJSONFrom method does get that option, and may pass it on to its fields.
func decodesWithoutOptions(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return pointer.Implements(reflect.TypeFor[json.Unmarshaler]()) || pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// isRounded reports whether converting a number to a float64 changes it. An integer must be exact.
// Any other number only has to keep its digits, as 0.1 does.
func isRounded(number json.Number) bool {
	f, err := number.Float64()
	exact, ok := new(big.Rat).SetString(number.String())
	if err != nil || !ok {
		return true
	}

	got := new(big.Rat).SetFloat64(f)
	if strings.ContainsAny(number.String(), ".eE") {
		got.SetString(strconv.FormatFloat(f, 'g', -1, 64))
	}
	return got.Cmp(exact) != 0
}
