package explain

import (
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Decision is an operator's resolution of a hold.
type Decision struct {
	history.Resolution
	At     time.Time
	action string

	// closesDuplicate reports that the hold was about a second effect. Closing such a hold is
	// recorded as a confirmation, although the action was already confirmed.
	closesDuplicate bool
}

// decisionOf returns the decision that r records. It returns nil for other events, and for holds
// that were resolved automatically.
func decisionOf(r *store.Record) *Decision {
	if r.Type != store.HoldResolved {
		return nil
	}
	d := &Decision{At: time.UnixMilli(r.CommitMS).UTC(), action: r.ActionID}
	if history.Decode(r.Detail, &d.Resolution) != nil || d.By == history.ByLookup || d.By == history.BySetting {
		return nil
	}
	return d
}

// withHold returns a copy of d that takes into account the hold that it resolved, which is among
// records. d may be nil.
func (d *Decision) withHold(records []store.Record) *Decision {
	if d == nil {
		return nil
	}

	result := *d
	if i := slices.IndexFunc(records, func(r store.Record) bool { return r.EventID == d.Hold }); i >= 0 {
		var hold history.Hold
		result.closesDuplicate = history.Decode(records[i].Detail, &hold) == nil && hold.Reason == receipt.ReasonDuplicateEffect
	}
	return &result
}

// String says who decided what, when and why.
func (d *Decision) String() string {
	verb := map[string]string{history.Confirm: "Marked as done", history.Reject: "Rejected", history.Retry: "Retry allowed"}[d.Decision]
	if d.closesDuplicate {
		verb = "Hold closed"
	}
	return verb + " by " + Line(d.By, 100) + ", " + d.At.Format("2 January 15:04 UTC") + ": “" + Line(d.Reason, 200) + "”"
}

// IfWrong says what to do if the decision turns out to be wrong.
func (d *Decision) IfWrong() string {
	if d.closesDuplicate {
		return ifDuplicateRemains("the service")
	}
	return IfWrong(d.Decision, "the service")
}

// ifDuplicateRemains says what to do if a hold about a second effect was closed too early.
func ifDuplicateRemains(service string) string {
	return "If the duplicate turns out to be still in effect, undo it at " + service + "."
}

// IfWrong says what to do if a decision of the given kind turns out to be wrong.
func IfWrong(decision, service string) string {
	switch decision {
	case history.Confirm:
		return "If it turns out not to have happened, do it manually at " + service + ", because it won't be sent again."
	case history.Reject:
		return "If it turns out to have happened, undo it at " + service + "."
	}
	return "If it happens twice, undo one of the two at " + service + "."
}
