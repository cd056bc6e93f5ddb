package match

import (
	"bytes"
	"regexp"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// This file compares amounts. A program writes 1250.5, and a bank statement 1.250,50 €.

// A decimal is a number without its sign, which depends on whose statement it is on.
type decimal struct {
	whole    string // empty in the zero decimal, which is no number
	fraction string // without trailing zeros
}

// decimalForm matches a number's whole part and its fraction. It prefers to read three last digits
// as thousands. A number with leading zeros is an ID.
var decimalForm = regexp.MustCompile(`^([1-9]\d{0,2}(?:(?:,\d{2,3})*,\d{3}|(?:[.'’ ]\d{3})+|\d*)|0)(?:([.,])(\d+))?$`)

// parseDecimal returns the zero decimal unless text is a number. It may have a currency symbol, but
// no letters, because INV 123 looks like EUR 123.
func parseDecimal(text string) decimal {
	text = strings.TrimFunc(norm.NFKC.String(text), func(c rune) bool {
		return unicode.In(c, unicode.Sc, unicode.White_Space) || strings.ContainsRune("+-−", c)
	})
	parts := decimalForm.FindStringSubmatch(text)
	if parts == nil || strings.ContainsAny(parts[1], parts[2]) { // 1.250.0 is a version.
		return decimal{}
	}
	return decimal{Fold(parts[1]), strings.TrimRight(parts[3], "0")}
}

// byAmount corrects how well a value matches, if that value is a number. f is the folded value.
func (t *term) byAmount(found Grade, value string, f *folded) Grade {
	if !t.hasDigit || len(bytes.TrimLeft(f.chars, digits)) > 0 {
		return found
	}

	switch number := parseDecimal(value); {
	case number == decimal{}:
		return found
	case number == t.amount:
		return SameAmount
	case strings.ContainsAny(value, ".,"): // Unlike other punctuation, these don't end a number.
		return min(found, Digits)
	}
	return found
}

// mayBeIn reports whether a folded text may have the number, in any spelling.
func (d decimal) mayBeIn(f *folded) bool {
	if d.whole == "" {
		return false
	}

	for start := range f.indexes([]byte(d.whole + d.fraction)) {
		point := start + len(d.whole)
		end := point + len(d.fraction)
		for isInNumber(f, end) && f.chars[end] == '0' {
			end++
		}
		if f.isBreak[start] && f.endsWord(point) && f.endsWord(end) {
			return true
		}
	}
	return false
}
