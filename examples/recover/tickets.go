package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// contract declares what the help desk documents: it remembers idempotency keys for a day, a
// ticket's ID is in the field "id", and it refuses an invalid ticket with status 400.
var contract = receipt.Contract{
	KeyTTL:    24 * time.Hour,
	Reference: "id",
	HTTP:      receipt.HTTP{FinalStatuses: []int{400}},
	// The lookup finds refused tickets too. Without this, one whose 400 was lost would count as
	// created.
	ParseObject: receipt.ByField("result", map[string]error{"created": nil, "refused": receipt.ErrRejected}),
}

// lookup is the recovery.ReceiptLookup. It asks the help desk for the ticket that was created with
// a key.
func lookup(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	resp, err := r.Get(ctx, "/tickets/lookup?key="+url.QueryEscape(r.Key))
	if resp.StatusCode == http.StatusNotFound && bytes.Contains(resp.Body, []byte(`"no_such_ticket"`)) {
		return nil, receipt.ErrAbsent // Any other 404 may be a gateway's, or mean a wrong path.
	}
	if err != nil {
		return nil, err
	}

	var found struct{ Key, SHA256 string }
	err = json.Unmarshal(resp.Body, &found)
	if err != nil || found.Key == "" || found.SHA256 == "" { // An empty field wouldn't be compared.
		return nil, fmt.Errorf("%w: the response is not a ticket", receipt.ReasonUnexpectedResponse)
	}

	// Recovery accepts the receipt only if its Key and Digest are those of the recorded request.
	return &receipt.Receipt{Key: found.Key, Digest: found.SHA256, Response: resp}, nil
}

// deskClient is a client for the help desk's API.
type deskClient struct {
	url    string
	log    store.Store
	logger *slog.Logger
}

// target describes the help desk. Its Base is for the lookup, because send builds its own requests.
func (c deskClient) target() intentlog.Target {
	return intentlog.Target{Base: c.url, Contract: contract}
}

// createTicket records the request in the log, and then sends it. It returns nil if the ticket was
// created, either by this call or by an earlier one for the same job. After an error, call it again
// later, unless intentlog.IsPermanent is true: recovery continues only requests that were recorded.
func (c deskClient) createTicket(ctx context.Context, job, subject string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // If a shutdown interrupted Record, an unsent ticket could count as sent.

	in := intent.POST("desk", "/tickets", map[string]string{"subject": subject}).WithAction(job, "ticket")
	claim, err := recovery.Record(ctx, c.log, in, c.target(), nil)
	if recorded, ok := errors.AsType[*recovery.RecordedError](err); ok {
		return recorded.Err // An earlier call recorded this ticket, so report that call's outcome.
	}
	if err != nil {
		return err
	}
	return c.send(ctx, claim)
}

// send makes the HTTP request. It calls claim.Do in place of client.Do, which adds the idempotency
// key and the recorded body, and records the outcome.
func (c deskClient) send(ctx context.Context, claim *recovery.Claim) error {
	// Let the request finish during a shutdown, but limit its time: recovery leaves it to its
	// sender for only a minute, and one that hung would block the help desk's other retries.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url+"/tickets", nil)
	if err != nil {
		return err
	}
	_, err = claim.Do(http.DefaultClient, req)
	return err
}

// recoveryOptions makes recovery send a retry the same way as the first request, and log its
// decisions and alerts.
func (c deskClient) recoveryOptions() *recovery.Options {
	return &recovery.Options{Targets: intentlog.Targets{"desk": c.target()}, Retry: c.send, Logger: c.logger}
}

// recoverAtStartup declares that no request can be in flight, which saves a minute's wait for the
// requests of a process that has crashed. That is true only before the program sends anything, and
// only if no other process uses the log.
func (c deskClient) recoverAtStartup(ctx context.Context) error {
	opts := c.recoveryOptions()
	opts.Alone = true
	return recovery.RunOnce(ctx, c.log, lookup, opts)
}

// keepRecovering recovers at the given interval, such as a minute, until ctx ends. Run it in a
// goroutine for as long as the program sends requests, because nothing else retries one that has
// failed. Wait for it to return before you close the log.
func (c deskClient) keepRecovering(ctx context.Context, interval time.Duration) {
	opts := c.recoveryOptions()
	opts.Interval = interval
	_ = recovery.Run(ctx, c.log, lookup, opts) // It logs its errors.
}
