package payload

import (
	"cmp"
	"maps"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file guesses a request's amount and the person or company that it is about, from the names of
// its fields. An operator may compare those with a bank statement, so where it can't tell, it says
// nothing.

// keyFields lists words to look for in field names, starting with those that best help an operator
// recognize a request.
var keyFields = []string{"amount", "total", "price", "name", "beneficiary", "customer", "recipient", "email", "to", "reference", "invoice", "number", "subject"}

var (
	money   = keyFields[:3]  // words for an amount
	parties = keyFields[3:9] // words for a person or a company

	// asides are the words of a field that is about something else, such as the sender or a fee.
	// "units" is missing, because purchase_units and amount_minor_units hold the amount itself.
	asides = []string{
		"fee", "fees", "tax", "taxes", "discount", "discounts", "unit", "from", "sender", "senders", "debtor", "debtors", "reply",
		"product", "products", "attachment", "attachments", "brand", "brands", "type", "types", "id", "ids", "count",
	}
)

// nameWords matches the words of a name in snake case, camel case or upper case.
var nameWords = regexp.MustCompile(`IDs|[A-Z]?[a-z]+|[A-Z]+`)

// hasWord reports whether the field's path has one of the words, which may be joined to one of
// keyFields, as in fromname.
func (f Field) hasWord(words ...string) bool {
	return slices.ContainsFunc(nameWords.FindAllString(f.Name, -1), func(word string) bool {
		word = strings.ToLower(word)
		return slices.ContainsFunc(words, func(wanted string) bool {
			rest, hasPrefix := strings.CutPrefix(word, wanted)
			return hasPrefix && (rest == "" || slices.Contains(keyFields, rest))
		})
	})
}

// Path returns the parts of a name such as lines.1.price or lines[0][price], in lower case.
func (f Field) Path() []string {
	return strings.FieldsFunc(strings.ToLower(f.Name), func(c rune) bool { return c == '.' || c == '[' || c == ']' })
}

// parent returns the start of the field's name, which it shares with the others in its object.
func (f Field) parent() string { return f.Name[:strings.LastIndexAny(f.Name, ".[")+1] }

// rank returns the index of the first word that appears in the last part of the field's name, or
// len(words) if none does.
func (f Field) rank(words []string) int {
	name := strings.TrimRight(f.Name, "[]")
	last := strings.ToLower(name[strings.LastIndexAny(name, ".[")+1:])
	if i := slices.IndexFunc(words, func(word string) bool { return last == word || (len(word) > 2 && strings.Contains(last, word)) }); i >= 0 {
		return i
	}
	return len(words)
}

// best returns the candidate with the lowest rank. If several have that rank and they differ, it
// returns the zero Field.
func best(candidates []Field, rank func(Field) int, isSame func(a, b Field) bool) Field {
	if len(candidates) == 0 {
		return Field{}
	}

	first := slices.MinFunc(candidates, func(a, b Field) int { return cmp.Compare(rank(a), rank(b)) })
	lowest := rank(first)
	if slices.ContainsFunc(candidates, func(f Field) bool { return rank(f) == lowest && !isSame(f, first) }) {
		return Field{}
	}
	return first
}

// byDepth ranks fields by how deep they are in the body, and at each depth the one that is called
// just name first. An object such as {"value":"9.50","currency":"EUR"} counts as one field.
func byDepth(name string) func(Field) int {
	return func(f Field) int {
		path := f.Path()
		if len(path) > 1 && path[len(path)-1] == "value" {
			path = path[:len(path)-1]
		}
		if len(path) > 0 && path[len(path)-1] == name {
			return 2*len(path) - 1
		}
		return 2 * len(path)
	}
}

func hasSameText(a, b Field) bool { return strings.EqualFold(a.Value, b.Value) }

// PartyOf returns the field with the person or company that a request is about, or the zero Field.
// It looks at the body and, if that has no candidate, at headers such as To or X-Recipient.
func PartyOf(fields []Field, header http.Header) Field {
	rank := func(f Field) int {
		if strings.EqualFold(f.Name, "name") {
			return -1
		}
		return f.rank(parties)
	}
	isCandidate := func(f Field) bool {
		return rank(f) < len(parties) && f.Value != "" && f.Value != "true" && f.Value != "false" && !f.hasWord(asides...) && !f.hasWord("item", "items")
	}
	if candidates := filter(fields, isCandidate); len(candidates) > 0 {
		return best(candidates, rank, hasSameText)
	}

	var headers []Field
	for _, name := range slices.Sorted(maps.Keys(header)) {
		headers = append(headers, Field{name, strings.Join(header[name], ", ")})
	}
	rank = func(f Field) int {
		if f.hasWord("recipient", "recipients") {
			return slices.Index(parties, "recipient")
		}
		if i := (Field{Name: strings.ReplaceAll(f.Name, "-", ".")}).rank(parties); i > 0 { // X-App-Name is about the sender.
			return i
		}
		return len(parties)
	}
	return best(filter(headers, isCandidate), rank, hasSameText)
}

func filter(fields []Field, keep func(Field) bool) (kept []Field) {
	for _, f := range fields {
		if keep(f) {
			kept = append(kept, f)
		}
	}
	return kept
}

// An Amount is the sum of money in a request. Its Field is zero if none was found.
type Amount struct {
	Field           // has the number as it is written in the request
	Currency string // may be empty
	Unit     string // such as "cents", if the field's name says so
}

// String formats the amount as "17.99 EUR" or "1799 EUR cents".
func (a Amount) String() string {
	return strings.Join(strings.Fields(a.Value+" "+a.Currency+" "+a.Unit), " ")
}

// subunits maps the words in a field's name to the units that they stand for. Without the unit, an
// operator would read 1799 cents as a hundred times as much.
var subunits = map[string]string{"cents": "cents", "pence": "pence", "minor": "minor units", "micros": "micros"}

// unit returns the subunit that the field's name mentions, or an empty string.
func (f Field) unit() string {
	for _, word := range nameWords.FindAllString(f.Name, -1) {
		if unit := subunits[strings.ToLower(word)]; unit != "" {
			return unit
		}
	}
	return ""
}

// number returns the field's value, or NaN unless that is a finite number.
func (f Field) number() float64 {
	n, err := strconv.ParseFloat(f.Value, 64)
	if err != nil || math.IsInf(n, 0) {
		return math.NaN()
	}
	return n
}

func (f Field) isCurrency() bool {
	name := strings.ToLower(f.Name)
	return strings.Contains(name, "currency") && !strings.Contains(name, "concurrency")
}

// formatted matches an amount that is written for people, such as 1.234,56 or EUR 12.50.
var formatted = regexp.MustCompile(`^-?(\pL{0,3}\p{Sc}?)\p{Zs}?-?\d[\d.,'\p{Zs}]*(\pL{0,3}\p{Sc}?)$`)

// isAmount reports whether the field is a candidate for the request's amount.
func (f Field) isAmount() bool {
	if f.isCurrency() || (math.IsNaN(f.number()) && !formatted.MatchString(f.Value)) {
		return false
	}

	// The last part of amount.value or prices.1 says nothing, but that of price.quantity does.
	path := f.Path()
	for len(path) > 1 && (strings.Trim(path[len(path)-1], "0123456789") == "" || path[len(path)-1] == "value" || subunits[path[len(path)-1]] != "") {
		path = path[:len(path)-1]
	}
	isMoney := len(path) > 0 && Field{Name: path[len(path)-1]}.rank(money) < len(money)

	// Only these units imply money: "minor" can be a version, and "micros" a duration.
	return (isMoney || f.hasWord("cents", "pence")) && !f.hasWord(asides...)
}

// AmountOf returns the amount of a request. It never returns a currency without a number.
func AmountOf(fields []Field) Amount {
	field := best(filter(fields, Field.isAmount), byDepth("amount"), func(a, b Field) bool { return a.number() == b.number() && a.unit() == b.unit() })
	if math.IsNaN(field.number()) { // Nobody can tell what 1,234 means, but no lesser field may stand in for it.
		return Amount{}
	}

	currencies := filter(fields, func(f Field) bool {
		return f.isCurrency() && f.Value != "" && math.IsNaN(f.number()) && !f.hasWord(asides...)
	})

	// A currency in the same object as the amount is the amount's, whatever the rest of the body says.
	if beside := filter(currencies, func(f Field) bool { return f.parent() == field.parent() }); len(beside) > 0 {
		currencies = beside
	}
	return Amount{Field: field, Currency: best(currencies, byDepth("currency"), hasSameText).Value, Unit: field.unit()}
}

// LargestAmount returns the largest absolute value among the candidates for a request's amount, so
// that a sorted list doesn't hide a large payment whose amount is unclear.
func LargestAmount(fields []Field) (largest float64) {
	for _, f := range filter(fields, Field.isAmount) {
		if n := math.Abs(f.number()); n > largest { // NaN is never larger.
			largest = n
		}
	}
	return largest
}
