package match

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// This file compares amounts. A program writes 1250.5 or 125050, and a bank statement 1.250,50 €.

// A decimal is a number without its sign, which depends on whose statement it is on.
type decimal struct {
	whole    string // empty in the zero decimal, which is no number
	fraction string // without trailing zeros
}

// decimalForm matches a number's whole part and its fraction. It prefers to read three last digits
// as thousands. A number with leading zeros is an ID.
var decimalForm = regexp.MustCompile(`^([1-9]\d{0,2}(?:(?:,\d{2,3})*,\d{3}|(?:[.'’ ]\d{3})+|\d*)|0)(?:([.,])(\d+))?$`)

// parseDecimal returns the zero decimal unless text is a number. Symbols and punctuation may surround
// it, but no letters, because INV 123 looks like EUR 123.
func parseDecimal(text string) decimal {
	text = strings.TrimFunc(norm.NFKC.String(text), func(c rune) bool { return !unicode.In(c, unicode.Letter, unicode.Number) })
	parts := decimalForm.FindStringSubmatch(text)
	if parts == nil || strings.ContainsAny(parts[1], parts[2]) { // 1.250.0 is a version.
		return decimal{}
	}
	return decimal{Fold(parts[1]), strings.TrimRight(parts[3], "0")}
}

// inCents returns a hundred times the number, or the zero decimal if that isn't a positive integer.
func (d decimal) inCents() decimal {
	if d.whole == "" || len(d.fraction) > 2 {
		return decimal{}
	}
	return decimal{whole: strings.TrimLeft(d.whole+(d.fraction + "00")[:2], "0")}
}

// numberInText matches a word from its first digit to its last. Spaces may separate its thousands.
var numberInText = regexp.MustCompile(`\d{1,3}(?: \d{3})+(?:[.,]\d+)?\b|\d(?:\S*\d)?`)

// centsNames are the words with which a field's name says that it holds cents.
var centsNames = []string{"cents", "cent", "pence"}

// byAmount returns how well the numbers in a field match the term as an amount, given how well its
// text does. f is the folded value.
func (t *term) byAmount(found Grade, name, value string, f *folded) rating {
	isBare := t.hasDigit && len(bytes.TrimLeft(f.chars, digits)) == 0 && parseDecimal(value) != decimal{}
	if isBare && strings.ContainsAny(value, ".,") { // Unlike other punctuation, these don't end a number.
		found = min(found, Digits)
	}

	best := t.rated(found)
	isMissing := func(typed string) bool { return !hasMoney(value, typed) }
	if found.IsFound() && slices.ContainsFunc(t.money, isMissing) && !isForMoney(name) {
		best = t.near(2+missingCost, onlyDigits)
	}

	if !t.mayHaveAmountIn(f) {
		return best
	}
	for _, text := range numberInText.FindAllString(norm.NFKC.String(value), -1) {
		isPlain := strings.TrimLeft(text, digits) == ""
		switch number := parseDecimal(text); {
		case number == decimal{}:
		case isBare && (number == t.amount || (number == t.cents && isPlain && namesAny(centsNames, name))):
			return t.rated(SameAmount)
		case number == t.amount && !isPlain:
			best = rating{Grade: max(best.Grade, Digits), isLong: t.isLong}
		case number == t.amount: // It may be no amount at all, as in invoice-75.
			best = best.or(t.near(missingCost, otherLabel))
		case number == t.cents && isPlain && isBare:
			best = best.or(t.near(1, inCents))
		case number == t.cents && isPlain:
			best = best.or(t.near(1+missingCost, inCents))
		}
	}
	return best
}

// mayHaveAmountIn reports whether a folded text may have the term's amount, in any spelling.
func (t *term) mayHaveAmountIn(f *folded) bool { return t.amount.mayBeIn(f) || t.cents.mayBeIn(f) }

func (d decimal) mayBeIn(f *folded) bool {
	if d.whole == "" {
		return false
	}

	for start := range f.indexes([]byte(d.whole)) {
		point := start + len(d.whole)
		end := point + len(d.fraction)
		if end > len(f.chars) || string(f.chars[point:end]) != d.fraction {
			continue
		}

		for isInNumber(f, end) && f.chars[end] == '0' {
			end++
		}
		if !isInNumber(f, start) && !isInNumber(f, point) && !isInNumber(f, end) {
			return true
		}
	}
	return false
}
