package explain

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ready"
	"github.com/intentlog/intentlog/receipt"
)

// Row is one action in a list, or a job that has no open one.
type Row struct {
	Job, Name     string // Name is empty for a job
	State         State
	Age           string  // since the request; empty if it is not known
	Title         string  // what distinguishes the request from similar ones
	Party, Amount Field   // guessed from the body, so they are shown with their names; zero if not found
	Found         []Field // for a result of a search: its reference, and the values that matched
	Route, Target string  // of the request; Route is the error if the job can't be read
	Reason        string  // of the hold
	Failure       string  // see [Timeline.Failure]; empty unless a request has failed
	Message       string  // of the hold
	Schedule      []Field
	Decision      *Decision
	Decided       string // describes Decision
}

// request returns the action whose values a row shows, or nil if the row is about a whole job. A
// damaged job has no other rows, so it shows what is known.
func (t *Timeline) request() *history.Action {
	isBetweenActions := t.Err == nil && t.Job.Open() == nil && t.Job.Urgent() == nil
	if t.subject == nil && (isBetweenActions || t.decision != nil) {
		return nil
	}
	return t.Subject()
}

// RowOf summarizes a row. If hide is true, it omits values from the body and the message of a hold.
func RowOf(t *Timeline, hide bool) Row {
	row := Row{Job: Plain(t.ID), State: t.State(), Title: "Job " + Plain(t.ID), Route: "no request yet", Schedule: t.Schedule(), Decision: t.Decision()}

	sinceMS := t.Job.FirstMS
	if a := t.request(); a != nil {
		in := RequestOf(a).Intent
		sinceMS = a.EmittedMS
		var fields []Field
		if !hide {
			fields = rawFields(in)
		}
		row.Title = titleOf(in, fields, hide)
		if a.Erased {
			row.Title = Plain(t.Name()) + " · erased"
		}
		row.Route = Route(in)
		row.Target = targetName(in.Target)

		party := partyOf(fields, in.Header)
		row.Party = Field{Line(party.Name, 40), Line(party.Value, 80)}
		sum := amountOf(fields)
		row.Amount = Field{Line(sum.Name, 40), Line(sum.String(), 30)}
	} else if n := len(t.Job.Actions); n > 0 {
		row.Title = lastRequestTitle(&t.Job.Actions[n-1], hide)
		row.Route = "the whole job"
	}
	row.Found = t.foundFields()
	if t.subject != nil {
		row.Name = Plain(t.Name())
	}

	if d := row.Decision; d != nil {
		row.Decided = d.String()
		if d.Message != "" && !hide {
			row.Decided += ": “" + Line(d.Message, 256) + "”"
		}
	}

	if row.State == OnHold {
		row.Reason = Line(string(t.Subject().CurrentHold().Reason), 40)
	}
	if failure := t.Failure(); failure != "" && failure != noFailure {
		row.Failure = failure
		if !hide && !t.isSuperseded() {
			row.Message = shortMessage(t.Subject(), failure)
		} else {
			row.Message = ownWords(&t.Subject().Hold)
		}
	}

	if sinceMS > 0 {
		row.Age = Age(time.Since(time.UnixMilli(sinceMS)))
	}
	if t.Err != nil {
		row.Route = Line(t.Err.Error(), 200)
		row.Target = ""
	}
	return row
}

// lastRequestTitle returns the title of a job's row, which helps to recognize the job.
func lastRequestTitle(a *history.Action, hide bool) string {
	_, name := ids.Split(a.ID)
	title := "Last request: " + Plain(name)
	if hide {
		return title
	}

	if sum := amountOf(rawFields(RequestOf(a).Intent)); sum.Value != "" {
		title += " · " + Line(sum.Name, 40) + " " + Line(sum.String(), 30)
	}
	return title
}

// reference returns the service's ID for the effect or the object of the row's request, or "".
func (t *Timeline) reference() string {
	switch a := t.request(); {
	case a == nil:
		return ""
	case t.isSuperseded():
		return t.decision.Reference
	default:
		return cmp.Or(a.OperatorReference, a.Reference, a.Hold.Reference)
	}
}

// foundFields returns what tells a search's result from the others: its reference, and the values
// that matched. It returns nil for any other row.
func (t *Timeline) foundFields() (fields []Field) {
	if t.finding == nil {
		return nil
	}

	reference := Field{"reference", Line(headers.Redact(t.reference()), 100)}
	if reference.Value != "" && !slices.Contains(t.finding.values, reference) {
		fields = append(fields, reference)
	}
	for _, f := range t.finding.values {
		fields = append(fields, Field{"found in " + f.Name, f.Value})
	}
	return append(fields, t.finding.faults...)
}

// ownWords returns the part of a hold's message that may be shown where payloads are hidden. It is
// usually empty.
func ownWords(h *history.Hold) string {
	if ready.IsFailure(h.Reason, h.Message) {
		return ready.Failed
	}
	if h.LeftSandbox {
		return decide.ErrLeftSandbox.Error()
	}
	return ""
}

// shortMessage returns the message of an action's hold as it is shown next to its failure.
func shortMessage(a *history.Action, failure string) string {
	const maxLength = 100
	h := &a.Hold
	switch {
	case messageOf(a) == "":
		return ""
	case h.Reason == receipt.ReasonUnknownTarget, h.Reason == receipt.ReasonMissingCredentials: // It ends with the advice.
		return Line(h.Message, 256)
	case h.From != "": // A lookup's status must not be mistaken for that of the request.
		return Line(h.From+": "+h.Message, maxLength)
	case h.Message == "status "+failure:
		return ""
	}
	return Line(strings.TrimPrefix(h.Message, "status "+failure+": "), maxLength)
}
