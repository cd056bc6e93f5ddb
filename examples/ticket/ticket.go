// Package ticket is an example worker. It classifies a ticket and, if necessary,
// creates a follow-up in a help desk service. The file to copy is ticket.go.
//
// After a crash, it only has to run the same function again. The demo in [../crash] kills it at the
// worst moments, restarts it, and checks that no follow-up is created twice.
//
// [../crash]: https://pkg.go.dev/github.com/intentlog/intentlog/examples/crash
package ticket

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// Desk returns the target for the help desk. The service keeps idempotency keys for 30
// days, and has a lookup at /receipts/.
func Desk(url, token string) intentlog.Target {
	return intentlog.Target{
		Base: url, Auth: intentlog.Bearer(token),
		Contract: receipt.Protocol("/receipts/", 30*24*time.Hour),
	}
}

// FollowUp is the body of a request to the help desk.
type FollowUp struct {
	Ticket  string `json:"ticket"`
	Outcome string `json:"outcome"`
}

// Open opens the program's worker. Afterward, start [worker.Worker.Run] in a goroutine to
// recover the requests that an earlier process left open, and [Resume] in another.
func Open(ctx context.Context, log store.WorkerStore, desk intentlog.Target) (*worker.Worker, error) {
	return worker.Open(ctx, log, &worker.Options{
		Targets: intentlog.Targets{"desk": desk},
		Logger:  slog.Default(),
		// In production, alert an operator: see examples/alert.
		OnHold: func(ctx context.Context, holds []intentlog.Hold) {
			for _, h := range holds {
				slog.ErrorContext(ctx, "follow-up is held", "hold", h)
			}
		},
	})
}

// prefix begins the ID of each ticket, and sets its job apart from the others in the log.
const prefix = "ticket-"

// Work processes one ticket, such as ticket-1042. Call it again after a crash, or after an error
// that isn't permanent: the function runs from the top, and the steps that already finished return
// their recorded results.
//
// [Resume] has only the job's ID. So if you derive that with [intent.ID], let the function load the
// ticket by the job's ID, and not by the original text.
func Work(ctx context.Context, w *worker.Worker, desk intentlog.Target, ticket string) error {
	if !strings.HasPrefix(ticket, prefix) {
		return fmt.Errorf("%w: a ticket's ID must begin with %q, or Resume would skip it", intent.ErrInvalid, prefix)
	}

	return w.Job(ctx, ticket, func(ctx context.Context, j *worker.Job) error {
		outcome, err := worker.Compute(ctx, j, "classify", func(ctx context.Context) (string, error) {
			return classify(ctx, desk, ticket)
		})
		if err != nil || outcome != "needs-followup" {
			return err
		}

		_, err = j.Do(ctx, "followup", intent.POST("desk", "/followups", FollowUp{ticket, outcome}))
		return err
	})
}

// Resume calls [Work] once a minute for each ticket that a crash or an error has left unfinished,
// until ctx ends. Run finishes their open requests, but can't run the rest of the function. You
// don't need Resume if a queue redelivers each ticket until Work has returned nil or a permanent
// error.
func Resume(ctx context.Context, w *worker.Worker, desk intentlog.Target) {
	for ctx.Err() == nil {
		jobs, err := w.Unfinished(ctx)
		if err != nil { // The list may still contain some tickets.
			slog.ErrorContext(ctx, "unfinished tickets not listed", "error", err)
		}

		for _, job := range jobs {
			if !strings.HasPrefix(job, prefix) {
				continue // Work would end another function's job, whose remaining steps would be lost.
			}
			if err := Work(ctx, w, desk, job); err != nil {
				slog.ErrorContext(ctx, "ticket failed", "ticket", job, "error", err)
			}
		}

		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
		}
	}
}

// classify asks the service to classify a ticket. It has no side effect, so it is safe
// to repeat.
func classify(ctx context.Context, desk intentlog.Target, ticket string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // The worker limits only its own requests.
	defer cancel()

	body, err := json.Marshal(FollowUp{Ticket: ticket})
	if err != nil {
		return "", err
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, desk.Base+"/computations", bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	if err := desk.Auth(req); err != nil {
		return "", err
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("classify: status %d", resp.StatusCode)
	}

	var result FollowUp
	if err := json.NewDecoder(resp.Body).Decode(&result); err != nil {
		return "", err
	}
	if result.Outcome == "" { // Otherwise Compute would permanently record that no follow-up is needed.
		return "", errors.New("classify: the response has no outcome")
	}
	return result.Outcome, nil
}
