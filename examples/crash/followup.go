package main

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// This file is the program that the "recover-" cases interrupt. It uses only an Intent, a Store and
// Recover, and knows nothing about the supervisor. It handles one ticket and exits; for a program
// that keeps running, see examples/recover.

// A deskClient creates follow-ups in the help desk.
type deskClient struct {
	log    store.Store
	desk   intentlog.Target
	lookup recovery.ReceiptLookup
	lease  time.Duration // how long other processes leave our requests alone; zero for the default
	logger *slog.Logger
}

// createFollowUp returns nil once the ticket's follow-up exists, whichever process has created it.
// If recovery has to hold the request, it returns that hold, and a later run tries again.
//
// restarted declares that every other process that used the log has died, and that this one has
// sent nothing yet. Recovery then doesn't have to wait for a lease to end.
func (c deskClient) createFollowUp(ctx context.Context, ticket string, restarted bool) error {
	body := map[string]string{"ticket": ticket, "outcome": "needs-followup"}
	in := intent.POST("desk", "/followups", body).WithAction(ticket, "followup")

	for alone := restarted; ; alone = false {
		heldJobs, err := c.recoverOnce(ctx, alone)
		if err != nil {
			return err
		}

		// If the intent is already in the log, Send sends nothing, and only returns its outcome.
		_, err = recovery.Send(ctx, c.log, in, c.desk, &recovery.Options{Lease: c.lease})
		if _, isOpen := errors.AsType[*intentlog.HeldError](err); !isOpen || heldJobs[ticket] {
			return err
		}
		time.Sleep(100 * time.Millisecond) // Outside a demo, once a minute is usually enough.
	}
}

// recoverOnce carries out a decision for each open request, and returns the jobs that it had to
// hold.
func (c deskClient) recoverOnce(ctx context.Context, alone bool) (map[string]bool, error) {
	decisions, err := recovery.Recover(ctx, c.log, c.lookup, &recovery.Options{
		Targets: intentlog.Targets{"desk": c.desk},
		Lease:   c.lease,
		Alone:   alone,
	})
	if err != nil {
		return nil, err
	}

	heldJobs := map[string]bool{}
	for _, d := range decisions {
		c.logger.InfoContext(ctx, "decided", "job", d.Job, "kind", d.Kind, "reason", d.Reason)
		heldJobs[d.Job] = d.Kind == recovery.HoldUnknown

		claim, err := d.Apply(ctx)
		if claim != nil { // Retry, with the same key and the same bytes
			_, err = claim.Send(context.WithoutCancel(ctx))
		}
		if err != nil && !errors.Is(err, store.ErrConflict) { // In a conflict, another process was faster.
			c.logger.WarnContext(ctx, "not confirmed", "error", err)
		}
	}
	return heldJobs, nil
}
