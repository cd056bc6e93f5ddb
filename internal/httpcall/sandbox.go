package httpcall

import (
	"net/http"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/decide"
)

// This file guesses whether a request goes to a test environment or to the live service.

// NoteSandbox adds the signs of a test environment to a result that has a receipt. r may be nil.
func (r *Redactor) NoteSandbox(result *decide.Result) {
	if r == nil || result.Receipt == nil {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	result.Sandbox.TestHost = r.TestHost()
	result.Sandbox.TestKey = slices.ContainsFunc(r.sent, func(req *http.Request) bool { return r.modeOf(req) == "test" })
}

// HasLiveKey reports whether a request's credential looks like sk_live_….
func (s *Service) HasLiveKey(p *Prepared) bool { return s.modeOf(p.req) == "live" }

// modeOf returns "test" or "live" if a request's keys say which they are, and otherwise "". Vendors
// write that at the start of a key, as in test_…, or after a short prefix, as in sk_test_….
func (s *Service) modeOf(req *http.Request) (mode string) {
	const maxPrefix = 12

	tokens := s.tokensOf(req)
	if user, _, ok := req.BasicAuth(); ok { // It may be the ID of a key, such as rzp_test_….
		tokens = append(tokens, user)
	}
	for _, token := range tokens {
		for _, word := range []string{"test", "live"} {
			prefix, _, found := strings.Cut(token, word+"_")
			switch {
			case !found || len(prefix) > maxPrefix || (prefix != "" && !strings.HasSuffix(prefix, "_")):
			case mode != "" && mode != word:
				return ""
			default:
				mode = word
			}
		}
	}
	return mode
}

// TestHost returns those of the words sandbox, staging and test that the name of the service's host
// has, separated by spaces. Of longer words, only those with "sandbox" or "apitest" count, and
// latest.example.com doesn't.
func (s *Service) TestHost() string {
	var found []string
	for word := range strings.FieldsFuncSeq(strings.ToLower(s.base.Hostname()), func(c rune) bool { return c < 'a' || c > 'z' }) {
		switch {
		case strings.Contains(word, "sandbox"):
			found = append(found, "sandbox")
		case strings.Contains(word, "apitest"):
			found = append(found, "test")
		case word == "staging" || word == "test":
			found = append(found, word)
		}
	}
	return strings.Join(found, " ")
}
