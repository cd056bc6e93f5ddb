package decide

import (
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// This file decides on actions for which no retry is known to be safe, by the target's InDoubt.

// askOperator is the default InDoubt, which holds the action for manual review.
const askOperator intentlog.InDoubt = 0

// resendWaits has the wait before each resend of AtLeastOnce. Together they span about a day. The
// first is long enough for a restart of the service, or for a search index that lags.
var resendWaits = [...]time.Duration{
	10 * time.Second, 30 * time.Second, time.Minute, 5 * time.Minute, 15 * time.Minute,
	30 * time.Minute, time.Hour, 3 * time.Hour, 7 * time.Hour, 12 * time.Hour,
}

// If the contract has a lookup, a resend that is due is put off to give that lookup a chance.
const (
	// lateRequestWait gives a late request time to arrive. With maxDelayJitter, it stays below the
	// minute after which OnHold reports a hold.
	lateRequestWait = 45 * time.Second
	maxDelayJitter  = 5 * time.Second
	// lookupOutageWait is how long after a request an outage of the lookup can delay its resend.
	// See also [Facts.hasLateReview].
	lookupOutageWait = 30 * time.Minute
	// lastChance is the period before an intent's expiry in which no resend is put off.
	lastChance = 10 * time.Minute
)

// setAsideFailedLookup keeps a lookup that has failed from ruling out a request under AtLeastOnce,
// which prefers a duplicate to a loss. Such a failure can only delay a resend: see
// [Facts.delayForLookup]. A lookup that has found an object in an unclear state still counts.
func (f Facts) setAsideFailedLookup() Facts {
	if f.InDoubt == intentlog.AtLeastOnce && f.Lookup.Failed() && !f.Lookup.isUnclear() {
		undecided := *f.Lookup
		undecided.Reason = receipt.ReasonNoLookup
		f.failedLookup = f.Lookup
		f.Lookup = &undecided
	}
	return f
}

// stuck holds an action for which no retry is known to be safe. Only a lookup, InDoubt or an
// operator can resolve such a hold.
func (f Facts) stuck(reason receipt.Reason) Step {
	switch {
	case f.InDoubt == askOperator || f.Lookup.Failed() || f.Expired(): // For the last, see abandonIfExpired.
		return f.review(reason)
	case reason == receipt.ReasonForbidden: // Otherwise an hour of wrong credentials would abandon every action.
		return f.review(reason)
	case f.InDoubt == intentlog.AtMostOnce && f.hasLapsed(): // An operator wants it sent, and must be able to decide again.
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

// resend holds an action until it is time for its next resend, and then allows that.
func (f Facts) resend() Step {
	wait := max(f.scheduledWait(), f.RetryAfterToRecord())
	maxJitter := time.Minute
	if wait == 0 && f.HasLookup {
		wait = f.untilLastChance(f.delayForLookup())
		maxJitter = maxDelayJitter
	}

	// Without jitter, a burst that the service has shed would return as a burst, and be shed again.
	spread := min(wait/2, maxJitter)
	if !f.Expires.IsZero() { // Leave time for the resends that would have fit before the expiry.
		spread = min(spread, max(f.Expires.Sub(f.Now)-wait, 0)/10)
	}
	wait += time.Duration(f.Jitter * float64(spread))

	step := f.hold(receipt.ReasonTransport) // This reason tells operators that there is nothing to decide.
	step.Wait = f.untilExpiry(wait)
	if wait == 0 {
		step.Resolve = history.Retry
		step.Recorded = f.Action.Status == history.Held
	}
	return step
}

// untilNextResend takes the hold for a request that has just failed. If that was a resend, the hold
// is checked in time for the next one. Its own backoff can be an hour, after a long wait for a
// lookup that failed in many ways.
func (f Facts) untilNextResend(hold Step) Step {
	resends := f.Action.SettingRetries
	if f.mayBeSending() && resends > 0 && resends < len(resendWaits) {
		hold.Wait = min(hold.Wait, f.resend().Wait)
	}
	return hold
}

// requestAge returns how old the last request was when the lookup began, so a lookup that began too
// early is repeated. It counts from the request's recorded end, so neither a restart nor a
// redelivery starts a wait over.
func (f Facts) requestAge() time.Duration {
	if f.mayBeSending() {
		return 0
	}
	return f.AskedAt.Sub(time.UnixMilli(f.Action.LastSendMS))
}

// scheduledWait returns the time until the next resend is due.
func (f Facts) scheduledWait() time.Duration {
	interval := resendWaits[f.Action.SettingRetries]
	wait := max(interval-f.requestAge(), 0)

	// Delays for the lookup shift the schedule, and could push its last resend past the expiry. The
	// time left counts from the request and not from now, because the check that ends the wait must
	// come to the same result.
	left := f.Expires.Sub(f.AskedAt.Add(-f.requestAge()))
	if left > 2*lastChance && interval >= left {
		return f.untilLastChance(wait)
	}
	return wait
}

// delayForLookup returns how long to put off a resend that is due, before asking the lookup again.
func (f Facts) delayForLookup() time.Duration {
	if !f.failedLookup.isOutage() {
		return max(lateRequestWait-f.requestAge(), 0)
	}

	f.Lookup = f.failedLookup // for its Retry-After
	left := max(lookupOutageWait, f.Terms.Settles) - f.requestAge()
	return min(f.holdWait(f.Lookup.Reason), max(left, 0))
}

// untilLastChance shortens a wait that would reach into the intent's last minutes.
func (f Facts) untilLastChance(wait time.Duration) time.Duration {
	if f.Expires.IsZero() {
		return wait
	}
	return min(wait, max(f.Expires.Sub(f.Now)-lastChance, 0))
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
		// A worker has to notice the expiry, so the hold can't be marked as manual. Only its reason
		// can show that no retry is coming.
		if reasons[reason].transient {
			step = f.hold(receipt.ReasonNoLookup)
		}
		step.Wait = max(f.Expires.Sub(f.Now), 0)
	}
	return step
}

// abandonIfExpired takes the step for an action in doubt, and abandons the action instead of
// holding it past its expiry. That is how a program without an operator gets rid of its holds.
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
