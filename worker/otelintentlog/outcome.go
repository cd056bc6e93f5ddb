package otelintentlog

import (
	"cmp"
	"context"
	"errors"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// outcomes maps errors to the attributes intentlog.outcome and error.type. Expected results, such
// as a pending action, have no error.type. If an error matches several rows, the first one applies.
var outcomes = []struct {
	err                error
	outcome, errorType string
}{
	{receipt.ErrConflict, "unknown", "conflict"},
	{receipt.ErrPending, "pending", ""},
	{receipt.ErrInFlight, "in_flight", ""},
	{receipt.ErrRejected, "rejected", "rejected"},
	{receipt.ErrUnprocessed, "unprocessed", "unprocessed"},
	{receipt.ErrAbsent, "absent", ""},
	{intentlog.ErrNotRecorded, "absent", ""},
	{intent.ErrInvalid, "unprocessed", "invalid"},
	{intentlog.ErrAbandoned, "abandoned", "abandoned"},
	{intentlog.ErrMismatch, "unknown", "mismatch"},
	{intentlog.ErrTooLate, "unknown", "too_late"},
	{intentlog.ErrContradicted, "unknown", "contradicted"},
	{intentlog.ErrJobDone, "unknown", "job_done"},
	{intentlog.ErrJobDeleted, "unknown", "job_deleted"},
	{context.Canceled, "unknown", "context_canceled"},
	{context.DeadlineExceeded, "unknown", "timeout"},
}

// outcomeOf returns the intentlog.outcome and the error.type of an operation.
func outcomeOf(ctx context.Context, s worker.Span, err error) (outcome, errorType string) {
	pending, isPending := errors.AsType[*intentlog.PendingError](err)
	held, isHeld := errors.AsType[*intentlog.HeldError](err)
	rejected, isRejected := errors.AsType[*intentlog.RejectedError](err)
	switch {
	case s.Kind == worker.SpanAppend:
		return outcomeOfAppend(ctx, err)
	case err == nil && s.Kind == worker.SpanRecover && s.Attempt == 0: // the job had no open action
		return "absent", ""
	case err == nil:
		return "confirmed", ""
	case isPending && pending.Waiting != "":
		return "waiting", ""
	case isHeld && held.Waiting != "":
		return "waiting", string(held.Reason)
	case isHeld:
		return "held", string(held.Reason)
	case isRejected:
		reason := string(cmp.Or(rejected.Reason, receipt.ReasonRejected))
		if rejected.Reason == receipt.ReasonCanceled || s.Kind == worker.SpanCancel { // A cancellation isn't a failure.
			return reason, ""
		}
		return reason, reason
	}

	for _, o := range outcomes {
		if errors.Is(err, o.err) {
			return o.outcome, o.errorType
		}
	}

	reason, _ := errors.AsType[receipt.Reason](err)
	return "unknown", cmp.Or(string(reason), "_OTHER")
}

func outcomeOfAppend(ctx context.Context, err error) (outcome, errorType string) {
	switch {
	case err == nil:
		return "stored", ""
	case errors.Is(err, store.ErrConflict):
		return "not_stored", "not_stored"
	case ctx.Err() != nil: // The caller has stopped waiting, which also happens on a healthy log.
		return "unknown", "context_canceled"
	}
	return "unknown", "unknown"
}
