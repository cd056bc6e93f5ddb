package explain

import (
	"cmp"
	"slices"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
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
