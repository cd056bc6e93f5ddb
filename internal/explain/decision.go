package explain

import (
	"cmp"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// The decisions that withdraw work. Unlike those of package history, they resolve no hold.
const (
	Cancel = "cancel"
	GiveUp = "give-up"
)

// Decision is an operator's resolution of a hold, or a [Cancel] or [GiveUp].
type Decision struct {
	history.Resolution
	At     time.Time
	action string

	// closesDuplicate reports that the hold was about a second effect. Closing such a hold is
	// recorded as a confirmation, although the action was already confirmed.
	closesDuplicate bool
}

// decisionOf returns the decision about a hold that r records. It returns nil for other events, and
// for holds that were resolved automatically.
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

// Decision returns the latest decision that an operator made about the subject's holds, or nil.
func (t *Timeline) Decision() *Decision {
	if t.decision != nil || t.Subject() == nil {
		return t.decision
	}
	return t.lastDecision(func(d *Decision) bool { return d.action == t.Subject().ID })
}

// SameDecision returns the decision about a hold that r would repeat, or nil. It searches the job
// or the action with the given ID.
func (t *Timeline) SameDecision(id string, r history.Resolution) *Decision {
	return t.lastDecision(func(d *Decision) bool { return (id == t.ID || id == d.action) && d.SameAs(r) })
}

// decidedSince reports whether an operator has resolved any hold of the job after the given time.
func (t *Timeline) decidedSince(seen time.Time) bool {
	return t.lastDecision(func(d *Decision) bool { return d.At.After(seen) }) != nil
}

// lastDecision returns the latest matching decision about a hold, or nil.
func (t *Timeline) lastDecision(matches func(*Decision) bool) *Decision {
	for i := range slices.Backward(t.Records) {
		if d := decisionOf(&t.Records[i]); d != nil && matches(d) {
			return d.withHold(t.Records)
		}
	}
	return nil
}

// DecisionAfter returns the decision that an operator made about a hold, or about one that has
// replaced it, or else the cancellation of its action. It returns nil if there is neither.
func (t *Timeline) DecisionAfter(hold string) *Decision {
	held := slices.IndexFunc(t.Records, func(r store.Record) bool { return r.EventID == hold })
	if held < 0 {
		return nil
	}

	action := t.Records[held].ActionID
	for i := held; i < len(t.Records); i++ {
		if d := decisionOf(&t.Records[i]); d != nil && d.action == action {
			return d.withHold(t.Records)
		}
	}
	return Cancellation(t.Job.Action(action))
}

// Cancellation returns the decision that canceled an action, or nil. a may be nil. If the program
// canceled the action, the decision may have no name.
func Cancellation(a *history.Action) *Decision {
	if a == nil || StateOf(a) != Canceled {
		return nil
	}
	r := history.Resolution{Decision: Cancel, By: a.By, Reason: a.Hold.Message}
	return &Decision{Resolution: r, At: time.UnixMilli(a.SettledMS).UTC(), action: a.ID}
}

// GivingUp returns the decision that gave up the job, or nil. If the job's own code gave it up, the
// decision has no name and no reason, because the code's error counts as payload.
func (t *Timeline) GivingUp() *Decision {
	end := t.Job.End
	if !end.GivenUp {
		return nil
	}

	d := &Decision{Resolution: history.Resolution{Decision: GiveUp, By: end.By}, At: t.finishedAt().UTC()}
	if end.By != "" {
		d.Reason = end.Message
	}
	return d
}

// SameAs reports whether r is the same decision, by the same operator and for the same reason.
// d may be nil.
//
// The reference doesn't count. Someone who submits a decision again with a corrected reference
// still means the request that they decided before.
func (d *Decision) SameAs(r history.Resolution) bool {
	// The log stores each byte that isn't UTF-8 as U+FFFD, and so does this conversion. Without it,
	// a reason from a Latin-1 terminal would never match.
	reason := string([]rune(r.Reason))
	return d != nil && d.Decision == r.Decision && d.By == r.By && d.Reason == reason
}

// AlreadySaved returns the phrase that tells an operator that r repeats d. It mentions if r has a
// reference that wasn't saved.
func (d *Decision) AlreadySaved(r history.Resolution) string {
	if r.Reference != "" && r.Reference != d.Reference {
		return "already saved, but not with the ID that you typed"
	}
	return "already saved"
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
	verb := map[string]string{
		history.Confirm: "Marked as done", history.Reject: "Rejected", history.Retry: "Retry allowed", Cancel: "Canceled", GiveUp: "Given up",
	}[d.Decision]
	if d.closesDuplicate {
		verb = "Hold closed"
	}

	text := verb + " by " + cmp.Or(Line(d.By, 100), "the program") + ", " + d.At.Format("2 January 15:04 UTC")
	if d.Reason == "" {
		return text
	}
	return text + ": “" + Line(d.Reason, 200) + "”"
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
