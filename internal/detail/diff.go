package detail

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/intent"
)

// Diff compares two intents. It returns an empty string if they are equivalent, or else the
// name of the first part that differs, for an error message.
func Diff(saved, now intent.Intent) (differs string) {
	a, b := canonical(saved.Header), canonical(now.Header)
	other := string(saved.Payload) != string(now.Payload)
	equivalent := other && equivalentBodies(a.Get("Content-Type"), saved.Payload, b.Get("Content-Type"), now.Payload)
	switch {
	case saved.Target != now.Target:
		return "the target"
	case saved.Method != now.Method:
		return "the method"
	case saved.Path != now.Path:
		return "the path"
	case other && !equivalent:
		return "the body" + member(saved.Payload, now.Payload)
	}
	for _, h := range [2]http.Header{a, b} {
		for _, name := range names(h) {
			if !slices.Equal(a[name], b[name]) && !(equivalent && name == "Content-Type") {
				return "the header " + name
			}
		}
	}
	return ""
}

// signature matches the signature of a chunk. S3 clients without TLS sign each chunk again in
// every request.
var signature = regexp.MustCompile(`[;-](chunk|trailer)-signature[=:][0-9a-f]{64}`)

// equivalentBodies reports whether two bodies with different bytes have the same meaning. Multipart
// forms have random boundaries, some JSON encoders vary the white space, and the fields of a
// form may be in another order.
func equivalentBodies(typeA string, a []byte, typeB string, b []byte) bool {
	media, paramsA, errA := mime.ParseMediaType(typeA)
	mediaB, paramsB, errB := mime.ParseMediaType(typeB)
	if errA != nil || errB != nil || media != mediaB {
		return false
	}
	switch {
	case strings.HasPrefix(media, "multipart/"):
		boundary := paramsA["boundary"]
		return boundary != "" && len(boundary) == len(paramsB["boundary"]) &&
			bytes.Equal(bytes.ReplaceAll(a, []byte(boundary), []byte(paramsB["boundary"])), b)
	case !maps.Equal(paramsA, paramsB):
		return false
	case bytes.Contains(a, []byte(";chunk-signature=")):
		return bytes.Equal(signature.ReplaceAll(a, nil), signature.ReplaceAll(b, nil))
	case media == "application/json" || strings.HasSuffix(media, "+json"):
		textA, errA := intent.Canonical(a)
		textB, errB := intent.Canonical(b)
		return errA == nil && errB == nil && bytes.Equal(textA, textB)
	case media == "application/x-www-form-urlencoded":
		formA, errA := url.ParseQuery(string(a))
		formB, errB := url.ParseQuery(string(b))
		return errA == nil && errB == nil && reflect.DeepEqual(formA, formB)
	}
	return false
}

// member returns the first member in which two JSON objects differ. Often it is a random value
// that an SDK generates for each call.
func member(a, b []byte) string {
	var saved, now map[string]any
	if json.Unmarshal(a, &saved) != nil || json.Unmarshal(b, &now) != nil {
		return ""
	}
	for _, m := range [2]map[string]any{saved, now} {
		for _, name := range slices.Sorted(maps.Keys(m)) {
			if !reflect.DeepEqual(saved[name], now[name]) {
				return fmt.Sprintf("'s %q", name)
			}
		}
	}
	return ""
}

// names returns the sorted keys of a map.
func names[V any](h map[string]V) []string {
	all := make([]string, 0, len(h))
	for name := range h {
		all = append(all, name)
	}
	slices.Sort(all)
	return all
}

// canonical returns the header with canonical names.
func canonical(h http.Header) http.Header {
	other := false
	for name := range h {
		other = other || http.CanonicalHeaderKey(name) != name
	}
	if !other {
		return h
	}
	out := make(http.Header, len(h))
	for _, name := range names(h) {
		key := http.CanonicalHeaderKey(name)
		out[key] = append(out[key], h[name]...)
	}
	return out
}
