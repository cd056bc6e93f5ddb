package httpbody

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/intentlog/intentlog/internal/ids"
)

// This file looks for signs of failure in the body of a successful response. They are guesses,
// which may withhold a success, but never prove that nothing happened.

// The names of the fields that can report a failure, as [plainName] spells them.
var (
	errorFields = []string{"error", "errors", "errorcode", "errcode", "usererrors"}
	flagFields  = []string{"ok", "success", "issuccess", "successful", "succeeded"}
	stateFields = []string{"status", "state", "result", "outcome", "stat", "ack"}
)

// A Sign is the part of a body that reports a failure.
type Sign struct {
	Text    string // names the field, and quotes nothing else from the body
	Message string // the service's own message, or ""
	IsState bool   // An object exists, and its state is a failure.
}

// Failure looks for a sign of failure in a JSON or XML body. In JSON it reads the top level, and
// each object on the way to the ID. reference is the ID's path, as for [Field], or "" if it is
// unknown. What the request has asked for, or has sent itself, is no sign.
func Failure(body []byte, reference string, req Request) (_ Sign, found bool) {
	if root, isXML := parseXML(body); isXML {
		return xmlFailure(root, body, req)
	}

	levels := levelsOf(body, reference)
	id := idIn(levels, reference, req)
	for _, level := range levels {
		if sign, found := level.failure(id, req); found {
			sign.Message = cmp.Or(Message(level.text), Message(body))
			return sign, true
		}
	}
	return Sign{}, false
}

// A level is one object of a document.
type level struct {
	text   []byte
	path   string // empty, or ends in a dot
	fields map[string]json.RawMessage
	next   string // the field that leads to the ID, or ""
}

// levelsOf returns the values on the way to the ID, outermost first. There is at least one.
func levelsOf(doc []byte, reference string) (levels []level) {
	path := ""
	for next := range strings.SplitSeq(reference, ".") {
		l := level{text: doc, path: path, next: next}
		if json.Unmarshal(doc, &l.fields) == nil {
			doc = l.fields[next]
		} else {
			doc = member(doc, next) // An array has elements, but no fields.
		}
		levels = append(levels, l)
		path += next + "."
	}
	return levels
}

// An objectID is what a body says about the object that the request has made.
type objectID struct {
	field  string // the name of the ID's field
	value  string
	exists bool
}

// idIn finds the object's ID. Without a reference, that is the field "id", or any part of a GraphQL
// result. The "id" of JSON-RPC only repeats that of the request.
func idIn(levels []level, reference string, req Request) objectID {
	last := levels[len(levels)-1]
	id := objectID{field: last.next}
	if reference == "" {
		for name := range last.fields {
			if strings.EqualFold(name, "id") {
				id.field = max(id.field, name)
			}
		}
	}

	id.value = textOf(last.fields[id.field])
	if last.fields == nil && reference != "" {
		id.value = Field(last.text, id.field)
	}
	if len(levels) == 1 && id.field == "id" && last.isRPC(req) {
		return objectID{}
	}

	id.exists = !ids.IsZeroReference(id.value) || (reference == "" && hasMember(last.fields["data"]))
	return id
}

// isRPC reports whether an object is a JSON-RPC response. Version 1 doesn't name itself.
func (l level) isRPC(req Request) bool {
	return l.fields["jsonrpc"] != nil || (l.fields["error"] != nil && Value(req.Body, "method") != nil && Value(req.Body, "params") != nil)
}

// hasMember reports whether a JSON object or array has a member that isn't null.
func hasMember(text []byte) bool {
	if len(text) == 0 {
		return false
	}

	var object map[string]json.RawMessage
	var members []json.RawMessage
	if json.Unmarshal(text, &object) != nil && json.Unmarshal(text, &members) != nil {
		return false
	}
	return slices.ContainsFunc(slices.AppendSeq(members, maps.Values(object)), func(m json.RawMessage) bool { return string(m) != "null" })
}

// failure returns the sign of failure among an object's fields. If there are several, it prefers an
// error to a state, and then goes by their names.
func (l level) failure(id objectID, req Request) (first Sign, found bool) {
	for name, value := range l.fields {
		sign, isSign := l.signIn(name, value, id, req)
		isFirst := !found || (first.IsState && !sign.IsState) || (first.IsState == sign.IsState && sign.Text < first.Text)
		if isSign && isFirst {
			first = sign
			found = true
		}
	}
	return first, found
}

// signIn reports whether one field is a sign of failure.
func (l level) signIn(name string, value []byte, id objectID, req Request) (Sign, bool) {
	var isSign, isState bool
	switch plain := plainName(name); {
	case name == l.next && string(value) == "false":
		isSign = true
	case name == id.field && textOf(value) == "-1":
		isSign = true
		isState = true
	case slices.Contains(errorFields, plain):
		isSign = !id.exists && !isHarmless(value) // An object that was created may come with warnings.
	case slices.Contains(flagFields, plain):
		isSign = slices.Contains([]string{"false", "0"}, strings.ToLower(textOf(value)))
		isState = id.exists
	case slices.Contains(stateFields, plain):
		state := textOf(value)
		isSign = failureIn(state) != "" && !req.asksFor(state)
		isState = true
	}

	if !isSign || req.hasField(name, value) {
		return Sign{}, false
	}
	return Sign{Text: fmt.Sprintf("%.60q reports a failure", l.path+name), IsState: isState}, true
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

// textOf returns the text of a JSON string, number or Boolean, and "" for any other value.
func textOf(value []byte) string {
	switch {
	case len(value) == 0 || strings.ContainsRune("{[n", rune(value[0])):
		return ""
	case value[0] != '"':
		return string(value)
	}

	var text string
	_ = json.Unmarshal(value, &text) // It comes from a valid document.
	return text
}

// isHarmless reports whether a JSON value is one that services use for "no error", such as null, 0,
// "OK" or [].
func isHarmless(value []byte) bool {
	const maxSize = 1 << 10 // A list of errors can be huge, so don't decode it.
	var decoded any
	if len(value) > maxSize || json.Unmarshal(value, &decoded) != nil {
		return false
	}

	isError := func(_ string, leaf any) bool {
		text := plainName(fmt.Sprint(leaf))
		isZero := leaf == nil || strings.Trim(text, "0") == ""
		return !isZero && !slices.Contains([]string{"false", "null", "none", "ok", "200", "success", "successful", "noerror", "noerrors"}, text)
	}
	isNumber := func(_ string, leaf any) bool { _, ok := leaf.(float64); return ok }
	isText := func(_ string, leaf any) bool { _, ok := leaf.(string); return ok }

	if list, isList := decoded.([]any); isList {
		return len(list) == 0
	}
	if _, isObject := decoded.(map[string]any); isObject && anyLeaf("", decoded, isNumber) && !anyLeaf("", decoded, isText) {
		return false // Many errors have the code 0, so an object needs a message such as "OK" too.
	}
	return !anyLeaf("", decoded, isError)
}

// anyLeaf reports whether match is true for a scalar in a decoded JSON value. It also passes the
// name of the closest field.
func anyLeaf(name string, value any, match func(name string, leaf any) bool) bool {
	switch value := value.(type) {
	case []any:
		return slices.ContainsFunc(value, func(element any) bool { return anyLeaf(name, element, match) })
	case map[string]any:
		for name, field := range value {
			if anyLeaf(name, field, match) {
				return true
			}
		}
		return false
	}
	return match(name, value)
}
