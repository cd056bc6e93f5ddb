package httpbody

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/intentlog/intentlog/internal/ids"
)

// This file looks for signs of failure in the body of a successful response. They are guesses,
// which may withhold a success, but never prove that nothing happened. excuse.go says which signs
// don't count.

// The names of the fields that can report a failure, as [plainName] spells them.
var (
	errorFields = []string{"error", "errors", "errorcode", "errcode", "errortype", "usererrors"}
	flagFields  = []string{"ok", "success", "issuccess", "successful", "succeeded"}
	stateFields = []string{"status", "state", "result", "outcome", "stat", "ack"}
	codeFields  = []string{"status", "statuscode", "code"}
)

// A Sign is the part of a body that reports a failure.
type Sign struct {
	Text    string // names the field, and quotes nothing else from the body
	Message string // the service's own message, or ""
	IsState bool   // An object exists, and its state is a failure.
}

// Failure looks for a sign of failure in a JSON or XML body. In JSON it reads the top level, and
// each object on the way to the ID. reference is the ID's path, as for [Field], or "" if it is
// unknown. Without an ID, it also looks into an envelope or a GraphQL result. A list with one
// element stands for that element. What the request has asked for, or has sent itself, is no sign.
func Failure(body []byte, reference string, req Request) (_ Sign, found bool) {
	if root, isXML := parseXML(body); isXML {
		return xmlFailure(root, body, req)
	}
	return jsonFailure(body, reference, req)
}

func jsonFailure(body []byte, reference string, req Request) (_ Sign, found bool) {
	outer := answerIn(body, "", reference, sentFor(req, body))
	sign, found := outer.failure()
	if found || outer.hasID {
		return sign, found
	}

	top := outer.levels[0]
	if len(top.fields) == 1 {
		for name, value := range top.fields {
			sign, found = outer.within(name, value).failure()
		}
	}
	if !found && top.isGraphQL() {
		return outer.graphQLFailure()
	}
	return sign, found
}

// An answer is a response's body, or a part of one that may have an ID of its own.
type answer struct {
	levels []level
	req    *sent

	idField    string // the name of the ID's field in the last level
	id         string // its value
	hasID      bool
	isIDNeeded bool // The contract says where the ID is.
	hasData    bool // There is no such contract, and the answer may be a partial GraphQL result.
	hasStates  bool // A failed state is that of the request's effect.
}

// A level is one object of a document.
type level struct {
	text   []byte
	path   string // empty, or ends in a dot
	fields map[string]json.RawMessage
	next   string // the field that leads to the ID, or ""
}

// answerIn finds the values on the way to the ID. Without a reference, that is the field "id". The
// "id" of JSON-RPC only repeats that of the request. path is where doc is in the body.
func answerIn(doc []byte, path, reference string, req *sent) answer {
	a := answer{req: req, isIDNeeded: reference != "", hasStates: true}

	// Services for email and push messages answer with a result for each recipient.
	first, _, _ := strings.Cut(reference, ".")
	if element := onlyElement(doc); element != nil && first != "0" {
		doc = element
		path += "0."
	}

	for next := range strings.SplitSeq(reference, ".") {
		l := level{text: doc, path: path, next: next}
		if json.Unmarshal(doc, &l.fields) != nil && next != "" {
			if element := member(doc, next); element != nil {
				l.fields = map[string]json.RawMessage{next: element}
			}
		}
		a.levels = append(a.levels, l)
		doc = l.fields[next]
		path += next + "."
	}

	last := a.levels[len(a.levels)-1]
	a.idField = last.next
	if reference == "" {
		for name := range last.fields {
			if strings.EqualFold(name, "id") {
				a.idField = max(a.idField, name)
			}
		}
	}
	if len(a.levels) == 1 && a.idField == "id" && last.isRPC(req) {
		a.idField = ""
		return a
	}

	a.id = textOf(last.fields[a.idField])
	a.hasID = !ids.IsZeroReference(a.id) && a.id != "true" && a.id != "false"
	a.hasData = reference == "" && hasMember(last.fields["data"])
	return a
}

// onlyElement returns the element of a JSON array that has exactly one, and otherwise nil.
func onlyElement(doc []byte) []byte {
	var list [2]json.RawMessage // Unmarshal discards any further elements.
	if !bytes.HasPrefix(bytes.TrimSpace(doc), []byte("[")) || json.Unmarshal(doc, &list) != nil || list[1] != nil {
		return nil
	}
	return list[0]
}

// within returns the answer that is the value of one of a's fields.
func (a answer) within(name string, value []byte) answer {
	return answerIn(value, a.levels[0].path+name+".", "", a.req)
}

// graphQLFailure looks at the result of each operation. A state doesn't count there, because the
// result of a query may describe any object, such as a failed build.
func (a answer) graphQLFailure() (_ Sign, found bool) {
	data := a.within("data", a.levels[0].fields["data"])
	if data.hasID {
		return Sign{}, false // It is the object itself, as in JSON:API.
	}

	results := []answer{data}
	for _, name := range slices.Sorted(maps.Keys(data.levels[0].fields)) {
		results = append(results, data.within(name, data.levels[0].fields[name]))
	}
	for _, result := range results {
		result.hasStates = false
		if sign, found := result.failure(); found {
			return sign, true
		}
	}
	return Sign{}, false
}

// isRPC reports whether an object is a JSON-RPC response. Version 1 doesn't name itself.
func (l level) isRPC(req *sent) bool {
	return l.fields["jsonrpc"] != nil || (l.fields["error"] != nil && req.isRPC())
}

// isGraphQL reports whether an object has only the fields of a GraphQL response.
func (l level) isGraphQL() bool {
	for name := range l.fields {
		if name != "data" && name != "errors" && name != "extensions" {
			return false
		}
	}
	return l.fields["data"] != nil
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

// failure returns the sign of failure in the outermost level that has one. If there are several, it
// prefers an error to a state, and then goes by their names.
func (a answer) failure() (first Sign, found bool) {
	for _, l := range a.levels {
		for name, value := range l.fields {
			isSign, isState := a.judge(l, name, value)
			if !isSign || (isState && !a.hasStates) || a.excuses(name, value) {
				continue
			}

			sign := Sign{Text: fmt.Sprintf("%.60q reports a failure", l.path+name), IsState: isState}
			if !found || (first.IsState && !sign.IsState) || (first.IsState == sign.IsState && sign.Text < first.Text) {
				first = sign
				found = true
			}
		}

		if found {
			first.Message = cmp.Or(Message(l.text), Message(a.req.body))
			return first, true
		}
	}
	return Sign{}, false
}

// judge reports whether a field looks like a failure, and whether that is the state of an object.
func (a answer) judge(l level, name string, value []byte) (isSign, isState bool) {
	switch plain := plainName(name); {
	case name == l.next && string(value) == "false":
		return true, false
	case name == a.idField && textOf(value) == "-1":
		return true, true
	case slices.Contains(errorFields, plain):
		return a.isError(l, plain, value), false
	case plain == "succeeded" && textOf(value) == "0" && a.hasID:
		return false, false // It is a count, as of a batch that has just been created.
	case slices.Contains(flagFields, plain):
		return slices.Contains([]string{"false", "0"}, strings.ToLower(textOf(value))), a.hasID || a.hasData
	case slices.Contains(stateFields, plain) && failureIn(textOf(value)) != "":
		return true, true
	case slices.Contains(codeFields, plain) && !a.hasID:
		code, _ := strconv.Atoi(textOf(value)) // Any other value is no HTTP status.
		return (code >= 400 && code <= 599) || (plain == "status" && strings.EqualFold(textOf(value), "false")), false
	}
	return false, false
}

// isError reports whether one of the [errorFields] reports a failure.
func (a answer) isError(l level, plain string, value []byte) bool {
	switch {
	case a.hasID:
		return false // An object that was created may come with warnings.
	case a.hasData && plain != "error" && plain != "errortype":
		return false // So may a partial result, but not under those names.
	case a.isIDNeeded && textOf(value) == "200":
		// That is "OK" at most services, but an ordinary error code at some.
		return anyMessage(l.text, func(message string) bool { return !meansNoError(message) })
	}
	return !isHarmless(value, strings.HasSuffix(plain, "errors"))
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
