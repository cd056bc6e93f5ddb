package httpbody

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// This file says when a sign of failure doesn't count. Each of these excuses turns a hold into a
// success, so one that is too wide reports a failed request as done.

// sent is what a request says that can excuse a sign in one body. A body may have thousands of
// signs, so each part is worked out only once, and only if it is needed.
type sent struct {
	Request
	body []byte // of the response

	asked            func() []string // the failures that its fields ask for
	fields           func() map[[2]string]bool
	hasUnsentMessage func() bool
	isRPC            func() bool
}

func sentFor(req Request, body []byte) *sent {
	s := &sent{Request: req, body: body}
	s.asked = sync.OnceValue(s.askedInFields)
	s.fields = sync.OnceValue(s.plainFields)
	s.hasUnsentMessage = sync.OnceValue(s.findUnsentMessage)
	s.isRPC = sync.OnceValue(func() bool {
		call := req.Body
		if element := onlyElement(call); element != nil {
			call = element
		}
		return Value(call, "method") != nil && Value(call, "params") != nil
	})
	return s
}

// excuses reports whether a sign is what the request has asked for, or only repeats it.
func (a answer) excuses(name string, value []byte) bool {
	var failure string
	if slices.Contains(stateFields, plainName(name)) {
		failure = failureIn(textOf(value))
	}
	asked := append(failuresIn(wordsOf(a.req.operation(a.id))), a.req.asked()...)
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
	return !a.req.hasUnsentMessage()
}

// askedInFields returns the failed states that the request's fields ask for, as {"action":"reject"}
// does for "rejected". The currency NOK, "severity":"error" and on_duplicate_action ask for nothing.
func (s *sent) askedInFields() []string {
	var words []string
	s.anyValue(func(name, value string) bool {
		switch parts, last := wordsOf(name), lastWord(name); {
		case len(parts) > 1 && slices.Contains([]string{"on", "if", "when"}, parts[0]):
		case slices.Contains(stateFields, last), strings.HasSuffix(plainName(name), "status"):
			words = append(words, stateWord(value))
		case last == "answer" || last == "decision":
			words = append(words, verbOf(value), stateWord(value))
		case last == "action":
			words = append(words, verbOf(value))
		}
		return false
	})
	return slices.Compact(slices.Sorted(slices.Values(failuresIn(words))))
}

// failuresIn returns the failures that some words name.
func failuresIn(words []string) (named []string) {
	for _, word := range words {
		// KO and NOK are also codes of regions and currencies. A response may still repeat them.
		if failure := failures[word]; failure != "" && word != "ko" && word != "nok" {
			named = append(named, failure)
		}
	}
	return named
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

var version = regexp.MustCompile(`^[vV]\d+$`)

// operation returns the last segment of the path, apart from an ID. That is "reject" for both
// /claims/reject/7 and /claims/7:reject. id is the one in the response, or "".
func (r Request) operation(id string) string {
	path, _, _ := strings.Cut(r.Path, "?")
	segments := strings.FieldsFunc(path, func(c rune) bool { return c == '/' || c == ':' })
	for _, segment := range slices.Backward(segments[max(len(segments)-2, 0):]) {
		if isID := segment == id || strings.ContainsAny(segment, "0123456789@"); !isID || version.MatchString(segment) {
			return segment
		}
	}
	return ""
}

// plainFields returns the request's names and values, in the form in which hasField compares them.
func (s *sent) plainFields() map[[2]string]bool {
	fields := map[[2]string]bool{}
	s.anyValue(func(name, value string) bool {
		fields[[2]string{plainName(name), strings.ToLower(value)}] = true
		return false
	})
	return fields
}

// hasField reports whether a field of the response only repeats what the request has sent.
func (s *sent) hasField(name string, value []byte) bool {
	if len(value) > 2*len(s.Body)+len(s.Path)+100 { // It is too long for that, and may be too long to decode.
		return false
	}

	isSet := func(_ string, leaf any) bool { return leaf != nil }
	isNew := func(name string, leaf any) bool {
		return leaf != nil && !s.fields()[[2]string{plainName(name), strings.ToLower(fmt.Sprint(leaf))}]
	}
	field := decodeJSON(value)
	return anyLeaf(name, field, isSet) && !anyLeaf(name, field, isNew)
}

// findUnsentMessage reports whether the response has a message that the request didn't send.
func (s *sent) findUnsentMessage() bool {
	values := map[string]bool{}
	s.anyValue(func(_, value string) bool {
		values[value] = true
		return false
	})
	return anyMessage(s.body, func(message string) bool { return !values[message] })
}

// messageWords end the names of the fields in which services explain an error.
var messageWords = []string{
	"message", "messages", "msg", "errmsg", "errormessage", "description", "detail", "details", "err", "error", "errors", "reason", "title", "text",
}

var prose = regexp.MustCompile(`\pL{2} \pL{2}`)

// anyMessage reports whether match is true for a message in a JSON document, at any depth. That is
// any text with several words, or in a field that is named like a message.
func anyMessage(doc []byte, match func(message string) bool) bool {
	return anyLeaf("", decodeJSON(doc), func(name string, leaf any) bool {
		text, _ := leaf.(string)
		return text != "" && (slices.Contains(messageWords, lastWord(name)) || prose.MatchString(text)) && match(text)
	})
}

// isHarmless reports whether a JSON value is one that services use for "no error", such as null, 0,
// "OK" or []. isByField is as for namesError.
func isHarmless(value []byte, isByField bool) bool {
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
		if namesError(decoded, isByField) || (anyLeaf("", decoded, isNumber) && !anyLeaf("", decoded, isText)) {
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
// {"InsufficientFunds":{}}. isByField says that the object may have the errors of each field instead,
// as in {"email":[]}.
func namesError(object map[string]any, isByField bool) bool {
	for name, value := range object {
		inner, isObject := value.(map[string]any)
		list, isList := value.([]any)
		isEmpty := value == nil || (isObject && len(inner) == 0) || (isList && len(list) == 0)
		isGeneric := !slices.ContainsFunc(wordsOf(name), func(word string) bool { return word != "code" && !slices.Contains(messageWords, word) })
		isField := isByField && (isList || name == strings.ToLower(name))
		if (len(object) == 1 && isEmpty && !isGeneric && !isField) || namesError(inner, isByField) {
			return true
		}
	}
	return false
}
