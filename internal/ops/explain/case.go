// Package explain says in plain English what has happened in a job, why a request is on hold, and
// what each decision would lead to.
//
// It relies on package history to know whether a request may have arrived, and on package decide to
// know what may be done about it.
package explain

import (
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/payload"
	"github.com/intentlog/intentlog/receipt"
)

// Case describes a hold: everything that an operator needs to know in order to resolve it.
type Case struct {
	ID             string // the hold's ID; empty if no decision is possible
	Name           string // of the action
	Service        string // display name
	Reason         receipt.Reason
	Title          string   // what is wrong
	Next           string   // what to do about it
	Known          []string // the facts from the log, in order
	Since          time.Time
	MayHaveArrived bool
	LeftSandbox    bool // see [history.Hold]
	Stopped        bool // see [jobs.IsStopped]
	Clues          Clues

	Check    string // what would happen if a worker checked now; empty if workers don't check this hold
	NoRetry  string // why the request can't be sent again; empty if it can
	NoReject string // why the action can't be rejected; empty if it can
	Safe     string // why a retry can't take effect twice
	Risk     string // how a retry could take effect twice

	TakesResponse bool // see [jobs.Action.TakesResponse]
	LacksResponse bool // see [jobs.Action.LacksResponse]

	mayLeaveSandbox bool
	isWrapped       bool
	onlyAwaitsCall  bool // the program's next call may send it, so a retry would change nothing
}

// CaseOfUnreadable describes a job that is damaged or of a newer version, and returns nil for any
// other. The Case has no ID.
func CaseOfUnreadable(t *jobs.Timeline) *Case {
	if t.State() != jobs.Damaged && t.State() != jobs.Newer {
		return nil
	}

	c := &Case{Reason: history.ReasonOf(t.Err), Known: []string{display.Line(t.Err.Error(), 500)}}
	c.Title, c.Next = DescribeHold(c.Reason, "", false)
	return c
}

// CaseOf describes the hold of an action, or returns nil if a is nil or isn't on hold.
//
// If hide is true, it omits values from bodies, and the messages of services. Those count as payload,
// because a service often quotes the part of a request that it refuses.
func CaseOf(a *jobs.Action, hide bool) *Case {
	if a == nil || a.State() != jobs.OnHold {
		return nil
	}

	t := a.Timeline
	c := &Case{Name: display.Plain(a.Name()), Service: display.ServiceName(a.Target()), MayHaveArrived: a.MayHaveArrived(), Clues: cluesOf(a.Action)}
	c.isWrapped = a.Wrapped
	c.TakesResponse = a.TakesResponse()
	c.LacksResponse = c.TakesResponse && a.LacksResponse()
	if hide {
		c.Clues.Fields = nil
	}
	if a.Contradiction != nil {
		c.describeContradiction(a)
		return c
	}

	if a.Action == t.Job.Open() { // After a restore, the actions behind it are held too.
		c.ID = a.HoldID
	}
	c.Reason = a.Hold.Reason
	c.Since = time.UnixMilli(a.HeldMS)
	c.Title, c.Next = describeHoldOf(a.Action)
	c.LeftSandbox = a.Hold.LeftSandbox
	c.mayLeaveSandbox = mayLeaveSandbox(a.Action)
	c.Known = []string{
		display.Clock(time.UnixMilli(a.EmittedMS), t.Now) + ": The request was saved. " + c.arrival(a.Action),
		strings.TrimSpace(display.Clock(c.Since, t.Now) + ": It was put on hold. " + evidenceOf(a.Action, hide)),
	}

	f := a.Facts()
	if f.IsPastExpires() && decide.AutoResolves(c.Reason, a.Hold.Manual) {
		// The hold was recorded before the expiry, and its usual advice is to wait for a retry.
		c.Next = "The request has since expired and won't be sent again. The worker checks it automatically."
	}
	if jobs.IsStopped(a.Action) {
		c.describeStop(a)
	}
	c.describeRetry(f)
	c.onlyAwaitsCall = c.Reason == receipt.ReasonAwaitingCall && (c.Safe != "" || (f.Allowed() && !c.Stopped))
	if !a.Hold.Manual && !c.LeftSandbox {
		c.describeCheck(f)
	}
	return c
}

// describeContradiction describes a hold for evidence that contradicts the log.
func (c *Case) describeContradiction(a *jobs.Action) {
	t := a.Timeline
	c.ID = a.HoldID
	c.Reason = a.Contradiction.Reason
	c.Since = time.UnixMilli(a.HeldMS)
	c.Title, c.Next = DescribeHold(c.Reason, a.Target(), false)
	c.Known = []string{display.Clock(c.Since, t.Now) + ": It was put on hold." + detail(a.Contradiction.Message)}
	if a.Contradiction.Unjudged != "" {
		c.Known = append(c.Known, c.Service+" has reported an object. The request is erased, so the program couldn't tell whether that object has succeeded.")
	}
	if reference := a.Contradiction.Reference; reference != "" {
		c.Clues.Fields = slices.Insert(c.Clues.Fields, 0, payload.Field{Name: "ID at " + c.Service, Value: display.Line(reference, 100)})
	}

	// The program may have acted on the outcome that is now in question, such as by trying another
	// card.
	var later []string
	for _, next := range t.Job.After(a.Action) {
		later = append(later, display.Line(next.ID, 310)+" ("+strings.ToLower(string(jobs.StateOf(&next)))+")")
	}
	if later != nil {
		c.Known = append(c.Known, "Later requests in this job, which you may need to undo: "+display.Line(strings.Join(later, ", "), 1000)+
			". Any that haven't been sent will be sent once you decide, so first cancel those that are no longer wanted.")
	}

	f := a.Facts()
	c.NoRetry = f.CheckDecision(history.Retry).Error()
	if err := f.CheckDecision(history.Reject); err != nil {
		c.NoReject = err.Error()
	}
}

// arrival says whether the service may have processed a request.
func (c *Case) arrival(a *history.Action) string {
	switch {
	case a.Accepted != "":
		return c.Service + " has accepted it."
	case !a.MayHaveArrived():
		return c.Service + " has not processed it."
	case a.Requests() > 1:
		return "It may have arrived up to " + display.Number(a.Requests()) + " times."
	}
	return "It may have arrived."
}

// describeRetry sets NoRetry, Safe or Risk. A retry counts as safe if a worker, or the call of a
// wrapped client, would send the request without an operator's permission and without a lookup, once
// the hold was lifted.
func (c *Case) describeRetry(f decide.Facts) {
	if err := f.CheckDecision(history.Retry); err != nil {
		c.NoRetry = err.Error()
		return
	}

	released := *f.Action
	released.Status = history.Requested
	released.Allowed = false
	released.Stop = nil
	f.Action = &released
	f.IsCall = true
	step := decide.Next(f)
	switch {
	case step.Verb == decide.Send && (c.LeftSandbox || c.Stopped): // It has other risks.
	case step.Verb == decide.Send:
		c.Safe = "That is safe" + safeUntil(f) + ": " + step.Message + "."
	case step.Reason == receipt.ReasonKeyExpired:
		c.Risk = c.Service + " only detects duplicates for " + display.Age(f.Terms.KeyTTL) + ", and may have forgotten the first request."
	default:
		c.Risk = c.Service + " is not known to detect duplicates, and the first request may still arrive."
	}
}

// safeUntil returns a phrase such as " until 14:00 UTC" for a retry that is safe now. It returns an
// empty string if the retry's safety doesn't depend on an idempotency key that will expire.
func safeUntil(f decide.Facts) string {
	left := f.KeyLeft()
	f.Terms.KeyTTL = 0
	if left == receipt.Forever || decide.Next(f).Verb == decide.Send {
		return ""
	}

	keyExpires := f.Now.Add(left)
	if !f.Expires.IsZero() && f.Expires.Before(keyExpires) {
		return " until the request expires at " + display.Clock(f.Expires, f.Now)
	}
	return " until " + display.Clock(keyExpires, f.Now)
}

// describeCheck sets Check to what a worker would do if it checked now and the service had no
// record of the request.
func (c *Case) describeCheck(f decide.Facts) {
	f.HasLookup = true
	f.Lookup = &decide.Result{Proof: decide.Absent}
	f.AskedAt = f.Now
	step := decide.Next(f)

	c.Check = "it stays on hold, unless the program is set up to decide such cases itself."
	switch {
	case step.Verb == decide.Reject && !c.MayHaveArrived:
		c.Check = "The worker will record that it has expired."
		return
	case !c.MayHaveArrived && c.isWrapped: // There is nothing to ask, and nothing that a worker may send.
		c.Check = ""
		return
	case !c.MayHaveArrived:
		c.Check = "A worker will try to send it. " + LoopKeepsSchedule
		return
	case step.Verb == decide.Send:
		c.Check = "it is sent again: " + step.Message + ". " + LoopKeepsSchedule
	case step.Verb == decide.Reject && c.Stopped:
		c.Check = "it counts as canceled."
	case step.Verb == decide.Reject:
		c.Check = "it expires without an effect."
	case step.Reason == receipt.ReasonInFlight && c.Stopped:
		c.Check = "it counts as canceled once the last request can no longer arrive."
	case c.isWrapped:
		c.Check = "it stays on hold, because no worker sends it."
	case step.Reason == receipt.ReasonInFlight:
		c.Check = "it is sent again once the last request can no longer arrive."
		if !f.Expires.IsZero() {
			c.Check = "it waits until the last request can no longer arrive, and is then sent again unless it has expired."
		}
	}
	c.Check = "The worker asks " + c.Service + " about the request, if it can, and records any result. Otherwise " + c.Check
}

// LoopKeepsSchedule qualifies the promise of a check. The log doesn't show whether a Worker is
// running.
const LoopKeepsSchedule = "A program that uses package recovery keeps to its schedule instead."

// CheckMayFail qualifies the promise of a check by another process, which doesn't record every
// lookup that fails.
const CheckMayFail = "A check that fails may leave no trace, so don't take an unchanged hold for a new result."

// CheckNow can be used in place of a decision. It asks a worker to check the hold now.
const CheckNow = "check"

// Allows reports whether a decision, or [CheckNow], is possible. c may be nil.
func (c *Case) Allows(decision string) bool {
	switch {
	case c == nil || c.ID == "":
		return false
	case decision == history.Retry:
		return c.NoRetry == ""
	case decision == history.Reject:
		return c.NoReject == ""
	case decision == CheckNow:
		return c.Check != ""
	}
	return true
}

// CheckElsewhere is the message for an operator who requests a check when [jobs.HasSchedule] is false.
// It says why that fails, and what to do instead.
const CheckElsewhere = "On Fluss, a request for a check can't reach another process. " +
	"Use the console of the process that does the background work (the one that calls Run), " +
	"or restart that process, which is the only way for intentctl proxy. " +
	"A recovery loop checks holds on each pass anyway."
