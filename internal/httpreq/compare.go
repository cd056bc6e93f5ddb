package httpreq

import (
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/httpbody"
)

// OtherPart names the first part in which two requests differ, apart from their queries and bodies,
// for an error message. It returns "" if there is none.
func OtherPart(saved, now intent.Intent) string {
	savedPath, _, _ := strings.Cut(saved.Path, "?")
	path, _, _ := strings.Cut(now.Path, "?")
	switch {
	case saved.Target != now.Target:
		return "the target"
	case saved.Method != now.Method:
		return "the method"
	case savedPath != path:
		return "the path"
	}

	a := withoutBoundary(saved.Header)
	b := withoutBoundary(now.Header)
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(a)), slices.Sorted(maps.Keys(b))) {
		if !slices.Equal(a[name], b[name]) {
			return "the header " + name
		}
	}
	return ""
}

// withoutBoundary returns a canonical header without the random part of a multipart type.
func withoutBoundary(h http.Header) http.Header {
	h = headers.Canonical(h)
	if media, params, _ := mime.ParseMediaType(h.Get("Content-Type")); params["boundary"] != "" {
		delete(params, "boundary")
		h["Content-Type"][0] = mime.FormatMediaType(media, params)
	}
	return h
}

// OtherFields is [httpbody.Differences] for two intents.
func OtherFields(saved, now intent.Intent, ignored []string) (names []string, ok bool) {
	parts := func(in intent.Intent) httpbody.Request {
		return httpbody.Request{Path: in.Path, Header: headers.Canonical(in.Header), Body: in.Payload}
	}
	return httpbody.Differences(parts(saved), parts(now), httpbody.FieldNames(ignored))
}
