package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

// Do performs one action of a job: it records the request, sends it, and records the outcome. If
// the action already has an outcome, Do returns it and sends nothing, so it is safe to repeat the
// call until the job is deleted.
//
// A nil error means that the request took effect. [intentlog.ErrNoEffect] means that it didn't and
// never will. A [intentlog.PendingError] means that the service will report the result later. After
// any other error the outcome may be unknown, so call Do again, unless [intentlog.IsPermanent] is
// true. [Worker.Run] also continues the action, but only if it was recorded before the error.
//
// The idempotency key is JOB/NAME, unless the intent's header or the contract's HTTP.Key sets
// another. Two actions of a job can't have the same key and target, unless the first has ended
// unsent. in.Action must be empty or JOB/NAME.
//
// While the service is unreachable or busy, Do keeps trying for up to 20 seconds or until it
// reaches Target.MaxSends, and then returns a [intentlog.HeldError]. If ctx has a deadline, Do also
// waits out a longer Retry-After that ends well before it. If another worker is processing the job,
// Do waits until that worker has finished, or has made no progress for a minute.
//
// Calls for the same job run one at a time. If an earlier action is open and Do can't resolve it,
// Do neither records nor sends the new one, and returns the earlier action's [intentlog.HeldError]
// or [intentlog.PendingError] with Waiting set.
//
// When ctx ends, Do returns its error. A request in flight still completes and its outcome is
// recorded, but any retry is left to Run or to the next call. That request still reads values from
// ctx, so in a web handler, pass the HTTP request's own context, such as c.Request.Context(), and
// not one that the framework reuses, such as a *gin.Context or Fiber 3's Ctx.
func (w *Worker) Do(ctx context.Context, job, name string, in intent.Intent) (*receipt.Receipt, error) {
	if err := checkAction(job, name, in); err != nil {
		return nil, err
	}

	// The caller may reuse its arguments once ctx has ended, while the request is still in flight.
	job = strings.Clone(job)
	name = strings.Clone(name)
	in = cloneIntent(in)

	run := runOf(ctx, w, job) // nil outside of Worker.Job
	if err := checkUse(ctx, run); err != nil {
		return nil, err
	}

	ctx = run.contextFor(ctx, step{name: name})

	// The name counts as used only once the caller has received the success. A caller that has
	// stopped waiting must be able to ask again.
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

// cloneIntent returns a copy of in that shares no memory with it.
func cloneIntent(in intent.Intent) intent.Intent {
	in.Action = strings.Clone(in.Action)
	in.Target = strings.Clone(in.Target)
	in.Method = strings.Clone(in.Method)
	in.Path = strings.Clone(in.Path)
	in.Header = headers.Clone(in.Header)
	in.Payload = bytes.Clone(in.Payload)
	return in
}

// performInBackground performs an action in another goroutine, so that the action can outlive
// ctx. It waits for the result until ctx ends.
func (w *Worker) performInBackground(ctx context.Context, run *Job, job, name string, in intent.Intent) (*receipt.Receipt, error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}

	want := engine.Request{Name: name, Intent: in}
	var out engine.Outcome
	done := make(chan error, 1)
	w.goroutines.start(ctx, func() {
		err := engine.ErrGoexit // the result if user code ends the goroutine, as t.Fatal does
		defer leave()
		defer func() { done <- err }()
		out, err = w.perform(ctx, run, job, want)
	})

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

// perform performs an action and converts its outcome to the caller's error. run is the run of a
// Job that the action belongs to, or nil.
func (w *Worker) perform(ctx context.Context, run *Job, job string, want engine.Request) (out engine.Outcome, err error) {
	w.heartbeat.Wake(ctx) // Send a heartbeat first if one is overdue.
	ctx, end := w.traceAction(ctx, Span{Kind: SpanDo, Action: ids.Action(job, want.Name), Target: want.Target})
	if run != nil {
		out, err = run.run.Do(ctx, want)
	} else {
		out, err = w.engine.Do(ctx, job, want)
	}

	// The engine's errors may wrap those of user code, which prove nothing about this action. But
	// it reports an invalid request only after it has checked that the action isn't recorded.
	err = withoutNoEffect(err)
	if errors.Is(err, intent.ErrInvalid) && !errors.Is(err, intentlog.ErrUnknownTarget) {
		err = decide.Mark(err, intentlog.ErrNoEffect)
	}

	end(out, err)
	w.runner.Note(ctx, out)
	return out, errorOf(out, err)
}

// gaveUp returns the error for a caller whose context has ended. It doesn't wrap the context's
// cause, which may be the outcome of another action, as in an errgroup.
func (w *Worker) gaveUp(ctx context.Context, action string) error {
	return fmt.Errorf("action %s: %w", ids.QuoteID(action), w.engine.ExplainDelay(ctx.Err()))
}

// Enqueue records an action for [Worker.Run] to perform, and returns without waiting for its
// outcome. Run usually starts it within about a second, in this process or another, unless older
// work is due. To wait for the outcome, call [Worker.Do] with the same arguments. To enqueue an
// action in your own transaction, use sqlitestore.Enqueue or pgstore.Enqueue instead.
//
// The actions of a job run one at a time, in the order in which they were enqueued. If one is
// rejected, the next still runs. If one is held or pending, the next waits. Unlike Do, Enqueue
// accepts a new action for a job that [Worker.Job] has finished, and Run sends it.
//
// A nil error means that the action is recorded, not that it will be sent. Enqueueing the same
// request again does nothing and returns nil, even if the action has since been canceled or
// rejected. Use [Worker.Receipt] to get its outcome.
//
// A different request under the same name returns [intentlog.ErrMismatch]. If a job canceled the
// action before it was recorded, Enqueue returns a [intentlog.RejectedError]. After any other error
// the action may or may not be recorded, so call Enqueue again, unless [intentlog.IsPermanent] is
// true. The target doesn't have to be known to this worker, because another one may send the
// request.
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
