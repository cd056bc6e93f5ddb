package explain

import (
	"errors"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
)

// An operator's cancellation stops a request that may have arrived. This file says which of the two
// a request would get.

// cancellation returns what [decide.Cancel] makes of an operator's cancellation.
func cancellation(a *history.Action) (decide.Step, error) {
	return decide.Cancel(decide.Facts{Action: a}, intentlog.Cancellation{Stop: true})
}

// CancelVerdict returns the decision that canceling the action would record: [Cancel],
// [history.Stop], or "" if there is nothing to withdraw, or it is too late for both. a may be nil.
func (a *Action) CancelVerdict() string {
	if a == nil || a.Timeline.Err != nil {
		return ""
	}

	switch step, err := cancellation(a.Action); {
	case err != nil, step.Verb == decide.Done:
		return ""
	case step.Resolve == history.Stop:
		return history.Stop
	}
	return Cancel
}

// CanCancel reports whether the action can be canceled or stopped. a may be nil.
func (a *Action) CanCancel() bool { return a.CancelVerdict() != "" }

// WillBeSent reports whether workers may send the action's request without anybody's decision.
func (a *Action) WillBeSent() bool {
	needsDecision := a.Status == history.Held && a.Hold.Manual
	return !needsDecision && a.CanCancel()
}

// IsStopped reports whether an action is stopped, and its outcome is still unknown. a may be nil.
func IsStopped(a *history.Action) bool {
	if a == nil {
		return false
	}
	_, err := cancellation(a)
	return errors.Is(err, decide.ErrStopped)
}

// StoppedBy returns the decision that has stopped the action, or nil unless it [IsStopped]. a may be
// nil.
func (a *Action) StoppedBy() *Decision {
	if a == nil || !IsStopped(a.Action) {
		return nil
	}
	return a.Timeline.lastDecision(func(d *Decision) bool { return d.Action == a.ID && d.Verdict == history.Stop })
}
