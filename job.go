package intentlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

// Job is one run of a function by [Worker.Job]. Its methods are safe for concurrent use,
// and run one at a time.
type Job struct {
	w    *Worker
	id   string
	run  *engine.Program
	over atomic.Bool // the function has returned
	done sync.Map    // names of the actions that took effect in this run
}

// jobKey is the context key of a *Job. Runs of different jobs may be nested.
type jobKey struct {
	w   *Worker
	job string
}

type computing struct{} // context key set within the function of Compute

// runOf returns the run of the job that ctx belongs to, or nil.
func runOf(ctx context.Context, w *Worker, job string) *Job {
	j, _ := ctx.Value(jobKey{w, job}).(*Job)
	return j
}

// Job runs fn, which performs several actions as one job. After a crash, or when a queue
// redelivers the job, call Job again with the same function. fn then runs from the start,
// and actions that are done return their recorded outcomes.
//
// The job finishes when fn returns nil, a [RejectedError] or [ErrAbandoned], and no action
// is open. Later calls return the same result without running fn. If an action is open
// when fn returns, Job returns its [HeldError]. After any other error, call Job again to
// continue; [Worker.Unfinished] lists such jobs.
//
// To use an SDK in fn, see [Job.Call].
func (w *Worker) Job(ctx context.Context, job string, fn func(context.Context, *Job) error) error {
	if runOf(ctx, w, job) != nil {
		return fmt.Errorf("%w: job %q is already running in this context", errMisplaced, job)
	}
	leave, err := w.enter()
	if err != nil {
		return err
	}
	w.heartbeat.Wake(ctx)
	under, run, err := w.engine.Begin(ctx, job)
	if err != nil {
		leave()
		return err
	}
	defer func() { // also if fn panics
		done := make(chan struct{})
		go func() {
			defer leave()
			defer close(done)
			run.End(ctx)
		}()
		select {
		case <-done:
		case <-ctx.Done(): // a request in flight may take long
		}
	}()
	if refusal, over, err := run.Ended(); over || err != nil {
		if refusal != nil {
			_, err = ending(*refusal, nil)
			err = whole(err)
		}
		return err
	}
	j := &Job{w: w, id: job, run: run}
	return w.finish(under, j, j.call(under, fn))
}

func (j *Job) call(ctx context.Context, fn func(context.Context, *Job) error) error {
	defer j.over.Store(true) // goroutines that fn started can't use the job any more
	return fn(context.WithValue(ctx, jobKey{j.w, j.id}, j), j)
}

// finish records that the job has finished, if err allows it, and returns the result of
// the run.
func (w *Worker) finish(ctx context.Context, j *Job, err error) error {
	last := ""
	if rejected, ok := errors.AsType[*RejectedError](err); ok {
		last = rejected.Action
	} else if given, ok := errors.AsType[*abandoned](err); ok {
		last = given.action
	}
	if _, own := ids.Name(j.id, last); err != nil && !own {
		if out, open := j.run.Open(); open {
			_, err = ending(out, nil)
		}
		return whole(err)
	}
	if ended := j.opened(ctx, j.run.Finish(ctx, last)); ended != nil {
		return ended
	}
	return whole(err)
}

// opened converts an [engine.OpenError] to a [HeldError].
func (j *Job) opened(ctx context.Context, err error) error {
	if open, ok := errors.AsType[*engine.OpenError](err); ok {
		j.w.noteHold(ctx, open.Outcome)
		_, err = ending(open.Outcome, nil)
	}
	return err
}

// whole converts an action's error to that of its job. The result doesn't match
// [ErrNoEffect], because other actions may have taken effect.
func whole(err error) error {
	if errors.Is(err, ErrNoEffect) {
		return &jobError{err}
	}
	return err
}

type jobError struct{ err error }

func (e *jobError) Error() string        { return e.err.Error() }
func (e *jobError) Is(target error) bool { return target != ErrNoEffect && errors.Is(e.err, target) }
func (e *jobError) As(target any) bool   { return errors.As(e.err, target) }

// ID returns the job's ID.
func (j *Job) ID() string { return j.id }

// check returns an error if the job can't be used in ctx, or no longer.
func (j *Job) check(ctx context.Context) error {
	switch {
	case ctx.Value(computing{}) != nil:
		return fmt.Errorf("%w: inside the function of Compute", errMisplaced)
	case j.over.Load():
		return fmt.Errorf("%w: the function of job %q has returned", errMisplaced, j.id)
	}
	return nil
}

// Do performs one action of the job, like [Worker.Do]. If the name has already been used
// for an effect in this run, Do returns [ErrActionReused]. That catches loops that would
// otherwise skip effects silently.
func (j *Job) Do(ctx context.Context, name string, in intent.Intent) (*receipt.Receipt, error) {
	return j.w.do(context.WithValue(ctx, jobKey{j.w, j.id}, j), j.id, wanted(name, in), nil)
}

func (j *Job) perform(ctx context.Context, want engine.Request) (out engine.Outcome, err error) {
	if err := j.check(ctx); err != nil {
		return out, err
	}
	if want.Direct { // Call checks the name itself
		return j.run.Do(ctx, want)
	}
	if _, done := j.done.Load(want.Name); done {
		return out, fmt.Errorf("action %q of job %q: %w", want.Name, j.id, ErrActionReused)
	}
	out, err = j.run.Do(ctx, want)
	if err == nil && out.Waiting == "" && out.Action.Status == history.Confirmed {
		if _, before := j.done.LoadOrStore(want.Name, true); before { // by another goroutine
			return out, fmt.Errorf("action %q of job %q: %w", want.Name, j.id, ErrActionReused)
		}
	}
	return out, err
}

// Compute returns the result of fn, and records it under the given name. When the job
// runs again, Compute returns the recorded result without calling fn. Use it for values
// that must not change between runs, such as a price.
//
// fn must have no effects on other services: Do and Call return an error in its context.
// The result must survive a round trip through encoding/json. If fn returns an error,
// Compute returns it and records no result.
func Compute[T any](ctx context.Context, j *Job, name string, fn func(context.Context) (T, error)) (result T, err error) {
	if err := j.check(ctx); err != nil {
		return result, err
	}
	text, known, err := j.run.Computed(ctx, name)
	if err != nil {
		return result, j.opened(ctx, err)
	}
	if !known { // other calls for the job may run during fn
		got, err := fn(context.WithValue(ctx, computing{}, true))
		if err != nil {
			return result, err
		}
		if text, err = json.Marshal(got); err != nil {
			return result, fmt.Errorf("%w: result of computation %q: %w", intent.ErrInvalid, name, err)
		}
		if text, err = j.run.Record(ctx, name, text); err != nil {
			return result, j.opened(ctx, err)
		}
	}
	if err := json.Unmarshal(text, &result); err != nil {
		return result, fmt.Errorf("result of computation %q: %w", name, err)
	}
	return result, nil
}
