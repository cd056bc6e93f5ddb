package decide

import (
	"errors"
	"fmt"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// This file contains the rules for manual operations: canceling an action, and resolving its hold.

// ErrStopped is the error of a cancellation that has stopped an action instead, or found it stopped.
var ErrStopped = fmt.Errorf("%w, but it is stopped: it won't be sent again, and is on hold until a lookup or an operator decides it", intentlog.ErrTooLate)

// Cancel returns the step that cancels an action. Like an expiry, that requires proof that no
// request was processed. Without that proof, and if c allows it, the step is a Hold that resolves
// with [history.Stop].
func Cancel(f Facts, c intentlog.Cancellation) (Step, error) {
	switch a := f.Action; {
	case a.Disputed():
		return Step{}, fmt.Errorf("%w: the action may have taken effect, and is held as %s; resolve that hold instead", intentlog.ErrTooLate, a.Contradiction.Reason)
	case a.Status == history.Rejected:
		return Step{Verb: Done}, nil
	case !f.MayHaveArrived():
		return Step{Verb: Reject, Reason: receipt.ReasonCanceled, Message: Clip(c.Why), By: c.By}, nil
	case a.Status.Open() && a.Accepted == "" && a.Stop != nil:
		return Step{}, ErrStopped
	case a.Status.Open() && a.Accepted == "" && c.Stop:
		return Step{Verb: Hold, Resolve: history.Stop, Reason: receipt.ReasonCanceled, Message: Clip(c.Why), By: c.By}, nil
	}
	return Step{}, fmt.Errorf("%w: the action is %s", intentlog.ErrTooLate, f.Action.Status)
}

// HoldAfterStop returns the hold of an action that a step stops. It keeps what the last hold says
// about the request, because an operator needs that for the review.
func (f Facts) HoldAfterStop(stop Step) history.Hold {
	a := f.Action
	last := a.Hold
	h := history.Hold{
		Reason: stop.Reason, Message: stop.Message, By: stop.By, Unsent: true, MayHaveArrived: true,
		Terms: last.Terms, LeftSandbox: last.LeftSandbox, Where: last.Where, KeyHeader: last.KeyHeader,
	}
	if a.Status != history.Held {
		return h
	}

	h.Manual = last.Manual
	h.RetryAfterMS = f.retryAfterLeft().Milliseconds()
	h.ResponseDoc = last.ResponseDoc

	// These two decide what a later lookup can prove.
	if reasons[last.Reason].refusal || f.wasUnexpected() {
		h.Reason = last.Reason
		h.Message = last.Message
		h.From = last.From
	}
	if h.From == history.FromReport {
		h.By = "" // Readers would take it for the author of a second report.
	}
	return h
}

// CheckDecision returns an error if an operator may not resolve the action's hold with the
// decision.
func (f Facts) CheckDecision(decision string) error {
	a := f.Action
	switch {
	case a.Status == history.Confirmed && decision != history.Confirm:
		return errors.New("the action is confirmed, which is final: undo the extra effect at the service, and close the hold with the decision confirm")
	case decision != history.Retry:
		return nil
	case a.Disputed():
		return errors.New("the service says that the request has succeeded, so it is never sent again: confirm or reject it")
	case a.Accepted != "":
		return errors.New("the service has accepted the request, so it is never sent again: wait for its result, or confirm or reject it")
	case f.IsPastExpires():
		return errors.New("the request has expired, so it is never sent again: confirm or reject it")
	}
	return nil
}
