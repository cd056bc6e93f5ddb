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
	Distance int             // see [costs]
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
	words  []*term  // empty unless there are several
	labels [][]byte // see [labelsOf]

	buffer, raw folded
	// The best matches in the raw events of a job so far. Those of words begin as unseen, in which some
	// are already found, because the events needn't have a name that the search gives to a value.
	seenPhrase   rating
	seen, unseen []rating
}

// New returns nil for an empty text, which matches everything. ownNames has the names, joined by
// dots, that values can have although their events don't contain them.
func New(text, ownNames string) *Matcher {
	text = display.Trim(text)
	if text == "" {
		return nil
	}

	m := &Matcher{phrase: labeledTerm(text), labels: labelsOf(text), raw: folded{isRaw: true}}
	if len(splitWords(text)) > 1 {
		m.words = wordsOf(text)
	}

	m.seen = make([]rating, len(m.words))
	for _, word := range m.words {
		found := None
		if names(word.typed, ownNames) {
			found = Words
		}
		m.unseen = append(m.unseen, word.rated(found))
	}
	return m
}

// Find returns the best match in a request's IDs and values, which may be a near miss.
func (m *Matcher) Find(ids []payload.Field, values iter.Seq[payload.Field]) Finding {
	phrase := m.phrase.rated(None)
	var inPhrase []payload.Field
	var words []rating
	for _, word := range m.words {
		words = append(words, word.rated(None))
	}
	inWords := make([]payload.Field, len(m.words))

	visit := func(f payload.Field, isID bool) {
		if r, form := m.rateWithCores(m.phrase, f, isID); r.beats(phrase) {
			phrase = r
			inPhrase = []payload.Field{m.excerpt(m.phrase, r.Grade, form)}
		}

		for i, word := range m.words {
			if phrase.Grade > Words || leastGrade(words) == Words {
				return
			}
			r, form := m.rateWithCores(word, f, isID)
			if r.Grade == None {
				continue
			}

			r.Grade = min(r.Grade, Words)
			for j, other := range m.words {
				// A field's name is found as well as its value, and adds no fault of its own.
				share := rating{Grade: r.Grade}
				if j == i {
					share = r
				}
				if share.beats(words[j]) && (j == i || names(other.typed, f.Name)) {
					words[j] = share
					inWords[j] = m.excerpt(word, r.Grade, form)
				}
			}
		}
	}

	for _, id := range ids {
		visit(id, true)
	}
	for f := range values {
		if phrase.Grade == Exact {
			break
		}
		visit(f, false)
	}

	var scattered []payload.Field
	for i, f := range inWords {
		if words[i].Grade != None && !slices.Contains(scattered, f) {
			scattered = append(scattered, f)
		}
	}

	switch byWords := leastGrade(words); {
	case byWords.IsFound() && byWords > phrase.Grade:
		return Finding{Grade: byWords, Values: scattered}
	case phrase.IsFound():
		return Finding{Grade: phrase.Grade, Values: inPhrase}
	}

	miss := m.nearMiss(phrase, words, inPhrase, scattered)
	if miss.Grade == None || miss.Distance >= m.Reach {
		return Finding{}
	}
	miss.Distance += m.missingLabels(ids, values)
	return miss
}

// rateWithCores is like rate, but also tries the term without its label.
func (m *Matcher) rateWithCores(t *term, f payload.Field, isID bool) (best rating, form payload.Field) {
	best, form = m.rate(t, f, isID)
	for _, c := range t.cores {
		r, coreForm := m.rate(c.term, f, isID)
		r = c.ratingOf(t, r)
		if r.beats(best) {
			best = r
			form = coreForm
		}
	}
	return best, form
}

// idHash matches the hash in the result of intent.ID, in which a short text can occur by chance.
var idHash = regexp.MustCompile(`:h:[0-9a-f]{32}`)

// rate returns how well a value matches a term, and the form of the value that does. Credentials are
// never found, since they are never shown.
func (m *Matcher) rate(t *term, f payload.Field, isID bool) (best rating, form payload.Field) {
	if isID && t.isHashedIn(f.Value) {
		return t.rated(Exact), f
	}
	if isID && len(t.text) < minUnbroken {
		f.Value = idHash.ReplaceAllString(f.Value, "")
	}

	best = t.rated(None)
	for range maxEscapes {
		f.Value = headers.Redact(f.Value)
		m.buffer.set(f.Value)
		r := t.byAmount(t.in(f.Value, &m.buffer), f.Name, f.Value, &m.buffer)
		if isWhole := r.Grade >= Whole || (r.Grade != None && len(t.variants) == 0); isWhole && foldCase(strings.TrimSpace(f.Value)) == t.text {
			return t.rated(Exact), f
		}
		if r.beats(best) {
			best = r
			form = f
		}

		plain := unescape(f.Value)
		if plain == f.Value {
			break
		}
		f.Value = plain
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
		hasCore := func(c core) bool { return c.in(part, &m.buffer).IsFound() }
		if t.in(part, &m.buffer) >= min(found, Part) || (!found.IsFound() && slices.ContainsFunc(t.cores, hasCore)) {
			shown = "…" + part + "…"
			break
		}
	}
	return payload.Field{Name: strings.Clone(display.Line(f.Name, 80)), Value: strings.Clone(display.Line(shown, length+2))}
}
