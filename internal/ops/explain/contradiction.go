package explain

import (
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/payload"
	"github.com/intentlog/intentlog/receipt"
)

// describeContradiction describes a hold for evidence that contradicts the log.
func (c *Case) describeContradiction(a *jobs.Action) {
	t := a.Timeline
	c.ID = a.HoldID
	c.Reason = a.Contradiction.Reason
	c.Since = time.UnixMilli(a.HeldMS)
	c.Title, c.Next = DescribeHold(c.Reason, a.Target(), false)
	c.Known = []string{display.Clock(c.Since, t.Now) + ": It was put on hold." + detail(a.Contradiction.Message)}
	if a.Contradiction.Unjudged != "" {
		c.Known = append(c.Known, c.Service+" has reported an object. The request is erased, so the program couldn't tell whether that object has succeeded.")
	}
	if reference := a.Contradiction.Reference; reference != "" {
		c.Clues.Fields = slices.Insert(c.Clues.Fields, 0, payload.Field{Name: "ID at " + c.Service, Value: display.Line(reference, 100)})
	}

	// The program may have acted on the outcome that is now in question, such as by trying another
	// card.
	var later []string
	for _, next := range t.Job.After(a.Action) {
		later = append(later, display.Line(next.ID, 310)+" ("+strings.ToLower(string(jobs.StateOf(&next)))+")")
	}
	if later != nil {
		c.Known = append(c.Known, "Later requests in this job, which you may need to undo: "+display.Line(strings.Join(later, ", "), 1000)+
			". Any that haven't been sent will be sent once you decide, so first cancel those that are no longer wanted.")
	}

	f := a.Facts()
	c.NoRetry = f.CheckDecision(history.Retry).Error()
	if err := f.CheckDecision(history.Reject); err != nil {
		c.NoReject = err.Error()
	}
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
