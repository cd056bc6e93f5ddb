package intent

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"unicode/utf8"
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

		// Marshal silently replaces invalid UTF-8 with U+FFFD, and a custom marshaler may escape
		// that. If the character appears, check whether it was in the original.
		suspect := bytes.ContainsRune(text, utf8.RuneError) || bytes.Contains(text, []byte(`\ufffd`))
		if suspect && !validUTF8(reflect.ValueOf(v), 0) {
			return nil, fmt.Errorf("canonical JSON: %w: a string is not UTF-8", ErrNotCanonical)
		}
	}

	out := jsontext.Value(text).Clone()
	err := checkNumbers(text)
	if err == nil {
		err = out.Canonicalize()
	}
	if err != nil {
		return nil, fmt.Errorf("canonical JSON: %w: %s", ErrNotCanonical, describeJSONError(err))
	}
	return out, nil
}

// describeJSONError leaves out the path to a syntax error, because keys can be personal data. It
// returns text, so that a truncated value doesn't match io.ErrUnexpectedEOF as a failed read does.
func describeJSONError(err error) string {
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case !ok:
		return err.Error()
	case errors.Is(err, jsontext.ErrDuplicateName):
		return fmt.Sprintf("duplicate key %.32q", syntax.JSONPointer.LastToken())
	}
	return fmt.Sprintf("%v, at byte %d", syntax.Err, syntax.ByteOffset)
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

// checkNumbers rejects numbers that RFC 8785 would change, and deep nesting. The decoder detects
// syntax errors, duplicate keys and lone surrogates.
func checkNumbers(text []byte) error {
	dec := jsontext.NewDecoder(bytes.NewBuffer(text))
	for {
		tok, err := dec.ReadToken()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case dec.StackDepth() > maxDepth:
			return fmt.Errorf("nested deeper than %d", maxDepth)
		case tok.Kind() == jsontext.KindNumber:
			if err := checkNumber(tok.String()); err != nil {
				return err
			}
		}
	}
}

func checkNumber(literal string) error {
	f, err := strconv.ParseFloat(literal, 64)
	if err != nil {
		return fmt.Errorf("number %.40s is out of range", literal)
	}
	if f == 0 {
		f = 0 // RFC 8785 has no negative zero.
	}
	if out := jsontext.AppendFloat(nil, f, 64); string(out) != literal {
		return fmt.Errorf("number %.40s would become %s; encode it as a string", literal, out)
	}
	return nil
}
