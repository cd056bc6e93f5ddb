package intenttest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
)

// defaultIDPrefix marks the service's default objects, which don't look enough like a real
// service's for its contract to judge them.
const defaultIDPrefix = "effect-"

// defaultID returns the ID in one of the service's default objects, or "" for any other body.
func (s *Service) defaultID(body []byte) string {
	if id := cmp.Or(httpbody.Field(body, "id"), httpbody.Field(body, s.contract.Reference)); strings.HasPrefix(id, defaultIDPrefix) {
		return id
	}
	return ""
}

// responseFor returns the response for the object at index i. s.mu must be held.
func (s *Service) responseFor(i int) receipt.Response {
	n := i + 1
	id := fmt.Sprint(defaultIDPrefix, n)
	status := http.StatusOK
	header := http.Header{}

	fields := map[string]any{"id": id}
	if path := strings.Split(s.contract.Reference, "."); path[0] != "" {
		fields[path[0]] = nested(path[1:], id)
	}

	// Add what the SDKs for the built-in contracts need in order to recognize a success.
	switch s.contract.HTTP.Base {
	case provider.GitHub().HTTP.Base:
		status = http.StatusCreated
		fields = map[string]any{"id": n, "number": n}
	case provider.PagerDuty().HTTP.Base:
		status = http.StatusAccepted
		fields["status"] = "success"
	case provider.SendGrid().HTTP.Base:
		status = http.StatusAccepted
		header.Set("X-Message-Id", id)
	case provider.Slack().HTTP.Base:
		fields["ok"] = true
	default:
		header.Set("Etag", `"`+id+`"`) // for S3
	}

	state := s.objects[i].state
	if state != "" {
		fields["status"] = state
	}

	body, _ := json.Marshal(fields) // strings, numbers and booleans always encode
	if s.Body != nil && state == "" {
		body = []byte(s.Body(n))
	}
	header.Set("Content-Type", contentTypeOf(string(body)))
	return receipt.Response{StatusCode: cmp.Or(s.Status, status), Header: header, Body: body}
}

// nested returns a value that has id at the given path, in which "0" is the index of a list.
func nested(path []string, id string) any {
	switch {
	case len(path) == 0:
		return id
	case path[0] == "0":
		return []any{nested(path[1:], id)}
	}
	return map[string]any{path[0]: nested(path[1:], id)}
}

// contentTypeOf guesses the type of a body that a test has provided.
func contentTypeOf(body string) string {
	switch {
	case strings.HasPrefix(body, "<html"):
		return "text/html"
	case strings.HasPrefix(body, "<"):
		return "application/xml"
	case strings.HasPrefix(body, "data:"), strings.HasPrefix(body, "event:"):
		return "text/event-stream"
	}
	return "application/json"
}

// defaultRead answers a request that has no effect. The body passes for an OAuth token, for a
// success from Slack, and for an empty object with most other SDKs.
func defaultRead(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, `{"ok":true,"access_token":"intenttest","token_type":"Bearer","expires_in":3600}`)
}
