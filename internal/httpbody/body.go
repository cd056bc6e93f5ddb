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

// IsPage reports whether a body is a web page. The type alone doesn't show that, because some
// services label their JSON as HTML.
func IsPage(contentType string, body []byte) bool {
	const blank = " \t\n\f\r" + "\xef\xbb\xbf" + "\xfe\xff\x00" // spaces and byte order marks, in UTF-8 or UTF-16
	first := slices.IndexFunc(body, func(c byte) bool { return strings.IndexByte(blank, c) < 0 })
	return first >= 0 && body[first] == '<' && MediaType(contentType) == "text/html"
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

// Decode returns a reader that decompresses body according to the values of its Content-Encoding
// header. It may block, because it reads the first bytes of body.
func Decode(body io.Reader, contentEncoding []string) (_ io.Reader, err error) {
	const maxCodings = 3 // Each one multiplies how far a small body can expand.
	codings := strings.Split(strings.ToLower(strings.Join(contentEncoding, ",")), ",")
	if len(codings) > maxCodings {
		return nil, fmt.Errorf("body has %d content codings", len(codings))
	}

	for _, coding := range slices.Backward(codings) {
		coding = strings.TrimSpace(coding)
		switch coding {
		case "", "identity":
		case "gzip", "x-gzip":
			body, err = gzip.NewReader(body)
		case "deflate":
			body, err = inflate(body)
		default:
			err = fmt.Errorf("unsupported content coding %.40q", coding)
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
	for _, name := range []string{"message", "Message", "error_description", "description", "detail", "error", "errors", "userErrors", "title", "reason"} {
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
