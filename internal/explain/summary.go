package explain

import (
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

// Summary is a [Row] as a list shows it.
type Summary struct {
	Job, Name     string // Name is empty for a job
	State         State
	Age           string  // since the request; empty if it is not known
	Title         string  // what distinguishes the request from similar ones
	Party, Amount Field   // guessed from the body, so they are shown with their names; zero if not found
	Found         []Field // for a result of a search: its reference, and the values that matched
	Route, Target string  // of the request; Route is the error if the job can't be read
	Reason        string  // of the hold
	Failure       string  // see [Action.Failure]; empty unless a request has failed
	Message       string  // of the hold
	Schedule      []Field
	Decided       string // describes the decision; empty if there is none
	IfWrong       string // what to do if that turns out to be wrong
}

// Summary summarizes the row. If hide is true, it omits values from the body and the message of a hold.
func (r Row) Summary(hide bool) Summary {
	t := r.Timeline
	row := Summary{Job: Plain(t.ID), State: r.State(), Title: "Job " + Plain(t.ID), Route: "no request yet", Schedule: Schedule(r.Action, r.Next)}

	sinceMS := t.Job.FirstMS
	if a := r.request; a != nil {
		in := RequestOf(a.Action).Intent
		sinceMS = a.EmittedMS
		var fields []Field
		if !hide {
			fields = rawFields(in)
		}
		row.Title = titleOf(in, fields, hide)
		if a.Erased {
			row.Title = Plain(a.Name()) + " · erased"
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
	row.Found = r.foundFields()
	if r.Action != nil {
		row.Name = Plain(r.Action.Name())
	}

	if d := r.Decision; d != nil {
		row.Decided = d.String()
		row.IfWrong = IfWrongAfter(d)
		if d.Message != "" && !hide {
			row.Decided += ": “" + Line(d.Message, 256) + "”"
		}
	}

	if r.Action != nil && row.State == OnHold {
		row.Reason = Line(string(r.Action.CurrentHold().Reason), 40)
	}
	if failure := r.Failure(); failure != "" && failure != noFailure {
		row.Failure = failure
		if !hide && !r.isSuperseded {
			row.Message = shortMessage(r.Action.Action, failure)
		} else {
			row.Message = ownWords(&r.Action.Hold)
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

// foundFields returns what tells a search's result from the others: its reference, and the values
// that matched. It returns nil for any other row.
func (r Row) foundFields() (fields []Field) {
	if r.Finding == nil {
		return nil
	}

	reference := Field{"reference", Line(headers.Redact(r.reference()), 100)}
	if reference.Value != "" && !slices.Contains(r.Finding.values, reference) {
		fields = append(fields, reference)
	}
	for _, f := range r.Finding.values {
		fields = append(fields, Field{"found in " + f.Name, f.Value})
	}
	return append(fields, r.Finding.faults...)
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
