package explain

import (
	"encoding/json"
	"html"
	"net/url"
	"regexp"
	"strings"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/store"
)

// match reports whether the text is in the job's ID, or else returns the actions that have it.
func (s *Search) match(h *store.History) (whole bool, actions []string) {
	if s.in(h.Job) {
		return true, nil
	}
	for i := range h.Records {
		if e := &h.Records[i].Event; s.in(e.ActionID) || s.inEvent(e) {
			actions = append(actions, e.ActionID)
		}
	}
	return false, actions
}

// inEvent leaves out the log's own IDs and digests, in which "ada" or "1799" occur by chance.
func (s *Search) inEvent(e *store.Event) bool {
	switch {
	case e.Type == store.HoldResolved:
		var r detail.Resolution
		return detail.Decode(e.Detail, &r) == nil && s.in(r.By+"\n"+r.Reason+"\n"+r.Reference)
	case s.Hide || e.Type == store.Started:
		return false
	case e.Type == store.ActionRequested:
		route, _, _ := strings.Cut(e.Detail, "\n")
		body, _ := detail.Body(e.Detail) // a damaged request has none
		return s.in(route) || s.in(headers.Redact(body))
	}
	return s.in(headers.Redact(strings.Replace(e.Detail, e.PayloadDigest, "", 1)))
}

// escapes matches the ways in which JSON, forms and XML write a character.
var escapes = regexp.MustCompile(`(\\u[[:xdigit:]]{4}|\\["/\\])+|%[[:xdigit:]]{2}|&#?\w+;`)

// in reports whether text has the search's text, literally or with escapes.
func (s *Search) in(text string) bool {
	if strings.Contains(strings.ToLower(text), s.Text) {
		return true
	}
	if !strings.ContainsAny(text, `\%&+`) {
		return false
	}
	text = escapes.ReplaceAllStringFunc(text, func(escape string) (plain string) {
		switch escape[0] { // the pattern matches only valid escapes
		case '%':
			plain, _ = url.PathUnescape(escape)
		case '&':
			plain = html.UnescapeString(escape)
		default:
			_ = json.Unmarshal([]byte(`"`+escape+`"`), &plain)
		}
		return plain
	})
	return strings.Contains(strings.ReplaceAll(strings.ToLower(text), "+", " "), strings.ReplaceAll(s.Text, "+", " "))
}
