package history

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// This file defines how each event changes an action.

// grant lets c, the claim that r belongs to, send a request.
func (a *Action) grant(r *store.Record, c Claim) {
	a.Grant = r.Step
	a.grantSends = c.Sends
	if r.Attempt == a.requestAttempt {
		a.grantSends = SendsRecorded
	}
	a.FirstSendMS = cmp.Or(a.FirstSendMS, r.CommitMS)
}

// endGrant ends the current grant, if there is one, with the event r. It reports whether that counts
// as a request.
func (a *Action) endGrant(r *store.Record, unsent bool) (isCounted bool) {
	isCounted = a.Grant != 0 && !unsent
	switch {
	case a.Grant == 0:
	case !unsent:
		a.Sent++
		a.sentKinds = with(a.sentKinds, a.grantSends)
		a.Answer = Answer{}
		a.LastSendMS = r.CommitMS
		a.Allowed = false
		a.AllowedUnderKey = false
		a.Throttled = false
	case a.Sent == 0:
		a.FirstSendMS = 0 // the service has not seen the key yet
	}
	a.Grant = 0
	return isCounted
}

// apply applies an event about the action.
func (a *Action) apply(r *store.Record) error {
	if r.PayloadDigest != a.Digest {
		return fmt.Errorf("%w: %s has payload digest %q, but the request has %q", ErrMalformed, r.Type, r.PayloadDigest, a.Digest)
	}

	switch r.Type {
	case store.ActionConfirmed, store.Reconciled:
		return a.confirm(r)
	case store.ActionPending:
		return a.pend(r)
	case store.HoldResolved:
		return a.resolve(r)
	case Replaced:
		return a.withdraw(r)
	}
	return a.holdOrReject(r)
}

// unexpected returns the error for an event that can't follow the action's state.
func (a *Action) unexpected(r *store.Record) error {
	state := a.Status.String()
	if a.Disputed() {
		state = "disputed"
	}
	return fmt.Errorf("%w: %s of action %q, which is %s", ErrMalformed, r.Type, a.ID, state)
}

// holdOrReject applies HOLD_UNKNOWN and ACTION_REJECTED.
func (a *Action) holdOrReject(r *store.Record) error {
	var h Hold
	if err := Decode(r.Detail, &h); err != nil {
		return err
	}
	if _, err := h.Response(); err != nil {
		return err
	}

	isContradiction := r.Type == store.HoldUnknown && IsContradiction(h.Reason)
	if !isContradiction && (!a.Status.Open() || a.Disputed()) {
		return a.unexpected(r)
	}

	// After a restore, the events that were lost may have had a grant.
	if h.Unclaimed || h.Reason == receipt.ReasonRestored {
		a.Grant = r.Step
		a.grantSends = cmp.Or(a.grantSends, SendsRecorded)
		a.FirstSendMS = cmp.Or(a.FirstSendMS, a.RequestedMS)
	}
	hadGrant := a.Grant != 0
	isCounted := a.endGrant(r, h.Unsent)
	if isCounted {
		a.failures = with(a.failures, h.failure())
	}
	if isCounted && h.isRefusal() {
		a.refused++
	}
	a.noteObjects(h.Objects)

	// A weaker contract applies only while a worker has it, but a replaced key is a fact about the
	// past.
	if h.Terms != nil && h.Terms.KeyHeader == "-" && a.Terms.KeyHeader != "-" {
		a.KeyReplaced = true
		a.Terms = a.Terms.WithoutKey()
	}

	if r.Type == store.ActionRejected {
		a.Status = Rejected
		a.Hold = h
		a.SettledMS = r.CommitMS
		a.By = h.By
		return nil
	}

	a.noteResponse(&h)
	if hadGrant {
		a.noteAnswer(h)
	}
	a.HoldID = r.EventID
	a.HeldMS = r.CommitMS
	a.Holds++
	a.HadRetryAfter = a.HadRetryAfter || h.RetryAfterMS > 0
	a.Throttled = mayBeRateLimit(h.Code) && h.From == ""
	if a.Status.Open() {
		if h.Reason != a.Hold.Reason {
			a.ReasonMS = r.CommitMS
		}
		a.Status = Held
		a.Hold = h
	}
	if isContradiction {
		a.contradict(h)
	}
	return nil
}

// mayBeRateLimit reports whether rate limiters answer with a status. By default, nginx uses 503 and
// HAProxy 403.
func mayBeRateLimit(status int) bool {
	return status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable || status == http.StatusForbidden
}

// contradict opens the hold for a contradiction. It replaces an earlier one, so that nobody can
// close it without having seen the new evidence.
func (a *Action) contradict(h Hold) {
	a.Contradiction = &h
	if h.Unjudged != "" {
		a.UnjudgedReports = with(a.UnjudgedReports, h.Unjudged)
	}

	switch {
	case h.Unclaimed, h.Unjudged != "" && h.Reference == "": // it names no object
	case h.Pending:
		a.AcceptedObjects = with(a.AcceptedObjects, h.Reference)
	default:
		a.ExtraSuccesses = with(a.ExtraSuccesses, h.Reference)
	}
}

func (a *Action) noteObjects(o Objects) {
	for _, reference := range o.Failed {
		a.FailedObjects = with(a.FailedObjects, reference)
	}
	a.WasJudged = a.WasJudged || o.Judged
}

// with adds a reference to a set. It leaves the old array alone, which a copy of the action may
// share.
func with(set []string, reference string) []string {
	if slices.Contains(set, reference) {
		return set
	}
	return append(slices.Clip(set), reference)
}

// receiptIn decodes the receipt in an event, and notes its signs of a sandbox.
func (a *Action) receiptIn(r *store.Record) (doc receiptDoc, err error) {
	if err := Decode(r.Detail, &doc); err != nil {
		return doc, err
	}
	if doc.Action != a.ID || doc.Digest != a.Digest {
		return doc, fmt.Errorf("%w: the receipt is not for action %q", ErrMalformed, a.ID)
	}

	a.Sandbox.TestKey = a.Sandbox.TestKey || doc.TestKey
	a.Sandbox.TestHost = cmp.Or(a.Sandbox.TestHost, doc.TestHost)

	_, err = doc.Response()
	return doc, err
}

// pend applies ACTION_PENDING. A further one names a second object, or adds to what is known about
// the first.
func (a *Action) pend(r *store.Record) error {
	if !a.Status.Open() || a.Disputed() {
		return a.unexpected(r)
	}
	doc, err := a.receiptIn(r)
	if err != nil {
		return err
	}

	a.endGrant(r, doc.Unsent)
	a.Status = Pending
	a.Allowed = false // whatever was decided before, it is never sent again
	a.noteObjects(doc.Objects)
	if doc.Reference != "" {
		a.AcceptedObjects = with(a.AcceptedObjects, doc.Reference)
	}
	if doc.AfterProof {
		a.ObjectAfterProof = doc.Reference
	}

	// The action waits for the latest object, unless that belongs to a void request. More news
	// about the same object doesn't extend its time limit.
	isVoid := a.ObjectAfterProof != "" && doc.Reference != a.ObjectAfterProof
	if a.Accepted == "" || (doc.Reference != a.Reference && !isVoid) {
		a.Accepted = r.Detail
		a.AcceptedMS = r.CommitMS
		a.Reference = doc.Reference
		a.pendingTerms = doc.PendingTerms
	}
	return nil
}

// confirm applies a receipt. It may follow another one for the same effect, as ACTION_CONFIRMED
// follows RECONCILED. A receipt that contradicts the outcome is recorded as a hold instead.
func (a *Action) confirm(r *store.Record) error {
	doc, err := a.receiptIn(r)
	if err != nil {
		return err
	}
	if a.Status == Rejected || a.Disputed() || (a.Status == Confirmed && a.IsOther(doc.Reference)) {
		return a.unexpected(r)
	}

	if a.Status != Confirmed {
		a.endGrant(r, r.Type == store.Reconciled)
		a.forgetFailedReference()
		a.settle(r, Confirmed, doc.By, "")
	}
	if doc.Supplied != nil { // As after a decision, the service's own receipt may still follow.
		a.Reference = cmp.Or(a.Reference, doc.Reference)
		return a.noteSupplied(doc.Supplied)
	}
	if a.Receipt == "" || (a.Reference == "" && doc.Reference != "") {
		a.Receipt = r.Detail
		a.Reference = cmp.Or(doc.Reference, a.Reference)
	}
	return nil
}

// forgetFailedReference keeps a pending object that has failed from passing for the effect.
func (a *Action) forgetFailedReference() {
	if a.HasFailed(a.Reference) {
		a.Reference = ""
	}
}

func (a *Action) settle(r *store.Record, outcome Status, by, why string) {
	a.Status = outcome
	a.SettledMS = r.CommitMS
	a.By = by
	a.Why = why
}

// resolve applies HOLD_RESOLVED. The event names its hold, so that a decision can't be applied to a
// later hold that the operator hasn't seen.
func (a *Action) resolve(r *store.Record) error {
	var d Resolution
	if err := Decode(r.Detail, &d); err != nil {
		return err
	}
	if err := a.noteSupplied(d.Response); err != nil {
		return err
	}

	switch {
	case a.CurrentHold() == nil || d.Hold != a.HoldID:
		return fmt.Errorf("%w: HOLD_RESOLVED of hold %q, but the action is %s and its last hold is %q", ErrMalformed, d.Hold, a.Status, a.HoldID)
	case d.By == "" || strings.TrimSpace(d.Reason) == "":
		return fmt.Errorf("%w: HOLD_RESOLVED without a name or a reason", ErrMalformed)
	case a.Contradiction != nil:
		return a.resolveContradiction(r, d)
	}

	switch d.Decision {
	case Retry:
		return a.retry(r, d.By)
	case Confirm:
		a.forgetFailedReference()
		a.OperatorReference = d.Reference
		a.settle(r, Confirmed, d.By, d.Reason)
	case Reject:
		a.settle(r, Rejected, d.By, d.Reason)
	case GiveUp:
		a.settle(r, Abandoned, d.By, d.Reason)
	case Stop:
		a.Stop = &d
		a.Allowed = false
		a.AllowedUnderKey = false
	default:
		return fmt.Errorf("%w: decision %q", ErrUnsupported, d.Decision)
	}
	return nil
}

// resolveContradiction closes the hold for a contradiction.
func (a *Action) resolveContradiction(r *store.Record, d Resolution) error {
	switch {
	case d.Decision == Confirm && a.Status == Confirmed:
		// The action keeps its receipt. The decision only records that someone has looked.
	case d.Decision == Confirm:
		a.Reference = a.Contradiction.Reference
		if n := len(a.ExtraSuccesses); n > 0 {
			a.Reference = a.ExtraSuccesses[n-1]
		}
		a.OperatorReference = d.Reference
		a.settle(r, Confirmed, d.By, d.Reason)
	case d.Decision == Reject && a.Status != Confirmed:
		a.settle(r, Rejected, d.By, d.Reason)
	default:
		return fmt.Errorf("%w: decision %q about a contradiction of action %q, which is %s", ErrMalformed, d.Decision, a.ID, a.Status)
	}

	a.Contradiction = nil
	return nil
}

// retry resolves a hold so that another request can be sent.
func (a *Action) retry(r *store.Record, by string) error {
	if a.Accepted != "" {
		return fmt.Errorf("%w: retry of action %q, which the service has accepted", ErrMalformed, a.ID)
	}

	a.Status = Requested
	a.RetriedMS = r.CommitMS
	switch by {
	case ByLookup:
		return nil // No permission is stored: each such retry needs fresh evidence.
	case BySetting:
		a.SettingRetries++
	default:
		a.OperatorRetries++
		a.OperatorRetryMS = r.CommitMS
		a.Stop = nil
		if a.Hold.LeftSandbox {
			a.Terms.TestHost = ""
		}
	}

	a.Allowed = true
	a.AllowedByOperator = by != BySetting
	a.AllowedUnderKey = a.AllowedByOperator && a.hasValidKey(r.CommitMS)
	if a.Sent > 0 {
		a.Forced++
	}
	return nil
}

// hasValidKey reports whether the idempotency key made a retry safe at the given time. It goes by
// the terms that an operator sees. After a key_expired hold it reports false whatever the commit
// times say, because the store's clock may have been set back.
func (a *Action) hasValidKey(atMS int64) bool {
	return a.Sent > 0 && a.Hold.Reason != receipt.ReasonKeyExpired && millis(atMS-a.FirstSendMS) < a.KnownTerms().Kept()
}
