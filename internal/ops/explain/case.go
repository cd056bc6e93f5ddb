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

	retryLetsReplace bool // after a retry, and only then, that call may send a changed request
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
	if a.Replacements > 0 {
		c.Known = slices.Insert(c.Known, 1, wasReplaced)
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
	c.retryLetsReplace = a.Wrapped && a.WasOnlyRefused() && f.KeyLeft() <= 0 && !f.MayReplace()
	c.onlyAwaitsCall = c.Reason == receipt.ReasonAwaitingCall && !c.retryLetsReplace && (c.Safe != "" || (f.Allowed() && !c.Stopped))
	if !a.Hold.Manual && !c.LeftSandbox {
		c.describeCheck(f)
	}
	return c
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
	case released.Wrapped && released.WasOnlyRefused():
		c.Risk = c.Service + " has answered with an error, which doesn't prove that the request had no effect. " +
			"The program's next call may send a changed body in its place."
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
