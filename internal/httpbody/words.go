package httpbody

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// This file reads the words in the names of fields and states.

// failures maps each form of a word for a failure to that failure.
var failures = map[string]string{
	"fail": "failed", "failed": "failed", "failure": "failed", "failures": "failed", "unsuccessful": "failed", "ko": "failed", "nok": "failed",
	"err": "error", "error": "error", "errors": "error", "errored": "error",
	"decline": "declined", "declined": "declined", "declines": "declined",
	"deny": "denied", "denied": "denied", "denial": "denied", "denials": "denied",
	"refuse": "refused", "refused": "refused", "refusal": "refused", "refusals": "refused",
	"reject": "rejected", "rejected": "rejected", "rejection": "rejected", "rejections": "rejected",
}

// isRefusal reports whether a failure can be somebody's decision, as opposed to a fault.
func isRefusal(failure string) bool {
	return failure != "" && failure != "failed" && failure != "error"
}

// failureIn returns the failure that a state names, such as "declined" for card_declined or
// DeclinedByIssuer, or "".
func failureIn(state string) string { return failures[stateWord(state)] }

// stateWord returns the word of a state that may name a failure, or "". A sentence isn't a state,
// and neither no_error nor done_with_errors is a failure.
func stateWord(state string) string {
	const maxLength = 64
	state = strings.TrimSpace(state)
	if len(state) > maxLength || strings.ContainsAny(state, " \n/") {
		return ""
	}

	words := wordsOf(state)
	isQualifier := func(word string) bool { return slices.Contains([]string{"no", "not", "non", "with", "without"}, word) }
	switch {
	case len(words) == 0 || slices.ContainsFunc(words[:len(words)-1], isQualifier):
		return ""
	case failures[words[0]] == words[0] && words[0] != "error":
		return words[0]
	}
	return words[len(words)-1]
}

var word = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)

// wordsOf returns the words of a name such as reject_claim or RejectClaim, in lower case.
func wordsOf(name string) []string {
	words := word.FindAllString(name, -1)
	for i := range words {
		words[i] = strings.ToLower(words[i])
	}
	return words
}

func lastWord(name string) string {
	words := wordsOf(name)
	if len(words) == 0 {
		return ""
	}
	return words[len(words)-1]
}

// plainName removes what varies between the spellings of a name, such as error_code and ErrorCode.
func plainName(name string) string {
	return strings.Map(func(c rune) rune {
		if strings.ContainsRune("_- .", c) {
			return -1
		}
		return unicode.ToLower(c)
	}, name)
}
