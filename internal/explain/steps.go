package explain

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Step is one thing that happened in a job.
type Step struct {
	At        time.Time
	Worker    string // set if another process took over at this step
	Text      string
	IfWrong   string // how to repair an operator's decision
	Gap       bool   // what happened here is not known
	State     State
	Reference string            // the service's ID for the effect
	Response  *receipt.Response // of the service
	Request   *store.Event      // the request that was saved
}

// Steps returns the steps of the job, in order.
func (s *Timeline) Steps() (all []Step) {
	t := stepBuilder{Job: history.Job{ID: s.Job}}
	for i := range s.Records {
		r := &s.Records[i]
		for _, step := range t.tell(r) {
			step.At = time.UnixMilli(r.EmittedAtMS).UTC()
			all = append(all, step)
		}
		if t.broken {
			break
		}
	}
	return all
}

// stepBuilder converts events to steps.
type stepBuilder struct {
	history.Job
	worker string // the worker of the latest steps
	broken bool
	found  string // the action whose receipt a lookup has just found
}

func (t *stepBuilder) tell(r *store.Record) (steps []Step) {
	e := &r.Event
	open, sent := t.Open(), false
	if open != nil {
		sent = open.Sent
	}
	if err := t.Apply(r); err != nil {
		t.broken = true
		return []Step{{Text: "The log is damaged from here on: " + Line(err.Error(), 300) + ".", State: Damaged}}
	}
	if e.Type == store.Started {
		if open != nil && open.Sent && !sent {
			steps = append(steps, Step{Gap: true, Text: "The process ended. The request may have been sent."})
		}
		process := t.Claim.Worker
		if t.Claim.Incarnation != "" {
			process += " · " + Line(t.Claim.Incarnation, 8)
		}
		if process != "" && process != t.worker {
			text := "Another process continued the job."
			if t.worker == "" {
				text = "A worker started the job."
			}
			steps = append(steps, Step{Worker: Plain(process), Text: text})
			t.worker = process
		}
		return steps
	}
	if step := t.step(e); step.Text != "" {
		steps = append(steps, step)
	}
	return steps
}

// step describes an event.
func (t *stepBuilder) step(e *store.Event) Step {
	a, service := t.Action(e.ActionID), "The service"
	if a != nil {
		service = Service(a.Target())
	}
	switch e.Type {
	case store.ComputeStarted:
		return Step{Text: "Computation " + Line(t.Computing, 100) + " began."}
	case store.ComputeFinished:
		return Step{Text: "Computation " + Line(t.Results[len(t.Results)-1].Name, 100) + " ended."}
	case store.ActionRequested:
		req, err := a.Request()
		if err != nil {
			return Step{Text: "Saved a request that cannot be read."}
		}
		return Step{Text: "Saved the request " + Route(req.Intent) + " to " + service + ".", Request: e}
	case store.Reconciled:
		t.found = e.ActionID
		return received(e, service+" has a record of it.")
	case store.ActionConfirmed:
		if t.found == e.ActionID {
			t.found = ""
			return Step{} // a repeated receipt
		}
		return received(e, service+" did it.")
	case store.ActionRejected:
		return Step{Text: service + " refused it" + seen(&a.Reason) + ".", State: Refused, Response: responseOf(&a.Reason)}
	case store.HoldUnknown:
		return Step{Text: held(a, service), State: OnHold, Response: responseOf(&a.Reason)}
	case store.HoldResolved:
		return resolved(e, service)
	}
	if last := t.Action(t.End.Action); last != nil {
		return Step{Text: "The job ended early.", State: stateOf(last)}
	}
	return Step{Text: "The job is done.", State: Done}
}

func received(e *store.Event, text string) Step {
	r, err := detail.ParseReceipt(e.Detail, "")
	if err != nil {
		return Step{Text: "A receipt that cannot be read."}
	}
	s := Step{Text: text, State: Done, Reference: Line(r.Reference, 100)}
	if r.Code != 0 || len(r.Body) > 0 {
		s.Response = &r.Response
	}
	return s
}

func responseOf(h *detail.Hold) *receipt.Response {
	r, err := h.Response()
	if err != nil || r.Code == 0 && len(r.Body) == 0 {
		return nil
	}
	return &r
}

// seen formats a hold's message or status as the end of a sentence.
func seen(h *detail.Hold) string {
	switch {
	case h.Message != "":
		return ": " + Line(h.Message, 200)
	case h.Code != 0:
		return fmt.Sprintf(": status %d", h.Code)
	}
	return ""
}

// held describes the cause of a hold.
func held(a *history.Action, service string) string {
	h, text := &a.Reason, ""
	asked := h.From == "lookup"
	switch {
	case !h.Unsent && asked:
		text = "Sent it, without a clear response. "
	case !h.Unsent:
		text = "Sent it, without a clear response" + seen(h) + ". "
	case !a.Sent && !asked:
		text = service + " did not process it" + seen(h) + ". "
	}
	switch {
	case asked && seen(h) != "":
		text += "Asked " + service + seen(h) + "."
	case asked, h.Reason == string(receipt.ReasonUnsafeRetry):
		text += "Asked " + service + ": no record."
	case text == "":
		text = strings.TrimSuffix(named(wordsOf(receipt.Reason(h.Reason), h.Manual).title, a.Target()), ".") + seen(h) + "."
	}
	return strings.TrimSpace(text)
}

// resolved says who ended a hold, and how.
func resolved(e *store.Event, service string) Step {
	var r detail.Resolution
	if json.Unmarshal([]byte(e.Detail), &r) != nil {
		return Step{Text: "A decision that cannot be read."}
	}
	who, why := Line(r.By, 100), ": “"+Line(r.Reason, 500)+"”"
	repair := IfWrong(r.Decision, service)
	switch {
	case r.By == detail.ByLookup:
		return Step{Text: "A retry is safe: " + Line(r.Reason, 200) + "."}
	case r.By == detail.BySetting && r.Decision == detail.GiveUp:
		return Step{Text: "Abandoned, as the settings for " + service + " say. It may have happened.", State: Abandoned}
	case r.By == detail.BySetting:
		return Step{Text: "One more request is allowed, as the settings for " + service + " say."}
	case r.Decision == detail.Confirm:
		return Step{Text: who + " decided that it happened" + why, State: Done, Reference: Line(r.Reference, 256), IfWrong: repair}
	case r.Decision == detail.Reject:
		return Step{Text: who + " decided that it did not happen, and canceled it" + why, State: Canceled, IfWrong: repair}
	}
	return Step{Text: who + " decided that it did not happen, and allowed one more request" + why, IfWrong: repair}
}
