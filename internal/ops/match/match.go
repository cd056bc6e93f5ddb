// Package match compares what an operator has typed with the values of a request. It also tells from
// a job's raw events whether those are worth decoding.
package match

import (
	"cmp"
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/payload"
	"github.com/intentlog/intentlog/store"
)

// Grade is how well a request matches what an operator has typed.
type Grade uint8

// The grades, from the worst to the best.
const (
	None       Grade = iota
	Buried           // like Near, but in the middle of the number, or grouped otherwise
	Near             // the text is inside a longer number or, in a finding, any near miss
	Digits           // it begins or ends inside a number, or groups its digits otherwise
	Words            // each word is in some value
	Part             // the text is in one value
	Whole            // it is all of a value, apart from its spelling
	SameAmount       // it is the same number as a value
	Exact            // it is all of a value, apart from case
)

// IsFound reports whether a request with this grade is counted and exported.
func (m Grade) IsFound() bool { return m >= Digits }

// Name returns the value of an export's column match.
func (m Grade) Name() string {
	return [...]string{
		Digits: "digits", Words: "words", Part: "part", Whole: "similar", SameAmount: "similar", Exact: "exact",
	}[m]
}

// A Finding says how well a request matches, and in which of its values.
type Finding struct {
	Grade
	Values []payload.Field // shortened for display

	// These are set only for a near miss.
	Distance int             // see [Matcher.distance]
	Faults   []payload.Field // why it isn't found
}

// Compare returns a positive number if f is better than other, and a negative one if it is worse.
func (f Finding) Compare(other Finding) int {
	return cmp.Or(cmp.Compare(f.Grade, other.Grade), cmp.Compare(other.Distance, f.Distance))
}

// Matcher looks for one text in many requests. It is not safe for concurrent use.
type Matcher struct {
	// Reach is the distance that a near miss must be below. Zero wants none.
	Reach int

	phrase *term
	words  []*term // empty unless there are several

	buffer folded
	// The best matches in the raw events of a job so far. Those of words begin as labeled, because
	// the events needn't have a name that the search gives to a value.
	seenPhrase    Grade
	seen, labeled []Grade
}

// New returns nil for an empty text, which matches everything. labels has the names, joined by
// dots, that values can have although their events don't contain them.
func New(text, labels string) *Matcher {
	text = display.Trim(text)
	if text == "" {
		return nil
	}

	m := &Matcher{phrase: newTerm(text)}
	if words := strings.Fields(text); len(words) > 1 {
		for _, word := range words {
			if t := newTerm(word); len(t.variants) > 0 { // "Okafor & Sons" needs no &.
				m.words = append(m.words, t)
			}
		}
	}

	m.seen = make([]Grade, len(m.words))
	m.labeled = make([]Grade, len(m.words))
	for i, word := range m.words {
		if word.names(labels) {
			m.labeled[i] = Words
		}
	}
	return m
}

// maxEscapes is how often a value can be escaped, as in a form within JSON within an event.
const maxEscapes = 3

// MayMatch reports whether a job is worth decoding, which is comparatively slow. It looks for the
// text in the raw events, where it is found wherever it is in a value, and in the log's own keys
// too.
func (m *Matcher) MayMatch(h *store.History) bool {
	m.seenPhrase = None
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
	return m.distance(m.seenPhrase, m.seen) < m.Reach
}

// isEncoded reports whether an event may have a value that no search of its text would find.
func isEncoded(detail string) bool {
	return strings.Contains(detail, "base64\n") || strings.Contains(detail, `base64":`) || strings.Contains(detail, "Transfer-Encoding: ")
}

func (m *Matcher) isInID(id string) bool {
	for i, word := range m.words {
		if word.isHashedIn(id) {
			m.seen[i] = Words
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
		m.buffer.set(text)
		for i, word := range m.words {
			m.seen[i] = m.see(word, text, m.seen[i])
		}
		m.seenPhrase = m.see(m.phrase, text, m.seenPhrase)
		if m.seenPhrase.IsFound() || (len(m.words) > 0 && slices.Min(m.seen).IsFound()) {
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
func (m *Matcher) see(t *term, text string, seen Grade) Grade {
	if !seen.IsFound() {
		seen = max(seen, t.in(text, &m.buffer))
	}
	if seen.IsFound() || t.amount.mayBeIn(&m.buffer) {
		return Words
	}
	return seen
}

// Find returns the best match in a request's IDs and values, which may be a near miss.
func (m *Matcher) Find(ids []payload.Field, values iter.Seq[payload.Field]) (best Finding) {
	words := make([]Grade, len(m.words))
	inWords := make([]payload.Field, len(m.words))
	visit := func(f payload.Field, isID bool) {
		if found, value := m.rate(m.phrase, f.Value, isID); found > best.Grade {
			best = Finding{Grade: found, Values: []payload.Field{m.excerpt(m.phrase, found, payload.Field{Name: f.Name, Value: value})}}
		}

		for i, word := range m.words {
			if best.Grade > Words || slices.Min(words) == Words {
				return
			}
			found, value := m.rate(word, f.Value, isID)
			for j, other := range m.words {
				if min(found, Words) > words[j] && (j == i || other.names(f.Name)) {
					words[j] = min(found, Words)
					inWords[j] = m.excerpt(word, found, payload.Field{Name: f.Name, Value: value})
				}
			}
		}
	}

	for _, id := range ids {
		visit(id, true)
	}
	for f := range values {
		if best.Grade == Exact {
			break
		}
		visit(f, false)
	}

	var scattered Finding
	for i, f := range inWords {
		if words[i] != None && !slices.Contains(scattered.Values, f) {
			scattered.Values = append(scattered.Values, f)
		}
		scattered.Grade = slices.Min(words)
	}

	switch {
	case !best.IsFound() && !scattered.IsFound():
		return m.nearMiss(best, scattered, words)
	case scattered.Grade > best.Grade:
		return scattered
	}
	return best
}

// idHash matches the hash in the result of intent.ID, in which a short text can occur by chance.
var idHash = regexp.MustCompile(`:h:[0-9a-f]{32}`)

// rate returns how well a value matches a term, and the form of the value that does. Credentials are
// never found, since they are never shown.
func (m *Matcher) rate(t *term, value string, isID bool) (best Grade, form string) {
	if isID && t.isHashedIn(value) {
		return Exact, value
	}
	if isID && len(t.text) < minUnbroken {
		value = idHash.ReplaceAllString(value, "")
	}

	for range maxEscapes {
		value = headers.Redact(value)
		m.buffer.set(value)
		found := t.byAmount(t.in(value, &m.buffer), value, &m.buffer)
		if isWhole := found >= Whole || (found != None && len(t.variants) == 0); isWhole && foldCase(strings.TrimSpace(value)) == t.text {
			return Exact, value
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
func (m *Matcher) excerpt(t *term, found Grade, f payload.Field) payload.Field {
	const length = 100 // bytes
	shown := f.Value
	for start := 0; len(f.Value) > length && start < len(f.Value); start += length / 3 {
		part := strings.ToValidUTF8(f.Value[start:min(start+length, len(f.Value))], "")
		m.buffer.set(part)
		if t.in(part, &m.buffer) >= min(found, Part) {
			shown = "…" + part + "…"
			break
		}
	}
	return payload.Field{Name: strings.Clone(display.Line(f.Name, 80)), Value: strings.Clone(display.Line(shown, length+2))}
}
