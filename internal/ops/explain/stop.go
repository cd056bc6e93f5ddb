package explain

import (
	"strings"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// CancelEffect says what happens when an operator cancels an action.
const CancelEffect = "The request hasn't reached the service, and won't be sent."

// StopEffect says what happens when an operator cancels an action that may have arrived.
const StopEffect = "The request may have reached the service, but won't be sent again. It stays on hold until it is known whether it took effect."

// MessageOf returns the message of an action's last hold, unless that only repeats the reason for
// its stop.
func MessageOf(a *history.Action) string {
	if a.Stop != nil && strings.TrimSpace(a.Hold.Message) == a.Stop.Reason {
		return ""
	}
	return a.Hold.Message
}

// disprovedStop describes a stopped request that a lookup has proved to have had no effect.
const disprovedStop = "A check has shown that the stopped request didn't take effect at #, so it counts as canceled."

// describeStop adds what an operator must know about a hold whose request is stopped. A worker can
// replace the stop's own hold, and the usual advice for the new one may be to wait for a retry.
func (c *Case) describeStop(a *jobs.Action) {
	c.Stopped = true
	c.Known = append(c.Known, a.StoppedBy().String())

	title, next := DescribeHold(receipt.ReasonCanceled, a.Target(), false)
	if c.Reason != receipt.ReasonCanceled {
		title += " " + c.Title
	}
	if decide.AutoResolves(c.Reason, a.Hold.Manual) {
		next = "It won't be sent again. The worker checks it automatically, but you can also decide now."
	}
	c.Title = title
	c.Next = next
}

// heldAroundStop describes a hold that is part of a stop, or that only renews the stop's own hold.
// It reports false for any other hold. The log has up to two holds around the decision, which would
// read as three separate things.
func (n *narrator) heldAroundStop(a *history.Action) bool {
	switch {
	case n.previous.Type == store.HoldResolved && n.previous.ActionID == a.ID && a.Stop != nil:
	case a.Hold.Reason != receipt.ReasonCanceled:
		return false
	case a.Hold.From != "" && evidenceOf(a, n.hide) != "":
		n.add(Step{Text: evidenceOf(a, n.hide), State: jobs.OnHold})
	}
	return true
}
