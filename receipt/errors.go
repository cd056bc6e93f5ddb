package receipt

import (
	"errors"
	"time"
)

// These errors are evidence about a single request or lookup. Return them from a [Lookup], a
// Target's Send, [Contract.ParseObject] or [HTTP.ParseResponse], or pass them to
// recovery.Claim.Finish. They may be wrapped to add the service's message. Of these errors,
// ParseObject can use only ErrPending and ErrRejected.
//
// Evidence is not the outcome of an action. For example, a rejected retry doesn't show that the
// first request failed too. The library combines the evidence with the log, and reports the outcome
// with the errors of package intentlog. So return ErrRejected from a Send, but test the result of
// Worker.Do or Claim.Finish for intentlog.ErrNoEffect. Only ErrPending serves as both.
var (
	// ErrAbsent reports that the service has no record of the action right now. It doesn't prove
	// that there will be no effect, because an earlier request may still arrive. See
	// [Contract.SettlesWithin].
	ErrAbsent = errors.New("no record of the action")

	// ErrInFlight reports that the service is still processing a request of the action, and has no
	// response to it yet. The library checks again later, and the circuit breaker doesn't count it
	// as a failure.
	//
	// If a Lookup returns it, the action waits. If a request ends with it, the outcome is unknown:
	// the request is retried if the contract allows that, and otherwise the target's InDoubt
	// applies.
	ErrInFlight = errors.New("service is still processing the action")

	// ErrPending reports that the service has accepted the request and will produce the result
	// later, as with a payout in progress. Return it together with a receipt that holds the
	// service's Reference. A pending action is never sent again; its result arrives by a Lookup or
	// by a webhook that you pass to recovery.Report or Worker.Report.
	ErrPending = errors.New("action is pending")

	// ErrConflict reports that the service has seen the action's idempotency key with a different
	// request, or that some other request has already had the effect, as when an order is already
	// captured. The action is held for manual review.
	ErrConflict = errors.New("idempotency key was used with a different request")

	// ErrUnprocessed reports that this request had no effect and never will, so it is safe to send
	// again. Either it was never sent, or the service turned it away before doing any work. To
	// record which, also wrap [ReasonUnreachable], [ReasonAuth] or [ReasonThrottled].
	ErrUnprocessed = errors.New("request was not processed")

	// ErrRejected reports that the service rejected the request permanently and without an effect.
	// The action is rejected only if none of its other requests can have taken effect. Otherwise it
	// is held with [ReasonRetryRejected], unless a Worker's Target.InDoubt abandons it.
	ErrRejected = errors.New("request was rejected")

	// ErrRedirect is what [Contract.Judge] returns for status 307 or 308. A Worker follows the
	// redirect with the same key if it leads to another path under the target's Base, and for a 307
	// only if the path's last segment stays the same. Otherwise the outcome is
	// unknown.
	ErrRedirect = errors.New("request was redirected")
)

// ResponseError is the type of the errors that [Contract.Judge] returns.
type ResponseError struct {
	// Response is the response, with only the headers that are recorded.
	Response Response

	// RetryAfter is how long the service asked the client to wait, capped at an hour. It doesn't
	// imply that a retry is safe.
	RetryAfter time.Duration

	// Stored reports whether the response is a rejection that passed both HTTP.FromService and
	// HTTP.Stored, so that [Contract.Replays] applies to it.
	Stored bool

	// Err is what the response proves. It wraps one of this package's errors or a [Reason], unless
	// HTTP.ParseResponse returned an error of its own.
	Err error
}

// Error returns the text of Err.
func (e *ResponseError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *ResponseError) Unwrap() error { return e.Err }
