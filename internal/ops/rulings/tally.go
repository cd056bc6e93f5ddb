package rulings

import (
	"cmp"
	"slices"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
)

// Tally is the result of applying a ruling to a [Selection]. Its Answers include those of the
// selection.
type Tally struct {
	Answers

	selection *Selection
	notBegun  []string // because of an interruption
	failed    []string // writes that returned an error, but may still have succeeded
	err       error    // of the last failure

	callers callers
}

// callers has the requests for which a ruling is saved, but whose programs need more to continue.
type callers struct {
	wrapped   []string // these await a call
	lacking   []selected
	confirmed int // wrapped calls, with or without a response
}

func (c *callers) add(r selected) {
	if r.isWrapped {
		c.wrapped = append(c.wrapped, r.Action)
	}
	if r.lacksResponse {
		c.lacking = append(c.lacking, r)
	}
	if r.needsQueue {
		c.confirmed++
	}
}

func (c *callers) clone() callers {
	return callers{slices.Clone(c.wrapped), slices.Clone(c.lacking), c.confirmed}
}

// Complete reports whether the ruling is saved for every request that was approved, or on which
// it seemed to land.
func (t *Tally) Complete() bool {
	return t.Saved+t.Yours == max(t.selection.Ready()+t.selection.Yours, t.selection.approved)
}

// IsUnfinished reports whether repeating the ruling could save more.
func (t *Tally) IsUnfinished() bool { return t.Busy+len(t.notBegun)+len(t.failed) > 0 }

// String returns a one-line summary.
func (t *Tally) String() string {
	text := cmp.Or(map[string]string{
		explain.CheckNow: display.Count(t.Saved, "check", "checks") + " requested",
		jobs.Cancel:      display.Requests(t.Saved-t.savedStops) + " canceled",
	}[t.selection.Verdict], display.Count(t.Saved, "decision", "decisions")+" saved")

	if t.savedStops > 0 {
		text += ", " + display.Number(t.savedStops) + " stopped"
	}
	if t.Yours > 0 {
		text += ", " + display.Number(t.Yours) + " already saved"
	}
	if n := t.skipped(); n > 0 {
		text += ", " + display.Number(n) + " skipped"
	}
	if n := len(t.failed); n > 0 {
		text += ", " + display.Number(n) + " failed"
	}
	return text
}

// Skipped returns the IDs of the requests that were skipped for any reason but an interruption, as
// far as they are known.
func (t *Tally) Skipped() []string { return t.skippedWith(t.selection.ended) }

// IsPartial reports whether any request was skipped, or may not have been saved.
func (t *Tally) IsPartial() bool { return t.skipped()+len(t.failed) > 0 }

func (t *Tally) skipped() int { return len(t.skips) + t.selection.missing() + len(t.notBegun) }

// LeftOut returns a sentence for each reason why the ruling doesn't apply to some of the matches.
func (s *Selection) LeftOut() []string { return s.leftOut(s.Verdict) }

// Delay returns a sentence that says what applying the ruling has to wait for, or "".
func (s *Selection) Delay() string {
	if s.claimed == 0 {
		return ""
	}
	return "Waiting for the workers that are busy with " + display.Requests(s.claimed) + ". If one was killed, that takes about a minute."
}

// Notes explains why any requests were left unchanged, and what happens next.
func (t *Tally) Notes() []string {
	s := t.selection
	notes := append(t.explain(s), t.leftOut(s.Verdict)...)
	if n := t.savedStops + t.yourStops; n > 0 {
		notes = append(notes, display.Count(n, "stopped request", "stopped requests")+" may have reached the service, but won't be sent again. "+
			"Each stays on hold until a lookup or an operator finds out whether it took effect.")
	}
	if n := len(t.notBegun); n > 0 {
		notes = append(notes, "The interruption has left "+display.Requests(n)+" untouched."+affected(t.notBegun, n))
	}
	if n := len(t.failed); n > 0 {
		notes = append(notes, "Some of the failed ones may have been saved anyway. Repeating the decision is safe, and tells you which. The error was: "+display.Line(t.err.Error(), 300)+"."+affected(t.failed, n))
	}
	if s.Newer > 0 {
		notes = append(notes, display.Count(s.Newer, "newer request matches", "newer requests match")+" too, and can still be sent.")
	}
	if s.Verdict == jobs.Cancel && s.Later.Requests > 0 {
		notes = append(notes, s.Later.String())
	}
	return append(notes, t.nextSteps()...)
}

// Repeated returns what happens next to the requests for which the ruling was already saved.
func (s *Selection) Repeated() []string {
	return (&Tally{Answers: s.Answers, selection: s, callers: s.repeated}).nextSteps()
}

// nextSteps says what happens next to the requests for which the ruling is saved.
func (t *Tally) nextSteps() (notes []string) {
	switch s := t.selection; {
	case t.Saved+t.Yours == 0, s.Verdict == jobs.Cancel, s.Verdict == history.Retry && !s.inDoubt:
	case s.Verdict == explain.CheckNow && len(t.callers.wrapped) == t.Saved:
		notes = append(notes, "A running worker will now ask the service if it can, and record any results.", explain.CheckMayFail)
	case s.Verdict == explain.CheckNow:
		notes = append(notes, "A running worker will now ask the service, record any results, and retry where that is safe. "+explain.LoopKeepsSchedule, explain.CheckMayFail)
	case s.contradiction == receipt.ReasonDuplicateEffect:
		notes = append(notes, explain.IfDuplicateRemains("the service"))
	default:
		notes = append(notes, explain.IfWrong(s.Verdict, "the service"))
	}
	return append(notes, t.callerNotes()...)
}

// callerNotes says what the programs that have made the requests still need.
func (t *Tally) callerNotes() (notes []string) {
	c := t.callers
	if n := len(c.wrapped); n > 0 {
		notes = append(notes, explain.AwaitCalls(n)+affected(c.wrapped, n))
	}
	if c.lacking != nil {
		notes = append(notes, lackNote(c.lacking))
	}
	if c.confirmed > 0 {
		notes = append(notes, display.Count(c.confirmed, "confirmed request is", "confirmed requests are")+" from a wrapped client, so no worker continues the program. "+
			"Once a request has a response, queue its message again. To correct a response, use: "+explain.SupplyCommand("JOB/ACTION"))
	}
	if len(c.wrapped)+c.confirmed > 1 {
		notes = append(notes, explain.ExportNeeds)
	}

	switch {
	case t.selection.HasResponse() && t.Saved > 0:
		notes = append(notes, explain.ResponseSaved)
	case t.response != "" && t.Yours == 0:
		notes = append(notes, t.response)
	}
	return notes
}
