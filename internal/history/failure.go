package history

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/intentlog/intentlog/receipt"
)

// The failure of a hold says how its requests ended. Holds with the same reason can need opposite
// decisions: an email whose connection broke may well have been delivered, while one that got a 503
// probably wasn't. A failure helps an operator to sort them, but proves nothing.
//
// A failure is an HTTP status, such as 503, or one of these words. It never contains text from a
// service, so it can be logged, and shown where payloads are hidden.
const (
	disconnected = "disconnected" // the connection broke before the response was complete
	timedOut     = "timeout"      // the response didn't arrive in time
	otherError   = "error"        // any other error without a status
	unrecorded   = "unrecorded"   // the log doesn't say, for example because the worker crashed
	unsent       = "unsent"       // no request reached the service
	NoFailure    = "none"         // the hold isn't about a failed request, but an overdue result, say
)

// FailureWords returns the failures that aren't HTTP statuses.
func FailureWords() []string {
	return []string{disconnected, timedOut, otherError, unrecorded, unsent, NoFailure}
}

// The log keeps only the text of an error. These match the wording of Go, Windows and httpcall.
var (
	timeoutText    = regexp.MustCompile(`i/o timeout|timeout awaiting|timed out|deadline exceeded|no data from the service for|response took longer than`)
	disconnectText = regexp.MustCompile(`\bEOF\b|connection reset|broken pipe|connection lost|forcibly closed`)
)

// JoinFailures returns the failure of a hold whose requests ended in the given ways, such as
// "503+disconnected". It sorts parts.
func JoinFailures(parts []string) string {
	slices.Sort(parts)
	return strings.Join(slices.Compact(parts), "+")
}

// failure returns how the request ended that a hold has counted.
func (h *Hold) failure() string {
	switch status := h.status(); {
	case status != "":
		return status
	case h.From != "" || h.Message == "" || h.Unclaimed || h.Reason == receipt.ReasonRestored: // The message isn't about this request.
		return unrecorded
	case timeoutText.MatchString(h.Message):
		return timedOut
	case disconnectText.MatchString(h.Message):
		return disconnected
	}
	return otherError
}

// status returns the status of the response to a hold's own request, or an empty string.
func (h *Hold) status() string {
	if h.Code == 0 || h.Indirect {
		return ""
	}
	return strconv.Itoa(h.Code)
}

// Failure returns the failure of the action's hold, or an empty string if it has none.
//
// It covers every request that may have arrived, not just the last. Otherwise an email that was
// delivered before its connection broke, and whose retry got a 503, would be selected along with
// those that only ever got a 503. Nor is the last hold enough for a single request, because a later
// check can replace it with one that says nothing about the response.
func (a *Action) Failure() string {
	switch {
	case a.CurrentHold() == nil:
		return ""
	case a.Contradiction != nil || a.Accepted != "":
		return NoFailure
	case !a.MayHaveArrived():
		return cmp.Or(a.Hold.status(), unsent)
	}
	return cmp.Or(JoinFailures(slices.Clone(a.failures)), unrecorded)
}
