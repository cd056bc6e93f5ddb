package table

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/intentlog/intentlog/internal/ops/display"
)

// numeric matches what a spreadsheet reads as a number.
var numeric = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$`)

// valueWords matches the words that a spreadsheet accepts in a number, a time or a date. It has the
// months in the languages that share our alphabet most widely.
var valueWords = regexp.MustCompile(`(?i)^(e|t|z|[ap]m?|st|nd|rd|th|(mon|tues?|wed(nes)?|thu(rs)?|fri|sat(ur)?|sun)(day)?|` +
	`jan(uary?|v(ier)?)?|feb(ruary?)?|mar(ch|s|zo)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t(ember)?)?|o[ck]t(ober)?|nov(ember)?|de[cz](ember)?|` +
	`ene|gen|f[eé]vr?|m[aä]rz?|mrz|mrt|a[bv]r|ma[gi]|mei|giu|lug|jun[in]|jui[ln]|juli|ago|ao[uû]t|set|ott|out|d[ié]c)$`)

// looksLikeValue reports whether a spreadsheet may read a text as a number, a date, a time or a
// Boolean, as it does 007, 1e5, 12-3 and MAR-01.
func looksLikeValue(text string) bool {
	const maxLength = 300 // Excel reads no longer text as a number.
	if strings.EqualFold(text, "true") || strings.EqualFold(text, "false") {
		return true
	}
	if len(text) > maxLength || !strings.ContainsFunc(text, unicode.IsDigit) || strings.ContainsAny(text, `_#"{[\`) {
		return false
	}

	words := strings.FieldsFunc(text, func(c rune) bool { return !unicode.IsLetter(c) })
	return len(words) <= 4 && !slices.ContainsFunc(words, func(word string) bool { return !valueWords.MatchString(word) })
}

// typedColumns are those that a spreadsheet should read as numbers or times.
var typedColumns = []string{"amount", "failure", "requested", "decided_at", "expires", "pending_since", "next_check", "overdue"}

// cellOf returns a value as a cell of a CSV file. An apostrophe keeps a spreadsheet from taking a
// text for a formula, or from changing an ID.
func cellOf(column, value string, format Format) string {
	const maxCell = 30_000                      // characters; Excel's limit is a little higher
	if column == "why" || column == "message" { // The message of a rejection is the operator's reason.
		value = display.Lines(display.UnifyBreaks(value))
	} else {
		value = display.Line(value, maxCell)
	}

	start := strings.TrimSpace(value)
	isFormula := start != "" && strings.ContainsRune("=+-@", rune(start[0])) && (column != "amount" || !numeric.MatchString(start))
	if isFormula || (format == Spreadsheet && !slices.Contains(typedColumns, column) && looksLikeValue(start)) {
		return "'" + value
	}
	return value
}
