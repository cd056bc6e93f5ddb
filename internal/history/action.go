package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Status is the state of an action. The zero Status is Unrequested.
type Status uint8

// The states of an action.
const (
	Unrequested Status = iota
	Requested          // the request is recorded, its outcome is not
	Held               // nothing is sent until the hold is resolved
	Pending            // the service has accepted the request; the result comes later
	Confirmed          // the request took effect
	Rejected           // there is no effect, and never will be
	Abandoned          // the outcome is unknown, and no more requests are sent
)

var statusNames = [...]string{"unrequested", "requested", "held", "pending", "confirmed", "rejected", "abandoned"}

func (s Status) String() string { return statusNames[s] }

// Open reports whether the action still needs an outcome.
func (s Status) Open() bool { return s == Requested || s == Held || s == Pending }

// Action is the state of one action. Times that end in MS are commit times by the store's
// clock, in Unix milliseconds, unless they say otherwise.
type Action struct {
	ID     string
	Status Status
	Digest string
	Detail string // of ACTION_REQUESTED, as encoded by [Request.Encode]
	Erased bool   // the job was erased after the action had ended, so its events have no data

	Wrapped        bool // see [Request]
	requestAttempt int32
	// Replacements counts the times that Digest and Detail have changed. See [Replaced].
	Replacements  int
	awaitsRequest bool

	RequestedMS int64
	EmittedMS   int64 // time of the request by its writer's clock
	SettledMS   int64 // time of the outcome

	// Grant is the step of the event that allows the current claim to send a request, or 0 if there
	// is none. Sent counts the earlier grants under which a request may have been processed.
	Grant int32
	Sent  int
	// FirstSendMS is a lower bound for the time of the first of those requests, including that of
	// Grant, or 0 if there is none. LastSendMS is an upper bound for the last one that Sent counts.
	FirstSendMS, LastSendMS int64
	grantSends              string   // the Sends of the claim that has Grant
	sentKinds               []string // and of those that Sent counts; see [Action.MayHaveSent]
	failures                []string // the ways in which those requests have ended; see [Action.Failure]
	refused                 int      // how many of them have ended with a 4xx; see [Action.WasOnlyRefused]

	// Void is how many of the requests that Sent counts are proved to have had no effect: a lookup
	// found nothing when they could no longer arrive. They may still have left a failed object.
	// ProofAttempt is the claim that recorded the proof; zero if there is none.
	Void         int
	ProofAttempt int32

	// Allowed reports that an operator or the target's InDoubt has allowed a request without
	// further evidence, and that Sent doesn't count that request yet.
	Allowed bool
	// AllowedByOperator reports that an operator gave the last such permission.
	AllowedByOperator bool
	// AllowedUnderKey reports that an operator gave that permission while the idempotency key was
	// valid, and so was told that the request is safe.
	AllowedUnderKey bool
	Forced          int // such decisions while a request may have arrived: each may add an effect
	OperatorRetries int
	OperatorRetryMS int64 // when the last of those was recorded
	SettingRetries  int
	// LoopRetries counts the holds that package recovery has resolved with a retry, since an
	// operator last did.
	LoopRetries int
	RetriedMS   int64 // when a hold was last resolved with a retry

	// Stop is the decision that no more requests are sent, or nil. An operator's retry undoes it.
	Stop *Resolution

	// NeedsTerms reports that the action was enqueued, and its [Terms] aren't recorded yet. A claim
	// must record them before the first request is sent.
	NeedsTerms bool
	Terms      Terms // as recorded with the request, or by that claim
	// KeyReplaced reports that a request may have arrived with another idempotency key than the
	// recorded one. Terms then no longer rely on the key.
	KeyReplaced bool

	Hold   Hold   // the last hold while the action was open, or the rejection
	HoldID string // event ID of the last hold, including a Contradiction
	HeldMS int64
	Holds  int // number of holds
	// ReasonMS is when Hold got its reason. Unlike HeldMS, it stays the same if the next hold
	// repeats that reason.
	ReasonMS int64
	// HadRetryAfter reports that one of the holds has recorded the service's Retry-After.
	HadRetryAfter bool
	// Throttled reports that the last hold is for a request that got status 429, 503 or 403, and
	// that Sent hasn't grown since.
	Throttled bool
	kept      keptResponse
	Answer    Answer // zero unless the action is wrapped, and its last request got a response

	// IsShed reports that the action's bodies aren't in memory. See [Job.Shed].
	IsShed bool

	// Accepted is the detail of ACTION_PENDING; empty if the action was never pending.
	Accepted     string
	AcceptedMS   int64
	pendingTerms PendingTerms

	Receipt   string // detail of the confirmation; empty if an operator's decision or response confirmed the action
	Reference string // the service's ID for the effect, or for the pending object
	By        string // the operator or setting that decided the outcome; empty if the service did
	Why       string // the reason for that decision
	// OperatorReference is the reference that an operator gave. It may be any text, so it is
	// never compared with those of the service.
	OperatorReference string
	supplied          *ResponseDoc // see [Action.SuppliedResponse]

	// Sandbox combines the signs in the action's receipts. A webhook has none of its own.
	Sandbox Sandbox

	// An action usually has one object at the service, but each of its requests may create one.
	// These are the references of those that were ever pending, and of those that have failed.
	AcceptedObjects, FailedObjects []string
	// ObjectAfterProof is the pending object, if it is known to come from a request that Void
	// doesn't count.
	ObjectAfterProof string
	// WasJudged reports that a ParseObject has found one of the objects pending or failed.
	WasJudged bool

	// Contradiction is the open hold for evidence that doesn't fit the action's outcome, or nil.
	// Unlike other holds, it can follow an outcome, and it doesn't change the Status of an action
	// that has one.
	Contradiction *Hold
	// ExtraSuccesses lists the references of the successes that such holds have recorded, including
	// holds that have ended. The same evidence doesn't open a second hold.
	ExtraSuccesses []string
	// UnjudgedReports does the same for the holds that have an Unjudged report, by its digest.
	UnjudgedReports []string
}

// ReadAction returns the state of an action after its own events, the first of which is its
// request. That is enough for its outcome, but not for what depends on the job's claims, such as
// [Action.MayHaveArrived].
func ReadAction(events []store.Record) (*Action, error) {
	if len(events) == 0 || events[0].Type != store.ActionRequested {
		return nil, fmt.Errorf("%w: an action without ACTION_REQUESTED", ErrMalformed)
	}

	a := &Action{ID: events[0].ActionID, Status: Requested, Digest: events[0].PayloadDigest, Detail: events[0].Detail}
	for _, r := range events[1:] {
		if r.Type == store.ActionRequested && a.awaitsRequest {
			a.replace(&r, a.Terms)
			continue
		}
		if err := a.apply(&r); err != nil {
			return nil, fmt.Errorf("event %q: %w", r.EventID, err)
		}
	}
	return a, nil
}

// Recorded returns when the action was recorded. The commit time alone won't do, because the events
// of a log that was moved to another store were committed again.
func (a *Action) Recorded() time.Time {
	if a.EmittedMS <= 0 { // Another program wrote the event, and left its own time out.
		return time.UnixMilli(a.RequestedMS)
	}
	return time.UnixMilli(min(a.RequestedMS, a.EmittedMS))
}

// Requests returns how many requests of the action the service may have processed.
func (a *Action) Requests() int {
	if a.Grant != 0 {
		return a.Sent + 1
	}
	return a.Sent
}

// MayHaveArrived reports whether the service may have processed a request of the action.
func (a *Action) MayHaveArrived() bool {
	return a.Requests() > 0 || a.Accepted != "" || a.Status == Confirmed
}

// MayHaveSent reports whether a request with the given Claim.Sends may have arrived. isGrantUnused
// leaves out the current grant.
func (a *Action) MayHaveSent(sends string, isGrantUnused bool) bool {
	return slices.Contains(a.sentKinds, sends) || (a.Grant != 0 && !isGrantUnused && a.grantSends == sends)
}

// IsPlaceholder reports whether the action was canceled before its request was recorded. Its empty
// request then stands for any request with that name.
func (a *Action) IsPlaceholder() bool { return a.Status == Rejected && a.Detail == "" }

// Overdue returns the time at which a pending action is held.
func (a *Action) Overdue() time.Time {
	return time.UnixMilli(a.AcceptedMS).Add(millis(a.pendingTerms.LimitMS))
}

// Request returns the recorded request, with its Terms.
func (a *Action) Request() (Request, error) {
	r, err := ParseRequest(a.ID, a.Detail)
	r.Terms = a.Terms
	if a.IsShed {
		r.PayloadOmitted = true // It must never be sent.
	}
	return r, err
}

// KnownTerms returns the terms for a reader without a contract, such as the console: the recorded
// ones, weakened by those of the worker that wrote the last hold.
func (a *Action) KnownTerms() Terms {
	if a.Hold.Terms == nil {
		return a.Terms
	}
	return a.Terms.Weaker(*a.Hold.Terms)
}

// Target returns the target of the recorded request.
func (a *Action) Target() string { return targetOf(a.Detail) }

// Confirmation returns the receipt of a confirmed action. key is its idempotency key.
func (a *Action) Confirmation(key string) *receipt.Receipt {
	r := &receipt.Receipt{Key: key, Digest: a.Digest, By: a.By}
	if a.Receipt != "" {
		r, _ = ParseReceipt(a.Receipt, key) // checked when it was applied
	}
	r.Reference = cmp.Or(r.Reference, a.OperatorReference, a.Reference)
	if supplied := a.SuppliedResponse(); supplied != nil && len(r.Body) == 0 {
		r.Response = *supplied
	}
	return r
}

// Disputed reports whether the action's outcome is in question: the service has said that it
// succeeded, although it was rejected or its object had failed. Only an operator can decide it.
func (a *Action) Disputed() bool { return a.Contradiction != nil && a.Status != Confirmed }

// CurrentHold returns the hold that HoldID identifies, or nil if that hold has ended.
func (a *Action) CurrentHold() *Hold {
	switch {
	case a.Contradiction != nil:
		return a.Contradiction
	case a.Status == Held:
		return &a.Hold
	}
	return nil
}

// NeedsJudging reports whether the action's objects can be pending or failed, so that only a
// contract with a ParseObject can tell whether one of them is an effect.
func (a *Action) NeedsJudging() bool { return a.Terms.Judged || a.WasJudged }

// IsOther reports whether a reference names a different object than the recorded one.
func (a *Action) IsOther(reference string) bool {
	return reference != "" && a.Reference != "" && reference != a.Reference
}

// HasFailed reports whether an object of the action is known to have failed.
func (a *Action) HasFailed(reference string) bool { return slices.Contains(a.FailedObjects, reference) }

// Knows reports whether any event of the action names the object.
func (a *Action) Knows(reference string) bool {
	return reference == a.Reference || a.HasFailed(reference) ||
		slices.Contains(a.AcceptedObjects, reference) || slices.Contains(a.ExtraSuccesses, reference)
}

// String returns the action's ID and status, without the payload or the receipt.
func (a Action) String() string {
	return fmt.Sprintf("%s %s (request %d bytes, receipt %d bytes)", a.ID, a.Status, len(a.Detail), len(a.Receipt))
}

// GoString omits the payload from %#v.
func (a Action) GoString() string { return "history.Action{" + a.String() + "}" }
