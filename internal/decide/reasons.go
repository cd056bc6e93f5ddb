package decide

import (
	"time"

	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// policy says how holds with a given reason are treated.
type policy struct {
	// transient holds are expected to resolve without an operator, unless they are marked as
	// manual.
	transient bool
	// refusal means that the service refused the request, so it is resent only after a decision.
	// Otherwise a payment that is declined today could succeed days later, when nobody wants it.
	refusal bool
	// fromCallers means that the user's Lookup, Send or parser may return the reason as its error.
	fromCallers bool
	// first and longest bound the backoff between checks of the hold.
	first, longest time.Duration
}

// reasons maps the reason of a hold to its policy.
var reasons = map[receipt.Reason]policy{
	receipt.ReasonTransport:   {transient: true, fromCallers: true, first: time.Second, longest: 5 * time.Minute},
	receipt.ReasonThrottled:   {transient: true, fromCallers: true, first: time.Second, longest: 5 * time.Minute},
	receipt.ReasonUnreachable: {transient: true, fromCallers: true, first: time.Second, longest: 5 * time.Minute},
	receipt.ReasonInFlight:    {transient: true, first: time.Second, longest: time.Hour},
	receipt.ReasonAuth:        {transient: true, fromCallers: true, first: 30 * time.Second, longest: 4 * time.Hour},

	receipt.ReasonAwaitingCall: {transient: true, first: time.Second, longest: time.Hour},

	receipt.ReasonUnknownTarget:      {fromCallers: true, first: 5 * time.Second, longest: 2 * time.Minute}, // another worker may have it
	receipt.ReasonMissingCredentials: {fromCallers: true, first: 30 * time.Second, longest: 10 * time.Minute},

	receipt.ReasonUnsafeRetry:    {first: time.Minute, longest: time.Hour},
	receipt.ReasonNoLookup:       {fromCallers: true, first: time.Second, longest: time.Hour},
	receipt.ReasonKeyExpired:     {fromCallers: true, first: time.Minute, longest: time.Hour},
	receipt.ReasonUnclearRefusal: {refusal: true, fromCallers: true, first: time.Second, longest: time.Hour},
	receipt.ReasonForbidden:      {refusal: true, first: time.Minute, longest: time.Hour},
	receipt.ReasonRetryRejected:  {refusal: true, first: time.Second, longest: time.Hour},
	receipt.ReasonOverdue:        {first: time.Hour, longest: time.Hour},
	receipt.ReasonExpired:        {first: time.Second, longest: time.Hour},
	receipt.ReasonCanceled:       {first: time.Second, longest: time.Hour},

	receipt.ReasonContradicted:    {},
	receipt.ReasonDuplicateEffect: {},

	receipt.ReasonConflict:           {refusal: true},
	receipt.ReasonUnexpectedResponse: {fromCallers: true, first: time.Second, longest: time.Hour},
}

// AutoResolves reports whether a hold is expected to resolve without an operator.
func AutoResolves(reason receipt.Reason, manual bool) bool {
	return reasons[reason].transient && !manual
}

// IsRefusal reports whether a hold's reason means that the service has refused the request.
func IsRefusal(reason receipt.Reason) bool { return reasons[reason].refusal }

// WaitsForWorker reports whether a group of jobs needs only a worker to go on, so that a pause of
// their target is what delays them.
func WaitsForWorker(g store.Group) bool {
	reason := receipt.Reason(g.Reason)
	return g.State == store.Active || (g.State == store.Held && AutoResolves(reason, g.Manual) && reason != receipt.ReasonAwaitingCall)
}

// WaitsToBeSent is like [WaitsForWorker], but includes the wrapped calls that await their messages.
// A pause or an open circuit breaker stops those too, although its end doesn't send them.
func WaitsToBeSent(g store.Group) bool {
	return WaitsForWorker(g) || (g.State == store.Held && receipt.Reason(g.Reason) == receipt.ReasonAwaitingCall)
}
