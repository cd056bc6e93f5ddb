package httpbody

import (
	"bytes"
	"encoding/json"
	"fmt"
	"mime"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// chunkSignature matches the signature of a chunk. S3 clients without TLS sign each chunk again
// in every request.
var chunkSignature = regexp.MustCompile(`[;-](chunk|trailer)-signature[=:][0-9a-f]{64}`)

// Canonical returns a text that two bodies share if they mean the same, so that a hash can stand in
// for one of them. It includes the Content-Type. ok is false for a body that has no other spelling.
//
// Logs store hashes of the result, so it must never change.
func Canonical(contentType string, body []byte) (text string, ok bool) {
	media, params, err := mime.ParseMediaType(contentType)
	if err != nil {
		return "", false
	}

	var value any
	switch {
	case strings.HasPrefix(media, "multipart/"):
		value, ok = canonicalParts(media, body, params["boundary"])
		params = nil
	case bytes.Contains(body, []byte(";chunk-signature=")):
		value = string(chunkSignature.ReplaceAll(body, nil))
		ok = true
	case isJSON(media):
		value, ok = parseJSON(body)
	case IsForm(media):
		value, err = url.ParseQuery(string(body))
		ok = err == nil
	}
	if !ok {
		return "", false
	}
	return spell([]any{media, params, value}), true
}

// canonicalParts returns the fields of a form, which SDKs often write in the order of a map. For
// other types, in which the order matters, it returns the text between the boundaries.
func canonicalParts(media string, body []byte, boundary string) (value any, ok bool) {
	if boundary == "" {
		return nil, false
	}
	if form, ok := parseMultipartForm(body, boundary); ok && media == "multipart/form-data" {
		return form, true
	}
	return strings.Split(string(body), boundary), true
}

// spell writes a parsed body so that different values have different texts.
func spell(value any) string {
	switch v := value.(type) {
	case nil:
		return "null"
	case string:
		return fmt.Sprintf("%d:%s", len(v), v)
	case json.Number, bool:
		return fmt.Sprint(v)
	case formPart:
		return spellList([]any{url.Values(v.header), v.content})
	case []any:
		return spellList(v)
	case []string:
		return spellList(v)
	case []formPart:
		return spellList(v)
	case map[string]any:
		return spellMap(v)
	case map[string]string:
		return spellMap(v)
	case map[string][]formPart:
		return spellMap(v)
	case url.Values:
		return spellMap(v)
	}
	panic(fmt.Sprintf("no parser returns a %T", value))
}

func spellList[T any](list []T) string {
	var texts []string
	for _, element := range list {
		texts = append(texts, spell(element))
	}
	return "[" + strings.Join(texts, ",") + "]"
}

func spellMap[V any](fields map[string]V) string {
	var texts []string
	for name, value := range fields {
		texts = append(texts, spell(name)+"="+spell(value))
	}
	slices.Sort(texts)
	return "{" + strings.Join(texts, ",") + "}"
}
