package explain

import (
	"bytes"
	"encoding/json"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
)

// match is how well a text matches what an operator has typed.
type match uint8

const (
	noMatch match = iota
	// looseMatch ignores spaces, punctuation and accents, because people don't type an ID as the
	// program has: "invoice 20817" means invoice-20817.
	looseMatch
	exactMatch // apart from case
)

// matcher looks for one text in many others. It is not safe for concurrent use.
type matcher struct {
	exact  string
	loose  []byte   // empty if the text has only punctuation
	hashed []string // what [intent.ID] makes of the text, unless it is an ID already
	buffer []byte
}

func newMatcher(text string) *matcher {
	text = Trim(text)
	m := &matcher{exact: foldCase(text), loose: bytes.Trim(appendFolded(nil, text), "\n")}
	for _, form := range []string{text, norm.NFC.String(text), norm.NFD.String(text)} {
		if id := intent.ID(form); id != form && !slices.Contains(m.hashed, id) {
			m.hashed = append(m.hashed, id)
		}
	}
	return m
}

// inID is like in, for the ID of a job or an action. An ID from [intent.ID] keeps only the start of
// its text, and only the ASCII in that.
func (m *matcher) inID(id string) match {
	if slices.ContainsFunc(m.hashed, func(hashed string) bool { return strings.Contains(id, hashed) }) {
		return exactMatch
	}
	return m.in(id)
}

// in reports whether text contains the matcher's text, either literally or after unescaping.
// Credentials are never found, since they are never shown.
func (m *matcher) in(text string) match {
	if m.exact == "" {
		return exactMatch
	}
	if m.compare(text, false) == noMatch {
		return noMatch
	}
	return m.compare(headers.Redact(text), true)
}

// compare is like in. Unless rate is set, it stops at a loose match, which is faster.
func (m *matcher) compare(text string, rate bool) (best match) {
	for range 3 { // A response's body is escaped once more in its event.
		m.buffer = appendFolded(m.buffer[:0], text)
		if len(m.loose) > 0 && bytes.Contains(m.buffer, m.loose) {
			best = looseMatch
			if !rate {
				return best
			}
		}
		if (best != noMatch || len(m.loose) == 0) && strings.Contains(foldCase(text), m.exact) {
			return exactMatch
		}

		// Folding drops the backslash of any other escape, so only these can hide a loose match.
		if best == noMatch && len(m.loose) > 0 && !strings.Contains(text, `\u`) && !strings.ContainsAny(text, "%&") {
			break
		}
		plain := unescape(text)
		if plain == text {
			break
		}
		text = plain
	}
	return best
}

// foldCase returns text in a form in which neither case nor the encoding of accents matters. A plus
// sign counts as a space, as it does in a form.
func foldCase(text string) string {
	return strings.ReplaceAll(norm.NFKD.String(cases.Fold().String(text)), "+", " ")
}

// appendFolded appends the letters and digits of text, without case and accents. Quotes and line
// breaks become line breaks, so that a match doesn't run from one value into the next.
func appendFolded(out []byte, text string) []byte {
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case 'a' <= c && c <= 'z', '0' <= c && c <= '9':
			out = append(out, c)
		case 'A' <= c && c <= 'Z':
			out = append(out, c-'A'+'a')
		case c == '"', c == '\n':
			out = append(out, '\n')
		case c >= utf8.RuneSelf:
			end := i
			for end < len(text) && text[end] >= utf8.RuneSelf {
				end++
			}
			for _, r := range foldCase(norm.NFKD.String(text[i:end])) {
				if unicode.In(r, unicode.Letter, unicode.Number, unicode.Mc) {
					out = utf8.AppendRune(out, r)
				}
			}
			i = end - 1
		}
	}
	return out
}

// escapes matches the escape sequences of JSON, URL-encoded forms and XML.
var escapes = regexp.MustCompile(`(\\u[[:xdigit:]]{4}|\\["/\\])+|%[[:xdigit:]]{2}|&#?\w+;`)

func unescape(text string) string {
	return escapes.ReplaceAllStringFunc(text, func(escape string) (plain string) {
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
}
