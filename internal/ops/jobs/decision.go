package jobs

import (
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// The verdicts that resolve no hold. Those that do are in package history.
const (
	Cancel = "cancel"
	GiveUp = "give-up"

	// An operator has reported a result on the service's behalf.
	reportSucceeded = "report succeeded"
	reportFailed    = "report failed"
	reportOther     = "report"
)

// Verbs says what each verdict has done.
var Verbs = map[string]string{
	history.Confirm: "Marked as done", history.Reject: "Rejected", history.Retry: "Retry allowed", Cancel: "Canceled", GiveUp: "Given up",
	history.Stop:    "Stopped",
	reportSucceeded: "Reported as succeeded", reportFailed: "Reported as failed", reportOther: "Result reported",
}

// Decision is what an operator has decided or reported, as the log has saved it.
type Decision struct {
	Verdict   string // a decision of package history, [Cancel], [GiveUp], or a kind of report
	By, Why   string
	Reference string // the service's ID for the effect

	ID     string // of the event
	Action string // empty if it is about the whole job
	At     time.Time

	// Message is what a report says in the service's words, so it counts as payload.
	Message string
	// HasResponse reports that the operator has also supplied a response. See [SuppliedIn].
	HasResponse bool

	// These are set only for a decision that was read from a [Timeline].
	EndsHold bool
	// ClosesDuplicate reports that the hold was about a second effect. Closing such a hold is
	// recorded as a confirmation, although the action was already confirmed.
	ClosesDuplicate bool
	// WasUnsent reports that no request of the action can have been processed by then.
	WasUnsent bool
}

// detail has the keys of an event that can be part of a decision.
type detail struct {
	Decision, By, Reason, Message, Reference, From string

	MayHaveArrived bool `json:"may_have_arrived"`

	Response *history.ResponseDoc
}

// signedDetail decodes an event, and reports whether it names an operator or a stop's author.
func signedDetail(r *store.Record) (doc detail, isSigned bool) {
	if r.Type == store.ActionRequested || !strings.Contains(r.Detail, `"by":`) || history.Decode(r.Detail, &doc) != nil {
		return doc, false
	}
	return doc, doc.By != "" && doc.By != history.ByLookup && doc.By != history.BySetting
}

// IsSigned reports whether an event names an operator or a stop's author, even if it is no decision.
func IsSigned(r *store.Record) bool {
	_, isSigned := signedDetail(r)
	return isSigned
}

// DecisionOf returns the decision that r records, or nil unless r names an operator or is a stop.
//
// The author of a stop is also named in the holds around it, and in the rejection if a lookup
// disproves the request. Those are no further decisions.
func DecisionOf(r *store.Record) *Decision {
	doc, isSigned := signedDetail(r)
	if !isSigned {
		return nil
	}

	d := &Decision{By: doc.By, Reference: doc.Reference, ID: r.EventID, Action: r.ActionID, At: time.UnixMilli(r.CommitMS).UTC()}
	d.HasResponse = doc.Response != nil
	isCanceled := r.Type == store.ActionRejected && doc.Reason == string(receipt.ReasonCanceled)
	switch {
	case r.Type == store.HoldResolved:
		d.Verdict = doc.Decision
		d.Why = doc.Reason
	case r.Type == store.Completed:
		d.Verdict = GiveUp
		d.Why = doc.Message
	case r.Type == store.HoldUnknown && doc.From != history.FromReport, isCanceled && doc.MayHaveArrived:
		return nil
	case isCanceled:
		d.Verdict = Cancel
		d.Why = doc.Message
	case r.Type == store.ActionRejected:
		d.Verdict = reportFailed
		d.Message = doc.Message
	case r.Type == store.ActionConfirmed:
		d.Verdict = reportSucceeded
	case r.Type == store.ActionPending, r.Type == store.HoldUnknown:
		d.Verdict = reportOther
		d.Message = doc.Message
	default:
		return nil
	}
	return d
}

// decisions returns the job's decisions, in order.
func (t *Timeline) decisions() (all []*Decision) {
	for i := range t.Records {
		d := DecisionOf(&t.Records[i])
		if d == nil {
			continue
		}

		var hold history.Hold
		before := lastEvent(t.Records[:i], d.Action)
		d.EndsHold = before != nil && before.Type == store.HoldUnknown && history.Decode(before.Detail, &hold) == nil
		d.ClosesDuplicate = d.Verdict == history.Confirm && hold.Reason == receipt.ReasonDuplicateEffect
		d.WasUnsent = d.EndsHold && !history.IsContradiction(hold.Reason) && !slices.ContainsFunc(t.sent, func(r sentRequest) bool {
			return r.action == d.Action && r.end.Step < t.Records[i].Step
		})
		all = append(all, d)
	}
	return all
}

// lastEvent returns the last of the records that is about an action, or nil.
func lastEvent(records []store.Record, action string) *store.Record {
	for i := range slices.Backward(records) {
		if records[i].ActionID == action {
			return &records[i]
		}
	}
	return nil
}

// LastDecision returns the latest decision that matches, or nil.
func (t *Timeline) LastDecision(matches func(*Decision) bool) *Decision {
	for _, d := range slices.Backward(t.Decisions) {
		if matches(d) {
			return d
		}
	}
	return nil
}

// DecisionOn returns the latest decision about an action or, if that is empty, about the job itself.
// It returns nil if there is none.
func (t *Timeline) DecisionOn(action string) *Decision {
	return t.LastDecision(func(d *Decision) bool { return d.Action == action })
}

// Decision returns the latest decision about the action, or nil.
func (a *Action) Decision() *Decision { return a.Timeline.DecisionOn(a.ID) }

// DecisionByID returns the decision that an event records, or nil.
func (t *Timeline) DecisionByID(event string) *Decision {
	return t.LastDecision(func(d *Decision) bool { return d.ID == event })
}

// Is reports whether the decision is what a verdict records.
func (d *Decision) Is(verdict string) bool {
	return d.Verdict == verdict || (d.Verdict == history.Stop && verdict == Cancel)
}

// verb says what the decision has done.
func (d *Decision) verb() string {
	verb := Verbs[d.Verdict]
	if d.ClosesDuplicate {
		verb = "Hold closed"
	}
	if d.HasResponse {
		verb += ", with a response,"
	}
	return verb
}

// String says who decided what, when and why.
func (d *Decision) String() string {
	by := display.Line(d.By, 100)
	if d.Verdict == history.Stop && d.By == history.ByProgram {
		by = "the program"
	}

	text := d.verb() + " by " + by + ", " + d.At.Format("2 January 15:04 UTC")
	if d.Why == "" {
		return text
	}
	return text + ": “" + display.Line(display.OneLine(d.Why), 200) + "”"
}

// Named is like String, but begins with the action's name.
func (d *Decision) Named() string {
	if d.Action == "" {
		return d.String()
	}
	_, name := ids.Split(d.Action)
	return "“" + display.Plain(name) + "”: " + d.String()
}

// Bulk summarizes one decision that was applied to many requests.
type Bulk struct {
	*Decision
	N int
}
