package receipt

// Reason is why the outcome of an action is unknown. The log and the operator's console show
// it with each hold. It implements error, so that a [Lookup] can return it.
type Reason string

// The reasons, grouped by what resolves them.
const (
	// These may resolve automatically: a running worker retries.
	ReasonTransport   Reason = "transport"   // connection error, timeout or 5xx status
	ReasonThrottled   Reason = "throttled"   // the service asked for a retry later, as with status 429
	ReasonUnreachable Reason = "unreachable" // the request was never sent
	ReasonInFlight    Reason = "in_flight"   // the service is still processing the request

	// These resolve once an operator corrects the configuration.
	ReasonAuth          Reason = "auth"           // status 401, 403 or 407: check the credentials
	ReasonUnknownTarget Reason = "unknown_target" // the worker has no target with this name

	// These need an operator's decision.
	ReasonUnsafeRetry    Reason = "unsafe_retry"    // the service has no record, but the contract doesn't allow a retry
	ReasonNoLookup       Reason = "no_lookup"       // the contract has no lookup for the request
	ReasonKeyExpired     Reason = "key_expired"     // the service may have deleted the idempotency key
	ReasonUnclearRefusal Reason = "unclear_refusal" // an error status that the contract doesn't list as final
	ReasonMaxAttempts    Reason = "max_attempts"    // all allowed attempts ended without a clear outcome

	// These need a developer.
	ReasonConflict           Reason = "conflict"            // the service has the idempotency key with a different request
	ReasonUnexpectedResponse Reason = "unexpected_response" // a response that the contract doesn't describe
	ReasonDuplicateEffect    Reason = "duplicate_effect"    // two receipts: the request may have taken effect twice
	ReasonCorruptHistory     Reason = "corrupt_history"     // the job's events in the log are inconsistent
)

func (r Reason) Error() string { return "unknown: " + string(r) }
