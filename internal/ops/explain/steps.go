package explain

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/payload"
	"github.com/intentlog/intentlog/internal/ready"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Step is one thing that happened in a job.
type Step struct {
	At        time.Time
	Action    string // the name of the action that the step is about, if the job has several
	Worker    string // set if another process took over at this step
	Text      string
	IfWrong   string // what to do if an operator's decision was wrong
	Gap       bool   // the log doesn't show what happened here
	State     jobs.State
	Reference string           // the service's ID for the effect
	Response  receipt.Response // from the service; zero if there was none
	Saved     *history.Action  // the action whose request was saved

	// Output is what the job's code returned: its result, or the error with which it gave up. It is
	// payload, so it must be left out where payloads are hidden.
	Output []byte
}

// StepsOf returns the steps of a job, in order. hide is as for [CaseOf].
func StepsOf(t *jobs.Timeline, hide bool) []Step {
	n := narrator{job: history.Job{ID: t.ID}, now: t.Now, hide: hide, named: len(t.Job.Actions) > 1}
	for i := range t.Records {
		n.previous = n.record
		n.record = &t.Records[i]
		err := n.apply()
		if errors.Is(err, history.ErrUnsupported) {
			n.add(Step{Text: "The rest of the job was written by a newer version of intentlog.", State: jobs.Newer})
			break
		}
		if err != nil {
			n.add(Step{Text: "The log is damaged from here on: " + display.Line(err.Error(), 300) + ".", State: jobs.Damaged})
			break
		}
	}
	return n.steps
}

// narrator applies the events of a job one by one, and describes what each has changed.
type narrator struct {
	job    history.Job
	now    time.Time
	hide   bool   // whether to omit the messages of services
	named  bool   // whether to name the action of each step
	worker string // the process of the latest steps
	found  string // the action whose receipt a lookup has just found
	steps  []Step

	record, previous *store.Record // the current event, and the one before it
}

func (n *narrator) add(s Step) {
	s.At = time.UnixMilli(n.record.EmittedAtMS).UTC()
	if n.named {
		_, s.Action = ids.Split(display.Plain(cmp.Or(s.Action, n.record.ActionID)))
	} else {
		s.Action = ""
	}
	n.steps = append(n.steps, s)
}

func (n *narrator) apply() error {
	var before history.Action
	if open := n.job.Open(); open != nil {
		before = *open
	}
	callBefore := n.job.Call
	subject := n.job.Action(n.record.ActionID)
	wasDuplicate := subject != nil && subject.Contradiction != nil && !subject.Disputed()
	wasConfirmed := subject != nil && subject.Status == history.Confirmed
	wasStopped := jobs.IsStopped(subject)

	if err := n.job.Apply(n.record); err != nil {
		return err
	}
	mayHaveSent := before.ID != "" && n.job.Action(before.ID).Sent > before.Sent

	switch a := n.job.Action(n.record.ActionID); n.record.Type {
	case store.Started:
		if mayHaveSent && n.job.Call == callBefore {
			n.add(Step{Action: before.ID, Text: "Sent the request, but got no clear response."})
		} else if mayHaveSent {
			n.add(Step{Action: before.ID, Text: "No response was recorded. The request may have arrived.", Gap: true})
		}
		if c := n.job.Claim.Pause; c != nil {
			n.pauseChanged(*c)
		}
		n.claimed()
	case store.ComputeStarted:
		n.add(Step{Text: "Computation " + display.Line(n.job.Computing, 100) + " started."})
	case store.ComputeFinished:
		n.add(Step{Text: "Computation " + display.Line(n.job.Results[len(n.job.Results)-1].Name, 100) + " finished."})
	case store.ActionRequested:
		n.requested(a)
	case store.ActionPending:
		n.pending(a, &before)
	case store.Reconciled:
		n.received(a, "# has a record of it.", jobs.Done)
		n.found = a.ID
	case store.ActionConfirmed:
		n.confirmed(a, wasConfirmed)
	case store.ActionRejected:
		n.rejected(a)
	case store.HoldUnknown:
		if a.Contradiction != nil {
			n.contradicted(a)
			break
		}
		if n.heldAroundStop(a) {
			break
		}
		text, _ := describeHoldOf(a)
		if mayHaveSent && a.Hold.Reason != receipt.ReasonRestored {
			text = "Sent the request. " + text
		}
		response, _ := a.Hold.Response() // validated when the event was applied
		if a.Hold.Repeated {
			response.Body = nil // It belongs to an earlier step, which shows it.
		}
		n.add(Step{Text: strings.TrimSpace(text + " " + evidenceOf(a, n.hide)), State: jobs.OnHold, Response: response})
	case store.HoldResolved:
		n.resolved(a, wasDuplicate, wasStopped)
		n.supplied()
	case store.Completed:
		n.completed()
	case history.Erased:
		n.add(Step{Text: "The job's data was erased. Its IDs and outcomes remain."})
	}
	return nil
}

func (n *narrator) completed() {
	end := n.job.End
	switch last := n.job.Action(end.Action); {
	case last != nil:
		n.add(Step{Text: "The job ended early.", State: jobs.SumUp(n.job.Actions)})
	case end.GivenUp && end.By == "":
		n.add(Step{Text: "The program gave up the job.", State: jobs.GivenUp, Output: []byte(end.Message)})
	case end.GivenUp && end.Message == "":
		n.add(Step{Text: display.Line(end.By, 100) + " gave up the job.", State: jobs.GivenUp})
	case end.GivenUp:
		n.add(Step{Text: display.Line(end.By, 100) + " gave up the job: “" + display.Line(end.Message, 256) + "”", State: jobs.GivenUp})
	default:
		result, _ := end.Bytes() // validated when the event was applied
		step := Step{Text: "The job is done.", State: jobs.SumUp(n.job.Actions), Output: result}
		if step.State != jobs.Done {
			step.Text = "The job's code has finished."
		}
		n.add(step)
	}
}

func (n *narrator) claimed() {
	process := n.job.Claim.Worker
	if n.job.Claim.Incarnation != "" {
		process += " · " + display.Line(n.job.Claim.Incarnation, 8)
	}
	switch {
	case process == "" || process == n.worker:
		return
	case n.worker == "":
		n.add(Step{Text: "A worker started the job.", Worker: process})
	default:
		n.add(Step{Text: "Another process continued the job.", Worker: process})
	}
	n.worker = process
}

func (n *narrator) requested(a *history.Action) {
	req := jobs.RequestOf(a)
	saved := *a // Copy it, because later events change and move the job's actions.

	what := "a request"
	if req.Method != "" || req.Path != "" {
		what = "the request " + payload.Route(req.Intent)
	}
	text := "Saved " + what + " to " + display.ServiceName(req.Target) + "."
	if a.Replacements > 0 {
		text = "The program has changed the request. Saved " + what + " in place of the earlier one."
	}
	if a.Detail == "" {
		text = "Saved the name " + display.Line(a.ID, 310) + ", without a request."
	}
	if !req.Expires.IsZero() {
		// This step is also read after that time, and after the request has succeeded.
		text += " Deadline for sending it: " + display.Clock(req.Expires, n.now) + "."
	}
	n.add(Step{Text: text, Saved: &saved})
}

func (n *narrator) confirmed(a *history.Action, wasConfirmed bool) {
	d := jobs.DecisionOf(n.record)
	isOnlyResponse := wasConfirmed && d != nil && d.HasResponse && d.Reference == ""
	if n.found != a.ID && !isOnlyResponse { // After a lookup, this event only repeats the receipt.
		n.received(a, "# completed it.", jobs.Done)
	}
	n.found = ""
	n.supplied()
}

func (n *narrator) received(a *history.Action, text string, state jobs.State) {
	r, _ := history.ParseReceipt(n.record.Detail, "") // validated when the event was applied
	text = withService(text, a.Target())
	if r.By != "" {
		text = display.Line(r.By, 100) + " reported: " + text
	}
	n.add(Step{Text: text, State: state, Reference: display.Line(r.Reference, 100), Response: r.Response})
}

func (n *narrator) pending(a, before *history.Action) {
	if known := len(before.FailedObjects); a.ID == before.ID && len(a.FailedObjects) > known {
		for _, reference := range a.FailedObjects[known:] {
			n.add(Step{Text: "One attempt failed.", Reference: display.Line(reference, 100)})
		}
	}
	n.received(a, "# accepted it, and will report the result later.", jobs.Pending)
}

func (n *narrator) contradicted(a *history.Action) {
	h := a.Contradiction
	text, _ := DescribeHold(h.Reason, a.Target(), false)
	if h.By != "" {
		text = display.Line(h.By, 100) + " reported a result. " + text
	}

	response, _ := h.Response() // validated when the event was applied
	n.add(Step{Text: text + detail(h.Message), State: jobs.OnHold, Reference: display.Line(h.Reference, 100), Response: response})
}

// detail returns a sentence to append for a message, unless that was erased.
func detail(message string) string {
	if message == "" {
		return ""
	}
	return " Detail: " + display.Line(message, 256) + "."
}

func (n *narrator) rejected(a *history.Action) {
	h := a.Hold
	text := withService(cmp.Or(rejections[h.Reason], rejections[receipt.ReasonRejected]), a.Target())
	switch {
	case h.Reason == receipt.ReasonCanceled && a.Stop != nil:
		text = withService(disprovedStop, a.Target())
	case h.Reason == receipt.ReasonCanceled:
		text = cmp.Or(display.Line(h.By, 100), "The program") + " canceled it"
		if h.Message == "" {
			text += "."
		} else {
			text += ": “" + display.Line(h.Message, 256) + "”"
		}
	case h.By != "":
		text = display.Line(h.By, 100) + " reported: " + text + " " + evidenceOf(a, n.hide)
	case h.Reason != receipt.ReasonExpired:
		text += " " + evidenceOf(a, n.hide)
	}
	response, _ := h.Response() // validated when the event was applied
	n.add(Step{Text: strings.TrimSpace(text), State: jobs.StateOf(a), Reference: display.Line(h.Reference, 100), Response: response})
}

func (n *narrator) resolved(a *history.Action, wasDuplicate, wasStopped bool) {
	var r history.Resolution
	_ = history.Decode(n.record.Detail, &r) // validated when the event was applied
	service := display.ServiceName(a.Target())
	who := display.Line(r.By, 100)
	why := ": “" + display.Lines(display.UnifyBreaks(r.Reason)) + "”"
	repair := IfWrong(r.Decision, service)

	switch {
	case wasDuplicate:
		n.add(Step{Text: who + " closed the hold" + why, State: jobs.Done})
	case r.Decision == history.Stop && r.By == history.ByProgram:
		n.add(Step{Text: "The program stopped it" + why, State: jobs.OnHold})
	case r.Decision == history.Stop:
		n.add(Step{Text: who + " stopped it" + why, State: jobs.OnHold})
	case r.By == history.ByLookup:
		n.add(Step{Text: "A retry is safe: " + display.Line(r.Reason, 200) + "."})
	case r.Decision == history.GiveUp:
		n.add(Step{Text: "Abandoned automatically, as configured for " + service + ". It may have happened.", State: jobs.Abandoned})
	case r.By == history.BySetting:
		n.add(Step{Text: "One more request was allowed automatically, as configured for " + service + "."})
	case r.Decision == history.Confirm:
		n.add(Step{Text: who + " decided that it happened" + why, State: jobs.Done, Reference: display.Line(r.Reference, 256), IfWrong: repair})
	case r.Decision == history.Reject:
		n.add(Step{Text: who + " decided that it did not happen" + why, State: jobs.Rejected, IfWrong: repair})
	case a.Sent == 0:
		n.add(Step{Text: who + " allowed it to be sent" + why})
	case wasStopped:
		n.add(Step{Text: who + " undid the stop, and allowed one more request" + why, IfWrong: repair})
	default:
		n.add(Step{Text: who + " decided that it did not happen, and allowed one more request" + why, IfWrong: repair})
	}
}

// evidenceOf returns a sentence with the message of an action's last hold or rejection, or an empty
// string if there is no message. If hide is true, it shows only the status code or [OwnWords].
func evidenceOf(a *history.Action, hide bool) string {
	message := OwnWords(&a.Hold)
	if !hide {
		message = display.Line(MessageOf(a), 256)
	}

	switch {
	case message == "" && a.Hold.Code != 0:
		// A hold's status code is that of the request, even if its message comes from a lookup.
		return fmt.Sprint("Detail: status ", a.Hold.Code, ".")
	case message == "":
		return ""
	case a.Hold.From == history.FromLookup:
		return "Result of checking with " + display.ServiceName(a.Target()) + ": " + message + "."
	case a.Hold.From == history.FromReport:
		return "The report says: " + message + "."
	}
	return "Detail: " + message + "."
}

// OwnWords returns the part of a hold's message that may be shown where payloads are hidden. It is
// usually empty.
func OwnWords(h *history.Hold) string {
	if ready.IsFailure(h.Reason, h.Message) {
		return ready.Failed
	}
	if h.LeftSandbox {
		return decide.ErrLeftSandbox.Error()
	}
	return ""
}
