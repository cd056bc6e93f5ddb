package match

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/payload"
)

// This file says when a value contains what an operator has typed. Spelling hardly matters, but a
// number must not pass for a part of another: tr_11 isn't tr_110.

const (
	minEndOfNumber = 4 // digits, for a match that begins inside a number, as the end of an IBAN does
	maxShort       = 3 // digits, for a number that is found only if it stands alone
	minUnbroken    = 8 // characters, for a match that ends inside one, as the start of a UUID does

	digits = "0123456789"
)

// A term is what an operator has typed, or one of its words.
type term struct {
	typed string
	text  string // folded only by case

	// variants has the folded text and, if that has leading zeros that may be dropped, the rest. It
	// is empty if the text has only punctuation.
	variants []variant
	hasDigit bool
	isLong   bool // see [isLong]
	weight   int  // see [weightOf]
	amount   decimal
	cents    decimal
	money    []string // see [moneyIn]
	cores    []core
	hashed   []string // what [intent.ID] makes of the text, unless it is an ID already
}

// A variant is a folded text, cut wherever a number follows a letter. A value may have more of those
// letters, and more zeros.
type variant []folded

// variantOf returns the variant of a folded text from a position on.
func variantOf(f folded, start int) (pieces variant) {
	for i := start + 1; i <= len(f.chars); i++ {
		if i == len(f.chars) || (isDigit(f.chars[i]) && !isDigit(f.chars[i-1])) {
			pieces = append(pieces, folded{chars: f.chars[start:i], isBreak: f.isBreak[start:i]})
			start = i
		}
	}
	return pieces
}

func newTerm(text string) *term {
	f := fold(text)
	t := &term{typed: text, text: foldCase(text), hasDigit: bytes.ContainsAny(f.chars, digits), amount: parseDecimal(text)}
	t.isLong = isLong(text)
	t.weight = weightOf(text)
	t.cents = t.amount.inCents()
	t.money = moneyIn(text)
	if len(f.chars) > 0 {
		t.variants = append(t.variants, variantOf(f, 0))
	}

	// A phone number loses its zero after a country code.
	if zeros := min(leadingZeros(f.chars), utf8.RuneCount(f.chars)-minUnbroken); zeros > 0 {
		t.variants = append(t.variants, variantOf(f, zeros))
	}

	for _, form := range []string{text, norm.NFC.String(text), norm.NFD.String(text)} {
		if id := intent.ID(form); id != form && !slices.Contains(t.hashed, id) {
			t.hashed = append(t.hashed, id)
		}
	}
	return t
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func leadingZeros(chars []byte) int { return len(chars) - len(bytes.TrimLeft(chars, "0")) }

// isHashedIn reports whether an ID was made from the term. Such an ID keeps only the start of its
// text, and only the ASCII in that.
func (t *term) isHashedIn(id string) bool {
	return slices.ContainsFunc(t.hashed, func(hashed string) bool { return strings.Contains(id, hashed) })
}

// camelHump matches where a word of a name such as invoiceNo begins.
var camelHump = regexp.MustCompile(`(\p{Ll})(\p{Lu})`)

// namesAny reports whether any of the words [names] a field.
func namesAny(words []string, field string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return names(word, field) })
}

// names reports whether a text is a field's name, or whole words of it: invoice names
// lines.1.invoiceNo, but neither voice nor 1 does.
func names(text, field string) bool {
	word := fold(text).chars
	if isDigit(word[0]) {
		return false
	}

	for _, part := range (payload.Field{Name: camelHump.ReplaceAllString(field, "$1 $2")}).Path() {
		f := fold(part)
		for start := range f.indexes(word) {
			if f.isBreak[start] && f.endsWord(start+len(word)) {
				return true
			}
		}
	}
	return false
}

// in returns how well a value matches, apart from its amount. f is the folded value.
func (t *term) in(value string, f *folded) (best Grade) {
	if len(t.variants) == 0 && strings.Contains(foldCase(value), t.text) {
		return Part
	}

	for _, s := range t.variants {
		for start := range f.indexes(s[0].chars) {
			best = max(best, s.at(f, start))
			if best >= Part {
				return best
			}
		}
	}
	return best
}

// at returns how well a value matches at a position at which it has the first piece.
func (s variant) at(f *folded, start int) Grade {
	end, isRegrouped, ok := s.endOf(f, start)
	if !ok {
		return None
	}

	cutsStart := beginsInNumber(f, start)
	cutsEnd := isInNumber(f, end)
	isAllowed := (!cutsStart || isEndOfNumber(f.chars[start:end])) && (!cutsEnd || isUnbroken(f, start, end))
	isWhole := end == len(f.chars) && leadingZeros(f.chars) >= start
	switch {
	case !isAllowed && (isRegrouped || (cutsStart && cutsEnd)):
		return Buried
	case !isAllowed, s.isShortNumber() && !standsAlone(f, start, end):
		return Near
	case isWhole && (!isRegrouped || !hasGroups(f)): // Programs store 17.99 as 1799, and an IBAN without spaces.
		return Whole
	case cutsStart || cutsEnd || isRegrouped:
		return Digits
	}
	return Part
}

func (s variant) isShortNumber() bool {
	return len(s) == 1 && len(s[0].chars) <= maxShort && len(bytes.TrimLeft(s[0].chars, digits)) == 0
}

// standsAlone reports whether a number is no part of a reference, an amount or a time, as 75 is in
// K4Q75ZT, 2.75 and 00:75:46. It may have leading zeros.
func standsAlone(f *folded, start, end int) bool {
	for isInNumber(f, start) {
		start--
	}
	hasNeighbor := (start > 0 && isDigit(f.chars[start-1])) || (end < len(f.chars) && isDigit(f.chars[end]))
	return f.isBreak[start] && f.endsWord(end) && (f.isRaw || !hasNeighbor)
}

// endOf matches the pieces that follow the first, which is at start. It also reports whether the
// value groups their digits otherwise.
func (s variant) endOf(f *folded, start int) (end int, isRegrouped, ok bool) {
	end = start + len(s[0].chars)
	isRegrouped = regroups(f, start, s[0])
	for _, piece := range s[1:] {
		// Only the start of a word abbreviates it.
		if isWordCut := end < len(f.chars) && !isDigit(f.chars[end]) && !f.isBreak[end]; isWordCut && beginsWord(f, start, end) {
			for end < len(f.chars) && !isDigit(f.chars[end]) && !f.isBreak[end] {
				end++
			}
		}

		zeros := 0
		for end+zeros < len(f.chars) && f.chars[end+zeros] == '0' && (zeros == 0 || !f.isBreak[end+zeros]) {
			zeros++
		}
		end += max(zeros-leadingZeros(piece.chars), 0)

		if !bytes.HasPrefix(f.chars[end:], piece.chars) {
			return 0, false, false
		}
		isRegrouped = isRegrouped || regroups(f, end, piece)
		end += len(piece.chars)
	}
	return end, isRegrouped, true
}

// regroups reports whether a value, which has a piece at start, separates other digits than it does.
func regroups(f *folded, start int, piece folded) bool {
	for i := 1; i < len(piece.chars) && isDigit(piece.chars[i]); i++ {
		if piece.isBreak[i] != f.isBreak[start+i] {
			return true
		}
	}
	return false
}

// hasGroups reports whether a value has a space or punctuation between two digits.
func hasGroups(f *folded) bool {
	for i := 1; i < len(f.chars); i++ {
		if f.isBreak[i] && isDigit(f.chars[i]) && isDigit(f.chars[i-1]) {
			return true
		}
	}
	return false
}

// beginsWord reports whether the letters before end go back to a break, without passing start.
func beginsWord(f *folded, start, end int) bool {
	for i := end - 1; i >= start && !isDigit(f.chars[i]); i-- {
		if f.isBreak[i] {
			return true
		}
	}
	return false
}

// isInNumber reports whether there are digits on both sides of a position, with nothing between.
func isInNumber(f *folded, i int) bool {
	return i < len(f.chars) && !f.isBreak[i] && isDigit(f.chars[i]) && isDigit(f.chars[i-1])
}

// beginsInNumber reports whether a position is inside a number, and after more than leading zeros.
func beginsInNumber(f *folded, start int) bool {
	for i := start; isInNumber(f, i); i-- {
		if f.chars[i-1] != '0' {
			return true
		}
	}
	return false
}

// isEndOfNumber reports whether a match has enough digits to begin inside a number.
func isEndOfNumber(chars []byte) bool {
	return len(chars)-len(bytes.TrimLeft(chars, digits)) >= minEndOfNumber
}

// isUnbroken reports whether a match has enough unbroken characters to end inside a number.
func isUnbroken(f *folded, start, end int) bool {
	from := end - 1
	for from > start && !f.isBreak[from] {
		from--
	}
	return utf8.RuneCount(f.chars[from:end]) >= minUnbroken
}
