package httpbody

import (
	"bufio"
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// MediaType returns the media type of a Content-Type in lower case, without parameters.
func MediaType(contentType string) string {
	media, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(media))
}

// IsForm reports whether a Content-Type is that of a URL-encoded form.
func IsForm(contentType string) bool {
	return MediaType(contentType) == "application/x-www-form-urlencoded"
}

// WithoutBOM returns the JSON that follows a byte order mark, as UTF-8. It returns any other body
// unchanged.
func WithoutBOM(body []byte) []byte {
	if text := ToUTF8(body); !bytes.Equal(text, body) && json.Valid(text) {
		return text
	}
	return body
}

// ToUTF8 converts a text that begins with a byte order mark, and removes that mark.
func ToUTF8(text []byte) []byte {
	if len(text) == 0 || text[0] < utf8.RuneSelf { // Nearly every body has none, and shouldn't be copied.
		return text
	}
	text, _, _ = transform.Bytes(unicode.BOMOverride(transform.Nop), text) // It replaces what it can't decode.

	// A PHP script sends a mark for each file that has one, and may add a stray byte at the end.
	return bytes.TrimSuffix(bytes.TrimLeft(text, "\ufeff"), []byte("\ufffd"))
}

// isJSON reports whether a Content-Type is JSON, including vendor types such as
// application/x-amz-json-1.0.
func isJSON(contentType string) bool { return strings.Contains(MediaType(contentType), "json") }

// IsEncoded reports whether a header declares a content coding, such as gzip, for its body.
func IsEncoded(header http.Header) bool {
	return slices.ContainsFunc(header.Values("Content-Encoding"), func(coding string) bool {
		return coding != "" && !strings.EqualFold(coding, "identity")
	})
}

// CanDecode reports whether [Decode] supports a content coding.
func CanDecode(coding string) bool {
	return slices.Contains([]string{"", "identity", "gzip", "x-gzip", "deflate"}, strings.ToLower(strings.TrimSpace(coding)))
}

// Codings returns the compressions that a response's header declares, in the order in which they
// were applied. Like net/http, it takes a coding that it doesn't know for none, because services
// send values such as "UTF-8" and "none".
func Codings(header http.Header) (codings []string) {
	for coding := range strings.SplitSeq(strings.Join(header.Values("Content-Encoding"), ","), ",") {
		coding = strings.ToLower(strings.TrimSpace(coding))
		if coding != "" && coding != "identity" && CanDecode(coding) {
			codings = append(codings, coding)
		}
	}
	return codings
}

// Decode returns a reader that decompresses body according to its [Codings]. It may block, because
// it reads the first bytes of body.
func Decode(body io.Reader, codings []string) (_ io.Reader, err error) {
	const maxCodings = 3 // Each one multiplies how far a small body can expand.
	if len(codings) > maxCodings {
		return nil, fmt.Errorf("body has %d content codings", len(codings))
	}

	for _, coding := range slices.Backward(codings) {
		if coding == "deflate" {
			body, err = inflate(body)
		} else {
			body, err = gzip.NewReader(body)
		}
		if err != nil {
			return nil, err
		}
	}
	return body, nil
}

// inflate decompresses the coding "deflate". That should be zlib, but some servers omit the zlib
// header. See RFC 9110, section 8.4.1.2.
func inflate(body io.Reader) (io.Reader, error) {
	r := bufio.NewReader(body)
	head, err := r.Peek(2)
	if err != nil {
		return nil, err
	}
	if hasZlibHeader := head[0]&0x0f == 8 && (uint(head[0])<<8|uint(head[1]))%31 == 0; hasZlibHeader {
		return zlib.NewReader(r)
	}
	return flate.NewReader(r), nil
}

// Field returns the text of a string or number field in a JSON document, or "" if there is no such
// field. Dots separate the names of nested fields and the indexes of arrays, as in "payments.0.id".
func Field(doc []byte, path string) string {
	doc = Value(doc, path)

	var text string
	if json.Unmarshal(doc, &text) == nil {
		return text
	}
	var number json.Number
	_ = json.Unmarshal(doc, &number) // other values have no text
	return number.String()
}

// Scalar is like [Field], but also returns a Boolean, as "true" or "false".
func Scalar(doc []byte, path string) string {
	if value := string(Value(doc, path)); value == "true" || value == "false" {
		return value
	}
	return Field(doc, path)
}

// Value returns the JSON text of a field, or nil if there is no such field. See [Field] for path.
func Value(doc []byte, path string) []byte {
	for name := range strings.SplitSeq(path, ".") {
		doc = member(doc, name)
	}
	return doc
}

// AnyValue reports whether match is true for a value in JSON, XML or a form, at any depth.
func AnyValue(body []byte, match func(value string) bool) bool {
	return Request{Body: WithoutBOM(body)}.anyValue(func(_, value string) bool { return match(value) })
}

// member returns a field of a JSON object or an element of an array, or nil if there is none.
func member(doc []byte, name string) []byte {
	var array []json.RawMessage
	if i, err := strconv.Atoi(name); err == nil && json.Unmarshal(doc, &array) == nil && i >= 0 && i < len(array) {
		return array[i]
	}

	var object map[string]json.RawMessage
	_ = json.Unmarshal(doc, &object) // other values have no fields
	return object[name]
}

// Message returns the human-readable message in an error response, or "" if it finds none. It tries
// the common JSON and XML layouts. The result is a guess, so use it only for display.
func Message(body []byte) string {
	var object map[string]json.RawMessage
	if json.Unmarshal(body, &object) == nil {
		return jsonMessage(object, 0)
	}

	var doc struct {
		Message string
		Error   struct{ Message string }
	}
	_ = xml.Unmarshal(body, &doc) // other bodies have no message
	return doc.Message + doc.Error.Message
}

func jsonMessage(object map[string]json.RawMessage, depth int) string {
	for _, name := range []string{"message", "Message", "msg", "errorMessage", "error_message", "error_msg", "error_description", "description", "detail", "error", "errors", "userErrors", "title", "reason"} {
		value := bytes.TrimSpace(object[name])
		var text string
		if json.Unmarshal(value, &text) == nil && text != "" {
			return text
		}

		// The value may be an object, or a list of which the first object is used.
		value = bytes.TrimPrefix(value, []byte("["))
		var inner map[string]json.RawMessage
		if depth < 3 && json.NewDecoder(bytes.NewReader(value)).Decode(&inner) == nil {
			if text := jsonMessage(inner, depth+1); text != "" {
				return text
			}
		}
	}
	return ""
}
