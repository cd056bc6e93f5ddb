package explain

import (
	"errors"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// An operator's cancellation stops a request that may have arrived. This file says which of the two
// a request would get, and describes a stop.

// CancelEffect says what happens when an operator cancels an action.
const CancelEffect = "The request hasn't reached the service, and won't be sent."

// StopEffect says what happens when an operator cancels an action that may have arrived.
const StopEffect = "The request may have reached the service, but won't be sent again. It stays on hold until it is known whether it took effect."

// cancellation returns what [decide.Cancel] makes of an operator's cancellation.
func cancellation(a *history.Action) (decide.Step, error) {
	return decide.Cancel(decide.Facts{Action: a}, intentlog.Cancellation{Stop: true})
}

// CancelVerdict returns the decision that canceling an action would record: [Cancel],
// [history.Stop], or "" if there is nothing to withdraw, or it is too late for both. a may be nil.
func (t *Timeline) CancelVerdict(a *history.Action) string {
	if a == nil || t.Err != nil {
		return ""
	}

	switch step, err := cancellation(a); {
	case err != nil, step.Verb == decide.Done:
		return ""
	case step.Resolve == history.Stop:
		return history.Stop
	}
	return Cancel
}

// CanCancel reports whether the timeline is the row of an action that can be canceled or stopped.
func (t *Timeline) CanCancel() bool { return t.CancelVerdict(t.subject) != "" }

// IsStopped reports whether an action is stopped, and its outcome is still unknown. a may be nil.
func IsStopped(a *history.Action) bool {
	if a == nil {
		return false
	}
	_, err := cancellation(a)
	return errors.Is(err, decide.ErrStopped)
}

// StopOf returns the decision that has stopped an action, or nil unless it [IsStopped].
func (t *Timeline) StopOf(a *history.Action) *Decision {
	if !IsStopped(a) {
		return nil
	}
	return t.lastDecision(func(d *Decision) bool { return d.Action == a.ID && d.Verdict == history.Stop })
}

// messageOf returns the message of an action's last hold, unless that only repeats the reason for
// its stop.
func messageOf(a *history.Action) string {
	if a.Stop != nil && strings.TrimSpace(a.Hold.Message) == a.Stop.Reason {
		return ""
	}
	return a.Hold.Message
}

// disprovedStop describes a stopped request that a lookup has proved to have had no effect.
const disprovedStop = "A check has shown that the stopped request didn't take effect at #, so it counts as canceled."

// describeStop adds what an operator must know about a hold whose request is stopped. A worker can
// replace the stop's own hold, and the usual advice for the new one may be to wait for a retry.
func (c *Case) describeStop(t *Timeline, a *history.Action) {
	c.Stopped = true
	c.Known = append(c.Known, t.StopOf(a).String())

	title, next := describeHold(receipt.ReasonCanceled, a.Target(), false)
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
		n.add(Step{Text: evidenceOf(a, n.hide), State: OnHold})
	}
	return true
}
