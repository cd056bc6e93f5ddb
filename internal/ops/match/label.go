package match

import (
	"cmp"
	"iter"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/ops/payload"
)

// This file separates a number from its label. A number runs from its first digit to its last.
// Whatever surrounds it, as in US$99.90 or INV-20818, ranks a request but never hides it.

// isLong reports whether a number or a reference is too rare for a coincidence. That takes five
// characters, of which one may be the separator of an amount.
func isLong(text string) bool {
	const least = 5
	n := len(Fold(text))
	return n >= least || (n == least-1 && strings.ContainsAny(firstToLastDigit.FindString(text), ".,"))
}

// A core is the number or the reference in a term.
type core struct {
	*term
	dropped int // the weight of the rest of that term
}

var (
	firstToLastDigit = regexp.MustCompile(`(?s)\d(?:.*\d)?`)
	// reference matches letters and digits up to any punctuation that an amount can't have.
	reference = regexp.MustCompile(`(?:\d[.,'’]\d|[\pL\d])+`)
	letters   = regexp.MustCompile(`\pL+`)
	// spacedNumber matches a number that has been typed as several words, with any labels.
	spacedNumber = regexp.MustCompile(`(?:^| )([^\d ]*\d{1,3}(?: \d{3})+(?:[.,]\d+)?[^\d ]*)(?: |$)`)
)

// weightOf returns how much a text counts among near misses. Each digit weighs as much as a word.
func weightOf(text string) int {
	chars := Fold(text)
	words := len(letters.FindAllString(norm.NFKC.String(text), -1))
	for i := range len(chars) {
		if isDigit(chars[i]) {
			words++
		}
	}
	return max(words, 1)
}

// labeledTerm returns the term for a text, with its cores.
func labeledTerm(text string) *term {
	t := newTerm(text)
	text = norm.NFKC.String(text)
	t.addCore(firstToLastDigit.FindString(text))

	// The number of Ref:FTKQ7ZXW says little, and that of 20818/2026 or of a row of CSV is several.
	for _, r := range referencesIn(text) {
		t.addCore(r)
	}
	return t
}

// referencesIn returns the longest few numbers and references of a text, if they are long.
func referencesIn(text string) (all []string) {
	const most = 4
	for _, r := range reference.FindAllString(text, -1) {
		if parseDecimal(firstToLastDigit.FindString(r)) == (decimal{}) {
			all = append(all, strings.Split(r, ",")...)
		} else {
			all = append(all, r)
		}
	}

	all = slices.DeleteFunc(all, func(r string) bool { return !isLong(r) || !strings.ContainsAny(r, digits) })
	slices.SortStableFunc(all, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	return all[:min(len(all), most)]
}

func (t *term) addCore(text string) {
	if dropped := t.weight - weightOf(text); text != "" && dropped > 0 {
		t.cores = append(t.cores, core{newTerm(text), dropped})
	}
}

func (t *term) hasLongNumber() bool {
	return t.hasDigit && (t.isLong || slices.ContainsFunc(t.cores, func(c core) bool { return c.isLong }))
}

// splitWords splits a text at white space, and between the cells of a pasted row.
func splitWords(text string) []string {
	return strings.FieldsFunc(text, func(c rune) bool { return unicode.IsSpace(c) || c == ';' || c == '|' })
}

// wordsOf returns the terms for the words of a text. Those of a number such as 1 250,50 each have the
// whole number as a core, but keep their own meaning too, because 12 250.00 may be two numbers.
func wordsOf(text string) (words []*term) {
	typed := splitWords(text)
	all := make([]*term, len(typed))
	for i, word := range typed {
		all[i] = labeledTerm(word)
		if slices.ContainsFunc(typed[max(i-1, 0):min(i+2, len(typed))], isLoneSign) {
			all[i].money = moneyIn(word + "¤")
		}
	}

	for i := range typed {
		const maxGroups = 6
		rest := norm.NFKC.String(strings.Join(typed[i:min(i+maxGroups, len(typed))], " "))
		at := spacedNumber.FindStringSubmatchIndex(rest)
		if at == nil || at[0] > 0 {
			continue
		}

		spaced := rest[:at[3]]
		number := newTerm(firstToLastDigit.FindString(spaced))
		for _, word := range all[i:min(i+len(strings.Fields(spaced)), len(all))] {
			word.cores = append(word.cores, core{number, len(letters.FindAllString(word.typed, -1))})
		}
	}
	return slices.DeleteFunc(all, func(t *term) bool { return len(t.variants) == 0 }) // "Okafor & Sons" needs no &.
}

// ratingOf converts the rating of a core to that of its term.
func (c core) ratingOf(t *term, r rating) rating {
	if r.Grade == None {
		return t.rated(None)
	}

	// A core that spans several words gives each of them a share.
	r.distance = (r.distance*(t.weight-c.dropped) + c.weight - 1) / c.weight
	if c.dropped > 0 {
		return c.near(r.distance+c.dropped*missingCost, cmp.Or(r.fault, otherLabel))
	}
	return r
}

// labelsOf returns the folded letters before and after the number in each word of a text.
func labelsOf(text string) (labels [][]byte) {
	for _, word := range splitWords(norm.NFKC.String(text)) {
		if at := firstToLastDigit.FindStringIndex(word); at != nil {
			for _, label := range letters.FindAllString(word[:at[0]]+" "+word[at[1]:], -1) {
				labels = append(labels, fold(label).chars)
			}
		}
	}
	return labels
}

// missingLabels counts the labels that begin no word of a request's values, or of their names.
func (m *Matcher) missingLabels(ids []payload.Field, values iter.Seq[payload.Field]) int {
	missing := slices.Clone(m.labels)
	for _, fields := range []iter.Seq[payload.Field]{slices.Values(ids), values} {
		for f := range fields {
			if len(missing) == 0 {
				return 0
			}
			m.buffer.set(f.Name + " " + headers.Redact(f.Value))
			missing = slices.DeleteFunc(missing, m.buffer.hasWordStart)
		}
	}
	return len(missing)
}
