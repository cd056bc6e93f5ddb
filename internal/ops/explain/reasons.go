package explain

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/receipt"
)

// wording is the text for a hold reason: what is wrong, and what to do. In both, # is replaced by
// the name of the service.
type wording struct{ title, next string }

const checkRecords = "Check its records, then decide."

var holdWording = map[receipt.Reason]wording{
	receipt.ReasonTransport:   {"# gave no clear response.", "The worker will check again automatically."},
	receipt.ReasonThrottled:   {"# is turning requests away for now.", "The worker will retry automatically."},
	receipt.ReasonUnreachable: {"A request to # could not be sent.", "The worker will retry automatically. If that doesn't help, the message gives the cause."},
	receipt.ReasonInFlight:    {"# may still be working on it.", "The worker will check again automatically."},

	receipt.ReasonAwaitingCall: {"The request to # waits for the program to call again.", AwaitsCall},
	receipt.ReasonAuth: {
		"The credentials for # were refused, or could not be obtained.",
		"Renew them. Requests that got status 401 are then sent within a minute, or within 15 minutes after hours of failures. For those that got status 403, request a check in the console or run intentctl recover. On Fluss, that command fails: use the console of the process that does the background work, or restart that process. A program that uses package recovery retries both where that is safe, after a backoff of up to 15 minutes.",
	},

	receipt.ReasonUnknownTarget: {"The program's target for # is missing, or can't handle this request.", "Ask a developer to add it or, if it exists, to make the change that the message describes. The worker will then continue automatically."},
	receipt.ReasonNewerVersion: {
		"This job was written by a newer version of intentlog.", "It is not damaged, and workers of that version can continue it. Upgrade this program to view it.",
	},
	receipt.ReasonMissingCredentials: {
		"The request to # contained a secret, which the log does not store.", "Ask a developer to add it to the credentials that the program uses for #. The worker will then continue automatically.",
	},

	receipt.ReasonUnsafeRetry:    {"# has no record, and a retry is not safe.", "The request may still arrive. " + checkRecords},
	receipt.ReasonNoLookup:       {"The program can't find out what happened at #.", "It may have received the request. " + checkRecords},
	receipt.ReasonKeyExpired:     {"The request is too old to retry safely.", "# may have forgotten the idempotency key. " + checkRecords},
	receipt.ReasonUnclearRefusal: {"# refused or stopped the request, but that may not be final.", "Its contract does not list this response as a final refusal, and one with a 2xx status may even be a success. Read the response, then decide."},
	receipt.ReasonForbidden:      {"# denied access, but may have processed the request.", "Correct the permissions. " + checkRecords},
	receipt.ReasonRetryRejected:  {"# refused one attempt, but the first request may have arrived.", checkRecords + " If they show only attempts that were declined, it did not happen."},
	receipt.ReasonOverdue:        {"# accepted the request, but its result is overdue.", "It won't be sent again. Ask # for the result, then decide."},
	receipt.ReasonExpired:        {"The request has expired, but may have reached # before then.", "It won't be sent again. " + checkRecords},
	receipt.ReasonCanceled:       {"The request was stopped, but may have reached # before then.", "It won't be sent again. " + checkRecords},
	receipt.ReasonRestored:       {"The log was restored from an older copy.", "# may have received the request after that copy was made. " + checkRecords},

	receipt.ReasonConflict: {"# has a different request with this ID, or may know this one under another key.", "Retrying won't help. Ask a developer to find out which request is right, then decide."},
	receipt.ReasonUnexpectedResponse: {
		"The contract for # could not interpret the result of a request.", "Ask a developer to investigate, or decide if you know what happened.",
	},
	receipt.ReasonContradicted: {
		"# may have done this, although it was recorded as failed or rejected.",
		"The evidence conflicts; for example, a payment may have been made and then returned. " +
			"The job's unsent requests wait for your decision. Check the records at #, then decide.",
	},
	receipt.ReasonDuplicateEffect: {"# may have done this twice.", "Check its records, undo any duplicate, then close the hold."},
	receipt.ReasonCorruptHistory:  {"This job's history is damaged.", "Nothing more will be sent for it. A developer must investigate. Afterward, remove it with intentctl delete --damaged."},
}

// rejections maps the reason of a rejected action to its description. # is replaced by the name of
// the service.
var rejections = map[receipt.Reason]string{
	receipt.ReasonRejected: "# refused the request. It had no effect.",
	receipt.ReasonCanceled: "The request was canceled before # processed it. It won't be sent.",
	receipt.ReasonExpired:  "The request expired without taking effect at #. It won't be sent.",
}

// HoldReasons returns the names of all hold reasons, sorted.
func HoldReasons() (names []string) {
	for _, reason := range slices.Sorted(maps.Keys(holdWording)) {
		names = append(names, string(reason))
	}
	return names
}

// DescribeHold says what is wrong with a hold, and what to do about it.
func DescribeHold(reason receipt.Reason, target string, autoResolves bool) (title, next string) {
	w, known := holdWording[reason]
	switch {
	case !known:
		return "The hold has a reason that this program does not know: " + display.Line(string(reason), 40) + ".", "Upgrade this program to see an explanation."
	case decide.AutoResolves(reason, false) && !autoResolves: // The usual advice, to wait, doesn't apply.
		w.next = "There is no way to ask # what happened. " + checkRecords
	}
	return w.about(target)
}

// describeHoldOf is like [DescribeHold], for the last hold of an action.
func describeHoldOf(a *history.Action) (title, next string) {
	h := &a.Hold
	if h.LeftSandbox && h.Reason == receipt.ReasonUnknownTarget {
		return sandboxWording.about(a.Target())
	}

	title, next = DescribeHold(h.Reason, a.Target(), decide.AutoResolves(h.Reason, h.Manual))
	if a.Wrapped {
		next = cmp.Or(adviceForWrapped(h, a.MayHaveArrived()), next)
	}
	if a.Wrapped && h.Reason == receipt.ReasonMissingCredentials { // Its call has the secrets, but may have signed other bytes.
		title = withService("The program's call couldn't send the recorded request to #.", a.Target())
	}
	return title, next
}

func (w wording) about(target string) (title, next string) {
	return withService(w.title, target), withService(w.next, target)
}

// withService replaces each # with the name of the target's service.
func withService(text, target string) string {
	return strings.ReplaceAll(text, "#", display.ServiceName(target))
}

// A request that was saved for a sandbox is held as unknown_target once its target has another host.
// It needs the opposite advice from other such holds: no release helps, and no worker continues it.
