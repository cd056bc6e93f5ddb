package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/riverqueue/river"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// giveUpAfter is how long an order may wait for its charge to be sent.
const giveUpAfter = 6 * time.Hour

// targets returns the two services. Declare only what yours document: see docs/contracts.md.
func targets(paymentsURL, paymentsKey, mailURL string) intentlog.Targets {
	const timeout = 15 * time.Second // short enough that Worker.Close can wait for a request in flight

	return intentlog.Targets{
		// The payment service deduplicates by idempotency key for a day, and declines a card
		// with 402. If a response is lost and the retry is declined, an operator has to check the
		// first request. Set Replays to avoid that, if the service answers a retry with its first
		// response. Even a 202 counts as paid, so set ParseObject if a charge can be pending.
		"payments": {Base: paymentsURL, Auth: intentlog.Bearer(paymentsKey), Timeout: timeout, Contract: receipt.Contract{
			KeyTTL: 24 * time.Hour,
			HTTP:   receipt.HTTP{FinalStatuses: []int{400, 402}},
		}},

		// The mail service has no keys, so an email with an unknown outcome is held for manual
		// review. If a duplicate is better than that, set InDoubt to AtLeastOnce. If the service
		// can look up an email, set Lookup, ParseObject, and SettlesWithin so that "not found"
		// allows a retry: see examples/payouts/bank.go.
		"mail": {Base: mailURL, Timeout: timeout, Contract: receipt.Contract{
			HTTP: receipt.HTTP{FinalStatuses: []int{400}},
		}},
	}
}

// checkoutArgs describes the River job that charges for an order and then emails the customer.
type checkoutArgs struct {
	Order string `json:"order"`
	Cents int    `json:"cents"`
	Email string `json:"email"`
}

func (checkoutArgs) Kind() string { return "checkout" }

func (checkoutArgs) InsertOpts() river.InsertOpts { return river.InsertOpts{MaxAttempts: maxAttempts} }

type checkoutWorker struct {
	river.WorkerDefaults[checkoutArgs]
	intents *worker.Worker
}

// Work runs as often as River likes. The job's ID in the log is the order's, and not River's, so
// even an order that is inserted twice is charged once.
func (w *checkoutWorker) Work(ctx context.Context, job *river.Job[checkoutArgs]) error {
	err := w.intents.Job(ctx, job.Args.Order, func(ctx context.Context, j *worker.Job) error {
		if time.Since(job.CreatedAt) > giveUpAfter {
			if err := w.tryToGiveUp(ctx, j); err != nil {
				return err
			}
		}
		return checkout(ctx, j, job.Args)
	})

	if intentlog.IsPermanent(err) { // River cancels a job quietly.
		slog.ErrorContext(ctx, "checkout failed", "order", job.Args.Order, "error", err)
	}
	return riverResult(job.JobRow, err)
}

// checkout makes the job's requests. In a later run, those that are done return their recorded
// outcomes.
func checkout(ctx context.Context, j *worker.Job, args checkoutArgs) error {
	charge := map[string]any{"order": args.Order, "amount": args.Cents}
	if _, err := j.Do(ctx, "charge", intent.POST("payments", "/charges", charge)); err != nil {
		return err
	}

	email := map[string]any{"to": args.Email, "text": "Thank you for " + args.Order + "."}
	_, err := j.Do(ctx, "email", intent.POST("mail", "/messages", email))
	return err
}

// tryToGiveUp withdraws the charge, and returns the error that ends the job. Ending only the River
// job would leave the charge to Worker.Run, which sends it when the service is back.
//
// It returns nil if the card may have been charged. The job must then continue, however long that
// takes, because a customer who has paid is owed the email.
func (w *checkoutWorker) tryToGiveUp(ctx context.Context, j *worker.Job) error {
	reason := fmt.Sprint("not charged within ", giveUpAfter)

	err := w.intents.Cancel(ctx, j.ID(), "charge", intentlog.Cancellation{Why: reason})
	switch {
	case err == nil:
		return worker.GiveUp(errors.New(reason))
	case errors.Is(err, intentlog.ErrTooLate):
		return nil
	}
	return err
}
