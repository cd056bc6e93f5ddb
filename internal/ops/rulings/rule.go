package rulings

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// This file has the one rule by which both tools accept a decision, whether it is for one request
// or for many.
//
// A decision names the point in the log that its author saw. It lands only if, since then, nobody
// has decided that action and nothing more can have taken effect. The answer is read from the log,
// so it is the same for a double click, a command from the shell's history, and a lost response.
//
// A cancellation also lands on a request that was sent in the meantime, and then stops it.

// Point is what the author of a decision saw: an action, after the first events of its job.
type Point struct {
	Job    string
	Action string // empty for the whole job
	Events int32
}

// id returns the ID of the action, or else of the job.
func (p Point) id() string { return cmp.Or(p.Action, p.Job) }

// Current returns the point for an action as the timeline shows it.
func Current(t *jobs.Timeline, action string) Point { return Point{t.ID, action, t.Job.Events} }

// PointAt returns the point just after an event, such as a hold, and for that event's action. If
// the job has no such event, the point has no events.
func PointAt(t *jobs.Timeline, event string) Point {
	p := Point{Job: t.ID}
	if i := slices.IndexFunc(t.Records, func(r store.Record) bool { return r.EventID == event }); i >= 0 {
		p.Action = t.Records[i].ActionID
		p.Events = t.Records[i].Step
	}
	return p
}

// Result is what becomes of a ruling.
type Result uint8

// The results of a ruling.
const (
	Lands         Result = iota // it may be written now
	Saved                       // it has just been written
	Yours                       // the same author had already saved the same verdict
	Theirs                      // another decision was saved first
	Changed                     // the request has ended, or more may have taken effect
	Busy                        // a worker is retrying the request, so the rule has to wait for the result
	Impossible                  // the request doesn't allow the verdict
	WasStopped                  // the request was stopped before the author looked, and stays so
	Contradictory               // a decision for many leaves the hold; see [Batch.Leaves]
	MayResolve                  // a decision for several leaves the hold to the workers; see [Resolving]
)

// Answer is the log's answer to a ruling.
type Answer struct {
	Result   Result
	Decision *jobs.Decision // for Yours, Theirs and WasStopped, and for a withdrawal that is Saved

	// Resent reports that a rejection is answered with Changed because the request was sent again.
	// That can go on for as long as workers retry it.
	Resent bool

	reason receipt.Reason // for Contradictory; for Impossible and MayResolve, awaiting_call or empty
	hold   string         // the ID of the action's current hold, for Lands
	change string         // a phrase, for Changed

	response string // what has become of the ruling's response, if it has one and isn't written
}

// Judge applies the rule.
func Judge(t *jobs.Timeline, p Point, r Ruling) Answer {
	return r.withResponse(judgeVerdict(t, p, r), t.Action(p.Action))
}

func judgeVerdict(t *jobs.Timeline, p Point, r Ruling) Answer {
	if t.Err != nil {
		return Answer{Result: Impossible}
	}
	if p.Events == 0 {
		return Answer{Result: Changed, change: "the log doesn't have what you saw"}
	}

	then := t.UpTo(p.Events)
	for _, d := range t.Decisions[len(then.Decisions):] {
		// Whoever repeats a cancellation must not be told that it is saved, if a retry has undone it.
		isUndone := d.Verdict == history.Stop && t.Job.Action(d.Action).Stop == nil
		if d.Action == p.Action && !isUndone {
			return r.meets(d)
		}
	}

	if stop := then.Action(p.Action).StoppedBy(); stop != nil && r.Verdict == jobs.Cancel {
		return Answer{Result: WasStopped, Decision: stop}
	}
	if !allows(then, p.Action, r.Verdict) {
		// Whoever withdraws something again should learn who has done it.
		if d := then.DecisionOn(p.Action); d != nil && r.Withdraws() && d.Verdict == r.Verdict {
			return r.meets(d)
		}
		if then.Job.Action(p.Action) == nil && p.Action != "" {
			return Answer{Result: Changed, change: "it is newer than what you saw"}
		}
		return Answer{Result: Impossible}
	}

	if change := changeSince(t, then, p.Action, r); change != "" {
		return Answer{Result: Changed, change: change, Resent: change == sentAgain && r.Verdict == history.Reject}
	}
	switch a := t.Job.Action(p.Action); {
	case !r.needsHold():
		return Answer{Result: Lands}
	case a.CurrentHold() == nil:
		return Answer{Result: Busy}
	case !allows(t, p.Action, r.Verdict): // It has expired, for example.
		return Answer{Result: Impossible}
	default:
		return Answer{Result: Lands, hold: a.HoldID}
	}
}

// meets returns the answer to a ruling that comes after a decision.
func (r Ruling) meets(d *jobs.Decision) Answer {
	if d.By == r.By && d.Is(r.Verdict) {
		return Answer{Result: Yours, Decision: d}
	}
	return Answer{Result: Theirs, Decision: d}
}

// allows reports whether a verdict is possible for an action, or for the job if action is empty.
func allows(t *jobs.Timeline, action, verdict string) bool {
	a := t.Action(action)
	switch {
	case verdict == jobs.GiveUp: // After a restore, that includes a job that looks done.
		return action == "" && t.Job.Open() == nil && !t.Job.Finished
	case a == nil:
		return false
	case verdict == jobs.Cancel:
		return a.CanCancel()
	case verdict == AnyVerdict:
		return allows(t, action, jobs.Cancel) || allows(t, action, history.Confirm)
	case t.Job.HeldBy(a.HoldID) != a.Action:
		return false
	case verdict == explain.CheckNow:
		return explain.CaseOf(a, false).Allows(explain.CheckNow)
	}
	return verdict == history.Confirm || a.Facts().CheckDecision(verdict) == nil
}

// changeSince returns a phrase that says what makes an earlier view of an action, or of the job,
// out of date for a ruling. It is empty if nothing does.
func changeSince(t, then *jobs.Timeline, action string, r Ruling) string {
	if action == "" {
		if t.Job.Finished || len(t.Job.Actions) > len(then.Job.Actions) {
			return "the job is now " + strings.ToLower(string(t.State())) + ", and has " + display.Requests(len(t.Job.Actions))
		}
		return ""
	}

	old := then.Job.Action(action)
	a := t.Job.Action(action)
	switch {
	case a.Contradiction != nil && a.HoldID != old.HoldID, a.Accepted != old.Accepted:
		return "the service has reported something new"
	case a.CurrentHold() == nil && a.Status != history.Requested && a.Status != old.Status:
		return "it is now " + strings.ToLower(string(jobs.StateOf(a)))
	case !r.needsHold() || a.Sent <= old.Sent:
	case r.Verdict == history.Reject: // A key rules out a second effect, but a rejection says that there was none.
		return sentAgain
	case a.Replacements > old.Replacements: // The operator has looked for another request.
		return "the program has replaced it with another, which may have arrived"
	case old.Sent == 0 || !isOneEffect(a):
		return sentAgain
	}
	return ""
}

const sentAgain = "it was sent again, and may have arrived"

// cancelFirst is the way out if a rejection is refused because of a retry.
const cancelFirst = "Cancel first, which stops the retries. Then look at the service again, and decide."

// isOneEffect reports whether all of an action's requests together can't have done more than the
// first one alone. That keeps a confirmation possible during an outage, in which workers keep retrying.
func isOneEffect(a *history.Action) bool {
	terms := a.KnownTerms()
	sentWithin := time.Duration(a.LastSendMS-a.FirstSendMS) * time.Millisecond
	return terms.Repeatable || sentWithin < terms.Kept()
}

// Explain returns sentences that tell the author of r what has become of it.
func (a Answer) Explain(r Ruling) string {
	return strings.TrimSpace(a.explainVerdict(r) + " " + a.response)
}

func (a Answer) explainVerdict(r Ruling) string {
	switch a.Result {
	case Yours:
		if r.Reference != "" && r.Reference != a.Decision.Reference {
			return "This decision was already saved, but not with the ID that you typed. " + a.Decision.Named() + "."
		}
		return "This decision was already saved. " + a.Decision.Named() + "."
	case Theirs:
		return "Another decision was saved first. " + a.Decision.Named() + "."
	case WasStopped:
		return "The request was already stopped. " + a.Decision.Named() + "."
	case Changed:
		text := "The request has changed since you saw it: " + a.change + "."
		if a.Resent {
			text += " " + cancelFirst
		}
		return text
	case Busy:
		return "A worker is trying the request right now. Decide again in a moment."
	case Impossible:
		return "This decision is not possible for the request."
	}
	return ""
}
