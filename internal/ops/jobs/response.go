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

// SuppliedIn returns the response that an operator has supplied with an event, or nil.
func SuppliedIn(r *store.Record) *receipt.Response {
	doc, _ := signedDetail(r)
	if doc.Response == nil {
		return nil
	}
	resp, _ := doc.Response.Response() // A damaged one is shown as far as it can be read.
	return &resp
}
