package explain

import (
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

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
			choices[i].leaveToCall(c.MayHaveArrived, c.retryLetsReplace)
		}
		if choice.Value == history.Confirm && c.LacksResponse {
			choices[i].Effect = "Nothing is sent. " + willLack
		}
		if choice.Value == history.Confirm && c.isWrapped {
			choices[i].Effect += " Afterward, queue its message again."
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
	all[0].Effect += " The exception is a request from a wrapped client: supply its response if that was lost, and queue its message again."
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
