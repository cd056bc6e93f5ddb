package httpbody

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// This file says when a sign of failure doesn't count. Each of these excuses turns a hold into a
// success, so one that is too wide reports a failed request as done.

// excuses reports whether a sign is what the request has asked for, or only repeats it.
func (a answer) excuses(name string, value []byte) bool {
	var failure string
	if slices.Contains(stateFields, plainName(name)) {
		failure = failureIn(textOf(value))
	}
	asked := a.req.failuresAskedFor()
	isAsked := slices.Contains(asked, failure)

	switch {
	case a.hasID && isRefusal(failure) && slices.ContainsFunc(asked, isRefusal):
		return true // Services answer /decline with "rejected", for example.
	case !isAsked && !a.req.hasField(name, value):
		return false
	case a.hasID || (isAsked && isRefusal(failure)):
		return true
	}

	// An alert may well say "status":"error", and so does the service's own error. Only the latter
	// comes with a message such as "invalid API key".
	return !anyMessage(a.body, func(message string) bool { return !a.req.hasValue(message) })
}

// failuresAskedFor returns the failed states that the request asks for, as /reject_claim or
// {"action":"reject"} does for "rejected". The currency NOK, "severity":"error" and a template that
// is called payment-failed ask for nothing.
func (r Request) failuresAskedFor() (asked []string) {
	words := wordsOf(r.operation())
	r.anyValue(func(name, value string) bool {
		switch last := lastWord(name); {
		case slices.Contains(stateFields, last):
			words = append(words, stateWord(value))
		case last == "action" || last == "answer" || last == "decision":
			words = append(words, verbOf(value))
		}
		return false
	})

	for _, word := range words {
		// KO and NOK are also codes of regions and currencies. A response may still repeat them.
		if failure := failures[word]; failure != "" && word != "ko" && word != "nok" {
			asked = append(asked, failure)
		}
	}
	return asked
}

// verbOf returns what a value such as "fail" or "reject_claim" says to do, or "". A sentence says
// nothing, and neither does retry_failed.
func verbOf(value string) string {
	words := wordsOf(value)
	if len(words) == 1 || (len(words) > 1 && isRefusal(failures[words[0]]) && !strings.Contains(value, " ")) {
		return words[0]
	}
	return ""
}

// operation returns the last segment of the path, apart from an ID. That is "reject" for both
// /claims/reject/7 and /claims/7:reject.
func (r Request) operation() string {
	path, _, _ := strings.Cut(r.Path, "?")
	segments := strings.FieldsFunc(path, func(c rune) bool { return c == '/' || c == ':' })
	for _, segment := range slices.Backward(segments[max(len(segments)-2, 0):]) {
		if !strings.ContainsAny(segment, "0123456789@") {
			return segment
		}
	}
	return ""
}

// hasField reports whether a field of the response only repeats what the request has sent.
func (r Request) hasField(name string, value []byte) bool {
	if len(value) > 2*len(r.Body)+len(r.Path)+100 { // It is too long for that, and may be too long to decode.
		return false
	}

	sent := map[[2]string]bool{}
	r.anyValue(func(name, value string) bool {
		sent[[2]string{plainName(name), strings.ToLower(value)}] = true
		return false
	})
	isSet := func(_ string, leaf any) bool { return leaf != nil }
	isNew := func(name string, leaf any) bool {
		return leaf != nil && !sent[[2]string{plainName(name), strings.ToLower(fmt.Sprint(leaf))}]
	}
	field := decodeJSON(value)
	return anyLeaf(name, field, isSet) && !anyLeaf(name, field, isNew)
}

func (r Request) hasValue(text string) bool {
	return r.anyValue(func(_, value string) bool { return value == text })
}

// messageWords end the names of the fields in which services explain an error.
var messageWords = []string{
	"message", "messages", "msg", "errmsg", "description", "detail", "details", "error", "errors", "reason", "title", "text",
}

// anyMessage reports whether match is true for a message in a JSON document, at any depth.
func anyMessage(doc []byte, match func(message string) bool) bool {
	return anyLeaf("", decodeJSON(doc), func(name string, leaf any) bool {
		text, _ := leaf.(string)
		return text != "" && slices.Contains(messageWords, lastWord(name)) && match(text)
	})
}

// isHarmless reports whether a JSON value is one that services use for "no error", such as null, 0,
// "OK" or [].
func isHarmless(value []byte) bool {
	const maxSize = 1 << 10 // A list of errors can be huge, so don't decode it.
	var decoded any
	if len(value) > maxSize || json.Unmarshal(value, &decoded) != nil {
		return false
	}

	isError := func(_ string, leaf any) bool { return leaf != nil && !meansNoError(fmt.Sprint(leaf)) }
	isNumber := func(_ string, leaf any) bool { _, ok := leaf.(float64); return ok }
	isText := func(_ string, leaf any) bool { _, ok := leaf.(string); return ok }

	switch decoded := decoded.(type) {
	case []any:
		return len(decoded) == 0
	case map[string]any:
		// Many errors have the code 0, so an object needs a message such as "OK" too.
		if namesError(decoded) || (anyLeaf("", decoded, isNumber) && !anyLeaf("", decoded, isText)) {
			return false
		}
	}
	return !anyLeaf("", decoded, isError)
}

func meansNoError(text string) bool {
	text = plainName(text)
	return strings.Trim(text, "0") == "" ||
		slices.Contains([]string{"false", "null", "none", "ok", "200", "success", "successful", "noerror", "noerrors"}, text)
}

// namesError reports whether the name of an object's only field is all that it says, as in
// {"InsufficientFunds":{}}.
func namesError(object map[string]any) bool {
	for name, value := range object {
		inner, isObject := value.(map[string]any)
		isEmpty := value == nil || (isObject && len(inner) == 0)
		isGeneric := slices.Contains(messageWords, lastWord(name)) || lastWord(name) == "code"
		if (len(object) == 1 && isEmpty && !isGeneric) || namesError(inner) {
			return true
		}
	}
	return false
}
