package table

import (
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/payload"
	"github.com/intentlog/intentlog/receipt"
)

// Summary is a [Row] as a list shows it.
type Summary struct {
	Job, Name     string // Name is empty for a job
	State         jobs.State
	Age           string          // since the request; empty if it is not known
	Title         string          // what distinguishes the request from similar ones
	Party, Amount payload.Field   // guessed from the body, so they are shown with their names; zero if not found
	Found         []payload.Field // for a result of a search: its reference, and the values that matched
	Route, Target string          // of the request; Route is the error if the job can't be read
	Reason        string          // of the hold
	Failure       string          // see [jobs.Action.Failure]; empty unless a request has failed
	Message       string          // of the hold
	Schedule      []payload.Field
	Decided       string // describes the decision; empty if there is none
	IfWrong       string // what to do if that turns out to be wrong
}

// Summary summarizes the row. If hide is true, it omits values from the body and the message of a hold.
func (r Row) Summary(hide bool) Summary {
	t := r.Timeline
	row := Summary{Job: display.Plain(t.ID), State: r.State(), Title: "Job " + display.Plain(t.ID), Route: "no request yet", Schedule: explain.Schedule(r.Action, r.Next)}

	sinceMS := t.Job.FirstMS
	if a := r.request; a != nil {
		in := jobs.RequestOf(a.Action).Intent
		sinceMS = a.EmittedMS
		var fields []payload.Field
		if !hide {
			fields = payload.RawFields(in)
		}
		row.Title = payload.TitleOf(in, fields, hide)
		if a.Erased {
			row.Title = display.Plain(a.Name()) + " · erased"
		}
		row.Route = payload.Route(in)
		row.Target = display.TargetName(in.Target)

		party := payload.PartyOf(fields, in.Header)
		row.Party = payload.Field{Name: display.Line(party.Name, 40), Value: display.Line(party.Value, 80)}
		sum := payload.AmountOf(fields)
		row.Amount = payload.Field{Name: display.Line(sum.Name, 40), Value: display.Line(sum.String(), 30)}
	} else if n := len(t.Job.Actions); n > 0 {
		row.Title = lastRequestTitle(&t.Job.Actions[n-1], hide)
		row.Route = "the whole job"
	}
	row.Found = r.foundFields()
	if r.Action != nil {
		row.Name = display.Plain(r.Action.Name())
	}

	if d := r.Decision; d != nil {
		row.Decided = d.String()
		row.IfWrong = explain.IfWrongAfter(d)
		if d.Message != "" && !hide {
			row.Decided += ": “" + display.Line(d.Message, 256) + "”"
		}
	}

	if r.Action != nil && row.State == jobs.OnHold {
		row.Reason = display.Line(string(r.Action.CurrentHold().Reason), 40)
	}
	if failure := r.Failure(); failure != "" && failure != history.NoFailure {
		row.Failure = failure
		if !hide && !r.isSuperseded {
			row.Message = shortMessage(r.Action.Action, failure)
		} else {
			row.Message = explain.OwnWords(&r.Action.Hold)
		}
	}

	if sinceMS > 0 {
		row.Age = display.Age(time.Since(time.UnixMilli(sinceMS)))
	}
	if t.Err != nil {
		row.Route = display.Line(t.Err.Error(), 200)
		row.Target = ""
	}
	return row
}

// lastRequestTitle returns the title of a job's row, which helps to recognize the job.
func lastRequestTitle(a *history.Action, hide bool) string {
	_, name := ids.Split(a.ID)
	title := "Last request: " + display.Plain(name)
	if hide {
		return title
	}

	if sum := payload.AmountOf(payload.RawFields(jobs.RequestOf(a).Intent)); sum.Value != "" {
		title += " · " + display.Line(sum.Name, 40) + " " + display.Line(sum.String(), 30)
	}
	return title
}

// foundFields returns what tells a search's result from the others: its reference, and the values
// that matched. It returns nil for any other row.
func (r Row) foundFields() (fields []payload.Field) {
	if r.Finding == nil {
		return nil
	}

	reference := payload.Field{Name: "reference", Value: display.Line(headers.Redact(r.reference()), 100)}
	if reference.Value != "" && !slices.Contains(r.Finding.Values, reference) {
		fields = append(fields, reference)
	}
	for _, f := range r.Finding.Values {
		fields = append(fields, payload.Field{Name: "found in " + f.Name, Value: f.Value})
	}
	return append(fields, r.Finding.Faults...)
}

// shortMessage returns the message of an action's hold as it is shown next to its failure.
func shortMessage(a *history.Action, failure string) string {
	const maxLength = 100
	h := &a.Hold
	switch {
	case explain.MessageOf(a) == "":
		return ""
	case h.Reason == receipt.ReasonUnknownTarget, h.Reason == receipt.ReasonMissingCredentials: // It ends with the advice.
		return display.Line(h.Message, 256)
	case h.From != "": // A lookup's status must not be mistaken for that of the request.
		return display.Line(h.From+": "+h.Message, maxLength)
	case h.Message == "status "+failure:
		return ""
	}
	return display.Line(strings.TrimPrefix(h.Message, "status "+failure+": "), maxLength)
}
