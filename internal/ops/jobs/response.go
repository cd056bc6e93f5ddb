package jobs

import (
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// TakesResponse reports whether the action's program expects a response whenever it repeats its
// call, and an operator may supply that.
func (a *Action) TakesResponse() bool {
	return RequestOf(a.Action).FromSDK && a.CheckSupply() == nil
}

// LacksResponse reports whether a repeated call gets an error in place of a response, now that the
// action is confirmed, or once an operator has confirmed it.
func (a *Action) LacksResponse() bool {
	if !a.TakesResponse() || a.SuppliedResponse() != nil {
		return false
	}
	if found, err := history.ParseReceipt(a.Receipt, ""); err == nil && len(found.Body) > 0 {
		return false // It is an object from a lookup or a webhook. Only the contract knows whether that will do.
	}
	return a.EarlierResponse() == nil
}

// Need is what an operator has to do so that the program of a wrapped call continues.
type Need string

// The needs of a wrapped call.
const (
	NeedsQueue    Need = "queue"    // queue its message again
	NeedsResponse Need = "response" // supply its response, and then queue its message again
)

// Needs returns what a wrapped call needs, or "". A replay isn't recorded, so a confirmed call keeps
// its need after the program has continued. Queuing its message once more repeats no write.
func (a *Action) Needs() Need {
	switch {
	case !a.Wrapped || a.Timeline.Err != nil:
		return ""
	case a.AwaitsCall():
		return NeedsQueue
	case a.State() != Done || !a.TakesResponse():
		return ""
	case a.SuppliedResponse() != nil, a.EarlierResponse() != nil:
		return NeedsQueue
	}

	if found, err := history.ParseReceipt(a.Receipt, ""); err == nil && found.BodyOmitted && !found.Indirect {
		return "" // The program got the service's response, although its body wasn't recorded.
	}

	// That includes a lookup's object. The log doesn't show whether the contract accepts it as the
	// response, and if it doesn't, every further delivery fails. A supplied response always works.
	return NeedsResponse
}

// SuppliedIn returns the response that an operator has supplied with an event, or nil.
func SuppliedIn(r *store.Record) *receipt.Response {
	doc, _ := signedDetail(r)
	if doc.Response == nil {
		return nil
	}
	resp, _ := doc.Response.Response() // A damaged one is shown as far as it can be read.
	return &resp
}
