package explain

import (
	"cmp"
	"slices"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
)

// Risk is what could go wrong with a decision, even if the operator's finding is right.
type Risk struct {
	Title string // introduces Text for one request
	Text  string

	one, many string // introduce Text after a number
}

// Lead introduces the risk's Text for n requests.
func (r Risk) Lead(n int) string { return display.Count(n, r.one, r.many) + "." }

// SortRisks sorts risks, and removes duplicates.
func SortRisks(risks []Risk) []Risk {
	slices.SortFunc(risks, func(a, b Risk) int { return cmp.Compare(a.Text, b.Text) })
	return slices.Compact(risks)
}

var (
	riskNeverSent = Risk{
		Title: "A request was never sent.", one: "request was never sent", many: "requests were never sent",
		Text: "Marking a request as done keeps it from being sent, so do that only if it was done another way.",
	}
	riskUndoesStop = Risk{
		Title: "This undoes a stop.", one: "stop is undone", many: "stops are undone",
		Text: "The request is sent as it was saved, so make sure that it is right.",
	}
	riskLeftSandbox = Risk{
		Title: "The request was saved for a sandbox.", one: "request was saved for a sandbox", many: "requests were saved for a sandbox",
		Text: "A retry goes to the target's current host, which may be the live service.",
	}
	riskMayLeaveSandbox = Risk{
		Title: riskLeftSandbox.Title, one: riskLeftSandbox.one, many: riskLeftSandbox.many,
		Text: "If the target has gone live since, a retry is put on hold once more, and only a second one sends it there.",
	}
)

func riskOfDuplicate(text string) Risk {
	return Risk{Title: "This may create a duplicate.", Text: text, one: "request may take effect twice", many: "requests may take effect twice"}
}

// Risks returns what could go wrong if a verdict is applied to the hold. c may be nil.
func (c *Case) Risks(verdict string) (risks []Risk) {
	switch {
	case c == nil:
		return nil
	case verdict == history.Confirm && !c.MayHaveArrived && !history.IsContradiction(c.Reason):
		return []Risk{riskNeverSent}
	case verdict != history.Retry || c.NoRetry != "":
		return nil
	}

	if c.Stopped {
		risks = append(risks, riskUndoesStop)
	}
	if c.LeftSandbox {
		risks = append(risks, riskLeftSandbox)
	}
	if c.mayLeaveSandbox {
		risks = append(risks, riskMayLeaveSandbox)
	}
	if c.Risk != "" {
		risks = append(risks, riskOfDuplicate(c.Risk))
	}
	return risks
}

// IfWrong says what to do if a verdict on a hold turns out to be wrong. It is empty for others.
func IfWrong(verdict, service string) string {
	switch verdict {
	case history.Confirm:
		return "If it turns out not to have happened, do it manually at " + service + ", because it won't be sent again."
	case history.Reject:
		return "If it turns out to have happened, undo it at " + service + "."
	case history.Retry:
		return "If it happens twice, undo one of the two at " + service + "."
	}
	return ""
}

// IfWrongAfter is like [IfWrong] for a decision that is saved.
func IfWrongAfter(d *jobs.Decision) string {
	if d.ClosesDuplicate {
		return IfDuplicateRemains("the service")
	}
	if d.WasUnsent && d.Verdict == history.Retry {
		return ""
	}
	return IfWrong(d.Verdict, "the service")
}

// IfDuplicateRemains says what to do if a hold about a second effect was closed too early.
func IfDuplicateRemains(service string) string {
	return "If the duplicate turns out to be still in effect, undo it at " + service + "."
}

// Choices returns the decisions to offer. c may be nil.
//
// If the request can't have arrived, there is nothing to find out: it may be sent unless it is
// canceled. The only decision then is that the work was done some other way.
func (c *Case) Choices() []Choice {
	if c == nil || c.ID == "" {
		return nil
	}
	if history.IsContradiction(c.Reason) {
		return ContradictionChoices(c.Reason, c.Service)
	}

	choices := Choices(c.Service, c.MayHaveArrived, c.OffersRetry())
	for i, choice := range choices {
		choices[i].Risks = c.Risks(choice.Value)
		if choice.Value == history.Retry {
			choices[i].Safe = c.Safe
		}
		if choice.Value == history.Retry && c.isWrapped {
			choices[i].leaveToCall(c.MayHaveArrived)
		}
		if choice.Value == history.Confirm && c.LacksResponse {
			choices[i].Effect = "Nothing is sent. " + willLack
		}
	}
	return choices
}

// OffersRetry reports whether a retry is possible, and would change anything.
func (c *Case) OffersRetry() bool {
	return c.NoRetry == "" && !c.onlyAwaitsCall && (c.MayHaveArrived || c.LeftSandbox)
}

// Choice is a decision that is offered to an operator.
type Choice struct {
	Value   string // the decision, as submitted by a form
	Label   string // the finding that justifies it
	Button  string // text of the submit button
	Effect  string // what happens next
	Safe    string // why a retry can't take effect twice
	Risks   []Risk // what could go wrong
	IfWrong string // what to do if the finding turns out to be wrong
}

// Choices returns the decisions to offer for held requests. inDoubt reports whether one of them may
// have arrived.
func Choices(service string, inDoubt, withRetry bool) []Choice {
	done := Choice{
		Value: history.Confirm, Label: "It happened", Button: "Mark as done",
		Effect: "Nothing is sent, and the job continues.", IfWrong: IfWrong(history.Confirm, service),
	}
	all := []Choice{done, {
		Value: history.Reject, Label: "It did not happen. Do not send it", Button: "Reject it",
		Effect: "The job continues without it.", IfWrong: IfWrong(history.Reject, service),
	}}
	retry := Choice{
		Value: history.Retry, Label: "It did not happen. Send it again", Button: "Send again",
		Effect: "A worker sends the same request again.", IfWrong: IfWrong(history.Retry, service),
	}

	if !inDoubt {
		done.Label = "It was done another way"
		all = []Choice{done}
		retry = Choice{Value: history.Retry, Label: "It is still wanted", Button: "Send it", Effect: "A worker sends the request."}
	}
	if withRetry {
		all = append(all, retry)
	}
	return all
}

// BulkChoices is like [Choices] for a list, of which any request may be from a wrapped client.
func BulkChoices(service string, inDoubt, withRetry bool) []Choice {
	all := Choices(service, inDoubt, withRetry)
	if withRetry {
		all[len(all)-1].Effect = "A worker sends each request, unless it is from a wrapped client. For those, queue their messages again afterward."
	}
	return all
}

// Question returns what an operator has to find out about a request that may have arrived.
func Question(reason receipt.Reason, service string) string {
	if reason == receipt.ReasonDuplicateEffect {
		return "Did " + service + " do this twice?"
	}
	return "Did " + service + " do this?"
}

// ContradictionChoices returns the answers to a contradiction's [Question], or nil for any other
// reason.
func ContradictionChoices(reason receipt.Reason, service string) []Choice {
	switch reason {
	case receipt.ReasonDuplicateEffect:
		return []Choice{{
			Value: history.Confirm, Label: "There is no duplicate, or I have undone it", Button: "Close the hold",
			Effect: "The request stays marked as done, with its original receipt.", IfWrong: IfDuplicateRemains(service),
		}}
	case receipt.ReasonContradicted:
		return []Choice{{
			Value: history.Confirm, Label: "It happened after all", Button: "Mark as done",
			Effect: "The request is recorded as done, and the job continues.", IfWrong: IfWrong(history.Confirm, service),
		}, {
			Value: history.Reject, Label: "It did not happen, or it was undone", Button: "Let the rejection stand",
			Effect: "The job continues without it.", IfWrong: IfWrong(history.Reject, service),
		}}
	}
	return nil
}
