package explain

import (
	"cmp"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Case is a held request, and what an operator must know to decide about it.
type Case struct {
	ID          string // the hold's ID; empty if no decision is possible
	Service     string
	Reason      receipt.Reason
	Who         Who
	Title, Next string   // what is wrong, and what to do
	Why         []string // the known facts, in order
	Since       time.Time
	Unsent      bool // the service has processed no request, so there is nothing to find out
	Request     detail.Request
	Clues       Clues
	Check       string // what a check with the service leads to; empty if a check can't help
	Safe, Risk  string // why a retry cannot take effect twice, or how it can
	Choices     []Choice
}

// Clues help an operator find a request in the service's records.
type Clues struct {
	Words, Link string  // where to look, by the contract: a sentence, or a URL
	Key         string  // the key as sent to the service; empty if it was not sent
	In          string  // the part of the request that had the key
	Caution     string  // a warning to show with the key
	Fields      []Field // of the body
}

// Choice is a decision that an operator can make.
type Choice struct {
	Value, Label, Button string
	Effect               string // the consequence
	Safe, Risk           string // why a retry cannot take effect twice, or how it can
	IfWrong              string // how to repair it
}

// Case returns the job's hold, or nil if it has none.
func (s *Timeline) Case() *Case {
	if s.Err != nil {
		return &Case{
			Service: "The service", Reason: receipt.ReasonCorruptHistory, Who: Developer,
			Title: byReason[receipt.ReasonCorruptHistory].title, Next: byReason[receipt.ReasonCorruptHistory].next, Why: []string{Line(s.Err.Error(), 500)},
		}
	}
	a := s.Open()
	if a == nil || a.Status != history.Held && a.Conflict == "" {
		return nil
	}
	c := &Case{ID: a.Hold, Service: Service(a.Target()), Reason: receipt.Reason(a.Reason.Reason), Since: time.UnixMilli(a.HeldMS).UTC()}
	c.Request, _ = a.Request() // already validated with the history
	if a.Conflict != "" {
		c.ID, c.Reason, c.Since = "", receipt.ReasonDuplicateEffect, time.UnixMilli(a.SettledMS).UTC()
		c.Why = []string{Line(a.Conflict, 300)}
	}
	w := wordsOf(c.Reason, a.Reason.Manual)
	c.Who, c.Title, c.Next = w.who, named(w.title, a.Target()), named(w.next, a.Target())
	c.Clues = cluesOf(a, &c.Request)
	if c.ID != "" {
		c.explain(s, a)
	}
	return c
}

// explain fills in the known facts and the consequences of each decision.
func (c *Case) explain(s *Timeline, a *history.Action) {
	saved := Clock(time.UnixMilli(a.EmittedMS), s.Now) + ": The request was saved."
	switch {
	case s.sent(a.ID):
		c.Why = append(c.Why, saved+" Then it was sent.")
	case a.Sent:
		c.Why = append(c.Why, saved+" Then the process ended. It may have been sent.")
	default:
		c.Unsent = true
		c.Why = append(c.Why, saved+" "+c.Service+" has not processed it.")
	}
	c.Why = append(c.Why, Clock(c.Since, s.Now)+": "+held(a, c.Service))

	terms := c.Request.Terms
	until := time.UnixMilli(a.SendableMS).Add(min(terms.Kept(), 1000*24*time.Hour))
	// The worker knows the current contract, which may promise less than the recorded one.
	distrusted := c.Reason == receipt.ReasonKeyExpired || c.Reason == receipt.ReasonUnsafeRetry || c.Reason == receipt.ReasonNoLookup
	otherwise := "it stays on hold, and nothing is sent."
	switch {
	case c.Unsent:
		c.Safe = "No request has taken effect so far."
	case (terms.Repeatable || terms.KeyTTL > 0 && s.Now.Before(until)) && distrusted:
		c.Risk = "The worker no longer relies on " + c.Service + " to detect a duplicate."
	case terms.Repeatable:
		c.Safe, otherwise = "This request may be repeated.", "it is sent again, which is safe."
	case terms.KeyTTL > 0 && s.Now.Before(until):
		c.Safe = "Safe until " + Clock(until, s.Now) + ": " + c.Service + " detects duplicates."
		otherwise = "it is sent again. That is safe until " + Clock(until, s.Now) + "."
	case terms.KeyTTL > 0:
		c.Risk = c.Service + " detects duplicates for " + Age(terms.KeyTTL) + " only, and may have forgotten the first request."
	default:
		c.Risk = c.Service + " does not detect duplicates, and the first request may still arrive."
		if terms.Settles > 0 {
			otherwise = "it is sent again once the first request can no longer arrive."
		}
	}
	if a.FreeNext() {
		otherwise = "it is sent again, as was decided before."
	}
	switch {
	case a.Reason.Manual:
	case c.Unsent:
		c.Check = "The worker tries to send it."
	default:
		c.Check = "If " + c.Service + " has a record, the request is marked as done. If not, " + otherwise
	}
	c.Choices = Choices(c.Service, c.Safe, c.Risk)
	if c.Reason == receipt.ReasonConflict { // a retry would cause the same conflict
		c.Choices = c.Choices[:2]
	}
}

// Choices returns the three decisions, the retry last.
func Choices(service, safe, risk string) []Choice {
	all := []Choice{
		{Value: detail.Confirm, Label: "It happened", Button: "Mark as done", Effect: "Nothing is sent, and the job continues."},
		{Value: detail.Reject, Label: "It did not happen. Cancel it", Button: "Cancel it", Effect: "It is never sent, and the job continues."},
		{Value: detail.Retry, Label: "It did not happen. Send it again", Button: "Send again", Effect: "A worker repeats the same request.", Safe: safe, Risk: risk},
	}
	for i := range all {
		all[i].IfWrong = IfWrong(all[i].Value, service)
	}
	return all
}

// IfWrong says how to repair a wrong decision.
func IfWrong(decision, service string) string {
	switch decision {
	case detail.Confirm:
		return "If it did not happen after all, do it by hand at " + service + ": it is never sent again."
	case detail.Reject:
		return "If it happened after all, undo it at " + service + "."
	}
	return "If it happens twice, undo one of the two at " + service + "."
}

// sent reports whether a request of the action is known to have been sent.
func (s *Timeline) sent(action string) bool {
	for i := range s.Records {
		e := &s.Records[i].Event
		if e.Type == store.HoldUnknown && e.ActionID == action {
			if h, err := detail.ParseHold(e.Detail); err == nil && !h.Unsent {
				return true
			}
		}
	}
	return false
}

var password = regexp.MustCompile(`(?i)pass(w|$)|pwd|secret|api.?key|access.?token`)

// cluesOf returns the values that an operator can search for. It omits the action's
// ID if the service never received it, because the operator could mistake an empty
// result for proof that the request had no effect.
func cluesOf(a *history.Action, req *detail.Request) (c Clues) {
	key := cmp.Or(req.Terms.Key, a.ID)
	switch {
	case a.Reason.KeyHeader != "" && req.Terms.KeyHeader != "-": // the contract may have changed since the request
		c.Key, c.In = key, "header "+cmp.Or(req.Terms.KeyHeader, "Idempotency-Key")
	case strings.Contains(string(req.Payload), key):
		c.Key, c.In = key, "body"
	case strings.Contains(req.Path, key):
		c.Key, c.In = key, "path"
	}
	if c.Key != "" {
		c.Caution = Service(req.Target) + " may not show this ID. If a search for it finds nothing, that proves nothing."
	}
	c.Words = Line(a.Reason.Where, 1000)
	if u, err := url.Parse(a.Reason.Where); err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != "" {
		// A parameter such as "key" stays. It may be what the link searches for.
		c.Words, c.Link = "", headers.RedactFunc(u.String(), func(name, _ string) bool { return password.MatchString(name) })
	}
	c.Fields = Distinctive(Fields(req.Intent), 8)
	return c
}
