package decide

import (
	"errors"
	"fmt"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// This file contains the rules for manual operations: canceling an action, and resolving its hold.

// Cancel returns the step that cancels an action. Like an expiry, that requires proof that no
// request was processed.
func Cancel(f Facts, by, why string) (Step, error) {
	switch a := f.Action; {
	case a.Disputed():
		return Step{}, fmt.Errorf("%w: the action may have taken effect, and is held as %s; resolve that hold instead", intentlog.ErrTooLate, a.Contradiction.Reason)
	case a.Status == history.Rejected:
		return Step{Verb: Done}, nil
	case f.MayHaveArrived():
		return Step{}, fmt.Errorf("%w: the action is %s", intentlog.ErrTooLate, a.Status)
	}
	return Step{Verb: Reject, Reason: receipt.ReasonCanceled, Message: Clip(why), By: by}, nil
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
	case f.Expired():
		return errors.New("the request has expired, so it is never sent again: confirm or reject it")
	}
	return nil
}
