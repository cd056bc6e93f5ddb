package receipt

// A Reason says why an action is held, or why it was rejected. It is recorded in the log, and shown
// by intentctl and the console. It implements error so that a [Lookup] or a Target's Send can
// return it.
//
// A reason doesn't say whether the action took effect. For example, [ReasonExpired] is given both
// for a request that expired unsent, and for one that may have arrived before it expired. The
// errors of Claim.Send and Worker.Do therefore never match a Reason with errors.Is. Read the Reason
// field of intentlog.HeldError or intentlog.RejectedError instead.
type Reason string

// These are the reasons for holds, grouped by what resolves them.
const (
	// Recovery retries these, if the contract or the log makes that safe.
	ReasonTransport   Reason = "transport"   // connection error, timeout or 5xx status
	ReasonThrottled   Reason = "throttled"   // the service asked for a retry later, as with status 429
	ReasonUnreachable Reason = "unreachable" // the last request was never sent, as after an error of Target.Ready
	ReasonInFlight    Reason = "in_flight"   // the service is still processing the request
	ReasonAuth        Reason = "auth"        // status 401, 403 or 407, or Target.Auth failed

	// ReasonPaused means that an operator has paused the target, and that the request waits for the
	// end of that pause. It is never recorded in the log.
	ReasonPaused Reason = "paused"

	// ReasonAwaitingCall means that a request of Worker.Wrap waits for its program to make the same
	// call again. Recovery never sends it, so queue its message again, or cancel the action.
	ReasonAwaitingCall Reason = "awaiting_call"

	// These resolve themselves once the configuration is corrected.
	ReasonUnknownTarget      Reason = "unknown_target"      // the program has no target that accepts the request
	ReasonNewerVersion       Reason = "newer_version"       // the job was written by a newer version of this library
	ReasonMissingCredentials Reason = "missing_credentials" // the request had a secret that Target.Auth doesn't set

	// These need manual review, unless a lookup or a webhook supplies the outcome first.
	ReasonUnsafeRetry    Reason = "unsafe_retry"    // the service has no record, but the contract doesn't allow a retry
	ReasonNoLookup       Reason = "no_lookup"       // the contract has no lookup, or its lookup can't decide
	ReasonKeyExpired     Reason = "key_expired"     // the service may have deleted the idempotency key
	ReasonUnclearRefusal Reason = "unclear_refusal" // an error response, or a state of the object, that the contract doesn't list as final
	ReasonForbidden      Reason = "forbidden"       // access to one resource was denied, or the status is 403 and the contract doesn't allow a retry
	ReasonRetryRejected  Reason = "retry_rejected"  // one request was rejected, but another may have arrived
	ReasonOverdue        Reason = "overdue"         // the action has been pending for longer than the contract's PendingLimit
	ReasonRestored       Reason = "restored"        // the log was restored from a backup, and the request may have been sent since

	// These record evidence that contradicts the log, even after an outcome. An operator closes
	// them.
	ReasonContradicted    Reason = "contradicted"     // a success for an action that was rejected, or for an object that had failed
	ReasonDuplicateEffect Reason = "duplicate_effect" // the action is confirmed, and a second object has succeeded or still may

	// These usually indicate a bug or damage, and need a developer.
	ReasonConflict           Reason = "conflict"            // the service has seen the key with a different request, or may know the request by another key
	ReasonUnexpectedResponse Reason = "unexpected_response" // a response that the contract doesn't describe
	ReasonCorruptHistory     Reason = "corrupt_history"     // the job's events in the log are inconsistent
)

// These are the reasons for rejections.
const (
	ReasonRejected Reason = "rejected" // by the service, or by an operator's decision about a hold

	// ReasonCanceled means that the action was withdrawn. If it was stopped after a request may
	// have arrived, it is held with this reason instead, as for ReasonExpired.
	ReasonCanceled Reason = "canceled"

	// ReasonExpired means that Intent.Expires has passed. If a request may have arrived, the action
	// is held with this reason instead, or abandoned if its target sets InDoubt.
	ReasonExpired Reason = "expired"
)

// Error returns the reason's name, such as "transport".
func (r Reason) Error() string { return string(r) }
