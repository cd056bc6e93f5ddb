package intent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"unicode/utf8"

	"github.com/gowebpki/jcs"
)

// ErrNotCanonical reports that a value can't be written as canonical JSON without changing it.
var ErrNotCanonical = errors.New("no canonical form")

// maxDepth limits the nesting of a JSON text.
const maxDepth = 100

// Canonical encodes v as canonical JSON (RFC 8785), so that equal values always produce the same
// bytes, whatever the order of their fields. A []byte or json.RawMessage is taken to be JSON
// already, and is reformatted.
//
// Canonical never changes a value. It returns [ErrNotCanonical] for a number that RFC 8785 would
// write differently, such as 1.0 or 2^53+1 (encode those as strings), and for duplicate keys,
// invalid Unicode, or more than 100 levels of nesting.
func Canonical(v any) ([]byte, error) {
	var text []byte
	switch v := v.(type) {
	case []byte:
		text = v
	case json.RawMessage:
		text = v
	default:
		var err error
		text, err = json.Marshal(v)
		if err != nil {
			return nil, fmt.Errorf("canonical JSON: %w", err)
		}

		// Marshal silently replaces invalid UTF-8 with U+FFFD, escaped or not depending on the Go
		// version. If that character appears, check whether it was in the original.
		suspect := bytes.ContainsRune(text, utf8.RuneError) || bytes.Contains(text, []byte(`\ufffd`))
		if suspect && !validUTF8(reflect.ValueOf(v), 0) {
			return nil, fmt.Errorf("canonical JSON: %w: a string is not UTF-8", ErrNotCanonical)
		}
	}

	if err := checkNumbers(text); err != nil {
		return nil, fmt.Errorf("canonical JSON: %w: %w", ErrNotCanonical, err)
	}
	out, err := jcs.Transform(text)
	if err != nil {
		return nil, fmt.Errorf("canonical JSON: %w: %w", ErrNotCanonical, err)
	}
	return out, nil
}

// validUTF8 reports whether all strings that json.Marshal takes from v are UTF-8.
func validUTF8(v reflect.Value, depth int) bool {
	if depth > 3*maxDepth { // a cycle below a custom marshaler
		return false
	}
	switch v.Kind() {
	case reflect.String:
		return utf8.ValidString(v.String())
	case reflect.Pointer, reflect.Interface:
		return validUTF8(v.Elem(), depth+1)
	case reflect.Slice, reflect.Array, reflect.Map:
		for key, elem := range v.Seq2() {
			if !validUTF8(key, depth+1) || !validUTF8(elem, depth+1) {
				return false
			}
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			isEncoded := (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-"
			if isEncoded && !validUTF8(value, depth+1) {
				return false
			}
		}
	}
	return true
}

// checkNumbers rejects numbers that JCS would change, and deep nesting. The jcs package
// detects syntax errors, duplicate keys and lone surrogates.
func checkNumbers(text []byte) error {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	for depth := 0; ; {
		tok, err := dec.Token()
		switch tok := tok.(type) {
		case json.Number:
			if err := checkNumber(string(tok)); err != nil {
				return err
			}
		case json.Delim:
			if tok == '}' || tok == ']' {
				depth--
			} else {
				depth++
			}
			if depth > maxDepth {
				return fmt.Errorf("nested deeper than %d", maxDepth)
			}
		}

		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func checkNumber(literal string) error {
	f, err := strconv.ParseFloat(literal, 64)
	if err != nil {
		return fmt.Errorf("number %.40s is out of range", literal)
	}
	if out, err := jcs.NumberToJSON(f); err != nil || out != literal {
		return fmt.Errorf("number %.40s would become %s; encode it as a string", literal, out)
	}
	return nil
}
