package history

import (
	"cmp"
	"fmt"
	"strings"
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
	Held               // nothing is sent until the log says why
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

	RequestedMS int64
	EmittedMS   int64 // time of the request by its writer's clock
	SettledMS   int64 // time of the outcome

	// Grant is the step of the event that lets the current claim send a request; 0 if it may
	// not. Sent counts the earlier grants under which a request may have been processed.
	Grant int32
	Sent  int
	// FirstSendMS is not after the first of those requests, including that of Grant; 0 if there
	// is none. LastSendMS is not before the last one that Sent counts.
	FirstSendMS, LastSendMS int64

	// Allowed reports that an operator or the target's InDoubt has allowed a request without
	// further evidence, and that Sent doesn't count that request yet.
	Allowed         bool
	Forced          int // such decisions while a request may have arrived: each may add an effect
	OperatorRetries int
	SettingRetries  int

	// NeedsTerms reports that Enqueue recorded the action, and no claim has recorded its [Terms].
	// One must, before a request is sent.
	NeedsTerms bool
	Terms      Terms // as recorded with the request, or by that claim

	Hold   Hold   // the last hold, or the rejection
	HoldID string // event ID of the last hold
	HeldMS int64
	Holds  int // number of holds

	// Accepted is the detail of ACTION_PENDING; empty if the action was never pending.
	Accepted     string
	AcceptedMS   int64
	pendingTerms PendingTerms

	Receipt   string // detail of the confirmation; empty if an operator's decision confirmed the action
	Reference string // the service's ID for the effect, or for the pending object
	By        string // the operator or setting that decided the outcome; empty if the service did
	Why       string // the reason for that decision
	// OperatorReference is the reference that an operator gave. It may be any text, so it is
	// never compared with those of the service.
	OperatorReference string

	// Conflict describes contradictory evidence: two receipts with different references, or a
	// receipt for a rejected action. The request may have taken effect twice, or despite the
	// rejection.
	Conflict string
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
		if err := a.apply(&r); err != nil {
			return nil, fmt.Errorf("event %q: %w", r.EventID, err)
		}
	}
	return a, nil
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

// Overdue returns the time at which a pending action is held.
func (a *Action) Overdue() time.Time {
	return time.UnixMilli(a.AcceptedMS).Add(millis(a.pendingTerms.LimitMS))
}

// Request returns the recorded request, with its Terms.
func (a *Action) Request() (Request, error) {
	r, err := ParseRequest(a.ID, a.Detail)
	r.Terms = a.Terms
	return r, err
}

// KnownTerms returns the promises to rely on for a reader that has no contract: the recorded
// ones, weakened by those of the worker that made the last hold.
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
	return r
}

// Adds reports whether a receipt tells something that the log doesn't have: that the action took
// effect, the service's own word for it, or a new reference.
func (a *Action) Adds(r *receipt.Receipt) bool {
	if a.Receipt == "" {
		return true
	}
	return r.Reference != "" && r.Reference != a.Reference && a.Conflict == ""
}

// IsOther reports whether a reference names another object of the service than the recorded one.
func (a *Action) IsOther(reference string) bool {
	return reference != "" && a.Reference != "" && reference != a.Reference
}

// String returns the action's ID and status, without the payload or the receipt.
func (a Action) String() string {
	return fmt.Sprintf("%s %s (request %d bytes, receipt %d bytes)", a.ID, a.Status, len(a.Detail), len(a.Receipt))
}

// GoString omits the payload from %#v.
func (a Action) GoString() string { return "history.Action{" + a.String() + "}" }

// grant lets the claim that r belongs to send a request.
func (a *Action) grant(r *store.Record) {
	a.Grant, a.FirstSendMS = r.Step, cmp.Or(a.FirstSendMS, r.CommitMS)
}

// endGrant ends the current grant, if there is one, with the event r.
func (a *Action) endGrant(r *store.Record, unsent bool) {
	switch {
	case a.Grant == 0:
	case !unsent:
		a.Sent, a.LastSendMS, a.Allowed = a.Sent+1, r.CommitMS, false
	case a.Sent == 0:
		a.FirstSendMS = 0 // the service has not seen the key yet
	}
	a.Grant = 0
}

// apply applies an event about the action.
func (a *Action) apply(r *store.Record) error {
	switch {
	case r.PayloadDigest != a.Digest:
		return fmt.Errorf("%w: %s has payload digest %q, but the request has %q", ErrMalformed, r.Type, r.PayloadDigest, a.Digest)
	case r.Type == store.ActionConfirmed || r.Type == store.Reconciled:
		return a.confirm(r) // a receipt counts whatever came before
	case !a.Status.Open():
		return fmt.Errorf("%w: %s of action %q, which is %s", ErrMalformed, r.Type, a.ID, a.Status)
	case r.Type == store.ActionPending:
		return a.pend(r)
	case r.Type == store.HoldResolved:
		return a.resolve(r)
	}
	a.Hold = Hold{}
	if err := Decode(r.Detail, &a.Hold); err != nil {
		return err
	}
	if _, err := a.Hold.Response(); err != nil {
		return err
	}
	if a.Hold.Reason == receipt.ReasonRestored { // the events that were lost may have had a grant
		a.Grant, a.FirstSendMS = r.Step, cmp.Or(a.FirstSendMS, a.RequestedMS)
	}
	a.endGrant(r, a.Hold.Unsent)
	if r.Type == store.ActionRejected {
		a.Status, a.SettledMS, a.By = Rejected, r.CommitMS, a.Hold.By
	} else {
		a.Status, a.HoldID, a.HeldMS, a.Holds = Held, r.EventID, r.CommitMS, a.Holds+1
	}
	return nil
}

func (a *Action) receiptIn(r *store.Record) (doc receiptDoc, err error) {
	if err := Decode(r.Detail, &doc); err != nil {
		return doc, err
	}
	if doc.Action != a.ID || doc.Digest != a.Digest {
		return doc, fmt.Errorf("%w: the receipt is not for action %q", ErrMalformed, a.ID)
	}
	_, err = doc.Response()
	return doc, err
}

// pend applies ACTION_PENDING.
func (a *Action) pend(r *store.Record) error {
	doc, err := a.receiptIn(r)
	if err != nil {
		return err
	}
	a.endGrant(r, doc.Unsent)
	a.Allowed = false // whatever was decided before, it is never sent again
	a.Status, a.Accepted, a.AcceptedMS, a.pendingTerms, a.Reference = Pending, r.Detail, r.CommitMS, doc.PendingTerms, doc.Reference
	return nil
}

// confirm applies a receipt. A second receipt may be for the same effect, as with RECONCILED
// and ACTION_CONFIRMED, or for another one, which is a conflict.
func (a *Action) confirm(r *store.Record) error {
	doc, err := a.receiptIn(r)
	if err != nil {
		return err
	}
	switch {
	case a.Status == Rejected:
		a.Conflict = "the action was rejected, but a receipt shows that it took effect"
	case a.IsOther(doc.Reference):
		a.Conflict = fmt.Sprintf("two effects: the receipts have references %.80q and %.80q", a.Reference, doc.Reference)
	}
	if a.Receipt == "" || a.Reference == "" && doc.Reference != "" {
		a.Receipt, a.Reference = r.Detail, cmp.Or(doc.Reference, a.Reference)
	}
	if a.Status != Confirmed {
		a.endGrant(r, r.Type == store.Reconciled)
		a.Status, a.SettledMS, a.By, a.Why = Confirmed, r.CommitMS, doc.By, ""
	}
	return nil
}

// resolve applies HOLD_RESOLVED. The event has the ID of its hold, so that it can't end another
// one.
func (a *Action) resolve(r *store.Record) error {
	var d Resolution
	if err := Decode(r.Detail, &d); err != nil {
		return err
	}
	switch {
	case a.Status != Held || d.Hold != a.HoldID:
		return fmt.Errorf("%w: HOLD_RESOLVED of hold %q, but the action is %s and its last hold is %q", ErrMalformed, d.Hold, a.Status, a.HoldID)
	case d.By == "" || strings.TrimSpace(d.Reason) == "":
		return fmt.Errorf("%w: HOLD_RESOLVED without a name or a reason", ErrMalformed)
	}
	switch d.Decision {
	case Retry:
		return a.retry(d.By)
	case Confirm:
		a.Status, a.OperatorReference = Confirmed, d.Reference
	case Reject:
		a.Status = Rejected
	case GiveUp:
		a.Status = Abandoned
	default:
		return fmt.Errorf("%w: decision %q", ErrUnsupported, d.Decision)
	}
	a.SettledMS, a.By, a.Why = r.CommitMS, d.By, d.Reason
	return nil
}

// retry ends a hold for another request.
func (a *Action) retry(by string) error {
	if a.Accepted != "" {
		return fmt.Errorf("%w: retry of action %q, which the service has accepted", ErrMalformed, a.ID)
	}
	a.Status = Requested
	switch by {
	case ByLookup:
		return nil // the request needs evidence each time
	case BySetting:
		a.SettingRetries++
	default:
		a.OperatorRetries++
	}
	if a.Allowed = true; a.Sent > 0 {
		a.Forced++
	}
	return nil
}
