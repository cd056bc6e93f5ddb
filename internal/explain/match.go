package explain

import (
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/store"
)

// match is how well a request matches what an operator has typed.
type match uint8

const (
	noMatch    match = iota
	wordsMatch       // each word is in some value
	partMatch        // the text is in one value
	wholeMatch       // it is all of a value, apart from its spelling
	exactMatch       // it is all of a value, apart from case
)

// matchNames has the values of an export's column match.
var matchNames = [...]string{wordsMatch: "words", partMatch: "part", wholeMatch: "similar", exactMatch: "exact"}

// A finding says how well a request matches, and in which of its values.
type finding struct {
	match
	values []Field // shortened for display
}

// matcher looks for one text in many requests. It is not safe for concurrent use.
type matcher struct {
	phrase *term
	words  []*term // empty unless there are several

	buffer folded
	seen   []bool // for each of the words
}

// newMatcher returns nil for an empty text, which matches everything.
func newMatcher(text string) *matcher {
	text = Trim(text)
	if text == "" {
		return nil
	}

	m := &matcher{phrase: newTerm(text)}
	if words := strings.Fields(text); len(words) > 1 {
		for _, word := range words {
			if t := newTerm(word); len(t.pieces) > 0 { // "Okafor & Sons" needs no &.
				m.words = append(m.words, t)
			}
		}
	}
	m.seen = make([]bool, len(m.words))
	return m
}

// maxEscapes is how often a value can be escaped, as in a form within JSON within an event.
const maxEscapes = 3

// mayMatch reports whether a job is worth decoding, which is comparatively slow. It looks for the
// text in the raw events, where it is found wherever it is in a value, and in the log's own keys and
// numbers too.
func (m *matcher) mayMatch(h *store.History) bool {
	clear(m.seen)
	if m.isInID(h.Job) {
		return true
	}

	for i := range h.Records {
		e := &h.Records[i].Event
		switch {
		case e.Type == store.Started:
		case isEncoded(e.Detail), e.Type == store.ActionRequested && m.isInID(e.ActionID), m.isInRaw(e.Detail):
			return true
		}
	}
	return false
}

// isEncoded reports whether an event may have a value that no search of its text would find.
func isEncoded(detail string) bool {
	return strings.Contains(detail, "base64\n") || strings.Contains(detail, `base64":`) || strings.Contains(detail, "Transfer-Encoding: ")
}

func (m *matcher) isInID(id string) bool {
	for i, word := range m.words {
		m.seen[i] = m.seen[i] || word.isHashedIn(id)
	}
	return m.phrase.isHashedIn(id) || m.isInRaw(id)
}

// isInRaw reports whether a text has the phrase, or the last of the words that weren't seen yet.
func (m *matcher) isInRaw(text string) bool {
	for range maxEscapes + 1 {
		m.buffer.set(text)
		for i, word := range m.words {
			m.seen[i] = m.seen[i] || word.in(text, &m.buffer) != noMatch
		}
		if m.phrase.in(text, &m.buffer) != noMatch || (len(m.words) > 0 && !slices.Contains(m.seen, false)) {
			return true
		}

		plain := unescape(text)
		if plain == text {
			break
		}
		text = plain
	}
	return false
}

// find returns the best match in a request's IDs and values.
func (m *matcher) find(ids []Field, values iter.Seq[Field]) (best finding) {
	inWords := make([]*Field, len(m.words))
	visit := func(f Field, isID bool) {
		if found, value := m.rate(m.phrase, f.Value, isID); found > best.match {
			best = finding{found, []Field{m.excerpt(m.phrase, Field{f.Name, value})}}
		}
		for i, word := range m.words {
			if inWords[i] == nil && best.match == noMatch {
				if found, value := m.rate(word, f.Value, isID); found != noMatch {
					inWords[i] = new(m.excerpt(word, Field{f.Name, value}))
				}
			}
		}
	}

	for _, id := range ids {
		visit(id, true)
	}
	for f := range values {
		if best.match == exactMatch {
			break
		}
		visit(f, false)
	}

	if best.match != noMatch || len(m.words) == 0 || slices.Contains(inWords, nil) {
		return best
	}
	for _, f := range inWords {
		if !slices.Contains(best.values, *f) {
			best.values = append(best.values, *f)
		}
	}
	best.match = wordsMatch
	return best
}

// idHash matches the hash in the result of intent.ID, in which a short text can occur by chance.
var idHash = regexp.MustCompile(`:h:[0-9a-f]{32}`)

// rate returns how well a value matches a term, and the form of the value that does. Credentials are
// never found, since they are never shown.
func (m *matcher) rate(t *term, value string, isID bool) (best match, form string) {
	if isID && t.isHashedIn(value) {
		return exactMatch, value
	}
	if isID && len(t.text) < minUnbroken {
		value = idHash.ReplaceAllString(value, "")
	}

	for range maxEscapes {
		value = headers.Redact(value)
		m.buffer.set(value)
		found := t.in(value, &m.buffer)
		if isWhole := found == wholeMatch || (found != noMatch && len(t.pieces) == 0); isWhole && foldCase(strings.TrimSpace(value)) == t.text {
			return exactMatch, value
		}
		if found > best {
			best = found
			form = value
		}

		plain := unescape(value)
		if plain == value {
			break
		}
		value = plain
	}
	return best, form
}

// excerpt shortens a field to the part of its value that has the term. The result shares no memory
// with the job.
func (m *matcher) excerpt(t *term, f Field) Field {
	const length = 100 // bytes
	shown := f.Value
	for start := 0; len(f.Value) > length && start < len(f.Value); start += length / 3 {
		part := strings.ToValidUTF8(f.Value[start:min(start+length, len(f.Value))], "")
		m.buffer.set(part)
		if t.in(part, &m.buffer) != noMatch {
			shown = "…" + part + "…"
			break
		}
	}
	return Field{strings.Clone(Line(f.Name, 80)), strings.Clone(Line(shown, length+2))}
}
