package engine

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpreq"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

// This file has the texts for a wrapped call that differs from its record. The way out depends on
// what has become of the recorded write, and the wrong one repeats a write or drops it.

const (
	ownIDAdvice = "another write needs its own ID"
	// newIDAdvice avoids "use a new name", because a write that is renamed in the code is new to every
	// message, including those that have already made it.
	newIDAdvice = "give the write a new ID for this message only, because renaming it in the code repeats it for other messages " +
		"(see https://github.com/intentlog/intentlog/blob/main/docs/clients.md#correct-a-rejected-write)"
)

// describeWrite says what has become of a recorded write.
func describeWrite(a *history.Action) string {
	switch {
	case a.Status == history.Confirmed:
		return "the recorded write took effect"
	case a.Disputed():
	case a.Status == history.Rejected && a.Why != "":
		return fmt.Sprintf("the recorded write was rejected by %s, which is final", a.By)
	case a.Status == history.Rejected && a.Hold.Reason == receipt.ReasonCanceled:
		return fmt.Sprintf("the recorded write was canceled by %s, which is final", cmp.Or(a.By, "the program"))
	case a.Status == history.Rejected:
		return "the recorded write was rejected, which is final"
	case a.Status == history.Abandoned:
		return "the recorded write was abandoned, which is final, and may have taken effect"
	case !a.MayHaveArrived():
		return "the recorded write wasn't processed"
	case isHeldAfterRefusals(a):
		return "the service has refused the recorded write with a 4xx"
	}
	return "the recorded write may have taken effect"
}

func isHeldAfterRefusals(a *history.Action) bool {
	return a.Status.Open() && a.Grant == 0 && a.Accepted == "" && !a.Disputed() && a.WasOnlyRefused()
}

// wrappedRemedy says how a wrapped call that differs from the recorded request can go on.
func wrappedRemedy(a *history.Action, saved history.Request, want *Request) string {
	isRejected := a.Status == history.Rejected && !a.Disputed()
	switch part := httpreq.OtherPart(saved.Intent, want.Intent); {
	case saved.Target != want.Target:
		return ownIDAdvice + "; if the target was only renamed, set Target.Equivalent to accept its old name"
	case part != "":
		return remedyForOtherRoute(a, part)
	case isRejected && (a.By != "" || a.Hold.Reason == receipt.ReasonCanceled):
		return "ask whoever decided that whether the work is still wanted"
	case isRejected:
		return "to send a corrected one, " + newIDAdvice
	case a.Status == history.Abandoned && a.WasOnlyRefused():
		return "check that it had no effect, and then " + newIDAdvice
	case want.notReplacing != "":
		return want.notReplacing
	case a.Wrapped && isHeldAfterRefusals(a):
		return remedyForRefusal(a)
	case !a.MayHaveArrived(): // Only a request of Worker.Wrap is replaced.
		return "it can't be replaced, so " + removalAdvice(a)
	}
	return ownIDAdvice + "; only if this is the same write, " + equivalenceAdvice(saved, want)
}

// equivalenceAdvice names the fields that differ. It doesn't quote the line that would accept them,
// because whoever pastes that for an ID that was reused drops the second write.
func equivalenceAdvice(saved history.Request, want *Request) string {
	const maxFields = 8
	fields, ok := httpreq.OtherFields(saved.Intent, want.Intent, nil)
	switch {
	case !ok:
		return "set Target.Equivalent to a function that compares all that tells two writes apart"
	case len(fields) == 0:
		return "set Target.Equivalent with intentlog.Ignoring, which accepts another order of the query without naming a field"
	}

	var quoted []string
	for _, field := range fields[:min(len(fields), maxFields)] {
		quoted = append(quoted, fmt.Sprintf("%.100q", field))
	}
	list := strings.Join(quoted, ", ")
	if len(fields) > maxFields {
		list += fmt.Sprintf(" and %d more", len(fields)-maxFields)
	}
	return "set Target.Equivalent with intentlog.Ignoring, for the fields that differ: " + list
}

// remedyForOtherRoute is the remedy if more than the body and the query differs. It doesn't offer
// Target.Equivalent, which would send the recorded request again.
func remedyForOtherRoute(a *history.Action, part string) string {
	advice := ownIDAdvice + "; if one of the two has no effect, such as a search or a login, list it in the contract's HTTP.NoEffect"
	if strings.HasPrefix(part, "the header") {
		advice = "if the two are for different accounts, " + TenantAdvice + "; " + ownIDAdvice
	}
	if a.Accepted != "" && a.Status.Open() {
		return advice
	}
	return advice + "; if the recorded one was a mistake, " + removalAdvice(a)
}

// removalAdvice says how to remove the job of a write, so that the next call records another.
func removalAdvice(a *history.Action) string {
	job, _ := ids.Split(a.ID)
	var steps string
	if a.MayHaveArrived() && (a.Status != history.Rejected || a.Disputed()) {
		steps = "check that it had no effect, "
	}

	switch {
	case !a.Status.Open():
	case a.MayHaveArrived():
		steps += "end it with " + command("reject", a) + ", "
	default:
		steps += "end it with " + command("cancel", a) + ", "
	}
	return steps + `remove this one job a minute later with "intentctl delete ` + job + ` --yes", and call again`
}

// command returns the command for a decision about an action. It names the hold if there is one,
// because intentctl accepts an action's ID only until its first decision.
func command(decision string, a *history.Action) string {
	id := a.ID
	if a.CurrentHold() != nil {
		id = a.HoldID
	}
	return `"intentctl ` + decision + " " + id + ` --by NAME --why TEXT"`
}

// remedyForRefusal is the remedy for a write that is held after a 4xx. It doesn't offer Ignoring,
// which would replay that 4xx.
func remedyForRefusal(a *history.Action) string {
	left := decide.Facts{Action: a, Terms: a.KnownTerms(), Now: time.Now()}.KeyLeft()
	if left <= 0 {
		return "check that it had no effect, and run " + command("retry", a) + ", so that the next call replaces it"
	}

	advice := "it can't be replaced while its idempotency key is valid; check that it had no effect, run " + command("reject", a) + ", and " + newIDAdvice
	if left == receipt.Forever {
		return advice
	}
	return advice + "; or wait until " + time.Now().Add(left+time.Second).UTC().Format(time.RFC3339) + ", after which a retry lets the next call replace it"
}
