package explain

import (
	"net/http"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/receipt"
)

// This file has the texts about the requests of a wrapped client. Only the program's own call sends
// such a request, so nothing may promise that a worker will.

const queueAgain = "No worker will send it. Queue its message again, so that the program repeats the call"

// AwaitsCall says what to do about one such request, whether or not it may have arrived.
const AwaitsCall = queueAgain + ", or cancel the request. " + cancelOnlyStops

const cancelOnlyStops = "Canceling only stops a request that may have arrived, which then still needs a decision."

// AwaitCalls is [AwaitsCall] for n requests among others.
func AwaitCalls(n int) string {
	if n == 1 {
		return "1 request is from a wrapped client. " + AwaitsCall
	}
	return display.Number(n) + " requests are from a wrapped client. No worker will send them. " +
		"Queue their messages again, so that the program repeats the calls, or cancel the requests. " + cancelOnlyStops
}

// ExportNeeds says where to get the messages of many wrapped calls.
const ExportNeeds = "To get the messages, export a search for their target, as with intentctl find --target NAME --csv, and see the column needs."

// CancelNeedsAge says why calls that await their messages aren't all canceled at once.
const CancelNeedsAge = "a call also awaits its message between two deliveries, and canceling is final, so that message would fail for good"

const wasReplaced = "This version of the request has replaced an earlier one. The history has each version."

const checksOnly = "A worker checks it automatically if it can. "

// wrappedNext replaces the advice for the holds that a worker would otherwise continue. It is
// followed by the alternative, which depends on whether the request may have arrived.
var wrappedNext = map[receipt.Reason]string{
	receipt.ReasonAwaitingCall:  queueAgain,
	receipt.ReasonTransport:     checksOnly + queueAgain,
	receipt.ReasonInFlight:      checksOnly + queueAgain,
	receipt.ReasonThrottled:     queueAgain,
	receipt.ReasonUnreachable:   queueAgain,
	receipt.ReasonAuth:          "Renew them. " + queueAgain,
	receipt.ReasonUnknownTarget: "Ask a developer to add it or, if it exists, to make the change that the message describes. " + queueAgain,

	// A call that has signed other bytes fails in the same way each time.
	receipt.ReasonMissingCredentials: "No worker will send it. Queue its message again if the program can still make exactly the recorded call",
}

// adviceForWrapped returns the advice for a wrapped action's hold, or "" if the usual one applies.
// inDoubt reports whether the request may have arrived, in which case canceling wouldn't end the hold.
func adviceForWrapped(h *history.Hold, inDoubt bool) string {
	advice := wrappedNext[h.Reason]
	if advice == "" || (decide.AutoResolves(h.Reason, false) && h.Manual) { // The latter needs a decision.
		return ""
	}
	if h.Reason == receipt.ReasonAwaitingCall && h.Code == http.StatusUnauthorized {
		advice = "Its credentials were refused, so renew them unless the program does. " + advice
	}

	if inDoubt {
		return advice + ". Otherwise check the service's records, then decide."
	}
	return advice + ", or cancel the request."
}

// DescribeGroup is like [DescribeHold], for holds of which only the index was read. That doesn't
// show which of them are wrapped, so a promise to send them comes with that exception.
func DescribeGroup(reason receipt.Reason, service string, autoResolves bool) (title, next string) {
	title, next = DescribeHold(reason, service, autoResolves)
	promisesNothing := reason == receipt.ReasonTransport || reason == receipt.ReasonInFlight || reason == receipt.ReasonAwaitingCall
	if !promisesNothing && adviceForWrapped(&history.Hold{Reason: reason, Manual: !autoResolves}, false) != "" {
		next += exceptWrapped
	}
	return title, next
}

const exceptWrapped = " The exception is a request of a wrapped client: queue its message again, or open its job to end it."

// leaveToCall changes the choice to retry for a wrapped request.
func (c *Choice) leaveToCall(inDoubt, letsReplace bool) {
	if inDoubt {
		c.Label = "It did not happen. Let the program send it again"
	}
	c.Button = "Allow the request"
	c.Effect = "No worker will send it, so queue its message again afterward."
	if letsReplace {
		c.Effect += " If the program has changed the request by then, it sends the new one instead."
	}
}
