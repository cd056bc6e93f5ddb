package intentlog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/safelog"
	"github.com/intentlog/intentlog/receipt"
)

// Do performs one action of a job: it records the request, sends it, and records the outcome. If the
// action already has an outcome, Do returns it and sends nothing, so it is always safe to call Do
// again with the same arguments.
//
// A nil error means that the request took effect. [ErrNoEffect] means that it didn't and never will.
// A [PendingError] means that the service has accepted the request and will report the result later.
// After any other error the outcome may be unknown, so call Do again, unless [IsPermanent] is true.
// [Worker.Run] also continues the action, but only if it was recorded before the error.
//
// The service receives JOB/NAME as the idempotency key, unless the intent has its own in a header or
// the contract sets HTTP.Key. Two actions of a job can't have the same key and target. in.Action may be
// empty; if it is set, it must be JOB/NAME.
//
// While the service is unreachable or busy, Do keeps trying for up to 20 seconds, or until it has sent
// Target.MaxSends requests, and then returns a [HeldError]. If ctx has a deadline, Do also waits out a
// longer Retry-After that ends before it. If another worker is processing the job, Do waits for up to
// a minute.
//
// Calls for the same job run one at a time. If an earlier action of the job has no outcome, Do first
// tries to resolve that one. If it can't, it records and sends nothing, and returns the earlier
// action's [HeldError] or [PendingError] with Waiting set.
//
// When ctx ends, Do returns its error. A request in flight still completes and its outcome is
// recorded, but any retry is left to Run or to the next call.
func (w *Worker) Do(ctx context.Context, job, name string, in intent.Intent) (*receipt.Receipt, error) {
	if err := checkAction(job, name, in); err != nil {
		return nil, err
	}
	run := runOf(ctx, w, job) // nil outside of Worker.Job
	if err := checkUse(ctx, run); err != nil {
		return nil, err
	}

	ctx = run.contextFor(ctx, step{name: name})

	// The name counts as used only once the caller has received the success. A caller that has stopped
	// waiting must be able to ask again.
	var got *receipt.Receipt
	err := run.useName(name, func() (err error) {
		got, err = w.performInBackground(ctx, run, job, name, in)
		return run.answer(step{name: name}, err)
	})
	if err != nil {
		return nil, err
	}
	return got, nil
}

// performInBackground performs an action in a goroutine of its own, so that the action can outlive
// ctx. It waits for the result until ctx ends.
func (w *Worker) performInBackground(ctx context.Context, run *Job, job, name string, in intent.Intent) (*receipt.Receipt, error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}

	// The caller may reuse these once ctx has ended, while the request is still in flight.
	in.Payload = bytes.Clone(in.Payload)
	in.Header = in.Header.Clone()
	want := engine.Request{Name: name, Request: history.Request{Intent: in}}

	var out engine.Outcome
	done := make(chan error, 1)
	go func() {
		err := engine.ErrGoexit // the result if user code ends the goroutine, as t.Fatal does
		defer leave()
		defer func() { done <- err }()
		out, err = w.perform(ctx, run, job, want)
	}()

	select {
	case err = <-done:
	case <-ctx.Done():
		if len(done) == 0 {
			return nil, w.gaveUp(ctx, ids.Action(job, name))
		}
		err = <-done // Both were ready, and the result is more useful.
	}
	if err != nil {
		return nil, err
	}
	return out.Receipt, nil
}

// checkAction refuses an intent whose Action differs from the action that the call names. Only the
// caller knows which one is meant. Either may have taken effect, so the error doesn't match
// ErrNoEffect.
func checkAction(job, name string, in intent.Intent) error {
	if err := ids.CheckSame(in.Action, job, name); err != nil {
		return fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	return nil
}

// perform performs an action and converts its outcome to the caller's error. run is the run of a Job
// that the action belongs to, or nil.
func (w *Worker) perform(ctx context.Context, run *Job, job string, want engine.Request) (out engine.Outcome, err error) {
	w.heartbeat.Wake(ctx) // Send a heartbeat first if one is overdue.
	ctx, end := w.traceAction(ctx, Span{Kind: SpanDo, Action: ids.Action(job, want.Name), Target: want.Target})
	if run != nil {
		out, err = run.run.Do(ctx, want)
	} else {
		out, err = w.engine.Do(ctx, job, want)
	}

	// The engine's errors may wrap those of user code, which prove nothing about this action. But it
	// reports an invalid request only after it has checked that the action isn't recorded.
	err = withoutNoEffect(err)
	if errors.Is(err, intent.ErrInvalid) && !errors.Is(err, ErrUnknownTarget) {
		err = decide.Mark(err, ErrNoEffect)
	}

	end(out, err)
	w.runner.Note(ctx, out)
	return out, errorOf(out, err)
}

// gaveUp returns the error for a caller whose context has ended. It doesn't wrap the context's
// cause, which may be the outcome of another action, as in an errgroup.
func (w *Worker) gaveUp(ctx context.Context, action string) error {
	return fmt.Errorf("action %q: %w", action, w.engine.ExplainDelay(ctx.Err()))
}

// Enqueue records an action for [Worker.Run] to perform, and returns without waiting for its outcome.
// Run starts it within about a second, in this process or another, unless older work is due. To wait
// for the outcome, call [Worker.Do] with the same arguments. To enqueue an action in your own
// transaction, use sqlitestore.Enqueue or pgstore.Enqueue instead.
//
// The actions of a job run one at a time, in the order in which they were enqueued. If one is
// rejected, the next still runs. If one is held or pending, the next waits. Unlike Do, Enqueue accepts a
// new action for a job that [Worker.Job] has finished, and Run sends it.
//
// Enqueueing the same request again does nothing and returns nil, while a different request under the
// same name returns [ErrMismatch]. If a job canceled the action before it was recorded, Enqueue returns
// a [RejectedError]. After any other error the action may or may not be recorded, so call Enqueue again,
// unless [IsPermanent] is true. The target doesn't have to be known to this worker, because another one
// may send the request.
//
// On Fluss, Enqueue blocks while a request of the same job is in flight.
func (w *Worker) Enqueue(ctx context.Context, job, name string, in intent.Intent) error {
	if err := checkAction(job, name, in); err != nil {
		return err
	}

	run := runOf(ctx, w, job) // nil outside of Worker.Job
	ctx = run.contextFor(ctx, step{name: name})
	run.ask(name)
	return run.answer(step{name: name}, w.enqueue(ctx, job, name, in))
}

func (w *Worker) enqueue(ctx context.Context, job, name string, in intent.Intent) error {
	leave, err := w.enter()
	if err != nil {
		return err
	}
	defer leave()
	if err := w.engine.Enqueue(ctx, job, name, in); err != nil {
		return err
	}
	w.Wake()
	return nil
}

// Report records what a service has said about an action without being asked, typically in a webhook.
// object is the service's object for the action, such as the payout, and the contract's ParseObject
// judges it. Verify the webhook's signature before you call Report.
//
// Reports may be late, repeated or out of order, and may arrive before the response. What they do
// depends on the object's state:
//
//   - A success confirms an open action. If the action was rejected, or was confirmed with another
//     object, it opens a hold for an operator instead.
//   - A failure rejects an open action, provided that its requests can have created only one object.
//     Otherwise it holds the action.
//   - "Pending" makes an open action pending.
//   - A state for which ParseObject returns [receipt.ReasonUnclearRefusal] holds a pending action.
//
// A nil error means that the report is recorded or adds nothing new. It doesn't mean that the action
// succeeded: use [Worker.Receipt], or the store's OnOutcome, to get the outcome.
//
// Report returns [ErrContradicted] and changes nothing if no request was ever sent, if the object
// isn't the one that the action is waiting for, or if a confirmed action is reported as failed. A
// returned payout is an example of the last case, and is for your program to handle. If the action
// isn't recorded, the error matches [ErrNotRecorded]. If ParseObject can't judge the object, Report
// returns its error.
//
// Report never calls the service, but it may block while another action of the same job is being
// sent.
func (w *Worker) Report(ctx context.Context, job, name string, object []byte) error {
	return w.intervene(ctx, Span{Kind: SpanReport, Action: ids.Action(job, name)}, func(ctx context.Context) (engine.Outcome, error) {
		return w.engine.Report(ctx, job, name, object)
	})
}

// Cancellation says who cancels an action or gives up a job, and why. Both fields are optional, and
// are recorded in the log.
type Cancellation struct {
	By  string // a person's or a program's name; printable, at most 256 bytes
	Why string // becomes the Message of the action's [RejectedError]
}

// Cancel withdraws an action that the service hasn't processed, and rejects it with
// [receipt.ReasonCanceled]. That is possible while the action is enqueued, and while it is held
// because the service is unreachable or is turning requests away, as with status 429.
//
// A nil error means that the action had no effect and never will, which includes an action that was
// already rejected. If a request may have arrived, Cancel returns [ErrTooLate] and changes nothing.
// Outside a Job, if the action isn't recorded, the error matches [ErrNotRecorded], and a later call
// can still perform it.
//
// Cancel blocks while another call is processing the job, for up to a minute if that call is in
// another worker.
//
// In the function of [Worker.Job], Cancel also withdraws an action of that job that isn't recorded, for
// example because an SDK's login failed. It records the name as canceled and returns nil, so that no later
// run can perform the action. Later runs get a [RejectedError] with ReasonCanceled for it, and must take
// the same fallback as this one, so don't treat that error as a decline. An error from Cancel that isn't
// permanent keeps the job unfinished, so pass a context that hasn't ended.
func (w *Worker) Cancel(ctx context.Context, job, name string, c Cancellation) error {
	span := Span{Kind: SpanCancel, Action: ids.Action(job, name)}
	run := runOf(ctx, w, job) // nil outside of Worker.Job
	if run == nil || run.returned.Load() {
		return w.intervene(ctx, span, func(ctx context.Context) (engine.Outcome, error) {
			return w.engine.Cancel(ctx, job, name, c.By, c.Why)
		})
	}

	ctx = run.contextFor(ctx, step{name: name})
	return run.withdraw(name, func() error {
		return w.intervene(ctx, span, func(ctx context.Context) (engine.Outcome, error) {
			return run.run.Cancel(ctx, name, c.By, c.Why)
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

// Receipt returns an action's recorded outcome, with the same results as [Worker.Do]. It records no
// events, and sends nothing. If the action isn't recorded, the error matches [ErrNotRecorded].
func (w *Worker) Receipt(ctx context.Context, job, name string) (*receipt.Receipt, error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}
	defer leave()

	ctx = runOf(ctx, w, job).contextFor(ctx, step{name: name})
	out, err := w.engine.Action(ctx, job, name)
	err = errorOf(out, err)
	if err != nil {
		return nil, err
	}
	return out.Receipt, nil
}

// Action is one action of a job, with its recorded outcome. Formatting an Action, logging it or
// encoding it as JSON omits the payload.
type Action struct {
	receipt.Request
	Since   time.Time        // when the request was recorded
	Receipt *receipt.Receipt // non-nil if the request took effect
	Err     error            `json:"error"` // the outcome, as [Worker.Do] would return it
}

// actionOf converts the results of a call to the engine.
func actionOf(out engine.Outcome, err error) Action {
	a := Action{Request: out.Request, Since: out.Requested, Err: errorOf(out, err)}
	if a.Err == nil {
		a.Receipt = out.Receipt
	}
	return a
}

// String returns the action's ID and its outcome.
func (a Action) String() string {
	if a.Err != nil {
		return a.Err.Error()
	}
	return fmt.Sprintf("action %q is confirmed", a.Intent.Action)
}

// LogValue returns the text of String, without the service's message.
func (a Action) LogValue() slog.Value {
	if a.Err != nil {
		return safelog.Error(a.Err)
	}
	return slog.StringValue(a.String())
}

// MarshalJSON encodes the action as an object. Its field "error" has the text of Err, and is
// missing if the request took effect. Decoding an Action that has this field fails, so that it can't
// be mistaken for a confirmed one.
//
// A struct that embeds an Action inherits this method, and is encoded without its other fields. Give
// it a named field of type Action instead.
func (a Action) MarshalJSON() ([]byte, error) {
	var errText string
	if a.Err != nil {
		errText = a.Err.Error()
	}
	return json.Marshal(struct {
		receipt.Request
		Since   time.Time        `json:"since,omitzero"`
		Receipt *receipt.Receipt `json:"receipt,omitempty"`
		Err     string           `json:"error,omitempty"`
	}{a.Request, a.Since, a.Receipt, errText})
}

// GoString omits the payload from %#v.
func (a Action) GoString() string { return "intentlog.Action{" + a.String() + "}" }

// Actions returns all actions of a job with their recorded outcomes, in the order in which they were
// recorded. If the job isn't in the log, the result is empty.
func (w *Worker) Actions(ctx context.Context, job string) ([]Action, error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	outcomes, err := w.engine.Actions(ctx, job)
	var all []Action
	for _, out := range outcomes {
		all = append(all, actionOf(out, nil))
	}
	return all, err
}
