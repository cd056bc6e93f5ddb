package explain

import (
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ready"
	"github.com/intentlog/intentlog/receipt"
)

// Row is one action in a list, or a job that has no open one.
type Row struct {
	Job, Name     string // Name is empty for a job
	State         State
	Age           string // since the request; empty if it is not known
	Title         string // what distinguishes the request from similar ones
	Party, Amount string // guessed from the body; empty if not found
	Route, Target string // of the request; Route is the error if the job can't be read
	Failure       string // see [Timeline.Failure]; empty unless a request has failed
	Message       string // of the hold
	Schedule      []Field
	Decision      *Decision
	Decided       string // describes Decision
}

// RowOf summarizes a row. If hide is true, it omits values from the body and the message of a hold.
func RowOf(t *Timeline, hide bool) Row {
	row := Row{Job: Plain(t.ID), State: t.State(), Title: "Job " + Plain(t.ID), Route: "no request yet", Schedule: t.Schedule(), Decision: t.Decision()}

	sinceMS := t.Job.FirstMS
	if a := t.Subject(); a != nil {
		in := RequestOf(a).Intent
		sinceMS = a.EmittedMS
		row.Title = titleOf(in, hide)
		if a.Erased {
			row.Title = Plain(t.Name()) + " · erased"
		}
		row.Route = Route(in)
		row.Target = targetName(in.Target)

		var fields []Field
		if !hide {
			fields = rawFields(in)
		}
		row.Party = Line(partyOf(fields, in.Header), 80)
		row.Amount = Line(amountOf(fields).String(), 30)
	}
	if t.subject != nil {
		row.Name = Plain(t.Name())
	}

	if d := row.Decision; d != nil {
		row.Decided = d.String()
		if d.Message != "" && !hide {
			row.Decided += ": “" + Line(d.Message, 256) + "”"
		}
	}

	if failure := t.Failure(); failure != "" && failure != noFailure {
		row.Failure = failure
		if !hide {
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
