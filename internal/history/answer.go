package history

import (
	"net/http"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/receipt"
)

// Answer is the response to the last request of a wrapped action, if that led to a hold. Unlike the
// hold's own copy, it outlasts later checks, because each redelivery must get it again.
type Answer struct {
	ResponseDoc
	Reason receipt.Reason // of the hold that recorded it
	// OthersMayHaveArrived reports that it says nothing about an earlier request, which may have
	// taken effect.
	OthersMayHaveArrived bool
}

// noteAnswer keeps the response of a hold that has ended a grant.
func (a *Action) noteAnswer(h Hold) {
	if !a.Wrapped || h.Code == 0 || h.Indirect {
		return
	}

	others := a.Sent - a.Void
	if !h.Unsent {
		others--
	}
	a.Answer = Answer{ResponseDoc: h.ResponseDoc, Reason: h.Reason, OthersMayHaveArrived: others > 0}
}

// EarlierResponse returns what the service had answered to a wrapped request before something else
// confirmed it, if the program can still be given that. Otherwise it returns nil.
//
// A response that the contract has doubted counts only if an operator has confirmed the action, or
// is yet to. After a lookup's success, it was more likely a gateway's.
func (a *Action) EarlierResponse() *receipt.Response {
	if accepted := a.acceptedResponse(); accepted != nil || (a.Status == Confirmed && a.By == "") {
		return accepted
	}
	return a.Answer.replayable()
}

// acceptedResponse returns the response that made a wrapped action pending, or nil.
func (a *Action) acceptedResponse() *receipt.Response {
	var doc receiptDoc
	if !a.Wrapped || a.Accepted == "" || Decode(a.Accepted, &doc) != nil {
		return nil
	}
	return doc.replayable()
}

// replayable returns a response that is whole, answers the request itself, and claims no failure.
// Otherwise it returns nil.
func (doc ResponseDoc) replayable() *receipt.Response {
	if doc.Code == 0 || doc.Code >= http.StatusBadRequest || headers.RepeatsRequest(doc.Code) || doc.Indirect || doc.Omitted {
		return nil
	}
	resp, _ := doc.Response() // It was checked when it was applied.
	return &resp
}
