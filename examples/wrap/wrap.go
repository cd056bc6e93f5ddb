package main

import (
	"context"
	"encoding/json"
	"net/url"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// wrap protects the client's writes. Close the worker before you close the log.
func wrap(ctx context.Context, log store.WorkerStore, desk *Client) (*worker.Worker, error) {
	target := intentlog.Target{Base: desk.URL, Contract: receipt.Contract{
		Reference: "id", // the field that identifies a ticket or a comment
		Lookup:    findByOrder,
		// The object that the lookup finds is what the POST would have returned.
		HTTP: receipt.HTTP{ObjectIsResponse: func(receipt.Request, []byte) bool { return true }},
	}}

	w, err := worker.Open(ctx, log, &worker.Options{Targets: intentlog.Targets{"desk": target}})
	if err != nil {
		return nil, err
	}
	go w.Run(ctx)
	desk.HTTP.Transport = w.Wrap(desk.HTTP.Transport)
	return w, nil
}

// findByOrder asks whether a ticket or a comment exists. The desk lists both under the path that
// creates them, and an order has only one of each.
func findByOrder(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	var sent, got struct{ Order string }
	if json.Unmarshal(r.Intent.Payload, &sent) != nil || sent.Order == "" {
		return nil, receipt.ReasonNoLookup
	}
	resp, err := r.Get(ctx, r.Intent.Path+"?order="+url.QueryEscape(sent.Order))
	if err != nil {
		return nil, err
	}

	var found []json.RawMessage
	if json.Unmarshal(resp.Body, &found) != nil || found == nil {
		return nil, receipt.ReasonUnexpectedResponse
	}
	if len(found) == 0 {
		return nil, receipt.ErrAbsent
	}
	if len(found) > 1 || json.Unmarshal(found[0], &got) != nil || got != sent {
		return nil, receipt.ReasonUnexpectedResponse
	}
	return &receipt.Receipt{Body: found[0]}, nil
}
