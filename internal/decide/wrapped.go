package decide

import (
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// This file has the rules for the actions of Worker.Wrap. Their program handles its own errors. It
// may have given up on a request, or sent it elsewhere, so only its next call can show that the
// request is still wanted.

// leaveToCall takes the step for a wrapped action, and changes it for anyone but the action's call.
func (f Facts) leaveToCall(step Step) Step {
	a := f.Action
	switch {
	case step.Verb == Send || step.Resolve == history.Retry:
		return f.awaitCall()
	case step.Verb != Hold || history.IsContradiction(step.Reason) || a.Accepted != "":
		return step

	// Without Target.Auth, only a call can ask the service, so what it has found must stand.
	case f.Lookup.LacksCredentials() && a.Status == history.Held && !AutoResolves(a.Hold.Reason, a.Hold.Manual):
		return f.keepHold()
	case f.Lookup.LacksCredentials(), step.Reason == receipt.ReasonUnknownTarget && !f.MayHaveArrived():
		return f.awaitCall()

	// Nobody is waiting for a dropped message, and the troubles of its checks must not grow the log.
	case f.heldFor(receipt.ReasonAwaitingCall) && step.Resolve == "" && (AutoResolves(step.Reason, step.Manual) || step.Reason == receipt.ReasonUnknownTarget):
		return f.keepHold()
	}
	return step
}

// awaitCall holds an action until its call is made again.
func (f Facts) awaitCall() Step {
	if f.heldFor(receipt.ReasonAwaitingCall) {
		return f.keepHold()
	}
	return f.hold(receipt.ReasonAwaitingCall)
}

// HoldAfterRetry returns the hold that follows an operator's retry of a wrapped action.
func HoldAfterRetry(a *history.Action) history.Hold {
	return history.Hold{
		Reason: receipt.ReasonAwaitingCall, Message: "an operator has allowed one more request", Unsent: true, MayHaveArrived: a.MayHaveArrived(),
		WaitMS: time.Minute.Milliseconds(), Terms: a.Hold.Terms, Where: a.Hold.Where, KeyHeader: a.Hold.KeyHeader,
	}
}

// paceCall takes the step for the call of a wrapped action. It keeps a queue that redelivers without
// a backoff from growing the action's history by three events each time.
func (f Facts) paceCall(step Step) Step {
	const freeHolds = 20

	a := f.Action
	due := time.UnixMilli(a.HeldMS).Add(time.Duration(a.Holds) * time.Second)
	needsService := step.Verb == Send || step.Verb == LookUp
	if needsService && a.Status == history.Held && a.Holds >= freeHolds && f.Now.Before(due) {
		return f.keepHold()
	}
	return step
}

// MayReplace reports whether a wrapped call with another body or query may take the place of the
// recorded request, once [Next] returns Send.
//
// An operator's retry isn't enough by itself. After a 5xx or a lost response, the request may still
// take effect, and lookups, webhooks and the next operator would look for the wrong one. Under a
// valid key, the operator didn't have to check, and the service would answer from its memory.
func (f Facts) MayReplace() bool {
	a := f.Action
	switch {
	case !a.Wrapped || !a.Status.Open() || a.Accepted != "" || a.Disputed():
		return false
	case !f.MayHaveArrived():
		return true
	}
	return a.Allowed && !f.mayBeSending() && a.AllowedByOperator && !a.AllowedUnderKey && a.WasOnlyRefused()
}

// onlyAwaitsCall reports whether the action is wrapped, and its next call may send it again without
// asking the service or an operator. reason is why the last request failed.
func (f Facts) onlyAwaitsCall(reason receipt.Reason) bool {
	f.HasLookup = false
	return f.Action.Wrapped && (reasons[reason].transient || reason == receipt.ReasonUnexpectedResponse) && f.next().Verb == Send
}

// retriesDespiteLookup reports whether a wrapped call relies on its key, although the lookup was
// refused. The call's credentials may only be good for its own request. If they have expired, only
// the response to that request makes the program renew them.
func (f Facts) retriesDespiteLookup() bool {
	return f.Action.Wrapped && f.KeyLeft() > 0 && !f.Lookup.isOutage() && !f.Lookup.isUnclear()
}

// LacksCredentials reports whether a lookup couldn't ask the service, because the action's secrets
// weren't at hand. r may be nil.
func (r *Result) LacksCredentials() bool {
	return r.Is(Unknown) && r.Reason == receipt.ReasonMissingCredentials
}
