package explain

import (
	"cmp"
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
	noMatch     match = iota
	buriedMatch       // like nearMatch, but in the middle of the number, or grouped otherwise
	nearMatch         // the text is inside a longer number or, in a finding, any near miss
	digitsMatch       // it begins or ends inside a number, or groups its digits otherwise
	wordsMatch        // each word is in some value
	partMatch         // the text is in one value
	wholeMatch        // it is all of a value, apart from its spelling
	amountMatch       // it is the same number as a value
	exactMatch        // it is all of a value, apart from case
)

// isFound reports whether a request with this match is counted and exported.
func (m match) isFound() bool { return m >= digitsMatch }

// name returns the value of an export's column match.
func (m match) name() string {
	return [...]string{
		digitsMatch: "digits", wordsMatch: "words", partMatch: "part", wholeMatch: "similar", amountMatch: "similar", exactMatch: "exact",
	}[m]
}

// A finding says how well a request matches, and in which of its values.
type finding struct {
	match
	values []Field // shortened for display

	// These are set only for a near miss.
	distance int     // see [matcher.distance]
	faults   []Field // why it isn't found
}

// compare returns a positive number if f is better than other, and a negative one if it is worse.
func (f finding) compare(other finding) int {
	return cmp.Or(cmp.Compare(f.match, other.match), cmp.Compare(other.distance, f.distance))
}

// matcher looks for one text in many requests. It is not safe for concurrent use.
type matcher struct {
	// reach is the distance that a near miss must be below. Zero wants none.
	reach int

	phrase *term
	words  []*term // empty unless there are several

	buffer folded
	// The best matches in the raw events of a job so far. Those of words begin as labeled, because
	// the events needn't have a name that the search gives to a value.
	seenPhrase    match
	seen, labeled []match
}

// newMatcher returns nil for an empty text, which matches everything. labels has the names, joined by
// dots, that values can have although their events don't contain them.
func newMatcher(text, labels string) *matcher {
	text = Trim(text)
	if text == "" {
		return nil
	}

	m := &matcher{phrase: newTerm(text)}
	if words := strings.Fields(text); len(words) > 1 {
		for _, word := range words {
			if t := newTerm(word); len(t.variants) > 0 { // "Okafor & Sons" needs no &.
				m.words = append(m.words, t)
			}
		}
	}

	m.seen = make([]match, len(m.words))
	m.labeled = make([]match, len(m.words))
	for i, word := range m.words {
		if word.names(labels) {
			m.labeled[i] = wordsMatch
		}
	}
	return m
}

// maxEscapes is how often a value can be escaped, as in a form within JSON within an event.
const maxEscapes = 3

// mayMatch reports whether a job is worth decoding, which is comparatively slow. It looks for the
// text in the raw events, where it is found wherever it is in a value, and in the log's own keys
// too.
func (m *matcher) mayMatch(h *store.History) bool {
	m.seenPhrase = noMatch
	copy(m.seen, m.labeled)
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
	return m.distance(m.seenPhrase, m.seen) < m.reach
}

// isEncoded reports whether an event may have a value that no search of its text would find.
func isEncoded(detail string) bool {
	return strings.Contains(detail, "base64\n") || strings.Contains(detail, `base64":`) || strings.Contains(detail, "Transfer-Encoding: ")
}

func (m *matcher) isInID(id string) bool {
	for i, word := range m.words {
		if word.isHashedIn(id) {
			m.seen[i] = wordsMatch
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
func (m *matcher) isInStrings(detail string) bool {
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
func (m *matcher) isInRaw(text string) bool {
	for range maxEscapes + 1 {
		m.buffer.set(text)
		for i, word := range m.words {
			m.seen[i] = m.see(word, text, m.seen[i])
		}
		m.seenPhrase = m.see(m.phrase, text, m.seenPhrase)
		if m.seenPhrase.isFound() || (len(m.words) > 0 && slices.Min(m.seen).isFound()) {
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

// see returns the better of seen and a term's match in the raw text that is in the buffer. Only a
// decoded value shows how well a term is found, so all that is found counts the same.
func (m *matcher) see(t *term, text string, seen match) match {
	if !seen.isFound() {
		seen = max(seen, t.in(text, &m.buffer))
	}
	if seen.isFound() || t.amount.mayBeIn(&m.buffer) {
		return wordsMatch
	}
	return seen
}

// find returns the best match in a request's IDs and values, which may be a near miss.
func (m *matcher) find(ids []Field, values iter.Seq[Field]) (best finding) {
	words := make([]match, len(m.words))
	inWords := make([]Field, len(m.words))
	visit := func(f Field, isID bool) {
		if found, value := m.rate(m.phrase, f.Value, isID); found > best.match {
			best = finding{match: found, values: []Field{m.excerpt(m.phrase, found, Field{f.Name, value})}}
		}

		for i, word := range m.words {
			if best.match > wordsMatch || slices.Min(words) == wordsMatch {
				return
			}
			found, value := m.rate(word, f.Value, isID)
			for j, other := range m.words {
				if min(found, wordsMatch) > words[j] && (j == i || other.names(f.Name)) {
					words[j] = min(found, wordsMatch)
					inWords[j] = m.excerpt(word, found, Field{f.Name, value})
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

	var scattered finding
	for i, f := range inWords {
		if words[i] != noMatch && !slices.Contains(scattered.values, f) {
			scattered.values = append(scattered.values, f)
		}
		scattered.match = slices.Min(words)
	}

	switch {
	case !best.isFound() && !scattered.isFound():
		return m.nearMiss(best, scattered, words)
	case scattered.match > best.match:
		return scattered
	}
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
		found := t.byAmount(t.in(value, &m.buffer), value, &m.buffer)
		if isWhole := found >= wholeMatch || (found != noMatch && len(t.variants) == 0); isWhole && foldCase(strings.TrimSpace(value)) == t.text {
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
func (m *matcher) excerpt(t *term, found match, f Field) Field {
	const length = 100 // bytes
	shown := f.Value
	for start := 0; len(f.Value) > length && start < len(f.Value); start += length / 3 {
		part := strings.ToValidUTF8(f.Value[start:min(start+length, len(f.Value))], "")
		m.buffer.set(part)
		if t.in(part, &m.buffer) >= min(found, partMatch) {
			shown = "…" + part + "…"
			break
		}
	}
	return Field{strings.Clone(Line(f.Name, 80)), strings.Clone(Line(shown, length+2))}
}
