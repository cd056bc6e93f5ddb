package match

import (
	"strings"

	"github.com/intentlog/intentlog/store"
)

// This file tells from a job's raw events whether it may match. It can overrate a job, but must never
// underrate one.

// maxEscapes is how often a value can be escaped, as in a form within JSON within an event.
const maxEscapes = 3

// MayMatch reports whether a job is worth decoding, which is comparatively slow. It looks for the
// text in the raw events, where it is found wherever it is in a value, and in the log's own keys
// too.
func (m *Matcher) MayMatch(h *store.History) bool {
	m.forget()
	if m.isInID(h.Job) {
		return true
	}

	for i := range h.Records {
		e := &h.Records[i].Event
		switch {
		case e.Type == store.Started:
		case isEncoded(e.Detail):
			return true
		case e.Type == store.ActionRequested:
			if m.isInID(e.ActionID) || m.isInRaw(withoutVersion(e.Detail)) {
				return true
			}
		case m.isInStrings(e.Detail):
			return true
		}
	}
	return min(distanceOfPhrase(m.seenPhrase), m.distanceOfWords(m.seen)) < m.Reach
}

// forget begins a new job.
func (m *Matcher) forget() {
	m.seenPhrase = m.phrase.rated(None)
	copy(m.seen, m.unseen)
}

// isEncoded reports whether an event may have a value that no search of its text would find.
func isEncoded(detail string) bool {
	return strings.Contains(detail, "base64\n") || strings.Contains(detail, `base64":`) || strings.Contains(detail, "Transfer-Encoding: ")
}

func (m *Matcher) isInID(id string) bool {
	for i, word := range m.words {
		if word.isHashedIn(id) {
			m.seen[i] = word.rated(Words)
		}
	}
	return m.phrase.isHashedIn(id) || m.isInRaw(id)
}

// withoutVersion removes the number of a request's format, which would pass for an amount.
func withoutVersion(request string) string {
	if rest, hasHead := strings.CutPrefix(request, "intentlog/"); hasHead {
		return strings.TrimLeft(rest, digits)
	}
	return request
}

// isInStrings is like isInRaw for an event in JSON, but skips its numbers, which are all the log's
// own. Otherwise a search for 200.00 would decode every job with "code":200.
func (m *Matcher) isInStrings(detail string) bool {
	for i := 2; i < len(detail)-1; i++ {
		// Within a string, the quote would follow a backslash.
		if detail[i] != ':' || detail[i-1] != '"' || foldedASCII[detail[i-2]] == 0 || !isDigit(detail[i+1]) {
			continue
		}
		if m.isInRaw(detail[:i]) {
			return true
		}
		detail = strings.TrimLeft(detail[i+1:], digits)
		i = 1
	}
	return m.isInRaw(detail)
}

// isInRaw reports whether a text has the phrase, or the last of the words that weren't seen yet.
func (m *Matcher) isInRaw(text string) bool {
	for range maxEscapes + 1 {
		m.raw.set(text)
		for i, word := range m.words {
			m.seen[i] = m.see(word, text, m.seen[i])
		}
		m.seenPhrase = m.see(m.phrase, text, m.seenPhrase)
		if m.seenPhrase.IsFound() || leastGrade(m.seen).IsFound() {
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

// see returns the better of seen and the best rating that a term can have in the raw text.
func (m *Matcher) see(t *term, text string, seen rating) rating {
	if seen.IsFound() && seen.isLong {
		return seen
	}

	// A short core can rate better than a long one here, and then turn out not to be in any value. So
	// the term counts as long if any long form of it was seen.
	note := func(r rating) {
		isLong := (seen.Grade != None && seen.isLong) || (r.Grade != None && r.isLong)
		seen = seen.or(r)
		seen.isLong = isLong
	}
	note(m.atBest(t, text))
	for _, c := range t.cores {
		note(c.ratingOf(t, m.atBest(c.term, text)))
	}
	return seen
}

// atBest rates a term without its cores. Only a decoded value shows how well a term is found, so all
// that may be found counts the same.
func (m *Matcher) atBest(t *term, text string) rating {
	found := t.in(text, &m.raw)
	if found.IsFound() || t.mayHaveAmountIn(&m.raw) {
		found = Words
	}
	return t.rated(found)
}
