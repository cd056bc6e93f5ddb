package explain

import (
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/receipt"
)

// CheckNow can be used in place of a decision. It asks a worker to check the hold now.
const CheckNow = "check"

// LoopKeepsSchedule qualifies the promise of a check. The log doesn't show whether a Worker is
// running.
const LoopKeepsSchedule = "A program that uses package recovery keeps to its schedule instead."

// CheckMayFail qualifies the promise of a check by another process, which doesn't record every
// lookup that fails.
const CheckMayFail = "A check that fails may leave no trace, so don't take an unchanged hold for a new result."

// CheckElsewhere is the message for an operator who requests a check when [jobs.HasSchedule] is false.
// It says why that fails, and what to do instead.
const CheckElsewhere = "On Fluss, a request for a check can't reach another process. " +
	"Use the console of the process that does the background work (the one that calls Run), " +
	"or restart that process, which is the only way for intentctl proxy. " +
	"A recovery loop checks holds on each pass anyway."

// describeCheck sets Check to what a worker would do if it checked now and the service had no
// record of the request.
func (c *Case) describeCheck(f decide.Facts) {
	f.HasLookup = true
	f.Lookup = &decide.Result{Proof: decide.Absent}
	f.AskedAt = f.Now
	step := decide.Next(f)

	c.Check = "it stays on hold, unless the program is set up to decide such cases itself."
	switch {
	case step.Verb == decide.Reject && !c.MayHaveArrived:
		c.Check = "The worker will record that it has expired."
		return
	case !c.MayHaveArrived && c.isWrapped: // There is nothing to ask, and nothing that a worker may send.
		c.Check = ""
		return
	case !c.MayHaveArrived:
		c.Check = "A worker will try to send it. " + LoopKeepsSchedule
		return
	case step.Verb == decide.Send:
		c.Check = "it is sent again: " + step.Message + ". " + LoopKeepsSchedule
	case step.Verb == decide.Reject && c.Stopped:
		c.Check = "it counts as canceled."
	case step.Verb == decide.Reject:
		c.Check = "it expires without an effect."
	case step.Reason == receipt.ReasonInFlight && c.Stopped:
		c.Check = "it counts as canceled once the last request can no longer arrive."
	case c.isWrapped:
		c.Check = "it stays on hold, because no worker sends it."
	case step.Reason == receipt.ReasonInFlight:
		c.Check = "it is sent again once the last request can no longer arrive."
		if !f.Expires.IsZero() {
			c.Check = "it waits until the last request can no longer arrive, and is then sent again unless it has expired."
		}
	}
	c.Check = "The worker asks " + c.Service + " about the request, if it can, and records any result. Otherwise " + c.Check
}
