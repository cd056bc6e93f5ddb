package decide

import (
	"cmp"
	"errors"
	"net/http"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ready"
	"github.com/intentlog/intentlog/receipt"
)

// This file describes holds: which reason they show, who can resolve them, and when they are
// checked.

// ErrLeftSandbox is the NoTarget of a request that was recorded for a test environment, if its
// target may be the live service by now.
var ErrLeftSandbox = errors.New("the request was recorded for a sandbox")

// whyUnsafe returns the reason to show if nothing makes a retry safe.
func (f Facts) whyUnsafe() receipt.Reason {
	a := f.Action
	switch {
	case f.wasForbidden():
		return receipt.ReasonForbidden
	case f.Terms.KeyTTL > 0:
		return receipt.ReasonKeyExpired
	case f.Lookup.Is(Absent):
		return receipt.ReasonUnsafeRetry
	case f.Lookup != nil:
		return f.Lookup.Reason
	case f.Response != nil && f.Response.Proof != Unprocessed:
		return f.Response.Reason
	case a.Status == history.Held && a.Hold.Manual:
		return a.Hold.Reason
	}
	return receipt.ReasonNoLookup
}

// wasForbidden reports whether the last request's credentials were refused in a way that doesn't
// prove that it was not processed, as with a 403.
func (f Facts) wasForbidden() bool {
	if f.Response != nil {
		return f.Response.Proof == Unknown && f.Response.Reason == receipt.ReasonAuth
	}

	h := f.Action.Hold
	aboutRequest := h.From != history.FromLookup || h.Code == http.StatusForbidden // as opposed to the lookup
	return f.heldFor(receipt.ReasonAuth) && !h.Unsent && aboutRequest
}

// nobodyCanLookUp reports whether it is pointless for a worker to check the action's hold. Package
// recovery can't know that, unless a worker has said so.
func (f Facts) nobodyCanLookUp() bool {
	if f.HasLookup {
		return false
	}
	return !f.OthersMayLookUp || (f.Action.Status == history.Held && f.Action.Hold.Manual)
}

// refusal returns the reason if the service has refused the last request, and "" otherwise.
func (f Facts) refusal() receipt.Reason {
	switch a := f.Action; {
	case f.Allowed():
		return ""
	case f.Response != nil && reasons[f.Response.Reason].refusal:
		return f.Response.Reason
	case a.Status == history.Held && reasons[a.Hold.Reason].refusal:
		return a.Hold.Reason
	}
	return ""
}

// hold holds an action until its next check.
func (f Facts) hold(reason receipt.Reason) Step {
	a := f.Action
	step := Step{Reason: reason, Evidence: f.Response, Message: f.Response.Message()}
	switch found := f.lookupMessage(reason); {
	case reason == receipt.ReasonUnknownTarget && f.NoTarget != nil:
		step.Message = ErrorText(f.NoTarget, "")
		step.LeftSandbox = errors.Is(f.NoTarget, ErrLeftSandbox)
	case found != "" && (!reasons[reason].refusal || f.Lookup.Is(Conflict) || f.Lookup.isUnclear()): // A refusal's own message is more useful.
		step.From = history.FromLookup
		step.Message = found
	case step.Message == "" && a.Status == history.Held && a.Hold.Reason != receipt.ReasonUnknownTarget:
		step.From = a.Hold.From
		if !IsMessageOutdated(a.Hold, f.Lookup) {
			step.Message = a.Hold.Message
		}
	}

	// After its time limit, a pending action waits for a report or an operator.
	cannotPoll := a.Accepted != "" && f.nobodyCanLookUp() && f.NoTarget == nil
	step.Manual = reason == receipt.ReasonConflict || cannotPoll
	if !step.Manual {
		step.Wait = f.holdWait(reason)
	}

	// Repeated checks must not grow the log. A lookup or a Target.Ready that fails in a new way is
	// worth an event, up to a limit.
	const maxHolds = 20
	isAboutCheck := step.From == history.FromLookup || ready.IsFailure(reason, step.Message)
	isNews := isAboutCheck && step.Message != "" && a.Holds < maxHolds && !sameKind(a.Hold.Message, step.Message)
	step.Recorded = f.heldFor(reason) && a.Hold.Manual == step.Manual && !isNews && (a.Hold.LeftSandbox || !step.LeftSandbox)
	return step
}

// keepHold leaves the action's hold as it is.
func (f Facts) keepHold() Step {
	h := f.Action.Hold
	return Step{Reason: h.Reason, Message: h.Message, From: h.From, Recorded: true, Manual: h.Manual, Wait: f.holdWait(h.Reason)}
}

func (f Facts) heldFor(reason receipt.Reason) bool {
	return f.Action.Status == history.Held && f.Action.Hold.Reason == reason
}

// NoRecord is the message for a lookup that has found nothing.
const NoRecord = "no record"

// lookupMessage returns what the lookup adds to the reason of a hold, in words for the log.
func (f Facts) lookupMessage(reason receipt.Reason) string {
	switch {
	case f.Lookup.isOutage() && f.Lookup.Reason != reason:
		return "" // The hold would outlast the failure, and go on telling an operator to wait.
	case f.Lookup.Is(Absent) && !f.Lookup.MayBeBlind():
		return NoRecord
	case f.Lookup.Is(InFlight):
		return "still in progress"
	case f.Lookup.Failed() && reason == receipt.ReasonUnexpectedResponse:
		return cmp.Or(f.Lookup.Message(), string(reason)) // Without a message, the hold would seem to be about the request.
	}
	return f.Lookup.Message()
}

// IsMessageOutdated reports whether a hold's message describes an earlier lookup, and so must give
// way to the result of a new one. A refusal that a lookup has found stays true. lookup may be nil.
func IsMessageOutdated(h history.Hold, lookup *Result) bool {
	return lookup != nil && h.From == history.FromLookup && !reasons[h.Reason].refusal
}

// holdWait returns the time until the next check of a hold. It grows with the number of holds,
// and with the age of the current one.
func (f Facts) holdWait(reason receipt.Reason) time.Duration {
	a := f.Action
	first := cmp.Or(reasons[reason].first, time.Second)
	longest := cmp.Or(reasons[reason].longest, time.Hour)
	if f.Response != nil && f.Response.Response.StatusCode >= 500 {
		longest = max(longest, time.Hour) // The service is reachable, but fails for this request.
	}

	wait := first << min(a.Holds, 20)
	if a.Status == history.Held {
		wait = max(wait, f.Now.Sub(time.UnixMilli(a.HeldMS))/2)
	}
	if reason == receipt.ReasonUnknownTarget && !f.heldFor(reason) {
		wait = first // A worker that knows the target should get its turn before anyone is alerted.
	}
	if reason == receipt.ReasonAwaitingCall && !f.MayHaveArrived() {
		wait = longest // There is nothing to look up.
	}
	if reason == receipt.ReasonAuth && f.Response.Is(Unprocessed) {
		// Renewed credentials should take effect within a minute, so check often. That costs few
		// requests, because the circuit breaker admits one probe at a time. But each probe adds
		// events, so an action that has been probing for hours slows down.
		const promptHolds = 300
		wait = 20 * time.Second << min(max(a.Holds-promptHolds, 0)/10, 20)
		longest = 15 * time.Minute
	}

	wait = min(wait, longest)
	if left := f.KeyLeft(); left > 0 && f.MayHaveArrived() { // Try once more before the key expires.
		wait = min(wait, max(left/2, first))
	}

	wait = max(f.jitter(wait), f.lookupRetryAfter())
	if f.Response != nil {
		wait = max(wait, f.Response.RetryAfter)
	}
	return f.untilExpiry(wait)
}

// untilExpiry shortens a wait that would outlast the intent.
func (f Facts) untilExpiry(wait time.Duration) time.Duration {
	if f.Expires.IsZero() || f.Expired() {
		return wait
	}
	return min(wait, f.Expires.Sub(f.Now))
}

// pollWait returns the time until the next check of a pending action.
func (f Facts) pollWait() time.Duration {
	var age time.Duration
	left := f.PendingLimit

	// The first check is always scheduled soon, because the worker that makes it may have a lookup.
	if a := f.Action; a.Accepted != "" {
		age = f.Now.Sub(time.UnixMilli(a.AcceptedMS))
		left = a.Overdue().Sub(f.Now)
		if f.nobodyCanLookUp() && f.NoTarget == nil {
			return left // There is nothing to poll, so wait for the time limit.
		}
	}

	wait := cmp.Or(f.PollInterval, max(f.jitter(min(age/4, time.Hour)), 5*time.Second))
	if f.Lookup != nil {
		wait = max(wait, f.Lookup.RetryAfter)
	}
	return min(wait, left)
}

// jitter returns a duration between d/2 and d.
func (f Facts) jitter(d time.Duration) time.Duration { return d - time.Duration(f.Jitter*float64(d/2)) }
