package history

import (
	"encoding/base64"

	"github.com/intentlog/intentlog/receipt"
)

// During an outage, every retry gets the same error page, apart from a time or a request ID in it.
// This file stores that page once, and lets it stand in for the later ones.

// keptResponse is the last response that one of an action's holds has recorded whole.
type keptResponse struct {
	reason receipt.Reason
	ResponseDoc
}

// OmitRepeatedBody removes a long body from a new hold of the action, if the last response that was
// recorded whole has the same status, type and reason.
//
// A short body is usually the service's own, and the same status may have another cause by now, as
// when a rate limit gives way to an exhausted quota. For that reason it doesn't stand in for a long
// one either.
func (a *Action) OmitRepeatedBody(h *Hold) {
	kept := a.kept
	isAlike := h.Reason == kept.reason && h.Code == kept.Code && h.Indirect == kept.Indirect && h.Header["Content-Type"] == kept.Header["Content-Type"]
	if !isAlike || !h.isLong() || !kept.isLong() {
		return
	}

	h.Body = ""
	h.Base64 = ""
	h.Omitted = true
	h.Repeated = true
}

// noteResponse keeps the response of a hold, or gives the hold the body that it has omitted. An
// operator may end the action with this hold, and an SDK then needs a body to make its error from.
func (a *Action) noteResponse(h *Hold) {
	switch {
	case h.Repeated:
		h.Body = a.kept.Body
		h.Base64 = a.kept.Base64
		h.Omitted = !a.kept.hasBody()
	case h.Code != 0 || h.hasBody():
		a.kept = keptResponse{h.Reason, h.ResponseDoc}
	}
}

func (doc ResponseDoc) hasBody() bool { return doc.Body != "" || doc.Base64 != "" }

func (doc ResponseDoc) isLong() bool {
	const maxShort = 1 << 10
	return len(doc.Body)+base64.StdEncoding.DecodedLen(len(doc.Base64)) > maxShort
}
