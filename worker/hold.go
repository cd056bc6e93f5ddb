package worker

import (
	"context"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/store"
)

func holdsOf(outcomes []engine.Outcome) (holds []intentlog.Hold) {
	for _, out := range outcomes {
		holds = append(holds, out.Hold())
	}
	return holds
}

// forOutcomes adapts Options.OnHold for the runner. It returns nil for nil.
func forOutcomes(onHold func(context.Context, []intentlog.Hold)) func(context.Context, []engine.Outcome) {
	if onHold == nil {
		return nil
	}
	return func(ctx context.Context, outcomes []engine.Outcome) { onHold(ctx, holdsOf(outcomes)) }
}

// Holds returns the held actions of all workers, oldest first. If a job can't be read, Holds
// returns the other holds together with an error.
//
// The hold of a job whose events are damaged has no ID, and can't be passed to [Worker.Resolve].
// Remove such a job with intentctl delete --damaged.
func (w *Worker) Holds(ctx context.Context) ([]intentlog.Hold, error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	outcomes, err := w.runner.Holds(ctx)
	return holdsOf(outcomes), err
}

// Resolve records an operator's decision about the hold with the given ID. If the hold has already
// been resolved, it does nothing and returns [intentlog.ErrNotHeld]. If a field of r is invalid,
// the error matches intent.ErrInvalid.
//
// [intentlog.Resend] is refused for an action that the service has accepted, that has expired, or
// whose evidence is contradictory. A hold with [receipt.ReasonDuplicateEffect] can only be closed
// with [intentlog.Confirm], because a confirmation is never taken back.
//
// Resolving a contradiction lets the job's unsent actions continue. If one of Hold.LaterActions is
// no longer wanted, such as the charge to a second card, call [Worker.Cancel] for it first.
//
// Resolve itself sends nothing. [Worker.Run] carries out a Resend within about a second, and so do
// [Worker.RunOnce] and the next call for the action. A Resend that is chosen while the idempotency
// key is valid lapses if the key expires before the request is sent. An action of [Worker.Wrap] is
// only ever sent by its next call.
func (w *Worker) Resolve(ctx context.Context, hold string, r intentlog.Resolution) error {
	leave, err := w.enter()
	if err != nil {
		return err
	}
	defer leave()

	detail, err := engine.ResolutionOf(hold, r)
	if err != nil {
		return err
	}
	if err := w.engine.Resolve(ctx, detail); err != nil {
		return err
	}

	// A handler may keep the record, to export it later.
	w.logger.InfoContext(ctx, "hold resolved", "hold", strings.Clone(hold), "decision", strings.Clone(string(r.Verdict)), "by", strings.Clone(r.By))
	w.runner.Wake(store.Retries)
	w.runner.Wake(store.Enqueued) // The job's next action may be due now.
	return nil
}
