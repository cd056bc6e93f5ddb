package decide

import (
	"net/http"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
)

// This file decides on actions whose last request got an unexpected response.

// wasUnexpected reports whether the last request got an answer that the contract doesn't describe,
// and that isn't an error status. A 302, for example, may be how the service reports a success, and
// every further copy would get it too.
func (f Facts) wasUnexpected() bool {
	if r := f.Response; r != nil {
		return r.Reason == receipt.ReasonUnexpectedResponse && r.Response.StatusCode < http.StatusBadRequest
	}

	h := f.Action.Hold
	return f.heldFor(receipt.ReasonUnexpectedResponse) && h.From == "" && h.Code < http.StatusBadRequest
}

// reviewResponse holds an action for its unexpected response. The result of a lookup must not
// replace that hold, because the next check goes by it.
func (f Facts) reviewResponse() Step {
	f.Lookup = nil
	return f.review(receipt.ReasonUnexpectedResponse)
}

// responseOutweighsLookup reports whether an unexpected response decides the next step, rather than
// a lookup that has failed or found nothing.
//
// Suppose that a target for tickets is also used for comments. A comment gets a 201 that the
// contract can't parse, and the lookup never finds it. "No record" would invite an operator to
// retry, and SettlesWithin would repeat the comment forever. It still allows one resend, because
// the first response may have been a maintenance page.
func (f Facts) responseOutweighsLookup() bool {
	switch {
	case !f.wasUnexpected() || f.Response.Is(Unprocessed): // The latter is a redirect that is being followed.
		return false
	case f.Lookup.isUnclear(): // It has found an object.
		return false
	case !f.Expired() && (f.Allowed() || f.Terms.Repeatable || f.KeyLeft() > 0):
		return false // The retry doesn't rest on the lookup.
	case f.Terms.Settles > 0:
		return f.requests() > 1
	}
	return f.Lookup.Is(Absent) || f.Lookup.Failed()
}

// stuckOnResponse is like [Facts.stuck], for a response that outweighs the lookup. AtMostOnce
// abandons the action only after the lookup has had its chance to find the effect.
func (f Facts) stuckOnResponse() Step {
	mayStillFind := f.Lookup.Failed() || (f.Terms.Settles > 0 && !f.hasSettled())
	if f.InDoubt == intentlog.AtMostOnce && !mayStillFind {
		return f.abandon(f.reviewResponse())
	}
	return f.reviewResponse()
}

// repeatWait returns how long to put off a repeatable request that has got an unexpected 2xx.
//
// The first such response may be a maintenance page, so the request is repeated at once. But it may
// also be how the service reports a success, and nothing would ever end the repeats. The wait is
// part of the decision, so that neither a redelivery nor a fast recovery loop can shorten it.
func (f Facts) repeatWait() time.Duration {
	status := f.Action.Hold.Code
	if f.Response != nil {
		status = f.Response.Response.StatusCode
	}
	if !f.wasUnexpected() || status/100 != 2 || f.requests() < 2 {
		return 0
	}

	waits := [...]time.Duration{time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour}
	return waits[min(f.requests()-2, len(waits)-1)] - f.requestAge()
}

// awaitRepeat holds an action until [Facts.repeatWait] has passed.
func (f Facts) awaitRepeat() Step {
	wait := f.repeatWait()
	f.Lookup = nil // See reviewResponse.
	step := f.hold(receipt.ReasonUnexpectedResponse)
	step.Wait = f.untilExpiry(wait)
	return step
}
