package decide

import (
	"fmt"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// Facts is the input to a decision about one action.
type Facts struct {
	// From the log.
	Action  *history.Action
	Expires time.Time
	// JobDisputed reports that an action of the job is disputed, so that none may be started.
	JobDisputed bool

	// From the contract.
	Terms        history.Terms // the recorded ones, weakened by the current contract
	NoTarget     error         // why the caller has no contract and can't reach the service; may be nil
	HasLookup    bool
	CanJudge     bool // the contract has a ParseObject
	InDoubt      intentlog.InDoubt
	PollInterval time.Duration // zero for an interval that grows
	PendingLimit time.Duration
	// OthersMayLookUp is set for package recovery. Even if it wasn't given a lookup, a Worker on
	// the same log may have one.
	OthersMayLookUp bool

	// IsCall reports that the caller has asked for this very action, and isn't just recovering it.
	IsCall bool

	// What only the caller knows.
	Unused   bool      // the caller holds the action's grant, and no request under it was processed
	Response *Result   // the result of the caller's last request; nil if it sent none
	Lookup   *Result   // the result of a lookup since that request; nil if there was none
	AskedAt  time.Time // a lower bound for the start of that lookup, or else for the current time, by the store's clock
	// IgnoresRetryAfter is set for an SDK that has seen the service's Retry-After, and follows it
	// itself.
	IgnoresRetryAfter bool

	// Now is an upper bound for the current time by the store's clock. If that clock was set back,
	// LocalNow is the time by the caller's own clock; otherwise it is zero.
	Now, LocalNow time.Time
	// Jitter is a random number in [0, 1). It spreads the checks of holds over time.
	Jitter float64

	failedLookup *Result // see [Facts.setAsideFailedLookup]
}

// Verb is the kind of a [Step]. The zero Verb is Hold.
type Verb uint8

// The verbs.
const (
	Hold    Verb = iota // record that nothing is sent for now
	Send                // send the recorded request, with the same key
	Confirm             // record the receipt
	Pend                // record that the service has accepted the request
	Reject              // record that there is no effect, and never will be
	LookUp              // ask the service, and decide again
	Done                // do nothing: the action has ended, or is waiting for a disputed one
)

// String returns the name of the decision, as package recovery calls it.
func (v Verb) String() string {
	names := [...]string{"HoldUnknown", "Retry", "Reconcile", "Pending", "Rejected", "LookUp", "Done"}
	if int(v) >= len(names) {
		return fmt.Sprintf("Verb(%d)", uint8(v))
	}
	return names[v]
}

// Step is what to do next about an action.
type Step struct {
	Verb     Verb
	Evidence *Result        // the result that justifies the step; may be nil for Hold and Reject
	From     string         // where Evidence came from, as in [history.Hold]
	Reason   receipt.Reason // for Hold and Reject
	Message  string         // for Hold and Reject; for Send, why that is safe
	By       string         // who canceled the action

	// ProvenAbsent reports, for Send, that the earlier requests are proved to have had no effect.
	// The claim records that.
	ProvenAbsent bool
	// AfterProof reports, for Pend, that the object comes from a request that followed such a
	// proof.
	AfterProof bool
	// Objects is what a Hold, Pend or Reject records about the action's objects.
	Objects history.Objects
	// Unclaimed reports, for Hold, that it counts as one more request that may have arrived.
	Unclaimed bool
	// Contradiction is, for Confirm, a hold to record after the receipt; it may be nil.
	Contradiction *Step

	// For Hold and Pend.
	Recorded bool          // this is already recorded, so only the next check needs scheduling
	Manual   bool          // only an operator can resolve the hold, so there is no next check
	Wait     time.Duration // until the next check
	Resolve  string        // how InDoubt resolves the hold immediately: history.Retry, history.GiveUp or ""

	// AwaitsRetryAfter reports, for Hold, that a request would be safe, but the service has asked to
	// wait until the next check.
	AwaitsRetryAfter bool
	// LeftSandbox reports, for Hold, that the cause is [ErrLeftSandbox].
	LeftSandbox bool
	// Unjudged is, for Hold, the digest of the report that [UnjudgedReport] was given.
	Unjudged string
}

// HasReceipt reports whether the step records that the service has accepted or performed a request.
// Such a step is taken even if the job has changed or another worker has it, because the evidence
// exists nowhere else.
func (s Step) HasReceipt() bool {
	return !s.Recorded && (s.Verb == Confirm || s.Verb == Pend || history.IsContradiction(s.Reason))
}

// HasFailure reports whether the step records that the action, or one of its objects, has failed.
func (s Step) HasFailure() bool { return s.Verb == Reject || len(s.Objects.Failed) > 0 }

// Next returns the next step for an action.
func Next(f Facts) Step {
	f = f.weighEvidence()
	if f.Action.Stop != nil {
		f.InDoubt = askOperator // Whoever has stopped the request must be able to decide it, or to undo that.
	}

	step := f.next()
	switch {
	case f.Action.Wrapped && f.IsCall:
		step = f.paceCall(step)
	case f.Action.Wrapped:
		step = f.leaveToCall(step)
	}
	if step.Verb == Send && f.retryAfterLeft() > 0 {
		return f.awaitRetryAfter()
	}
	return f.addFailures(step)
}

// next returns the step that the evidence calls for.
func (f Facts) next() Step {
	if step, isNews := f.receive(f.Response, ""); isNews {
		return step
	}
	if step, isNews := f.receive(f.Lookup, history.FromLookup); isNews {
		return step
	}

	switch a := f.Action; {
	case !a.Status.Open():
		return Step{Verb: Done}
	case a.Disputed():
		return f.keepHold()
	case f.responseRejects() && !f.Lookup.Is(Pending):
		return rejection(f.Response, "")
	case a.Accepted != "":
		return f.whilePending()
	case !f.MayHaveArrived():
		return f.whileUnsent()
	}
	return f.keepHoldIfUnanswered(f.abandonIfExpired(f.whileInDoubt()))
}

// whileUnsent decides on an action of which no request was processed.
func (f Facts) whileUnsent() Step {
	switch {
	case f.JobDisputed:
		return Step{Verb: Done}
	case f.Expired():
		return f.expiry()
	case f.NoTarget != nil:
		return f.hold(receipt.ReasonUnknownTarget)
	}
	return f.send("no request was processed")
}

// whileInDoubt decides on an action whose request may have arrived. The order of the cases
// matters: the first group rules out another request, and the second lists what makes one safe.
func (f Facts) whileInDoubt() Step {
	f = f.setAsideFailedLookup()
	refusal := f.refusal()
	needsReview := f.Action.Status == history.Held && (refusal != "" || f.Action.Hold.Manual || f.wasUnexpected() || f.heldFor(receipt.ReasonCanceled))

	switch {
	case f.NoTarget != nil && needsReview:
		return f.keepHold() // The existing reason is more useful to an operator.
	case f.NoTarget != nil:
		return f.hold(receipt.ReasonUnknownTarget)
	case refusal == receipt.ReasonConflict || f.Lookup.Is(Conflict):
		return f.hold(receipt.ReasonConflict) // A lookup would find the other request's effect.
	case f.HasLookup && f.Lookup == nil && !f.resumesRetry():
		return Step{Verb: LookUp}
	case f.Lookup.Is(Rejected):
		return f.failure(f.Lookup, history.FromLookup)
	case refusal != "":
		return f.stuck(refusal)
	case f.Lookup.Is(InFlight):
		return f.hold(receipt.ReasonInFlight)
	case f.responseOutweighsLookup():
		return f.stuckOnResponse()
	case f.Expired() && f.provenAbsent():
		return f.expiry()
	case f.Expired() && f.Lookup.Is(Absent) && f.Terms.Settles > 0:
		return f.hold(receipt.ReasonInFlight) // Time will make the absence final.
	case f.Action.Stop != nil:
		return f.stuck(receipt.ReasonCanceled)
	case f.Expired():
		return f.stuck(receipt.ReasonExpired)

	case f.Allowed():
		return f.send("a decision allows one more request")
	case f.Terms.Repeatable && f.repeatWait() > 0:
		return f.awaitRepeat()
	case f.Terms.Repeatable:
		return f.send("the contract declares the request repeatable")
	case f.Lookup.Failed() && !f.retriesDespiteLookup():
		return f.hold(f.Lookup.Reason)
	case f.KeyLeft() > 0:
		return f.send("the idempotency key is still valid")
	case f.provenAbsent():
		return f.send("the service has no record, and the last request can no longer arrive")
	case f.Lookup.Is(Absent) && f.Terms.Settles > 0:
		return f.hold(receipt.ReasonInFlight) // The effect may still appear.
	}
	return f.stuck(f.whyUnsafe())
}

// whilePending decides on an action that the service has accepted. It is never sent again,
// whatever the lookup says.
func (f Facts) whilePending() Step {
	a := f.Action
	switch {
	case f.HasLookup && f.Lookup == nil:
		return Step{Verb: LookUp}
	case f.endsWait(f.Lookup):
		return f.failure(f.Lookup, history.FromLookup)
	case f.endsWait(f.Response) && f.Response.IsObject:
		return f.failure(f.Response, "")
	case f.Lookup.Is(Conflict):
		// Another request has had the effect, so waiting for a result is pointless.
		return f.hold(receipt.ReasonConflict)
	case a.Status == history.Held:
		return f.keepHold()
	case f.Lookup.isUnclear():
		// The object has stopped in a state that only an operator can judge.
		return f.hold(receipt.ReasonUnclearRefusal)
	case !f.Now.Before(a.Overdue()):
		step := f.hold(receipt.ReasonOverdue)
		step.Message = "no result since " + time.UnixMilli(a.AcceptedMS).UTC().Format(time.RFC3339)
		return step
	}
	return f.keepPending()
}

// keepPending leaves a pending action as it is, until the next poll.
func (f Facts) keepPending() Step {
	return Step{Verb: Pend, Recorded: true, Evidence: f.Lookup, Wait: f.pollWait()}
}

func (f Facts) send(whySafe string) Step {
	return Step{Verb: Send, Message: whySafe, ProvenAbsent: f.provenAbsent()}
}

func rejection(evidence *Result, from string) Step {
	return Step{Verb: Reject, Evidence: evidence, From: from, Reason: receipt.ReasonRejected, Message: evidence.Message()}
}

func (f Facts) expiry() Step {
	if stop := f.Action.Stop; stop != nil {
		return Step{Verb: Reject, Reason: receipt.ReasonCanceled, Message: stop.Reason, By: stop.By}
	}
	return Step{Verb: Reject, Reason: receipt.ReasonExpired, Message: "expired at " + f.Expires.UTC().Format(time.RFC3339)}
}

// Later returns the step for a caller that can't carry out the Send or LookUp that [Next] returned,
// for example because it has run out of time. The step leaves the action to a later check, and
// records cause as the reason.
func Later(f Facts, cause *Result) Step {
	f = f.weighEvidence()
	later := f
	if f.Action.Accepted != "" {
		// cause may be the rejection of one request. That says nothing about the pending object.
		later.Lookup = &Result{RetryAfter: cause.RetryAfter}
		return f.addFailures(later.whilePending())
	}

	later.Response = f.weigh(cause)
	later.Lookup = nil
	later.HasLookup = true // Keep the hold automatic: a later check may get further.

	reason := later.Response.Reason
	isErrorPage := reason == receipt.ReasonUnexpectedResponse && !later.wasUnexpected()
	if isErrorPage && f.InDoubt == intentlog.AtLeastOnce && f.RetryableFor() <= 0 {
		reason = receipt.ReasonTransport // As after a 5xx, the next step is a lookup or a resend.
	}
	if later.onlyAwaitsCall(reason) {
		reason = receipt.ReasonAwaitingCall
	}
	return f.addFailures(later.untilNextResend(later.hold(reason)))
}

// Unclaimed returns the step for a program that first told Claim.Finish that its request had no
// effect, and then that the outcome is unknown. The program has probably sent a second request
// under the same claim, so the step counts one more request that may have arrived.
func Unclaimed(f Facts) Step {
	var step Step
	switch a := f.Action; {
	case a.Status == history.Rejected || a.Disputed():
		step = f.contradiction(f.Response, "", "the action was rejected, but the program then said that another request may have arrived")
	case a.Status.Open():
		f.HasLookup = true // Keep the hold automatic: a later check may get further.
		step = f.hold(f.Response.Reason)
	default:
		return Step{Verb: Done}
	}

	step.Recorded = false
	step.Unclaimed = true
	return step
}
