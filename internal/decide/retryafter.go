package decide

import (
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// A service's Retry-After is recorded with the hold. It therefore outlasts a restart, and binds
// every worker and package recovery alike.

// retryAfterLeft returns what is left of the Retry-After that was recorded with the action's hold.
func (f Facts) retryAfterLeft() time.Duration {
	a := f.Action
	if a.Status != history.Held || f.IgnoresRetryAfter {
		return 0
	}
	return max(time.UnixMilli(a.HeldMS).Add(a.Hold.RetryAfter()).Sub(f.Now), 0)
}

// awaitRetryAfter keeps the action's hold until its Retry-After ends, or until the intent expires.
func (f Facts) awaitRetryAfter() Step {
	hold := f.Action.Hold
	return Step{Reason: hold.Reason, Message: hold.Message, From: hold.From, Recorded: true, AwaitsRetryAfter: true, Wait: f.untilExpiry(f.retryAfterLeft())}
}

// RetryAfterToRecord returns the Retry-After to record with a new hold of the action.
func (f Facts) RetryAfterToRecord() time.Duration {
	// The first hold after a request records its response. Later ones carry over what is left.
	if f.Action.Status != history.Held && f.Response != nil {
		return f.Response.RetryAfter
	}
	return f.retryAfterLeft()
}

// RetryableFor returns how much longer a request that may have arrived can be sent again without
// manual review.
func (f Facts) RetryableFor() time.Duration {
	left := max(f.KeyLeft(), 0)
	if f.Terms.Repeatable || (f.Terms.Settles > 0 && f.HasLookup) {
		left = receipt.Forever
	}
	if !f.Expires.IsZero() {
		left = min(left, f.Expires.Sub(f.Now))
	}
	return left
}
