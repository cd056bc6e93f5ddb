package search

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/payload"
	"github.com/intentlog/intentlog/store"
)

// This file lists what a search looks at: the values that a program, a service or an operator has
// supplied. The log's own keys and numbers aren't among them.

// labels has every name that a search gives to an ID or a value that has none of its own.
const labels = "job.action.target.method.path.key.reference.computation.decided by.why.message.response.result.body.comment.replaced"

// valuesOf returns the values in some events of one action. If hide is true, it leaves out bodies and
// the messages of services.
func valuesOf(records []*store.Record, hide bool) iter.Seq[payload.Field] {
	return func(yield func(payload.Field) bool) {
		v := &valueList{yield: yield, hide: hide}
		var replaced []*store.Record
		for i, r := range records {
			switch {
			case r.Type != store.ActionRequested:
				v.event(r)
			case slices.ContainsFunc(records[i+1:], func(later *store.Record) bool { return later.Type == store.ActionRequested }):
				replaced = append(replaced, r)
			default:
				v.request(r)
			}
		}

		// Whoever erases a person's data must find these too. They are marked, or an address that a
		// release has corrected would seem to have got the mail. They come last, so that a value that
		// the current request shares isn't marked.
		v.prefix = "replaced."
		for _, r := range replaced {
			v.request(r)
		}
	}
}

// withoutOperators returns the events that name no operator, and the one with the ID except. The
// holds around a stop aren't decisions, but they repeat its author and reason.
func withoutOperators(records []*store.Record, except string) []*store.Record {
	return slices.DeleteFunc(slices.Clone(records), func(r *store.Record) bool { return r.EventID != except && jobs.IsSigned(r) })
}

// valueList passes values to an iterator's function, until that has had enough.
type valueList struct {
	yield  func(payload.Field) bool
	hide   bool
	prefix string // of each name
	isDone bool
}

func (v *valueList) add(name, value string) {
	v.isDone = v.isDone || (value != "" && !v.yield(payload.Field{Name: v.prefix + name, Value: value}))
}

func (v *valueList) request(r *store.Record) {
	req, _ := history.ParseRequest(r.ActionID, r.Detail) // A damaged request is empty.
	v.add("target", req.Target)
	v.add("method", req.Method)
	v.add("path", req.Path)
	v.add("key", req.Terms.Key)

	_, query, _ := strings.Cut(headers.Redact(req.Path), "?")
	for _, f := range payload.FormFields(query) {
		v.add(f.Name, f.Value)
	}
	for _, name := range slices.Sorted(maps.Keys(req.Header)) {
		v.header(name, strings.Join(req.Header[name], ", "))
	}
	if !v.hide {
		v.body("", req.Header.Get("Content-Type"), req.Payload)
	}
}

// header adds a header, unless it only describes the message. A length would pass for an amount.
func (v *valueList) header(name, value string) {
	if !slices.Contains([]string{"Content-Type", "Content-Length", "Date"}, name) {
		v.add(name, value)
	}
}

func (v *valueList) event(r *store.Record) {
	var doc struct {
		Reference, Message, Name string
		history.ResponseDoc
		history.Value
	}
	if r.Type == store.Started || history.Decode(r.Detail, &doc) != nil {
		return
	}

	v.add("reference", doc.Reference)
	v.add("computation", doc.Name)
	if d := jobs.DecisionOf(r); d != nil {
		v.add("decided by", d.By)
		v.add("why", d.Why)
	}
	if v.hide {
		return
	}

	v.add("message", doc.Message)
	for _, name := range slices.Sorted(maps.Keys(doc.Header)) {
		v.header(name, doc.Header[name])
	}
	response, _ := doc.Response() // A damaged one has no body.
	v.body("response", doc.Header["Content-Type"], response.Body)
	if supplied := jobs.SuppliedIn(r); supplied != nil {
		v.body("response", supplied.Header.Get("Content-Type"), supplied.Body)
	}
	result, _ := doc.Bytes()
	v.body("result", "", result)
}

func (v *valueList) body(name, contentType string, body []byte) {
	if !v.isDone {
		payload.Values(name, contentType, body)(func(f payload.Field) bool {
			v.add(f.Name, f.Value)
			return !v.isDone
		})
	}
}
