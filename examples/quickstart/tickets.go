package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

var desk = intentlog.Target{
	Base: os.Getenv("DESK_URL"),
	Auth: intentlog.Bearer(os.Getenv("DESK_TOKEN")),
	Contract: receipt.Contract{
		// A ticket looks like {"id": 7, "status": "open", ...}. Both statuses mean that it was filed.
		Reference:   "id",
		ParseObject: receipt.ByField("status", map[string]error{"open": nil, "closed": nil}),
		HTTP: receipt.HTTP{
			KeyHeader:     "-",        // Send no idempotency key.
			FinalStatuses: []int{422}, // always means "nothing was created"
		},
	},
}

// newTicket returns the request for an order's ticket. Its ref must equal the action's key, which
// the lookup asks for.
//
// Every delivery must build the same body. JSON is compared in canonical form.
func newTicket(order, customer string) intent.Intent {
	job := intent.ID(order) // The order may be any text, such as "#1001".
	ref := desk.Contract.Key(job + "/ticket")
	body := map[string]string{"subject": "Parcel is late", "customer": customer, "ref": ref}
	return intent.POST("desk", "/tickets", body).WithAction(job, "ticket")
}

// fileTicket returns the ID of an order's ticket, if this call or an earlier one has filed it.
// After an error, call it again later, unless intentlog.IsPermanent is true. The ID can be empty,
// as when an operator has run "intentctl confirm" without --reference, so only the error shows
// whether the ticket was filed.
func fileTicket(ctx context.Context, log store.Store, order, customer string) (string, error) {
	ticket, err := recovery.Send(ctx, log, newTicket(order, customer), desk, nil)
	if err != nil {
		return "", err
	}
	return ticket.Reference, nil
}

// lookup asks the help desk for a request's ticket. The desk answers with {"tickets": [...]}, and
// only an empty list counts as "not found", so check that yours hides no tickets, such as closed
// ones. Package receipttest checks the rest of your copy against the real service.
//
// The list must have just one ticket, because picking a match among several would hide a duplicate.
// Besides its ref, compare a field that nobody edits, and ignore case, because services lowercase
// addresses.
func lookup(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	resp, err := r.Get(ctx, "/tickets?ref="+url.QueryEscape(r.Key))
	if err != nil {
		return nil, err // Even a 404 proves nothing: it may be a gateway's.
	}

	var list struct{ Tickets []json.RawMessage }
	if json.Unmarshal(resp.Body, &list) != nil || list.Tickets == nil {
		return nil, fmt.Errorf("%w: no list of tickets", receipt.ReasonUnexpectedResponse)
	}
	if len(list.Tickets) == 0 {
		return nil, receipt.ErrAbsent
	}

	resp.Body = list.Tickets[0]
	var sent, found struct{ Ref, Customer string }
	if err := errors.Join(json.Unmarshal(r.Intent.Payload, &sent), json.Unmarshal(resp.Body, &found)); err != nil {
		return nil, fmt.Errorf("%w: %w", receipt.ReasonUnexpectedResponse, err)
	}
	if len(list.Tickets) > 1 || found.Ref != r.Key || !strings.EqualFold(found.Customer, sent.Customer) {
		return nil, fmt.Errorf("%w: several tickets, or another request's", receipt.ReasonUnexpectedResponse)
	}
	return &receipt.Receipt{Response: resp}, nil
}

// recoveryOptions returns the options for recovery.Run, or for recovery.RunOnce in a cron job.
func recoveryOptions() *recovery.Options {
	return &recovery.Options{
		Targets: intentlog.Targets{"desk": desk},
		Retry: func(ctx context.Context, claim *recovery.Claim) error {
			_, err := claim.Send(ctx) // the same way as the first request
			return err
		},
		Logger: slog.Default(), // Route its errors to someone who will act on them.
	}
}

// keepRecovering continues the tickets that have no outcome yet, until ctx ends. Run it in a
// goroutine, and wait for it to return before you close the log.
func keepRecovering(ctx context.Context, log store.Store) error {
	return recovery.Run(ctx, log, lookup, recoveryOptions())
}
