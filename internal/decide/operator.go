package decide

import (
	"errors"
	"fmt"
	"slices"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// This file contains the rules for manual operations: canceling an action, resolving its hold, and
// auditing it.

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

// Audit compares a confirmed action with the result of its lookup. It returns an empty reason if
// they agree.
func Audit(f Facts) (reason receipt.Reason, message string) {
	switch found := f.weigh(f.Lookup); {
	case found == nil:
		return receipt.ReasonNoLookup, ""
	case found.Proof == Confirmed && slices.Contains(f.Action.ExtraSuccesses, found.Receipt.Reference):
		return "", "" // A hold has already reported this object.
	case found.Proof == Confirmed && f.Action.IsOther(found.Receipt.Reference):
		return receipt.ReasonDuplicateEffect, fmt.Sprintf("the recorded reference is %.80q, but the lookup found %.80q", f.Action.Reference, found.Receipt.Reference)
	case found.Proof == Confirmed:
		return "", ""
	case found.Proof == Rejected:
		return receipt.ReasonRejected, found.Message()
	case found.Proof == Pending:
		return receipt.ReasonInFlight, "the action is confirmed, but the service says that it is pending"
	case found.MayBeBlind():
		return receipt.ReasonNoLookup, found.Message()
	case found.Proof == Absent && f.Terms.KeyTTL > 0 && f.KeyLeft() <= 0:
		return receipt.ReasonKeyExpired, "no record: the service may have deleted the idempotency key"
	case found.Proof == Absent:
		return receipt.ReasonUnexpectedResponse, "the action is confirmed, but the service has no record of it"
	default:
		return found.Reason, found.Message()
	}
}
