package webui

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

const (
	scopeAll     = "all"     // the form applies to every hold in the list, not just the selected ones
	cancelPrefix = "cancel/" // followed by an action's name, the decision to cancel that action
)

// form holds an operator's input and any error in it, so that the page can show both again.
type form struct {
	Decision, Why, Reference string
	Job                      string   // on the page of a job
	Scope, Count             string   // on a list
	Holds                    []string // the selected ones
	by                       string   // the operator

	// What the page showed to the operator.
	shown  int    // number of holds in the list
	until  int64  // time of the list, in Unix milliseconds by the log's clock
	warned string // the risks of a retry
	mix    string // how many holds have each failure

	Field, Error string      // which field is wrong, and how
	Risks        []string    // risks of a retry, including those of requests on other pages
	Mix          explain.Mix // failures of the holds that a bulk decision would apply to
	Notice       string      // result of a check
	status       int         // HTTP status of the response; zero means 200
	outdated     bool        // the list's holds were found to have changed
}

func formOf(r *http.Request, user string) form {
	text := func(name string) string { return strings.TrimSpace(r.FormValue(name)) }
	f := form{
		Decision: text("decision"), Why: text("why"), Reference: text("reference"), Job: text("id"),
		Scope: text("scope"), Count: text("count"), Holds: r.Form["hold"], warned: text("warned"), mix: text("mix"), by: user,
	}
	f.shown, _ = strconv.Atoi(text("shown")) // zero matches no list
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

// canceledAction returns the name of the action to cancel, if that is the decision.
func (f form) canceledAction() (name string, ok bool) {
	return strings.CutPrefix(f.Decision, cancelPrefix)
}

// withdraws reports whether the decision cancels an action or gives up the job, rather than
// resolving a hold.
func (f form) withdraws() bool {
	_, cancels := f.canceledAction()
	return cancels || f.Decision == explain.GiveUp
}

// resolution returns the decision as the log would record it, apart from its hold.
func (f form) resolution() history.Resolution {
	r := history.Resolution{Decision: f.Decision, By: f.by, Reason: f.Why, Reference: f.Reference}
	if _, cancels := f.canceledAction(); cancels {
		r.Decision = explain.Cancel
	}
	if f.withdraws() { // Only the reason for resolving a hold can have several lines.
		r.Reason = decide.Clip(strings.Join(strings.Fields(f.Why), " "))
	}
	return r
}

// recorded returns the decision that somebody has made about the form's subject, or nil.
func (f form) recorded(t *explain.Timeline) *explain.Decision {
	switch name, cancels := f.canceledAction(); {
	case cancels:
		return explain.Cancellation(t.Job.Action(ids.Action(t.ID, name)))
	case f.Decision == explain.GiveUp:
		return t.GivingUp()
	case len(f.Holds) == 1:
		return t.DecisionAfter(f.Holds[0])
	}
	return nil
}

// isWithdrawn reports whether the action to cancel, or the job to give up, has already ended
// without success, for whatever reason.
func (f form) isWithdrawn(t *explain.Timeline) bool {
	if name, cancels := f.canceledAction(); cancels {
		a := t.Job.Action(ids.Action(t.ID, name))
		return a != nil && a.Status == history.Rejected && !a.Disputed()
	}
	return t.Job.End.GivenUp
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
	resolves := slices.Contains([]string{history.Confirm, history.Reject, history.Retry}, f.Decision)
	isSingle := f.Scope == ""
	switch {
	case !resolves && (!f.withdraws() || !isSingle):
		f.invalid("decision", "Choose what happened.")
	case resolves && isSingle && len(f.Holds) != 1:
		f.invalid("decision", "The form must name one hold. Reload the page and try again.")
	case f.Reference != "" && (f.Decision != history.Confirm || !isSingle):
		f.invalid("reference", "You can only enter an ID if the request took effect. Choose that option, or clear this field.")
	case history.CheckReference(f.Reference) != nil:
		f.invalid("reference", "The ID is too long, or contains characters that are not printable.")
	case f.Why == "":
		f.invalid("why", "Say what you saw, and where.")
	case f.withdraws() && len(f.Why) > 256: // The log would truncate it.
		f.invalid("why", "The reason is too long. Shorten it to 256 bytes.")
	case len(f.Why) > 8000:
		f.invalid("why", "The reason is too long. Shorten it to 8,000 bytes.")
	}
}

// expected returns the number of holds that the operator intends to act on.
func (f form) expected() int {
	if f.Scope == scopeAll {
		return f.shown
	}
	return len(f.Holds)
}

// validateScope checks the choice of holds in a list. To confirm a bulk decision, the operator must
// also have typed their number.
func (f *form) validateScope() {
	typed, _ := strconv.Atoi(strings.NewReplacer(",", "", " ", "").Replace(f.Count))
	switch {
	case f.expected() == 0:
		f.invalid("scope", "Select at least one request, or choose all.")
	case typed != f.expected() && f.Decision != explain.CheckNow:
		f.invalid("count", "This decision applies to "+explain.Requests(f.expected())+". Type that number to confirm.")
	}
}

// checkSelection refuses a decision if the holds differ from what the operator saw. It also refuses
// a retry with a risk that the operator wasn't warned about, which happens if the risky request is
// on another page of the list, or if its idempotency key expired while the page was open. Likewise,
// it refuses a decision for holds that failed in different ways until the operator has seen how
// many of each there are.
func (f *form) checkSelection(s *explain.Selection) {
	switch current := len(s.Holds) + s.Skipped; {
	case f.Decision == explain.CheckNow: // A check is harmless.
	case f.Scope == "" && current == 0:
		f.noteError(intentlog.ErrNotHeld)
	case f.Scope == "" && s.Skipped > 0:
		f.refuse(http.StatusConflict, "decision", "This decision is no longer possible for the request. Choose one of the remaining options.")
	case current != f.expected():
		f.refuseOutdated(current)
	}
	if f.Error != "" {
		return // A warning counts as seen once it is on the page, so it must not appear unannounced.
	}

	f.Risks = slices.Collect(maps.Keys(s.Risks))
	unseen := 0
	for risk, n := range s.Risks {
		if !strings.Contains(f.warned, risk) {
			unseen += n
		}
	}
	if unseen > 0 && f.Decision == history.Retry {
		f.invalid("decision", explain.Requests(unseen)+" may take effect twice. Read the new warning, then save again.")
	}

	if s.Mix.IsMixed() && f.Decision != explain.CheckNow {
		f.Mix = s.Mix
		if f.mix != s.Mix.String() {
			f.invalid("scope", "The requests failed in different ways. Choose one failure below, or save again if the decision is right for all of them.")
		}
	}
}

// refuseOutdated refuses a decision for a list of which only some holds are unchanged. That matters
// more than a typo, so it replaces any other error. The operator has to choose the decision again,
// because the next page has other holds.
func (f *form) refuseOutdated(unchanged int) {
	f.outdated = true
	f.Decision = ""
	f.Count = ""

	f.status = http.StatusUnprocessableEntity
	f.Field = "scope"
	f.Error = "You saw " + explain.Requests(f.expected()) + ", and " + explain.Count(unchanged, "is", "are") + " unchanged. " +
		"This attempt had no effect. " + explain.MayBeSaved + " Look under “Decisions”, and review the list before you decide again."
}

// explainRefusal corrects the answer to a single decision that wasn't saved, given the job as the
// page will show it.
//
// A form is often submitted twice: by a double click, by a reload, or by a browser whose connection
// was closed. The operator then sees only the second answer. If it said that nothing was done, they
// would decide again, and a retry would be sent once more.
func (f *form) explainRefusal(t *explain.Timeline) {
	if f.Error == "" {
		return
	}

	c := explain.CaseOf(t)
	isReplaced := len(f.Holds) == 1 && (c == nil || c.ID != f.Holds[0])
	switch d := f.recorded(t); {
	case d.SameAs(f.resolution()):
		*f = form{Notice: "This decision was " + d.AlreadySaved(f.resolution()) + ". " + d.String()}
	case d != nil:
		f.Error = ""
		f.refuse(http.StatusConflict, "decision", f.changed()+d.String()+". Review the job.")
	case isReplaced && f.status == http.StatusUnprocessableEntity: // That matters more than a typo.
		f.Error = ""
		f.noteError(intentlog.ErrNotHeld)
	}
}

// changed returns a sentence that says that the form's subject has changed.
func (f form) changed() string {
	if f.withdraws() {
		return "The job has changed since you opened the page. "
	}
	return "The hold has changed since you opened the page. "
}

// errChanged reports that there is nothing left to cancel or give up.
var errChanged = errors.New("the job has changed")

// noteError turns the error from saving a single decision into a message for the operator.
func (f *form) noteError(err error) {
	switch {
	case err == nil:
	case errors.Is(err, intentlog.ErrNotHeld), errors.Is(err, errChanged):
		f.refuse(http.StatusConflict, "decision", f.changed()+"Review the job.")
	case errors.Is(err, intentlog.ErrTooLate):
		f.refuse(http.StatusConflict, "decision", "It is too late to cancel: a request may have arrived. Wait for its result. If it is put on hold, you can decide on this page.")
	case errors.Is(err, store.ErrJobOpen), errors.Is(err, intentlog.ErrJobDone):
		f.refuse(http.StatusConflict, "decision", "The job has changed since you opened the page. Review it, and resolve or cancel any open request first.")
	default:
		f.status = http.StatusServiceUnavailable
		f.Field = "decision"
		f.Error = "The decision may not have been saved. Check the job's history before you try again. The error was: " + explain.Line(err.Error(), 300) + "."
	}
}
