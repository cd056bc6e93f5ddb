package webui

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/payload"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/receipt"
)

// job shows one job. id may also name a held action, if the job has several. f is the input to
// redisplay after an error.
func (srv *server) job(w http.ResponseWriter, r *http.Request, id string, f form) error {
	id = display.Trim(id)
	t, err := jobs.Find(r.Context(), srv.log, id)
	if err != nil {
		return err
	}
	next, err := jobs.ReadNextCheck(r.Context(), srv.log, t)
	if err != nil {
		return err
	}

	shown := t.Foremost()
	named := t.Action(id)
	isNamed := named != nil && named.IsDecidable()
	if isNamed {
		shown = named
	}

	v := &jobView{frame: srv.frame(r, "", "Job "+display.Plain(t.ID)), Form: f}
	v.fill(t, shown, next, srv.HidePayloads)
	v.Summary = strings.TrimSpace(v.Summary + " " + explain.PauseNote(r.Context(), srv.log, t))
	if srv.worker == nil && !jobs.HasSchedule(srv.log) {
		v.NoCheck = explain.CheckElsewhere
	}
	if isNamed {
		v.ID = id
	}
	if actions := table.RowsOf(t, next); len(actions) > 1 {
		v.Actions = srv.rows(actions)
	}
	if f.repeated != nil {
		v.Notice += afterDecision(shown, f.repeated)
	}
	if d := t.DecisionByID(r.URL.Query().Get("decision")); d != nil {
		v.Notice = savedNotice(shown, d, srv.user(r))
	}
	srv.show(w, r, f.httpStatus(), "job", v)
	return nil
}

// savedNotice confirms a decision that the log has. The page below it may look just as it did
// before, so it also says what that is about now. shown may be nil.
func savedNotice(shown *jobs.Action, d *jobs.Decision, user string) string {
	notice := d.Named() + "."
	if d.By == display.Trim(user) {
		notice = "Your decision was saved. " + notice
	}
	return notice + afterDecision(shown, d)
}

// afterDecision returns the sentences that follow the notice of a decision, each after a space.
func afterDecision(shown *jobs.Action, d *jobs.Decision) string {
	switch {
	case shown == nil:
		return ""
	case shown.Needs() == jobs.NeedsResponse:
		return " Supply its response as described below, and then queue its message again."
	case shown.Needs() == jobs.NeedsQueue && shown.State() == jobs.Done:
		return " Now queue its message again."
	case shown.State() != jobs.OnHold:
		return ""
	case d.Verdict == history.Stop:
		return " " + explain.StopEffect
	case shown.ID == d.Action && shown.AwaitsCall():
		return " " + explain.AwaitsCall
	case shown.ID == d.Action:
		return " The request is on hold again."
	}
	return " Another request of this job, “" + display.Plain(shown.Name()) + "”, is on hold now."
}

type jobView struct {
	frame
	Row     table.Summary
	ID      string
	Seen    string // the ID of the job's last event
	Action  string // the name of the action that Request and Case are about
	State   jobs.State
	Actions []row  // set if there are several
	Heading string // defaults to the job's ID
	Summary string
	Case    *explain.Case // nil unless a decision about a hold is possible
	NoCheck string        // why this console can't check the hold; empty if it can
	Request *requestView
	Steps   []stepView
	Choices []explain.Choice
	Later   jobs.Names // what the job sends after the request
	Form    form
}

type stepView struct {
	explain.Step
	Request  *requestView // nil if the page shows it elsewhere
	Body     string       // of the response
	Returned string       // by the job's code; empty if payloads are hidden
}

// fill describes a job, and the action that its page is about. That is nil if the job has none.
func (v *jobView) fill(t *jobs.Timeline, shown *jobs.Action, next jobs.Check, hide bool) {
	about := table.JobRow(t)
	if shown != nil {
		about = table.ActionRow(shown)
		about.Next = next
		v.Action = display.Plain(shown.Name())
		v.Request = newRequestView(shown.Action, hide)
		v.Later = explain.LaterThan(shown).Names
	}

	f := v.Form
	v.Row = about.Summary(hide)
	v.ID = t.ID
	v.Seen = t.Job.Last
	v.State = t.State()
	v.Summary = explain.Situation(t)
	v.Notice = f.Notice
	v.Alert = f.Alert

	switch c := cmp.Or(explain.CaseOfUnreadable(t), explain.CaseOf(shown, hide)); {
	case c == nil:
	case c.ID == "":
		v.Heading = c.Title
		v.Summary = c.Next + " " + strings.Join(c.Known, " ")
	default:
		v.Case = c
		v.Choices = c.Choices()
		v.Heading = c.Service + " has not done this yet"
		if c.MayHaveArrived {
			v.Heading = explain.Question(c.Reason, c.Service)
		}
	}
	v.Title = cmp.Or(v.Heading, v.Title)

	v.Choices = append(v.Choices, cancelChoices(t, shown)...)
	if t.CanGiveUp() {
		v.Choices = append(v.Choices, explain.Choice{Value: jobs.GiveUp, Label: "Give up the job", Button: "Give up the job", Effect: explain.GiveUpEffect})
	}

	switch {
	case f.Error == "":
	case !v.stillOffers(f, t, shown):
		v.Form = form{}
		v.Alert = f.Error + " You had typed: “" + display.Lines(f.Why) + "”"
		if f.Response != "" {
			v.Alert += " Your response was: " + display.Lines(strings.TrimSpace(f.ResponseStatus+" "+f.Response))
		}
	case v.Case != nil && f.isStale(t):
		v.Form.Decision = "" // It was chosen for another hold.
	}

	for _, step := range explain.StepsOf(t, hide) {
		s := stepView{Step: step, Body: responseText(step.Response, hide)}
		if step.Saved != nil && (step.Saved.ID != shown.ID || step.Saved.Replacements < shown.Replacements) {
			s.Request = newRequestView(step.Saved, hide)
		}
		if !hide {
			s.Returned, _ = bodyText(step.Output)
		}
		v.Steps = append(v.Steps, s)
	}
}

// cancelChoices returns a choice for each of the job's requests that can be canceled or stopped.
func cancelChoices(t *jobs.Timeline, shown *jobs.Action) (choices []explain.Choice) {
	for _, a := range t.Actions() {
		verb := "Cancel"
		effect := explain.CancelEffect + " The job continues."
		switch a.CancelVerdict() {
		case "":
			continue
		case history.Stop:
			verb = "Stop"
			effect = explain.StopEffect
		}

		name := a.Name()
		choice := explain.Choice{Value: cancelPrefix + name, Label: verb + " it", Button: verb + " the request", Effect: effect}
		if a.ID != shown.ID {
			choice.Label = verb + " the later request “" + name + "”"
		}
		choices = append(choices, choice)
	}
	return choices
}

// stillOffers reports whether the page's form is still about the request for which f was submitted.
// If the job has moved on, the operator's input must not be filled in for its next request.
func (v *jobView) stillOffers(f form, t *jobs.Timeline, shown *jobs.Action) bool {
	if f.ruling().Withdraws() || len(f.Holds) == 0 {
		return slices.ContainsFunc(v.Choices, func(c explain.Choice) bool { return c.Value == f.Decision || f.Decision == "" })
	}
	return v.Case != nil && f.point(t).Action == shown.ID
}

// requestView is a saved request as the page shows it.
type requestView struct {
	Head, Body, How, Digest string

	Fields []payload.Field
}

func newRequestView(a *history.Action, hide bool) *requestView {
	req := jobs.RequestOf(a)
	v := &requestView{Head: payload.Route(req.Intent), Digest: a.Digest, How: "There is no body."}
	for _, name := range slices.Sorted(maps.Keys(req.Header)) {
		v.Head += "\n" + display.Plain(name+": "+strings.Join(req.Header[name], ", "))
	}
	switch {
	case a.Erased:
		v.How = "The path, the headers and the body were erased."
	case hide:
		v.How = "The body (" + display.Count(len(req.Payload), "byte", "bytes") + ") is hidden."
	case len(req.Payload) > 0:
		v.Fields = payload.Fields(req.Intent)
		v.Body, v.How = bodyText(req.Payload)
	}
	return v
}

func responseText(r receipt.Response, hide bool) string {
	switch {
	case r.StatusCode == 0 && len(r.Body) == 0:
		return ""
	case hide && len(r.Body) > 0:
		return fmt.Sprintf("Status %d. The body (%s) is hidden.", r.StatusCode, display.Count(len(r.Body), "byte", "bytes"))
	}
	text, _ := bodyText(r.Body)
	return strings.TrimSpace(fmt.Sprintf("Status %d\n\n%s", r.StatusCode, text))
}

// bodyText formats a body for display, and describes the format.
func bodyText(b []byte) (text, how string) {
	const maxShown = 64 << 10
	how = "All " + display.Count(len(b), "byte", "bytes")
	if len(b) > maxShown {
		cut := maxShown
		for cut > 0 && !utf8.RuneStart(b[cut]) {
			cut--
		}
		how = "The first " + display.Number(cut) + " of " + display.Count(len(b), "byte", "bytes")
		b = b[:cut]
	}

	text = display.Lines(string(b))
	if text != string(b) {
		return text, how + ". Invisible characters appear as \\x00 or \\u202e, and credentials in URLs as xxxxx."
	}
	return text, how + ", exactly as saved."
}
