package history

import "github.com/intentlog/intentlog/receipt"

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
