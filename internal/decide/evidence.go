package decide

import (
	"errors"
	"fmt"
	"slices"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// This file contains the rules for what the service says about the action's objects, whether in a
// response, a lookup or a report.
//
// Any of these is a snapshot from an earlier moment. It may be late, repeated, out of order, or
// about the object of an earlier request. So the rules rely only on what stays true: an object that
// has failed stays failed, and an object that was named exists.

var errCannotJudge = errors.New("the action needs a Contract.ParseObject, which this process's contract lacks; add it, or leave the action to a process that has it")

// weighEvidence discounts the caller's results where the log shows that they can't be trusted.
func (f Facts) weighEvidence() Facts {
	// A replica with an older contract would take a failed object for an effect. It leaves the
	// action to the others, as it does with a target that it doesn't know.
	if f.cannotJudge() && f.NoTarget == nil {
		f.NoTarget = errCannotJudge
		f.HasLookup = false
	}

	f.Response = f.weigh(f.Response)
	f.Lookup = f.weigh(f.Lookup)
	return f
}

func (f Facts) cannotJudge() bool { return f.Action.NeedsJudging() && !f.CanJudge }

// weigh returns what a result proves in the light of the log. r may be nil.
func (f Facts) weigh(r *Result) *Result {
	switch {
	case r.Is(Confirmed) && f.cannotJudge():
		return &Result{Reason: receipt.ReasonUnknownTarget, Err: errCannotJudge, Response: r.Response}

	case r.MayBeBlind() && (f.Terms.Settles == 0 || f.hasSettled()):
		// Until now it was worth waiting for the effect to appear. But the end of that wait proves
		// nothing.
		return &Result{Reason: receipt.ReasonNoLookup, Err: r.Err}

	case r.Is(Pending) && f.hasFailed(r.Receipt.Reference):
		// The snapshot is stale, but it may still show which request the failed object belongs to.
		err := Mark(fmt.Errorf("%.80q has failed", r.Receipt.Reference), receipt.ErrRejected)
		return &Result{Proof: Rejected, Receipt: r.Receipt, Reason: reasonOf(err), Err: err, IsObject: true, Attempt: r.Attempt}
	}
	return r
}

// hasFailed reports whether the log or the caller's response says that an object has failed.
func (f Facts) hasFailed(reference string) bool {
	if reference == "" {
		return false
	}
	return f.Action.HasFailed(reference) || (f.Response.Is(Rejected) && f.Response.Receipt.Reference == reference)
}

// receive returns the step that records a successful or pending object. It reports false if r is
// about neither, or adds nothing to the log. r may be nil.
func (f Facts) receive(r *Result, from string) (_ Step, isNews bool) {
	switch {
	case r.Is(Confirmed):
		return f.success(r, from)
	case r.Is(Pending) && f.Action.Status.Open() && !f.Action.Disputed():
		return f.acceptance(r, from)
	case r.Is(Pending):
		return f.lateAcceptance(r, from)
	}
	return Step{}, false
}

// success decides on an object that has succeeded.
func (f Facts) success(r *Result, from string) (_ Step, isNews bool) {
	a := f.Action
	reference := r.Receipt.Reference
	confirmation := Step{Verb: Confirm, Evidence: r, From: from}
	isRepeated := slices.Contains(a.ExtraSuccesses, reference)

	switch {
	case a.Status == history.Confirmed && a.IsOther(reference):
		message := fmt.Sprintf("two effects: both %.80q and %.80q have succeeded", a.Reference, reference)
		return f.contradiction(r, from, message), !isRepeated
	case a.Status == history.Confirmed:
		// An operator's confirmation still lacks the service's own receipt.
		return confirmation, a.Receipt == "" || (a.Reference == "" && reference != "")

	// The program may already have acted on a rejection, and a payout that was paid and then
	// returned looks the same if its two webhooks are swapped. Only an operator can find out which
	// is true.
	case f.hasFailed(reference):
		message := fmt.Sprintf("the service said that %.80q has failed, and now says that it has succeeded", reference)
		return f.contradiction(r, from, message), !isRepeated
	case a.Status == history.Rejected || a.Disputed():
		return f.contradiction(r, from, f.despiteOutcome(reference, "has succeeded")), !isRepeated
	}

	if rival := f.rivalOf(reference); rival != "" {
		confirmation.Contradiction = &Step{
			Reason:   receipt.ReasonDuplicateEffect,
			Message:  fmt.Sprintf("two objects: %.80q has succeeded, and %.80q may succeed too", reference, rival),
			Evidence: &Result{Proof: Pending, Receipt: &receipt.Receipt{Reference: rival}},
			Manual:   true,
		}
	}
	return confirmation, true
}

// rivalOf returns another pending object that may succeed in addition to the given one, or "".
func (f Facts) rivalOf(reference string) string {
	a := f.Action
	for _, other := range a.AcceptedObjects {
		if reference == "" || other == reference || f.hasFailed(other) {
			continue
		}

		// If the contract made the retry safe, at most one object can succeed. The other has
		// failed, and the news of that is still on its way.
		isVoid := a.Void > 0 && other != a.ObjectAfterProof
		mustHaveFailed := a.Forced == 0 && !f.oneObject() && (f.Terms.Repeatable || isVoid)
		if !mustHaveFailed {
			return other
		}
	}
	return ""
}

// acceptance decides on a pending object of an open action.
func (f Facts) acceptance(r *Result, from string) (_ Step, isNews bool) {
	a := f.Action
	reference := r.Receipt.Reference
	isNewObject := reference != "" && !a.Knows(reference)
	step := Step{
		Verb:       Pend,
		Evidence:   r,
		From:       from,
		Wait:       f.pollWait(),
		AfterProof: reference != "" && a.ObjectAfterProof == "" && f.followsProof(r),
	}

	switch {
	case a.Accepted == "":
		return step, true
	case from == history.FromReport:
		// A report may be stale, so it doesn't displace an object that can still succeed.
		return step, isNewObject && a.HasFailed(a.Reference)
	}
	return step, isNewObject || step.AfterProof
}

// lateAcceptance decides on a pending object of an action that has ended or is disputed. If
// nobody knew of that object, it may become an effect that nobody expects.
func (f Facts) lateAcceptance(r *Result, from string) (_ Step, isNews bool) {
	a := f.Action
	reference := r.Receipt.Reference

	switch {
	case from == history.FromReport, reference == "", a.Knows(reference):
		return Step{}, false
	case a.Status == history.Rejected || a.Disputed():
		return f.contradiction(r, from, f.despiteOutcome(reference, "is pending")), true
	case a.Status == history.Confirmed && a.IsOther(reference):
		message := fmt.Sprintf("two objects: %.80q has succeeded, and %.80q may succeed too", a.Reference, reference)
		return f.contradiction(r, from, message), true
	}
	return Step{}, false
}

// despiteOutcome describes evidence about a rejected or disputed action.
func (f Facts) despiteOutcome(reference, state string) string {
	subject := "the request"
	if reference != "" {
		subject = fmt.Sprintf("%.80q", reference)
	}

	if earlier := f.Action.ExtraSuccesses; len(earlier) > 0 {
		return fmt.Sprintf("the service says that %s %s, in addition to %.80q", subject, state, earlier[len(earlier)-1])
	}
	return fmt.Sprintf("the action was rejected, but the service says that %s %s", subject, state)
}

// contradiction returns the hold for evidence that doesn't fit the log.
func (f Facts) contradiction(evidence *Result, from, message string) Step {
	step := Step{Reason: receipt.ReasonContradicted, Evidence: evidence, From: from, Message: Clip(message), Manual: true}
	if f.Action.Status == history.Confirmed {
		step.Reason = receipt.ReasonDuplicateEffect
	}
	return step
}

// responseRejects reports whether the response is a rejection that speaks for the whole action.
func (f Facts) responseRejects() bool {
	r := f.Response
	switch {
	case !r.Is(Rejected):
		return false
	case f.oneRequestAfterProof() && f.followsProof(r):
		return true
	case f.Action.IsOther(r.Receipt.Reference):
		return false
	case r.IsObject && f.oneObject():
		return true
	}
	return f.requests() == 1 || f.replayed()
}

// replayed reports whether every request of the action gets the same response as the last one.
func (f Facts) replayed() bool { return f.Terms.Replays && f.Response.Stored && f.KeyLeft() > 0 }

// isOnlyObject reports whether r is about the only object of the action that could ever succeed.
func (f Facts) isOnlyObject(r *Result) bool {
	a := f.Action
	reference := r.Receipt.Reference
	switch {
	case f.oneObject() && !a.IsOther(reference):
		return true
	case !f.oneRequestAfterProof():
		return false
	case a.ObjectAfterProof != "" && reference != "":
		return reference == a.ObjectAfterProof
	}
	return f.followsProof(r)
}

// endsWait reports whether r is the failure of the object that a pending action is waiting for, or
// of the only one that matters. r may be nil.
func (f Facts) endsWait(r *Result) bool {
	return r.Is(Rejected) && (!f.Action.IsOther(r.Receipt.Reference) || f.isOnlyObject(r))
}

// failure decides on an object of the action that has failed at the service.
func (f Facts) failure(evidence *Result, from string) Step {
	if f.isOnlyObject(evidence) {
		return rejection(evidence, from)
	}

	step := f.hold(receipt.ReasonRetryRejected)
	step.Evidence = evidence
	step.From = from
	step.Message = evidence.Message()
	return step
}

// addFailures makes a step record the failed objects that only the caller knows about. Otherwise a
// stale webhook that says "paid" for one of them could confirm the action later.
func (f Facts) addFailures(step Step) Step {
	a := f.Action
	isRecordable := step.Verb == Hold || step.Verb == Pend || step.Verb == Reject
	if !isRecordable || a.Disputed() { // Only an operator can end a dispute anyway.
		return step
	}

	for _, r := range []*Result{f.Response, f.Lookup} {
		if !r.Is(Rejected) || r.Receipt.Reference == "" {
			continue
		}
		if reference := r.Receipt.Reference; !a.HasFailed(reference) && !slices.Contains(step.Objects.Failed, reference) {
			step.Objects.Failed = append(step.Objects.Failed, reference)
		}
	}

	hasFailures := len(step.Objects.Failed) > 0
	if hasFailures && step.Recorded {
		step.Recorded = false
		if step.Verb == Pend {
			accepted, _ := history.ParseReceipt(a.Accepted, "") // checked with the history
			step.Evidence = &Result{Proof: Pending, Receipt: accepted}
		}
	}
	step.Objects.Judged = f.CanJudge && !a.NeedsJudging() && (hasFailures || step.Verb == Pend)
	return step
}
