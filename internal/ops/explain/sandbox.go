package explain

import (
	"github.com/intentlog/intentlog/internal/history"
)

var sandboxWording = wording{
	"The request was saved for a sandbox, and # may be the live service by now.",
	"If it was a trial, cancel it, or reject it if it may have arrived. If it is meant for the current host, retry it.",
}

// sandboxMix is for a group that may have both kinds of holds.
var sandboxMix = wording{
	"These requests were saved for a sandbox, or the program's target for # is missing or can't handle them.",
	"Each one's message says which. Cancel, reject or retry those of a sandbox. The others continue once a developer has corrected the target." + exceptWrapped,
}

// mayLeaveSandbox reports whether a retry could lead to a hold for having left a sandbox. A worker
// keeps that to itself while the request needs a review, and the log doesn't have the current host.
func mayLeaveSandbox(a *history.Action) bool {
	return a.Terms.TestHost != "" && !a.Hold.LeftSandbox && a.Accepted == ""
}

// DescribeSandboxHolds says what is wrong with a group of such holds, and what to do about it.
func DescribeSandboxHolds(service string, mayHaveOthers bool) (title, next string) {
	if mayHaveOthers {
		return sandboxMix.about(service)
	}
	return sandboxWording.about(service)
}
