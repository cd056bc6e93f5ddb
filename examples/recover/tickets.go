package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// contract declares what the help desk documents: it remembers idempotency keys for a day, and a
// ticket's ID is in the field "id".
var contract = receipt.Contract{KeyTTL: 24 * time.Hour, Reference: "id"}

// lookup asks the help desk for the ticket that was created with a key.
var lookup recovery.ReceiptLookup = receipt.LookupByKey("/tickets/{key}", http.StatusNotFound)

// deskClient is a client for the help desk's API.
type deskClient struct{ url string }

// createTicket records the request in the log, and then sends it. It returns nil if the ticket was
// created, either by this call or by an earlier one for the same job.
func (c deskClient) createTicket(ctx context.Context, log store.Store, job, subject string) error {
	in := intent.POST("desk", "/tickets", map[string]string{"subject": subject}).WithAction(job, "ticket")
	claim, err := recovery.Record(ctx, log, in, contract, nil)
	if recorded, ok := errors.AsType[*recovery.RecordedError](err); ok {
		return recorded.Err // An earlier call recorded this ticket, so report that call's outcome.
	}
	if err != nil {
		return err
	}
	return c.send(ctx, claim)
}

// recoverTickets gets a recovery decision for each request that has no outcome yet, and applies it.
// Call it at startup, before the program sends anything else.
func (c deskClient) recoverTickets(ctx context.Context, log store.Store, out io.Writer) error {
	decisions, err := recovery.Recover(ctx, log, lookup, &recovery.Options{
		Targets: intentlog.Targets{"desk": {Base: c.url, Contract: contract}},
		Alone:   true, // Nothing else uses the log, so no request can still be in flight.
	})
	if err != nil {
		return err
	}

	for _, decision := range decisions {
		claim, err := decision.Apply(ctx)
		if claim != nil { // The decision is Retry.
			err = c.send(ctx, claim)
		}
		fmt.Fprintf(out, "  %s -> %s\n", decision, describe(err))
	}
	return nil
}

// send makes the HTTP request. It calls claim.Do in place of client.Do, which adds the idempotency
// key and the recorded body, and records the outcome.
func (c deskClient) send(ctx context.Context, claim *recovery.Claim) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url+"/tickets", nil)
	if err != nil {
		return err
	}
	_, err = claim.Do(http.DefaultClient, req)
	return err
}

// describe formats the outcome of a request for the demo's output.
func describe(err error) string {
	if err != nil {
		return err.Error()
	}
	return "ticket created"
}
