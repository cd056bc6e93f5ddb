package sqlstore

import (
	"slices"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// MayEndAction reports whether an event of this type can give its action an outcome. Keep the list
// in sync with the trigger queue_outcome in pgstore's migrations.
func MayEndAction(eventType string) bool {
	return eventType == store.ActionConfirmed || eventType == store.ActionRejected || eventType == store.HoldResolved
}

// OutcomeOf returns the outcome that results from the last of an action's events, which must be in
// order. changed is false if that event doesn't give the action a new outcome, as with an
// operator's decision to retry, or a second receipt.
func OutcomeOf(events []store.Record) (o store.Outcome, changed bool, err error) {
	a, err := history.ReadAction(events)
	if err != nil || a.Status.Open() {
		return o, false, err
	}

	// Compare with the state before the last event. RECONCILED is left out, because it is always
	// followed by ACTION_CONFIRMED, and only the latter is queued for delivery.
	earlier := slices.DeleteFunc(slices.Clone(events[:len(events)-1]), func(r store.Record) bool { return r.Type == store.Reconciled })
	before, err := history.ReadAction(earlier)
	if err != nil || before.Status == a.Status {
		return o, false, err
	}

	o = store.Outcome{Job: events[0].JobID, State: store.OutcomeState(a.Status.String())}
	o.Name, _ = ids.Name(o.Job, a.ID)
	o.StatusCode = a.Hold.Code
	o.Message = a.Hold.Message
	o.Reason = a.Hold.Reason
	if a.By != history.BySetting {
		o.By = a.By
		o.Why = a.Why
	}

	switch {
	case a.Status == history.Confirmed:
		o.Receipt = a.Confirmation(a.ID)
		o.StatusCode = o.Receipt.StatusCode
		o.Message = ""
		o.Reason = ""
	case a.Status == history.Rejected && a.Why != "":
		o.Reason = receipt.ReasonRejected // an operator rejected it, so the hold's reason no longer applies
	case a.Status == history.Rejected && o.Reason == receipt.ReasonCanceled:
		o.Message = ""
		o.Why = a.Hold.Message
	}
	return o, true, nil
}
