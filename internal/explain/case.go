package explain

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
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
	Stopped        bool // see [IsStopped]
	Clues          Clues

	Check    string // what would happen if a worker checked now; empty if workers don't check this hold
	NoRetry  string // why the request can't be sent again; empty if it can
	NoReject string // why the action can't be rejected; empty if it can
	Safe     string // why a retry can't take effect twice
	Risk     string // how a retry could take effect twice

	mayLeaveSandbox bool
}

// CaseOf describes the hold of a job, or returns nil if the job isn't on hold. A job that can't be
// read also gets a Case, but one without an ID.
func CaseOf(t *Timeline) *Case {
	if t.State() == Damaged || t.State() == Newer {
		c := &Case{Reason: history.ReasonOf(t.Err), Known: []string{Line(t.Err.Error(), 500)}}
		c.Title, c.Next = describeHold(c.Reason, "", false)
		return c
	}
	if t.State() != OnHold {
		return nil
	}

	a := t.Subject()
	c := &Case{Name: Plain(t.Name()), Service: ServiceName(a.Target()), MayHaveArrived: a.MayHaveArrived(), Clues: cluesOf(a)}
	if t.HideMessages {
		c.Clues.Fields = nil
	}
	if a.Contradiction != nil {
		c.describeContradiction(t, a)
		return c
	}

	if a == t.Job.Open() { // After a restore, the actions behind it are held too.
		c.ID = a.HoldID
	}
	c.Reason = a.Hold.Reason
	c.Since = time.UnixMilli(a.HeldMS)
	c.Title, c.Next = describeHoldOf(a)
	c.LeftSandbox = a.Hold.LeftSandbox
	c.mayLeaveSandbox = mayLeaveSandbox(a)
	c.Known = []string{
		Clock(time.UnixMilli(a.EmittedMS), t.Now) + ": The request was saved. " + c.arrival(a),
		strings.TrimSpace(Clock(c.Since, t.Now) + ": It was put on hold. " + evidenceOf(a, t.HideMessages)),
	}

	f := t.facts(a)
	if f.IsPastExpires() && decide.AutoResolves(c.Reason, a.Hold.Manual) {
		// The hold was recorded before the expiry, and its usual advice is to wait for a retry.
		c.Next = "The request has since expired and won't be sent again. The worker checks it automatically."
	}
	if IsStopped(a) {
		c.describeStop(t, a)
	}
	c.describeRetry(f)
	if !a.Hold.Manual && !c.LeftSandbox {
		c.describeCheck(f)
	}
	return c
}

// describeContradiction describes a hold for evidence that contradicts the log.
func (c *Case) describeContradiction(t *Timeline, a *history.Action) {
	c.ID = a.HoldID
	c.Reason = a.Contradiction.Reason
	c.Since = time.UnixMilli(a.HeldMS)
	c.Title, c.Next = describeHold(c.Reason, a.Target(), false)
	c.Known = []string{Clock(c.Since, t.Now) + ": It was put on hold." + detail(a.Contradiction.Message)}
	if a.Contradiction.Unjudged != "" {
		c.Known = append(c.Known, c.Service+" has reported an object. The request is erased, so the program couldn't tell whether that object has succeeded.")
	}
	if reference := a.Contradiction.Reference; reference != "" {
		c.Clues.Fields = slices.Insert(c.Clues.Fields, 0, Field{"ID at " + c.Service, Line(reference, 100)})
	}

	// The program may have acted on the outcome that is now in question, such as by trying another
	// card.
	var later []string
	for _, next := range t.Job.After(a) {
		later = append(later, Line(next.ID, 310)+" ("+strings.ToLower(string(StateOf(&next)))+")")
	}
	if later != nil {
		c.Known = append(c.Known, "Later requests in this job, which you may need to undo: "+Line(strings.Join(later, ", "), 1000)+
			". Any that haven't been sent will be sent once you decide, so first cancel those that are no longer wanted.")
	}

	f := t.facts(a)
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
		return "It may have arrived up to " + Number(a.Requests()) + " times."
	}
	return "It may have arrived."
}

// describeRetry sets NoRetry, Safe or Risk. A retry counts as safe if a worker would send the
// request on its own, without an operator's permission and without a lookup, once the hold was
// lifted.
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
	step := decide.Next(f)
	switch {
	case step.Verb == decide.Send && (c.LeftSandbox || c.Stopped): // It has other risks.
	case step.Verb == decide.Send:
		c.Safe = "That is safe" + safeUntil(f) + ": " + step.Message + "."
	case step.Reason == receipt.ReasonKeyExpired:
		c.Risk = c.Service + " only detects duplicates for " + Age(f.Terms.KeyTTL) + ", and may have forgotten the first request."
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
		return " until the request expires at " + Clock(f.Expires, f.Now)
	}
	return " until " + Clock(keyExpires, f.Now)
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

// Choices returns the decisions to offer. c may be nil.
//
// If the request can't have arrived, there is nothing to find out: a worker will send it unless it
// is canceled. The only decision then is that the work was done some other way.
func (c *Case) Choices() []Choice {
	if c == nil || c.ID == "" {
		return nil
	}
	if history.IsContradiction(c.Reason) {
		return ContradictionChoices(c.Reason, c.Service)
	}

	choices := Choices(c.Service, c.MayHaveArrived, c.OffersRetry())
	for i, choice := range choices {
		choices[i].Risks = c.Risks(choice.Value)
		if choice.Value == history.Retry {
			choices[i].Safe = c.Safe
		}
	}
	return choices
}

// OffersRetry reports whether a retry is possible, and would change anything.
func (c *Case) OffersRetry() bool { return c.NoRetry == "" && (c.MayHaveArrived || c.LeftSandbox) }

// Choice is a decision that is offered to an operator.
type Choice struct {
	Value   string // the decision, as submitted by a form
	Label   string // the finding that justifies it
	Button  string // text of the submit button
	Effect  string // what happens next
	Safe    string // why a retry can't take effect twice
	Risks   []Risk // what could go wrong
	IfWrong string // what to do if the finding turns out to be wrong
}

// Choices returns the decisions to offer for held requests. inDoubt reports whether one of them may
// have arrived.
func Choices(service string, inDoubt, withRetry bool) []Choice {
	done := Choice{
		Value: history.Confirm, Label: "It happened", Button: "Mark as done",
		Effect: "Nothing is sent, and the job continues.", IfWrong: IfWrong(history.Confirm, service),
	}
	all := []Choice{done, {
		Value: history.Reject, Label: "It did not happen. Do not send it", Button: "Reject it",
		Effect: "The job continues without it.", IfWrong: IfWrong(history.Reject, service),
	}}
	retry := Choice{
		Value: history.Retry, Label: "It did not happen. Send it again", Button: "Send again",
		Effect: "A worker sends the same request again.", IfWrong: IfWrong(history.Retry, service),
	}

	if !inDoubt {
		done.Label = "It was done another way"
		all = []Choice{done}
		retry = Choice{Value: history.Retry, Label: "It is still wanted", Button: "Send it", Effect: "A worker sends the request."}
	}
	if withRetry {
		all = append(all, retry)
	}
	return all
}

// Clues help an operator find a request in the service's records.
type Clues struct {
	Words   string  // where the contract says to look, if that is a sentence
	Link    string  // where the contract says to look, if that is a URL
	Key     string  // the idempotency key; empty if it wasn't sent to the service
	In      string  // the part of the request that contained the key
	Caution string  // a warning to show with the key
	Fields  []Field // the most distinctive values in the body
}

// Any reports whether there is a clue.
func (c Clues) Any() bool { return c.Words+c.Link+c.Key != "" || len(c.Fields) > 0 }

var passwordName = regexp.MustCompile(`(?i)pass(w|$)|pwd|secret|api.?key|access.?token`)

// cluesOf returns the values that an operator can search for.
func cluesOf(a *history.Action) Clues {
	req := RequestOf(a)
	hold := cmp.Or(a.Contradiction, &a.Hold)
	c := Clues{Words: Line(hold.Where, 1000), Fields: distinctive(Fields(req.Intent), 8)}
	c.Key, c.In = sentKey(a, &req)
	if c.Key != "" {
		c.Caution = ServiceName(req.Target) + " may not display this ID, so not finding it doesn't prove that nothing happened."
	}

	u, err := url.Parse(hold.Where)
	isWeb := err == nil && (u.Scheme == "https" || u.Scheme == "http")
	if isWeb && u.Host != "" {
		// Redact only obvious secrets. A parameter such as "key" may be what the link searches for.
		c.Words = ""
		c.Link = headers.RedactFunc(u.String(), func(name, _ string) bool { return passwordName.MatchString(name) })
	}
	return c
}

// sentKey returns the action's idempotency key and the part of the request that contained it. Both
// are empty if the key wasn't sent. Showing it anyway would be dangerous: an operator could search
// for it, find nothing, and conclude that the request had no effect.
func sentKey(a *history.Action, req *history.Request) (key, part string) {
	key = cmp.Or(req.Terms.Key, a.ID)
	switch {
	case cmp.Or(a.Contradiction, &a.Hold).KeyHeader != "" && req.Terms.KeyHeader != "-": // the contract may have changed since the request
		return key, "header " + cmp.Or(req.Terms.KeyHeader, "Idempotency-Key")
	case strings.Contains(string(req.Payload), key):
		return key, "body"
	case strings.Contains(req.Path, key):
		return key, "path"
	}
	return "", ""
}
