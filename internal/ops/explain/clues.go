package explain

import (
	"cmp"
	"net/url"
	"regexp"
	"strings"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/payload"
)

// Clues help an operator find a request in the service's records.
type Clues struct {
	Words   string          // where the contract says to look, if that is a sentence
	Link    string          // where the contract says to look, if that is a URL
	Key     string          // the idempotency key; empty if it wasn't sent to the service
	In      string          // the part of the request that contained the key
	Caution string          // a warning to show with the key
	Fields  []payload.Field // the most distinctive values in the body
}

// Any reports whether there is a clue.
func (c Clues) Any() bool { return c.Words+c.Link+c.Key != "" || len(c.Fields) > 0 }

var passwordName = regexp.MustCompile(`(?i)pass(w|$)|pwd|secret|api.?key|access.?token`)

// cluesOf returns the values that an operator can search for.
func cluesOf(a *history.Action) Clues {
	req := jobs.RequestOf(a)
	hold := cmp.Or(a.Contradiction, &a.Hold)
	c := Clues{Words: display.Line(hold.Where, 1000), Fields: payload.Distinctive(payload.Fields(req.Intent), 8)}
	c.Key, c.In = SentKey(a, &req)
	if c.Key != "" {
		c.Caution = display.ServiceName(req.Target) + " may not display this ID, so not finding it doesn't prove that nothing happened."
	}

	u, err := url.Parse(hold.Where)
	isWeb := err == nil && (u.Scheme == "https" || u.Scheme == "http")
	if isWeb && u.Host != "" {
		// Redact only obvious secrets. A parameter such as "key" may be what the link searches for.
		c.Words = ""
		c.Link = headers.RedactFunc(u.String(), func(name, _ string) bool { return passwordName.MatchString(name) })
	}
	return c
}

// SentKey returns the action's idempotency key and the part of the request that contained it. Both
// are empty if the key wasn't sent. Showing it anyway would be dangerous: an operator could search
// for it, find nothing, and conclude that the request had no effect.
func SentKey(a *history.Action, req *history.Request) (key, part string) {
	key = cmp.Or(req.Terms.Key, a.ID)
	switch {
	case cmp.Or(a.Contradiction, &a.Hold).KeyHeader != "" && req.Terms.KeyHeader != "-": // the contract may have changed since the request
		return key, "header " + cmp.Or(req.Terms.KeyHeader, "Idempotency-Key")
	case strings.Contains(string(req.Payload), key):
		return key, "body"
	case strings.Contains(req.Path, key):
		return key, "path"
	}
	return "", ""
}
