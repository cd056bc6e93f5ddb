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

// AwaitsCall says what to do about one such request.
const AwaitsCall = "No worker will send it. Queue its message again, so that the program repeats the call, or cancel the request."

// AwaitCalls is [AwaitsCall] for n requests among others.
func AwaitCalls(n int) string {
	if n == 1 {
		return "1 request is from a wrapped client. " + AwaitsCall
	}
	return display.Number(n) + " requests are from a wrapped client. No worker will send them. " +
		"Queue their messages again, so that the program repeats the calls, or cancel the requests."
}

const checksOnly = "A worker checks it automatically if it can. "

// wrappedNext replaces the advice for the holds that a worker would otherwise continue.
var wrappedNext = map[receipt.Reason]string{
	receipt.ReasonTransport:     checksOnly + AwaitsCall,
	receipt.ReasonInFlight:      checksOnly + AwaitsCall,
	receipt.ReasonThrottled:     AwaitsCall,
	receipt.ReasonUnreachable:   AwaitsCall,
	receipt.ReasonAuth:          "Renew them. " + AwaitsCall,
	receipt.ReasonUnknownTarget: "Ask a developer to add it or, if it exists, to make the change that the message describes. " + AwaitsCall,

	receipt.ReasonMissingCredentials: AwaitsCall,
}

// adviceForWrapped returns the advice for a wrapped action's hold, or "" if the usual one applies.
func adviceForWrapped(h *history.Hold) string {
	if decide.AutoResolves(h.Reason, false) && h.Manual { // It needs a decision.
		return ""
	}
	if h.Reason == receipt.ReasonAwaitingCall && h.Code == http.StatusUnauthorized {
		return "Its credentials were refused, so renew them unless the program does. " + AwaitsCall
	}
	return wrappedNext[h.Reason]
}

// DescribeGroup is like [DescribeHold], for holds of which only the index was read. That doesn't
// show which of them are wrapped, so a promise to send them comes with that exception.
func DescribeGroup(reason receipt.Reason, service string, autoResolves bool) (title, next string) {
	title, next = DescribeHold(reason, service, autoResolves)
	onlyChecks := reason == receipt.ReasonTransport || reason == receipt.ReasonInFlight
	if !onlyChecks && adviceForWrapped(&history.Hold{Reason: reason, Manual: !autoResolves}) != "" {
		next += exceptWrapped
	}
	return title, next
}

const exceptWrapped = " The exception is a request of a wrapped client: queue its message again, or cancel it."

// leaveToCall changes the choice to retry for a wrapped request.
func (c *Choice) leaveToCall(inDoubt bool) {
	if inDoubt {
		c.Label = "It did not happen. Let the program send it again"
	}
	c.Button = "Allow the request"
	c.Effect = "No worker will send it, so queue its message again afterward."
}
