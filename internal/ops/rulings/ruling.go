// Package rulings records what operators decide, for one request or for a [Batch]. It has the one
// rule by which both tools accept a decision; see rule.go.
package rulings

import (
	"unicode/utf8"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
)

// Ruling is what an operator wants to record.
type Ruling struct {
	Verdict   string // a decision of package history, [jobs.Cancel], [jobs.GiveUp], [explain.CheckNow] or [AnyVerdict]
	By, Why   string
	Reference string // the service's ID for the effect

	// Response and Status are what the operator has typed in place of the service's response.
	Response, Status string

	// TakesResolving is the operator's consent to decide holds that may resolve automatically along
	// with others. It isn't recorded. See [Resolving].
	TakesResolving bool
}

// AnyVerdict selects the requests for a form on which the operator has yet to choose the verdict.
const AnyVerdict = "any"

// Withdraws reports whether the ruling cancels an action or gives up a job.
func (r Ruling) Withdraws() bool { return r.Verdict == jobs.Cancel || r.Verdict == jobs.GiveUp }

// needsHold reports whether the ruling is about a hold, and so depends on what was sent before it.
func (r Ruling) needsHold() bool { return !r.Withdraws() && r.Verdict != AnyVerdict }

// InputError reports a mistake in what an operator has typed.
type InputError struct {
	Field string // by, why, reference, response or status
	Text  string // a sentence
}

func (e *InputError) Error() string { return e.Text }

// maxReason is the number of characters in the reason for resolving a hold.
const maxReason = 8000

// Clean returns the ruling as the log will store it, or an [InputError].
func (r Ruling) Clean() (Ruling, *InputError) {
	r.By = display.Trim(r.By)
	r.Reference = display.Trim(r.Reference)
	r.Why = display.UnifyBreaks(display.Trim(r.Why))
	if r.Withdraws() { // Only the reason for resolving a hold can have several lines.
		r.Why = display.OneLine(r.Why)
	}

	_, badResponse := r.Supplied()
	switch err := history.CheckOperator(r.By); {
	case err != nil:
		return r, &InputError{"by", "The " + err.Error() + "."}
	case r.Reference != "" && r.Verdict != history.Confirm:
		return r, &InputError{"reference", "You can only enter an ID if the request took effect. Choose that option, or clear this field."}
	case history.CheckReference(r.Reference) != nil:
		return r, &InputError{"reference", "The ID is longer than 256 bytes, or contains characters that are not printable."}
	case badResponse != nil:
		return r, badResponse
	case r.Why == "":
		return r, &InputError{"why", "Say what you saw, and where."}
	case r.Withdraws() && decide.Clip(r.Why) != r.Why:
		return r, &InputError{"why", "The reason is too long, or isn't printable. Shorten it to 256 bytes."}
	case utf8.RuneCountInString(r.Why) > maxReason:
		return r, &InputError{"why", "The reason is too long. Shorten it to " + display.Number(maxReason) + " characters."}
	}
	return r, nil
}
