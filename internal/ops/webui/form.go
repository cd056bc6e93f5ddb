package webui

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/store"
)

const (
	scopeAll     = "all"     // the form applies to every request in the list, not just the selected ones
	cancelPrefix = "cancel/" // followed by an action's name, the decision to cancel that action
)

// form holds an operator's input and any error in it, so that the page can show both again.
type form struct {
	Decision, Why, Reference string
	Response, ResponseStatus string   // in place of the service's
	Job                      string   // on the page of a job; may be an action ID
	Scope, Count             string   // on a list
	Holds                    []string // the hold of a job's page, or the marks of the selected rows
	TakesResolving           bool     // on a list; see [rulings.Ruling.TakesResolving]
	by                       string   // the operator

	// What the page showed to the operator.
	seen      string // the last event of the job
	shown     int    // number of requests in the list
	until     int64  // time of the list, in Unix milliseconds by the log's clock
	warned    string // the warnings of all choices
	mix       string // how many holds have each failure
	later     string // the names of the later requests
	uncounted bool   // the list was too long for a dry run

	resolving rulings.Resolving // among shown

	Field, Error  string             // which field is wrong, and how
	Risks         []explain.Risk     // for the decision, including those of requests on other pages
	Mix           explain.Mix        // failures of the holds that a bulk decision would apply to
	Later         explain.Later      // what is sent after a bulk decision, if the page hadn't said so
	Notice        string             // result of a check, or of a repeated decision
	Alert         string             // why a check has no result
	status        int                // HTTP status of the response; zero means 200
	outdated      bool               // the list's requests were found to have changed
	repeatsCancel bool               // Notice answers a cancellation that was already saved
	repeated      *jobs.Decision     // the single decision that Notice finds already saved, or nil
	selection     *rulings.Selection // nil if none was made
}

func formOf(r *http.Request, user string) form {
	text := func(name string) string { return display.Trim(r.FormValue(name)) }
	f := form{
		Decision: text("decision"), Why: text("why"), Reference: text("reference"), Job: text("id"), Scope: text("scope"), Count: text("count"),
		Holds: r.Form["hold"], seen: text("seen"), warned: strings.Join(r.Form["warned"], " "), mix: text("mix"),
		later: text("later"), uncounted: text("uncounted") != "", by: user,
	}
	f.TakesResolving = text("anyway") == "yes"
	f.Response = text("response")
	f.ResponseStatus = text("status")
	f.shown, _ = strconv.Atoi(text("shown")) // zero matches no list
	f.resolving.Holds, _ = strconv.Atoi(text("resolving"))
	f.resolving.InDoubt, _ = strconv.Atoi(text("doubted"))
	f.until, _ = strconv.ParseInt(text("until"), 10, 64)
	return f
}

// At returns the error message for a field.
func (f form) At(field string) string {
	if f.Field != field {
		return ""
	}
	return f.Error
}

func (f form) httpStatus() int { return cmp.Or(f.status, http.StatusOK) }

// job returns the ID of the job whose hold the form names.
func (f form) job() string {
	if len(f.Holds) == 1 {
		job, _ := ids.Job(f.Holds[0])
		return job
	}
	return f.Job
}

// ruling returns the decision as the log would record it.
func (f form) ruling() rulings.Ruling {
	r, _ := f.cleanRuling() // validate reports the error.
	return r
}

func (f form) cleanRuling() (rulings.Ruling, *rulings.InputError) {
	r := rulings.Ruling{Verdict: f.Decision, By: f.by, Why: f.Why, Reference: f.Reference, Response: f.Response, Status: f.ResponseStatus}
	r.TakesResolving = f.TakesResolving
	if strings.HasPrefix(f.Decision, cancelPrefix) && f.Scope == "" {
		r.Verdict = jobs.Cancel
	}
	return r.Clean()
}

// point returns what the operator saw on the page of a job.
func (f form) point(t *jobs.Timeline) rulings.Point {
	if !f.ruling().Withdraws() && len(f.Holds) == 1 {
		return rulings.PointAt(t, f.Holds[0])
	}

	p := rulings.PointAt(t, f.seen)
	p.Action = ""
	if name, cancels := strings.CutPrefix(f.Decision, cancelPrefix); cancels {
		p.Action = ids.Action(t.ID, name)
	}
	return p
}

// isStale reports whether the decision was chosen for something that the job's page no longer shows.
func (f form) isStale(t *jobs.Timeline) bool {
	return rulings.Judge(t, f.point(t), f.ruling()).Result != rulings.Lands
}

// hasSelected reports whether the operator has ticked a row, perhaps before its hold was renewed.
// A request that was sent again stays ticked after a rejection, because the next step is to cancel it.
func (f form) hasSelected(a *jobs.Action) bool {
	isRenewed := f.Scope != scopeAll && f.selection != nil && (f.selection.Lands(a.ID) || slices.Contains(f.selection.Resent(), a.ID) || slices.Contains(f.selection.Spared(), a.ID))
	return isRenewed || slices.Contains(f.Holds, a.Mark())
}

// refuse records why nothing was done. Only the first error is kept.
func (f *form) refuse(status int, field, text string) {
	if f.Error == "" {
		f.status = status
		f.Field = field
		f.Error = "Nothing was done. " + text
	}
}

func (f *form) invalid(field, text string) { f.refuse(http.StatusUnprocessableEntity, field, text) }

// validate checks the input of a decision.
func (f *form) validate() {
	r, mistake := f.cleanRuling()
	resolves := slices.Contains([]string{history.Confirm, history.Reject, history.Retry}, r.Verdict)
	isList := f.Scope != ""
	switch {
	case !resolves && r.Verdict != jobs.Cancel && (r.Verdict != jobs.GiveUp || isList):
		f.invalid("decision", "Choose what happened.")
	case resolves && !isList && len(f.Holds) != 1:
		f.invalid("decision", "The form must name one hold. Reload the page and try again.")
	case isList && r.Reference != "":
		f.invalid("decision", "An ID belongs to one request, so enter it on the page of its job.")
	case isList && r.HasResponse():
		f.invalid("decision", "A response belongs to one request, so enter it on the page of its job.")
	case mistake != nil:
		f.invalid(mistake.Field, mistake.Text)
	}
}

// noteAnswer turns the answer to a single decision into a message for the operator. Anything that
// the log has to say matters more than a typo.
func (f *form) noteAnswer(answer rulings.Answer, err error) {
	text := answer.Explain(f.ruling())
	switch {
	case err != nil:
		f.status = http.StatusServiceUnavailable
		f.Field = "decision"
		f.Error = "The decision may not have been saved. Submit it again to find out, which is safe. The error was: " + display.Line(err.Error(), 300) + "."
	case answer.Result == rulings.Saved, answer.Result == rulings.Impossible && f.Error != "":
	case answer.Result == rulings.Yours:
		*f = form{Job: f.Job, Notice: text, repeated: answer.Decision}
	case answer.Resent:
		f.Error = ""
		f.refuse(http.StatusConflict, "decision", text+" To cancel, choose “Stop it”.")
	default:
		f.Error = ""
		f.refuse(http.StatusConflict, "decision", text+" Review the job.")
	}
}

// expected returns the number of requests that the operator intends to act on.
func (f form) expected() int {
	if f.Scope == scopeAll {
		return f.shown - f.spared()
	}
	return len(f.Holds) - f.spared()
}

// spared returns how many of the chosen requests are left, because they may resolve automatically.
// For ticked rows, that is known only once they have been read.
func (f form) spared() int {
	switch {
	case f.Scope == scopeAll:
		return f.resolving.LeftBy(f.ruling())
	case f.selection != nil:
		return len(f.selection.Spared())
	}
	return 0
}

// isUnderWay reports whether a list's form comes back with an error, and still refers to the requests
// that the operator saw when they chose the decision.
func (f form) isUnderWay() bool {
	return f.Error != "" && !f.outdated && f.Decision != explain.CheckNow
}

// validateScope checks the choice of requests in a list. To confirm a bulk decision, the operator
// must also have typed their number.
func (f *form) validateScope() {
	typed, _ := strconv.Atoi(strings.Join(strings.FieldsFunc(f.Count, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }), ""))
	switch {
	case f.expected() == 0 && f.spared() > 0:
		f.invalid("scope", "All of these requests may resolve automatically. To decide them anyway, tick “Also decide those that may resolve automatically”.")
	case f.expected() == 0:
		f.invalid("scope", "Select at least one request, or choose all.")
	case typed != f.expected() && f.spared() > 0:
		f.invalid("count", "This decision applies to "+display.Requests(f.expected())+". It leaves "+display.Number(f.spared())+" that may resolve automatically. Type "+display.Number(f.expected())+" to confirm.")
	case typed != f.expected() && f.Decision != explain.CheckNow:
		f.invalid("count", "This decision applies to "+display.Requests(f.expected())+". Type that number to confirm.")
	}
}

// checkSelection reports whether to apply a list's decision. If not, the form says why.
func (f *form) checkSelection(ctx context.Context, log store.WorkerStore, s *rulings.Selection) bool {
	f.selection = s
	if f.Scope != scopeAll {
		f.validateScope()
	}

	counted := s.Impossible + s.WasStopped // The form has counted those too.
	if f.Scope != scopeAll {
		counted += s.Contradictory
	}
	isApproved := s.Approve(f.expected() - counted)
	isRepeated := s.Yours > 0 && s.Ready() == 0
	if (!isApproved || isRepeated) && f.Decision != explain.CheckNow {
		s.NameEnded(ctx, log)
	}

	switch news := strings.Join(s.News(), " "); {
	case f.Decision == explain.CheckNow: // A check is harmless.
		return f.Error == ""
	case isRepeated: // The form was submitted twice, and the operator sees only this answer.
		*f = form{Notice: strings.Join(append(s.News(), s.Repeated()...), " "), repeatsCancel: f.Decision == jobs.Cancel}
		return false
	case !isApproved:
		f.refuseOutdated(s.Ready(), news)
	}

	f.checkWarnings(s)
	if s.Mix.IsMixed() && !f.outdated && (f.Error == "" || f.Risks != nil) {
		f.Mix = s.Mix
		if f.mix != s.Mix.String() {
			f.invalid("scope", "The requests failed in different ways. Choose one failure below, or save again if the decision is right for all of them.")
		}
	}
	if !f.outdated && !s.Later.Names.AreIn(f.later) {
		f.Later = s.Later
		f.invalid("scope", "Other requests will be sent afterward. Read the new warning, then save again.")
	}
	return f.Error == ""
}

// checkWarnings refuses a decision with a risk that the operator wasn't warned about. That happens if
// the request is on another page of the list, or if its idempotency key expired while the page was
// open.
func (f *form) checkWarnings(s *rulings.Selection) {
	if f.Error != "" {
		return // A warning counts as seen once it is on the page, so it must not appear unannounced.
	}

	f.Risks = explain.SortRisks(slices.Collect(maps.Keys(s.Risks)))
	for _, risk := range f.Risks {
		if !strings.Contains(f.warned, risk.Text) {
			f.invalid("decision", risk.Lead(s.Risks[risk])+" Read the new warning, then save again.")
		}
	}
}

// refuseOutdated refuses a decision for a list of which only some requests are unchanged. That matters
// more than a typo, so it replaces any other error. The operator has to choose again, because the
// next page has other requests.
func (f *form) refuseOutdated(unchanged int, news string) {
	f.Error = ""
	f.invalid("scope", "You saw "+display.Requests(f.expected())+", and "+display.Count(unchanged, "is", "are")+" unchanged. "+news+" Review the list before you decide again.")
	f.outdated = true
	f.Decision = ""
	f.Count = ""
	f.TakesResolving = false
	if f.Scope == scopeAll {
		f.Scope = ""
		f.selection = nil
	}
}
