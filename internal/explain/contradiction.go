package explain

import (
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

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
			Effect: "The request stays marked as done, with its original receipt.", IfWrong: ifDuplicateRemains(service),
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
