package decide

import (
	"net/http"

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
