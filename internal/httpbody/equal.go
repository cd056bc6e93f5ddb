package httpbody

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"mime"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// chunkSignature matches the signature of a chunk. S3 clients without TLS sign each chunk again
// in every request.
var chunkSignature = regexp.MustCompile(`[;-](chunk|trailer)-signature[=:][0-9a-f]{64}`)

// Equal reports whether two bodies have the same meaning by the rules of their Content-Type.
// Multipart forms have random boundaries, and encoders vary the white space of JSON and the
// order of fields.
func Equal(typeA string, a []byte, typeB string, b []byte) bool {
	media, paramsA, errA := mime.ParseMediaType(typeA)
	mediaB, paramsB, errB := mime.ParseMediaType(typeB)
	if errA != nil || errB != nil || media != mediaB {
		return false
	}
	switch {
	case strings.HasPrefix(media, "multipart/"):
		boundaryA, boundaryB := []byte(paramsA["boundary"]), []byte(paramsB["boundary"])
		return len(boundaryA) > 0 && len(boundaryB) > 0 && slices.EqualFunc(bytes.Split(a, boundaryA), bytes.Split(b, boundaryB), bytes.Equal)
	case !maps.Equal(paramsA, paramsB):
		return false
	case bytes.Contains(a, []byte(";chunk-signature=")):
		return bytes.Equal(chunkSignature.ReplaceAll(a, nil), chunkSignature.ReplaceAll(b, nil))
	case isJSON(media):
		valueA, okA := parseJSON(a)
		valueB, okB := parseJSON(b)
		return okA && okB && reflect.DeepEqual(valueA, valueB)
	case IsForm(media):
		formA, errA := url.ParseQuery(string(a))
		formB, errB := url.ParseQuery(string(b))
		return errA == nil && errB == nil && reflect.DeepEqual(formA, formB)
	}
	return false
}

// DifferentField returns the first field in which two JSON objects differ, or "". Often it is a
// random value that an SDK generates for each call.
func DifferentField(a, b []byte) string {
	var objectA, objectB map[string]any
	if json.Unmarshal(a, &objectA) != nil || json.Unmarshal(b, &objectB) != nil {
		return ""
	}
	for _, object := range []map[string]any{objectA, objectB} {
		for _, name := range slices.Sorted(maps.Keys(object)) {
			if !reflect.DeepEqual(objectA[name], objectB[name]) {
				return name
			}
		}
	}
	return ""
}

// parseJSON decodes a JSON text without losing anything that a service could see. Numbers keep
// their digits. It fails for duplicate keys and invalid Unicode, which Unmarshal would hide.
func parseJSON(text []byte) (value any, ok bool) {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	value, ok = parseValue(dec, 0)
	_, err := dec.Token()
	return value, ok && err == io.EOF
}

func parseValue(dec *json.Decoder, depth int) (value any, ok bool) {
	const maxDepth = 100
	token, err := dec.Token()
	if err != nil || depth > maxDepth {
		return nil, false
	}
	switch token {
	case json.Delim('['):
		list := []any{}
		for dec.More() {
			if value, ok = parseValue(dec, depth+1); !ok {
				return nil, false
			}
			list = append(list, value)
		}
		_, err = dec.Token()
		return list, err == nil
	case json.Delim('{'):
		object := map[any]any{}
		for dec.More() {
			name, ok := parseValue(dec, depth+1) // the decoder accepts only a string here
			if _, duplicate := object[name]; !ok || duplicate {
				return nil, false
			}
			if object[name], ok = parseValue(dec, depth+1); !ok {
				return nil, false
			}
		}
		_, err = dec.Token()
		return object, err == nil
	}
	text, _ := token.(string)
	return token, !strings.ContainsRune(text, utf8.RuneError)
}
