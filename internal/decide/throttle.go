package decide

import (
	"math/bits"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// Many services count lookups and writes against the same rate limit. These rules keep recovery
// from spending all of that limit on lookups.

// resumesRetry reports whether the next request merely repeats a retry that ran into a rate limit,
// and so needs no lookup of its own. That lookup would use up the quota again, and the retry would
// be turned away again, until the key expired.
//
// This only skips the lookup. The request must still be safe for one of the usual reasons. If it
// won't be by the end of the Retry-After, a lookup is the only way left to learn the outcome.
func (f Facts) resumesRetry() bool {
	staysSafe := f.Terms.Repeatable || f.KeyLeft() > f.retryAfterLeft()
	return f.Action.Throttled && !f.mayBeSending() && !f.Expired() && staysSafe && !f.settledSinceHold() && !f.isLookupDue()
}

// isLookupDue reports whether a throttled request is followed by a lookup after all. If it may have
// arrived, its status may be one that the service has stored after the effect, and replays until
// the key expires. So lookups only become rarer: there is one after requests 1, 2, 4, 8 and so on.
func (f Facts) isLookupDue() bool {
	return !f.Action.Hold.Unsent && bits.OnesCount(uint(f.Action.Sent)) == 1
}

// settledSinceHold reports whether SettlesWithin has passed since the action's last hold was
// recorded. A lookup can then prove what the previous one couldn't: that the earlier requests had
// no effect. Without that proof, a retry that is declined would need manual review.
func (f Facts) settledSinceHold() bool {
	a := f.Action
	return f.hasSettled() && time.Duration(a.HeldMS-a.LastSendMS)*time.Millisecond <= f.Terms.Settles
}

// keepHoldIfUnanswered takes the step for an action in doubt, and leaves an existing hold as it is
// if the only news is a throttled lookup, or an outage during a review. Otherwise the hold would
// change with every other check: the log would grow, alerts would come and go, and an operator's
// decision would name a hold that has been replaced.
func (f Facts) keepHoldIfUnanswered(step Step) Step {
	replacesHold := step.Verb == Hold && step.Resolve == "" && f.Action.Status == history.Held
	hasOtherNews := f.Response != nil && !f.Response.Is(Unprocessed)

	// AtLeastOnce has its own limit on waiting for a lookup, and its resends must be able to run
	// out.
	isResending := f.InDoubt == intentlog.AtLeastOnce && (reasons[step.Reason].transient || reasons[f.Action.Hold.Reason].transient)

	isNoNews := f.Lookup.isThrottled() || (f.Lookup.isOutage() && f.hasLateReview() && step.Reason != receipt.ReasonExpired)
	if replacesHold && isNoNews && !hasOtherNews && !isResending {
		kept := f.keepHold()
		kept.Wait = f.holdWait(receipt.ReasonThrottled) // The check is still to be made, and the hold's own wait can be hours.
		return kept
	}
	return step
}

// hasLateReview reports whether the action awaits a review that a lookup recorded long after the
// last request.
//
// An earlier review must not outlast an outage. Its "no record" may predate the request's late
// arrival, and would lead an operator to send a duplicate. So an outage replaces it, and the next
// lookup that works records the review again, or finds the effect.
func (f Facts) hasLateReview() bool {
	a := f.Action
	isLate := time.Duration(a.HeldMS-a.LastSendMS)*time.Millisecond > lookupOutageWait
	return isLate && a.Hold.From == history.FromLookup && !AutoResolves(a.Hold.Reason, a.Hold.Manual)
}

// IsStaleReview reports whether a step would record a review that passes for a late one, although
// its lookup was early. Recover makes all its lookups first, and behind retries that hang, a
// decision can wait for an hour until it is applied.
func (f Facts) IsStaleReview(step Step) bool {
	isNewReview := step.Verb == Hold && !step.Recorded && step.From == history.FromLookup && !AutoResolves(step.Reason, step.Manual)
	isLate := !f.mayBeSending() && f.Now.Sub(time.UnixMilli(f.Action.LastSendMS)) > lookupOutageWait
	return isNewReview && isLate && f.requestAge() <= lookupOutageWait
}

// lookupRetryAfter returns how long a throttled lookup delays the action's next check.
func (f Facts) lookupRetryAfter() time.Duration {
	if !f.Lookup.isThrottled() {
		return 0
	}
	return f.LeaveTimeForRetry(f.Lookup.RetryAfter)
}

// LeaveTimeForRetry shortens a wait to half the time until the key or the intent expires.
func (f Facts) LeaveTimeForRetry(wait time.Duration) time.Duration {
	for _, left := range []time.Duration{f.KeyLeft(), f.Expires.Sub(f.Now)} {
		if left > 0 {
			wait = min(wait, left/2)
		}
	}
	return wait
}
