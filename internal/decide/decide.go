package decide

import (
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// Decision is the decision about an open action. The zero Decision is HoldUnknown.
type Decision uint8

// The decisions.
const (
	HoldUnknown Decision = iota // the outcome is unknown: send nothing
	Retry                       // send the recorded request, with the same key
	Reconcile                   // the request took effect: record the receipt
)

var decisionNames = [...]string{"HoldUnknown", "Retry", "Reconcile"}

func (c Decision) String() string { return decisionNames[c] }

// Guarantee is the declared reason why a repeated request has no second effect.
type Guarantee uint8

// The guarantees.
const (
	None       Guarantee = iota
	Keys                 // the service deduplicates by key, for a limited time
	Repeatable           // the request has no second effect by its nature
	Settled              // an effect that the lookup doesn't find by now will never appear
)

var guaranteeNames = [...]string{"none", "keys", "repeatable", "settled"}

func (g Guarantee) String() string { return guaranteeNames[g] }

// Evidence is the input of a decision.
type Evidence struct {
	Find       Kind           // result of the lookup
	Reason     receipt.Reason // for Unknown: why
	Guarantee  Guarantee      // declared by the contract
	Holds      bool           // whether the guarantee covers a request now
	Unsent     bool           // no request of the action was sent
	Allowed    bool           // a recorded decision allows one request under this claim
	Conflicted bool           // the service has the key with a different request
	Refused    bool           // the service refused the last request, and the contract doesn't say whether for good
}

// Decide returns the decision and, for HoldUnknown, its reason.
func Decide(e Evidence) (Decision, receipt.Reason) {
	switch {
	case e.Find == Committed:
		return Reconcile, ""
	case e.Find == Refusal:
		return HoldUnknown, receipt.ReasonUnclearRefusal
	case e.Find == Working:
		return HoldUnknown, receipt.ReasonInFlight
	case e.Find == Mismatched || e.Conflicted && !e.Allowed:
		return HoldUnknown, receipt.ReasonConflict // the same request would conflict again
	case e.Allowed || e.Unsent:
		return Retry, ""
	case e.Refused:
		return HoldUnknown, receipt.ReasonUnclearRefusal // a request that is declined now may succeed days later
	case e.Find == Absent, e.Guarantee == Repeatable:
	case e.Reason == receipt.ReasonNoLookup && e.Guarantee == Keys:
		// Without a lookup, repeating the request shows the outcome.
	default:
		return HoldUnknown, e.Reason
	}
	switch {
	case e.Guarantee != None && e.Holds:
		return Retry, ""
	case e.Guarantee == Keys:
		return HoldUnknown, receipt.ReasonKeyExpired
	case e.Guarantee == Settled:
		return HoldUnknown, receipt.ReasonInFlight // the effect may still appear
	}
	return HoldUnknown, receipt.ReasonUnsafeRetry
}

// WhyRetry returns the reason for a Retry that ends a hold, in words for the log.
func (e Evidence) WhyRetry() string {
	switch {
	case e.Unsent:
		return "no request was sent"
	case e.Guarantee == Repeatable:
		return "the contract declares the request repeatable"
	case e.Reason == receipt.ReasonNoLookup:
		return "the idempotency key is still valid"
	}
	return "lookup result: " + e.Find.String()
}

// Recheck returns the first and the longest wait between the checks of a held action. status is
// that of the last response, or zero.
func Recheck(reason receipt.Reason, status int) (first, longest time.Duration) {
	switch reason {
	case receipt.ReasonTransport, receipt.ReasonUnreachable, receipt.ReasonThrottled:
		if status < 500 { // otherwise the service is reachable, but fails
			return time.Second, 5 * time.Minute
		}
	case receipt.ReasonUnknownTarget:
		return 5 * time.Second, 2 * time.Minute // another worker may have the target
	case receipt.ReasonAuth:
		return 30 * time.Second, 4 * time.Hour
	case receipt.ReasonUnsafeRetry, receipt.ReasonKeyExpired:
		return time.Minute, time.Hour
	}
	return time.Second, time.Hour
}
