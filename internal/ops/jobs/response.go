package jobs

import (
	"net/http"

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
	if len(responseIn(a.Receipt).Body) > 0 {
		return false // It is an object from a lookup or a webhook. Only the contract knows whether that will do.
	}
	if !a.Wrapped {
		return true
	}

	// A wrapped program also gets what the service had answered before the action was confirmed.
	doubted, _ := a.Answer.Response() // validated when the history was read
	isByOperator := a.Status != history.Confirmed || a.By != ""
	return !isReplayable(responseIn(a.Accepted)) && (!isByOperator || !isReplayable(doubted))
}

// responseIn returns the response in a recorded receipt, which may be empty.
func responseIn(detail string) receipt.Response {
	if r, err := history.ParseReceipt(detail, ""); err == nil {
		return r.Response
	}
	return receipt.Response{}
}

// isReplayable must agree with replayWrapped in package sdkcall.
func isReplayable(resp receipt.Response) bool {
	switch status := resp.StatusCode; {
	case status == http.StatusTemporaryRedirect, status == http.StatusPermanentRedirect:
		return false
	default:
		return status != 0 && status < http.StatusBadRequest && !resp.Indirect && !resp.BodyOmitted
	}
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
