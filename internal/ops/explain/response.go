package explain

import (
	"strings"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
)

// This file has the texts about a response that was lost, and that an operator can supply.

// ResponseSaved confirms that an operator's response is in the log.
const ResponseSaved = "The response is saved. Queue its message again, so that the program continues."

// SupplyCommand returns the command that saves the response of a confirmed action.
func SupplyCommand(action string) string {
	job, name := ids.Split(display.Plain(action))
	return "intentctl report succeeded " + job + " " + name + " --by NAME --response JSON"
}

// Lack says what the program lacks for a confirmed action, and how to add it. It returns "" if the
// program has a response, or needs none.
func Lack(a *jobs.Action) string {
	if a.Status != history.Confirmed || !a.LacksResponse() {
		return ""
	}
	return LackOf(a.ID, a.Confirmation("").Reference != "")
}

// LackOf is [Lack] for an action that is known to lack its response.
func LackOf(action string, hasReference bool) string {
	what := "no response"
	command := SupplyCommand(action)
	if !hasReference {
		what = "no response and no ID"
		command += " --reference ID"
	}
	return "The program has " + what + " for " + display.Plain(action) + ", so it gets an error if it makes that call again. " +
		"To let it continue, supply what the service would have answered, and then queue its message again: " + command
}

// NeedOf is like [Lack], but also covers a confirmed wrapped call that has a response, or may have one.
func NeedOf(a *jobs.Action) string {
	if lack := Lack(a); lack != "" || a.Status != history.Confirmed {
		return lack
	}

	switch a.Needs() {
	case jobs.NeedsQueue:
		return "No worker continues a wrapped call, so queue its message again, unless the program has already continued. " +
			"To correct the response that the program gets, use: " + SupplyCommand(a.ID)
	case jobs.NeedsResponse:
		return "The program gets the object that has confirmed this call only if its contract accepts that as the response. " +
			"Unless you know that it does, supply the response. Then queue its message again. To supply or correct the response, use: " + SupplyCommand(a.ID)
	}
	return ""
}

// lacks returns the [NeedOf] each of a job's actions.
func lacks(t *jobs.Timeline) string {
	var all []string
	for _, a := range t.Actions() {
		if lack := NeedOf(a); lack != "" && t.Err == nil {
			all = append(all, lack)
		}
	}
	return strings.Join(all, "\n")
}

// willLack is what an operator should know before confirming an action that lacks its response.
const willLack = "Unless you supply the response, the program gets an error if it makes this call again."

// supplied adds a step if the current event has an operator's response.
func (n *narrator) supplied() {
	resp := jobs.SuppliedIn(n.record)
	if d := jobs.DecisionOf(n.record); d != nil && resp != nil {
		text := display.Line(d.By, 100) + " supplied a response with status " + display.Number(resp.StatusCode) + ", in place of the service's."
		n.add(Step{Text: text, Response: *resp})
	}
}
