package match

import (
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"
)

// This file keeps an amount from being found by its digits alone. An operator who finds €215.00 in
// invoice 21500 concludes that it was paid.

var (
	currencySign = regexp.MustCompile(`\p{Sc}`)
	twoDecimals  = regexp.MustCompile(`[.,]\d\d$`)
	// dottedNumber matches an amount, but also a version, a date or some cells of CSV.
	dottedNumber = regexp.MustCompile(`\d+(?:[.,'’]\d+)*`)
)

// moneyIn returns the numbers of a text that have a currency sign, or two decimals and no letters.
func moneyIn(text string) (numbers []string) {
	text = norm.NFKC.String(text)
	words := []string{text}
	if parseDecimal(text) == (decimal{}) {
		words = splitWords(text)
	}

	for _, word := range words {
		number := firstToLastDigit.FindString(word)
		isMoney := currencySign.MatchString(word) || (twoDecimals.MatchString(number) && !letters.MatchString(word))
		if isMoney && parseDecimal(number) != (decimal{}) {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// isLoneSign reports whether a word is only a currency sign, as in 215 €.
func isLoneSign(word string) bool { return currencySign.FindString(word) == word }

// isForMoney reports whether a field's name says that it has an amount, which may be in cents.
func isForMoney(name string) bool {
	folded := Fold(name)
	hasWord := func(word string) bool { return strings.Contains(folded, word) } // as in subtotal
	return (slices.ContainsFunc([]string{"amount", "total", "price"}, hasWord) || namesAny(centsNames, name)) && !names("id", name)
}

// hasMoney reports whether a value has more than the digits of a typed amount: either the same
// amount, or the same spelling within something else, as 10.01 is in 10.01.2027.
func hasMoney(value, typed string) bool {
	value = norm.NFKC.String(value)
	amount := parseDecimal(typed)
	isSame := func(text string) bool { return parseDecimal(text) == amount }
	if slices.ContainsFunc(splitWords(value), isSame) {
		return true
	}

	dotted := func(text string) string { return strings.ReplaceAll(text, ",", ".") }
	for _, text := range slices.Concat(numberInText.FindAllString(value, -1), dottedNumber.FindAllString(value, -1)) {
		isPlain := strings.TrimLeft(text, digits) == "" // €215 isn't in invoice-215.
		isSpelled := parseDecimal(text) == decimal{} && strings.ContainsAny(typed, ".,") && strings.Contains(dotted(text), dotted(typed))
		if isSpelled || (!isPlain && isSame(text)) {
			return true
		}
	}
	return false
}
