package decide

import (
	"net/http"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// This file decides on actions for which no retry is known to be safe, by the target's InDoubt.

// askOperator is the default InDoubt, which holds the action for manual review.
const askOperator intentlog.InDoubt = 0

// resendWaits has the wait before each resend of AtLeastOnce. Together they span about a day. The first
// is long enough for a restart of the service, or for a search index that lags.
var resendWaits = [...]time.Duration{
	10 * time.Second, 30 * time.Second, time.Minute, 5 * time.Minute, 15 * time.Minute,
	30 * time.Minute, time.Hour, 3 * time.Hour, 7 * time.Hour, 12 * time.Hour,
}

// lookupInDoubt returns the lookup's result as it counts for an action in doubt. AtLeastOnce prefers a
// duplicate to a loss, so it treats a failing lookup as no lookup. Otherwise one that lacks a permission
// would block every resend. A lookup that has found an object in an unclear state still counts.
func (f Facts) lookupInDoubt() *Result {
	if f.InDoubt == intentlog.AtLeastOnce && f.Lookup.Failed() && !f.Lookup.isUnclear() {
		undecided := *f.Lookup
		undecided.Reason = receipt.ReasonNoLookup
		return &undecided
	}
	return f.Lookup
}

// stuck holds an action for which no retry is known to be safe. Only a lookup, InDoubt or an operator
// can resolve such a hold.
func (f Facts) stuck(reason receipt.Reason) Step {
	switch {
	case f.InDoubt == askOperator || f.Lookup.Failed() || f.Expired(): // For the last, see abandonIfExpired.
		return f.review(reason)
	case reason == receipt.ReasonForbidden: // Otherwise an hour of wrong credentials would abandon every action.
		return f.review(reason)
	case f.InDoubt == intentlog.AtMostOnce || reasons[reason].refusal:
		return f.abandon(f.hold(reason))
	case f.wasUnexpected():
		return f.reviewResponse()
	case f.Action.SettingRetries >= len(resendWaits):
		return f.review(reason)
	}
	return f.resend()
}

// wasUnexpected reports whether the last request got an answer that the contract doesn't describe, and that
// isn't an error status. A 302, for example, may be how the service reports a success, and every further
// copy would get it too.
func (f Facts) wasUnexpected() bool {
	if r := f.Response; r != nil {
		return r.Reason == receipt.ReasonUnexpectedResponse && r.Response.StatusCode < http.StatusBadRequest
	}

	h := f.Action.Hold
	return f.heldFor(receipt.ReasonUnexpectedResponse) && h.From == "" && h.Code < http.StatusBadRequest
}

// reviewResponse holds an action for its unexpected response. The result of a lookup must not replace that
// hold, because the next check goes by it.
func (f Facts) reviewResponse() Step {
	f.Lookup = nil
	return f.review(receipt.ReasonUnexpectedResponse)
}

// resend holds an action until its next resend is due, and then allows that. The wait counts from the
// recorded end of the last request, so neither a restart nor a redelivery starts it over.
func (f Facts) resend() Step {
	a := f.Action
	wait := resendWaits[a.SettingRetries]
	if !f.mayBeSending() {
		wait -= f.AskedAt.Sub(time.UnixMilli(a.LastSendMS)) // A lookup that began too early is repeated.
	}
	wait = max(wait, f.PauseToRecord())

	// Without jitter, a burst that the service has shed would return as a burst, and be shed again.
	spread := min(wait/2, time.Minute)
	if !f.Expires.IsZero() { // Leave time for the resends that would have fit before the expiry.
		spread = min(spread, max(f.Expires.Sub(f.Now)-wait, 0)/10)
	}
	wait += time.Duration(f.Jitter * float64(spread))

	step := f.hold(receipt.ReasonTransport) // This reason tells operators that there is nothing to decide.
	step.Wait = f.untilExpiry(wait)
	if wait == 0 {
		step.Resolve = history.Retry
		step.Recorded = a.Status == history.Held
	}
	return step
}

// review holds an action for an operator's decision.
func (f Facts) review(reason receipt.Reason) Step {
	step := f.hold(reason)
	switch {
	case !f.nobodyCanLookUp():
	case f.InDoubt == askOperator || f.Expires.IsZero():
		step.Manual = true
		step.Wait = 0
		step.Recorded = f.heldFor(reason) && f.Action.Hold.Manual
	default:
		// A worker has to notice the expiry, so the hold can't be marked as manual. Only its reason can
		// show that no retry is coming.
		if reasons[reason].transient {
			step = f.hold(receipt.ReasonNoLookup)
		}
		step.Wait = max(f.Expires.Sub(f.Now), 0)
	}
	return step
}

// abandonIfExpired takes the step for an action in doubt, and abandons the action instead of holding it
// past its expiry. That is how a program without an operator gets rid of its holds.
func (f Facts) abandonIfExpired(step Step) Step {
	switch {
	case step.Verb != Hold || f.InDoubt == askOperator || !f.Expired() || f.NoTarget != nil:
		return step
	case step.Reason == receipt.ReasonConflict || step.Reason == receipt.ReasonInFlight:
		return step // Neither is doubt: the service has said what is wrong, or that a result is coming.
	}
	return f.abandon(step)
}

func (f Facts) abandon(hold Step) Step {
	hold.Resolve = history.GiveUp
	hold.Recorded = f.heldFor(hold.Reason)
	return hold
}
