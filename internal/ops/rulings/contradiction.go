package rulings

import (
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
)

// A contradiction asks another question than other holds. "It happened" is true of a payment that
// was made twice, but closing its hold says that the second one is undone. So a decision for many
// requests takes such a hold only if the operator has asked for its reason.

// Leaves reports whether a decision for the batch leaves out an action, because that is held for a
// contradiction which its query doesn't name. a may be nil.
func (b Batch) Leaves(a *jobs.Action) bool {
	return a != nil && a.Contradiction != nil && string(a.Contradiction.Reason) != b.Reason
}

// Meaning returns the question that the selected contradictions ask, and the answer that the ruling
// gives. It is empty for other holds.
func (s *Selection) Meaning() string {
	for _, choice := range explain.ContradictionChoices(s.contradiction, "the service") {
		if choice.Value == s.Verdict {
			return "Held as " + string(s.contradiction) + ": " + explain.Question(s.contradiction, "the service") +
				" With " + s.Verdict + ", you answer: “" + choice.Label + "”. " + choice.Effect
		}
	}
	return ""
}

// Left is a set of holds that a decision for many leaves, because of their reason.
type Left struct {
	Reason receipt.Reason
	Text   string // names the requests
}

// Left returns the contradictions that were left out.
func (as *Answers) Left() (all []Left) {
	for _, kind := range []struct {
		reason receipt.Reason
		why    string
	}{
		{receipt.ReasonDuplicateEffect, "the service may have acted twice"},
		{receipt.ReasonContradicted, "the service has reported a success after a failure or a rejection"},
	} {
		if names := as.named(Contradictory, string(kind.reason)); names != nil {
			text := display.Count(len(names), "request stays", "requests stay") + " on hold as " + string(kind.reason) + ", because " + kind.why + "."
			all = append(all, Left{kind.reason, text + affected(names, len(names))})
		}
	}
	return all
}
