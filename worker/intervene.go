package worker

import (
	"context"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/ids"
)

// Report records an object, such as a payout, that a service has sent about an action, typically in
// a webhook. Verify the webhook's signature first.
//
// Reports may be late, repeated or out of order, and may arrive before the response. The contract's
// ParseObject judges the object, which confirms or rejects an open action, or makes it pending. An
// inconclusive or conflicting report, such as a success after a rejection, can open a hold instead;
// see https://github.com/intentlog/intentlog/blob/main/docs/guarantees.md#late-evidence.
//
// A nil error means that the report is recorded or adds nothing new, not that the action succeeded.
// Use [Worker.Receipt] to get the outcome.
//
// Report returns [intentlog.ErrContradicted] and changes nothing if no request was ever sent. It
// usually does the same for the result of an object other than the pending one, and for the failure
// of a confirmed action. Your program must handle that last case, such as a returned payout. If the
// action isn't recorded, the error matches [intentlog.ErrNotRecorded]. If ParseObject can't judge
// the object, Report returns its error. For an erased action, the error is permanent instead if the
// action is confirmed and the object names its reference. Any other object opens a hold.
//
// Report never calls the service, but it may block while another action of the same job is being
// sent.
func (w *Worker) Report(ctx context.Context, job, name string, object []byte) error {
	return w.intervene(ctx, Span{Kind: SpanReport, Action: ids.Action(job, name)}, func(ctx context.Context) (engine.Outcome, error) {
		return w.engine.Report(ctx, job, name, object)
	})
}

// Cancel withdraws an action that the service hasn't processed, and rejects it with
// [receipt.ReasonCanceled]. That is possible while the action is enqueued, and while it is held
// because the service is unreachable or is turning requests away, as with status 429.
//
// A nil error means that the action had no effect and never will, which includes an action that was
// already rejected. If a request may have arrived, Cancel returns [intentlog.ErrTooLate],
// and recovery goes on with the action unless c.Stop is set. Outside a Job, if the action isn't
// recorded, the error matches [intentlog.ErrNotRecorded], and a later call can still perform it.
//
// Cancel blocks while another call has claimed the job. If that call is in another worker and makes
// no progress for a minute, Cancel returns [intentlog.ErrJobBusy].
//
// In the function of [Worker.Job], Cancel also withdraws an action of that job that isn't recorded,
// for example because an SDK's login failed. It returns nil, and no later run can perform the
// action. Later runs get a [intentlog.RejectedError] with ReasonCanceled for it, and must take the
// same fallback as this one, so don't treat that error as a decline. An error from Cancel that
// isn't permanent keeps the job unfinished, so pass a context that hasn't ended.
func (w *Worker) Cancel(ctx context.Context, job, name string, c intentlog.Cancellation) error {
	span := Span{Kind: SpanCancel, Action: ids.Action(job, name)}
	run := runOf(ctx, w, job) // nil outside of Worker.Job
	if run == nil || run.returned.Load() {
		return w.intervene(ctx, span, func(ctx context.Context) (engine.Outcome, error) {
			return w.engine.Cancel(ctx, job, name, c)
		})
	}

	ctx = run.contextFor(ctx, step{name: name})
	return run.withdraw(name, func() error {
		return w.intervene(ctx, span, func(ctx context.Context) (engine.Outcome, error) {
			return run.run.Cancel(ctx, name, c)
		})
	})
}

// intervene runs a report or a cancellation, and traces it.
func (w *Worker) intervene(ctx context.Context, s Span, record func(context.Context) (engine.Outcome, error)) error {
	leave, err := w.enter()
	if err != nil {
		return err
	}
	defer leave()

	ctx, end := w.traceAction(ctx, s)
	out, err := record(ctx)
	end(out, err)
	w.runner.Note(ctx, out)
	if err == nil {
		w.Wake() // The job's next action may be due now.
	}
	return err
}
