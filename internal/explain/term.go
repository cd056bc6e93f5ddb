package explain

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/intentlog/intentlog/intent"
)

// This file says when a value contains what an operator has typed. Spelling hardly matters, but a
// number must not pass for a part of another: tr_11 isn't tr_110.

const (
	minEndOfNumber = 4 // digits, for a match that begins inside a number, as the end of an IBAN does
	minUnbroken    = 8 // characters, for a match that ends inside one, as the start of a UUID does
)

// A term is what an operator has typed, or one of its words.
type term struct {
	text string // folded only by case
	// pieces is the folded text, cut wherever a number follows a letter. A value may have more of
	// those letters, and more zeros. It is empty if the text has only punctuation.
	pieces [][]byte
	hashed []string // what [intent.ID] makes of the text, unless it is an ID already
}

func newTerm(text string) *term {
	t := &term{text: foldCase(text)}
	chars := fold(text).chars
	start := 0
	for i := 1; i <= len(chars); i++ {
		if i == len(chars) || (isDigit(chars[i]) && !isDigit(chars[i-1])) {
			t.pieces = append(t.pieces, chars[start:i])
			start = i
		}
	}

	for _, form := range []string{text, norm.NFC.String(text), norm.NFD.String(text)} {
		if id := intent.ID(form); id != form && !slices.Contains(t.hashed, id) {
			t.hashed = append(t.hashed, id)
		}
	}
	return t
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// isHashedIn reports whether an ID was made from the term. Such an ID keeps only the start of its
// text, and only the ASCII in that.
func (t *term) isHashedIn(id string) bool {
	return slices.ContainsFunc(t.hashed, func(hashed string) bool { return strings.Contains(id, hashed) })
}

// in returns how well a value matches. f is the folded value.
func (t *term) in(value string, f *folded) match {
	if len(t.pieces) == 0 {
		if strings.Contains(foldCase(value), t.text) {
			return partMatch
		}
		return noMatch
	}

	for from := 0; ; {
		i := bytes.Index(f.chars[from:], t.pieces[0])
		if i < 0 {
			return noMatch
		}

		start := from + i
		end, ok := t.endOf(f, start)
		switch {
		case !ok || !mayEnd(f, start, end) || !mayBegin(f, start, end):
			from = start + 1
		case end == len(f.chars) && len(bytes.TrimLeft(f.chars[:start], "0")) == 0:
			return wholeMatch
		default:
			return partMatch
		}
	}
}

// endOf matches the pieces that follow the first, which is at start.
func (t *term) endOf(f *folded, start int) (end int, ok bool) {
	end = start + len(t.pieces[0])
	for _, piece := range t.pieces[1:] {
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
		end += max(zeros-(len(piece)-len(bytes.TrimLeft(piece, "0"))), 0)

		if !bytes.HasPrefix(f.chars[end:], piece) {
			return 0, false
		}
		end += len(piece)
	}
	return end, true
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

func mayBegin(f *folded, start, end int) bool {
	digits := end - start - len(bytes.TrimLeft(f.chars[start:end], "0123456789"))
	if digits >= minEndOfNumber {
		return true
	}
	for i := start; isInNumber(f, i); i-- {
		if f.chars[i-1] != '0' {
			return false
		}
	}
	return true
}

func mayEnd(f *folded, start, end int) bool {
	if !isInNumber(f, end) {
		return true
	}

	from := end - 1
	for from > start && !f.isBreak[from] {
		from--
	}
	return utf8.RuneCount(f.chars[from:end]) >= minUnbroken
}
