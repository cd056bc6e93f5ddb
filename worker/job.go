package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

// Job represents one run of the function passed to [Worker.Job]. Its methods are safe for
// concurrent use, but its actions run one at a time.
type Job struct {
	w        *Worker
	id       string
	ctx      context.Context // that of the run
	run      *engine.Program
	returned atomic.Bool // the function has returned
	done     sync.Map    // names of the actions that took effect in this run
	computed sync.Map    // names of the computations that returned a result in this run
	answers  answers
}

// jobKey is the context key of a *Job. Runs of different jobs may be nested.
type jobKey struct {
	w   *Worker
	job string
}

type computeKey struct{} // context key set within the function of Compute

// runOf returns the run of the job that ctx belongs to, or nil.
func runOf(ctx context.Context, w *Worker, job string) *Job {
	j, _ := ctx.Value(jobKey{w, job}).(*Job)
	return j
}

// Job runs fn, which performs several actions as one job. After a crash or a redelivery, call Job
// again with the same function. fn then runs from the start, and the actions that are already done
// return their recorded outcomes, even if their deadlines have passed.
//
// For that to work, fn must request the same actions under the same names in every run. Get
// anything that could differ, such as the time or a model's answer, from [Compute]. Two processes can
// run fn at once. They share each action's outcome, but both run the code after it.
//
// The job finishes when no action is open and fn returns nil, an error from [GiveUp], or the
// [intentlog.RejectedError] or [intentlog.ErrAbandoned] of one of the job's own actions. Later
// calls return the same result without running fn, even those for another tenant, so include the
// tenant in the job ID. For the same reason, a [corrected invoice] needs a new job. After any other
// error the job is unfinished, and you must call Job again.
//
// If fn leaves an action open, for example by enqueueing it, Job may try to complete it, and
// returns its [intentlog.HeldError] or [intentlog.PendingError] if it stays open. An open action
// may still take effect, so fn must withdraw it with [Worker.Cancel] before reporting it as failed.
//
// The job also stays unfinished, whatever fn returns, if one of its steps has [no final answer], as
// when Do returns an error that isn't permanent, or the function of a Call fails before making its
// request. Job then returns that step's error. To finish without such an action, fn must call
// Worker.Cancel for it and get nil. Only this job's steps count, and only if they use fn's context
// or its [Job].
//
// Once fn has started, [Worker.Unfinished] lists the job even if fn fails or the process dies. A
// job that [Worker.Do] or [Worker.Enqueue] began isn't listed until then, so don't acknowledge its
// message before Job has returned. Return [GiveUp] for input that can never succeed.
//
// The error of a job never matches [intentlog.ErrNoEffect], because its other actions may have
// taken effect. If fn stopped at a rejected or abandoned action that later turns out to have taken
// effect, later calls return [intentlog.ErrJobDone].
//
// To use an SDK in fn, see [Job.Call]. To return a value from fn, see [JobResult].
//
// [corrected invoice]: https://github.com/intentlog/intentlog/blob/main/docs/recipes.md#a-corrected-invoice
// [no final answer]: https://github.com/intentlog/intentlog/blob/main/docs/worker.md#unfinished-work
func (w *Worker) Job(ctx context.Context, job string, fn func(context.Context, *Job) error) error {
	_, err := w.runJob(ctx, job, func(ctx context.Context, j *Job) ([]byte, error) { return nil, fn(ctx, j) })
	return err
}

// JobResult is like [Worker.Job] for a function that returns a value, such as an agent's answer.
// The value is recorded when the job finishes, and later calls return it without running fn.
//
// The value is recorded as JSON, so unexported fields are lost. It must encode and decode without
// an error, and take at most 1 MiB. Otherwise the error matches intent.ErrInvalid and the job stays
// unfinished. That includes a 64-bit ID in a map[string]any, which would come back rounded,
// although a type with its own UnmarshalJSON isn't checked for that. Every call, even the first,
// returns the value as decoded from the log. Like a request body, the value stays in the log until
// the job is deleted or erased.
//
// If the job was finished by [Worker.Job] rather than by JobResult, or recovery.Erase has removed
// its data, there is no value, and the error matches [intentlog.ErrJobDone].
func JobResult[T any](ctx context.Context, w *Worker, job string, fn func(context.Context, *Job) (T, error)) (T, error) {
	var zero T
	what := fmt.Sprintf("result of job %s", ids.QuoteID(job))

	text, err := w.runJob(ctx, job, func(ctx context.Context, j *Job) ([]byte, error) {
		result, err := fn(ctx, j)
		if err != nil {
			return nil, err
		}
		return encodeResult(what, result)
	})
	if err != nil {
		return zero, err
	}
	if text == nil {
		return zero, fmt.Errorf("%w: %q has no result, because Worker.Job finished it, or its data was erased", intentlog.ErrJobDone, job)
	}
	return decodeResult[T](what, text)
}

// GiveUp marks an error of a job's function as final. When the function returns it, perhaps
// wrapped, the job ends for good instead of waiting for another run:
//
//	if steps > maxSteps {
//		return worker.GiveUp(errors.New("too many steps"))
//	}
//
// That call of [Worker.Job] and all later ones then return [intentlog.ErrGivenUp], with the first
// 256 bytes of the error's text. Only the text is recorded, so their error doesn't wrap err.
// Actions that took effect are not undone.
//
// A job can't end while it has an open action, or a step without a final answer, as described at
// Worker.Job. Worker.Job then returns that step's error, such as a [intentlog.HeldError], and the
// next call runs the function again. To give up at once, first call [Worker.Cancel] for such an
// action. If you want its effect, as with an enqueued refund, let [Worker.Run] complete it and then
// call Worker.Job again.
//
// GiveUp never returns nil, even if err is nil.
func GiveUp(err error) error {
	return &finalError{cmp.Or(err, errors.New("no reason given"))}
}

// finalError is the mark of [GiveUp]. It doesn't match ErrGivenUp, since the job hasn't ended yet.
type finalError struct{ error }

func (e *finalError) Unwrap() error { return e.error }

// GiveUp ends a job of [Worker.Job] whose function will never succeed, so that [Worker.Unfinished]
// stops listing it and it can be deleted. Later calls of Worker.Job return [intentlog.ErrGivenUp].
// Actions that took effect are not undone. If the function is still running, its next new action or
// computation fails with ErrGivenUp.
//
// GiveUp also accepts a job that [Worker.Do] or recovery.Record has created, whose new actions then
// fail in the same way. Use that after restoring a backup. Giving up is final, but doesn't stop
// Enqueue.
//
// A nil error means that the job is given up, by this call or an earlier one. If the job has an
// open action, the error matches [store.ErrJobOpen]: end that action first, with [Worker.Cancel] or
// [Worker.Resolve]. If its function has already finished, the error matches [intentlog.ErrJobDone],
// and if it isn't in the log, [intentlog.ErrNotRecorded].
func (w *Worker) GiveUp(ctx context.Context, job string, c intentlog.Cancellation) error {
	leave, err := w.enter()
	if err != nil {
		return err
	}
	defer leave()

	if err := w.engine.GiveUp(ctx, job, c.By, c.Why); err != nil {
		return err
	}

	// A handler may keep the record, to export it later.
	w.logger.InfoContext(ctx, "job given up", "job", strings.Clone(job), "by", strings.Clone(c.By))
	return nil
}

// jobFunc is the function of a job. Its result is JSON, or nil if the job has none.
type jobFunc func(context.Context, *Job) (result []byte, err error)

// runJob runs fn unless the job has finished, and returns the job's recorded result.
func (w *Worker) runJob(ctx context.Context, job string, fn jobFunc) ([]byte, error) {
	job = strings.Clone(job) // The run can outlive the call.
	if runOf(ctx, w, job) != nil {
		return nil, fmt.Errorf("%w: job %q is already running in this context; use the Job that its function received", intentlog.ErrMisplaced, job)
	}
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}

	w.heartbeat.Wake(ctx)
	ctx, cancel := engine.EndWith(ctx, w.lifetime.Requests)
	defer cancel()

	locked, run, err := w.engine.Begin(ctx, job)
	if err != nil {
		leave()
		return nil, err
	}

	// The run must end even if fn panics. Ending it waits for a request that is still in flight,
	// which the caller shouldn't have to do once ctx has ended.
	defer func() {
		done := make(chan struct{})
		go func() {
			defer leave()
			defer close(done)
			run.End(ctx)
		}()
		select {
		case <-done:
		case <-ctx.Done():
		}
	}()

	j := &Job{w: w, id: job, ctx: ctx, run: run}
	if err := run.Claim(locked); err != nil {
		return nil, j.blockedError(ctx, err)
	}
	if ending, finished := run.Ended(); finished {
		if err := run.CheckSandbox(locked); err != nil {
			return nil, err
		}
		return ending.Result, errorOfEnding(ending)
	}

	result, err := j.call(locked, fn)
	return j.finish(locked, result, err)
}

// errorOfEnding returns the error of a job that has finished.
func errorOfEnding(ending engine.Ending) error {
	refusal := ending.Refusal
	switch {
	case refusal == nil:
		return ending.GivenUp
	case refusal.Status == history.Confirmed: // The rest of the function has never run.
		return fmt.Errorf("%w: it stopped at action %q, which took effect after all", intentlog.ErrJobDone, refusal.Request.Intent.Action)
	}
	return withoutNoEffect(errorOf(*refusal, nil))
}

func (j *Job) call(ctx context.Context, fn jobFunc) ([]byte, error) {
	defer j.returned.Store(true) // Goroutines that fn started can't use the job after this.
	return fn(j.within(ctx), j)
}

// within returns a context in which the worker's calls for the job belong to this run.
func (j *Job) within(ctx context.Context) context.Context {
	return context.WithValue(ctx, jobKey{j.w, j.id}, j)
}

// finish records that the job has finished, if the error of its function allows that, and returns
// the result of the run.
func (j *Job) finish(ctx context.Context, result []byte, fnErr error) ([]byte, error) {
	end, isFinal := j.endFor(result, fnErr)
	if s, err := j.unanswered(); err != nil {
		if isFinal && !intentlog.IsPermanent(err) {
			j.w.logger.WarnContext(ctx, "job left unfinished, because a step has no final answer", "job", j.id, "step", s.name, "hint", s.advice())
			err = joinErrors(err, fmt.Errorf("the job can't end while step %q has no final answer: %s", s.name, s.advice()))
		}
		return nil, withoutNoEffect(err)
	}

	if !isFinal {
		if out, open := j.run.Open(); open {
			return nil, joinErrors(errorOf(out, nil), withoutNoEffect(fnErr))
		}
		return nil, withoutNoEffect(fnErr)
	}

	ending, err := j.run.Finish(ctx, end)
	if errors.Is(err, intentlog.ErrNotRecorded) { // The function's error is about an action in another log.
		return nil, withoutNoEffect(fnErr)
	}
	if err != nil {
		return nil, j.blockedError(ctx, err)
	}

	// The log decides, because the job may have been finished or given up elsewhere during this
	// run. If the log agrees with the function, keep the context that the function added to its
	// error.
	refusal := ending.Refusal
	isStillRefused := refusal != nil && (refusal.Status == history.Rejected || refusal.Status == history.Abandoned)
	if isStillRefused && refusal.Request.Intent.Action == end.Action {
		return nil, withoutNoEffect(fnErr)
	}
	return ending.Result, errorOfEnding(ending)
}

// endFor returns what to record for the results of the job's function, and reports whether they
// end the job.
func (j *Job) endFor(result []byte, fnErr error) (end history.End, isFinal bool) {
	if fnErr == nil {
		return history.EndWith(result), true
	}
	if _, ok := errors.AsType[*finalError](fnErr); ok {
		return engine.GivenUp("", decide.ErrorText(fnErr, "")), true
	}

	if rejected, ok := errors.AsType[*intentlog.RejectedError](fnErr); ok {
		end.Action = rejected.Action
	} else if abandoned, ok := errors.AsType[*engine.AbandonedError](fnErr); ok {
		end.Action = abandoned.Action
	}
	_, isOwn := ids.Name(j.id, end.Action)
	return end, isOwn
}

// blockedError converts an [engine.OpenError] to the error of the open action.
func (j *Job) blockedError(ctx context.Context, err error) error {
	if open, ok := errors.AsType[*engine.OpenError](err); ok {
		j.w.runner.Note(ctx, open.Outcome)
		return errorOf(open.Outcome, nil)
	}
	return err
}

// ID returns the job's ID.
func (j *Job) ID() string { return j.id }

// checkUse returns an error for a call from inside Compute, or from a run that has already ended. j
// may be nil.
func checkUse(ctx context.Context, j *Job) error {
	switch {
	case ctx.Value(computeKey{}) != nil:
		return fmt.Errorf("%w: inside the function of Compute, which must have no effects; make the call after Compute returns", intentlog.ErrMisplaced)
	case j != nil && j.returned.Load():
		return engine.ReturnedError(j.id)
	}
	return nil
}

// useName calls perform, unless the name has been used for an effect in this run. perform must pass
// the action's outcome to [Job.answer]. j may be nil.
func (j *Job) useName(name string, perform func() error) error {
	if j == nil {
		return perform()
	}

	reused := fmt.Errorf("action %q of job %q: %w; it already took effect; if this is a separate effect, give it its own name, for example with a step number", name, j.id, intentlog.ErrActionReused)
	if _, done := j.done.Load(name); done {
		return reused
	}

	j.ask(name)
	if err := perform(); err != nil {
		return err
	}
	if _, done := j.done.LoadOrStore(name, true); done { // Another goroutine was faster.
		return reused
	}
	return nil
}

// Do performs one action of the job, like [Worker.Do]. If the name has already been used
// for an effect in this run, Do returns [intentlog.ErrActionReused]. That catches loops that would
// otherwise skip effects silently.
//
// Do also catches names that change between runs, which would otherwise repeat the effect. If the
// name is new, but an earlier run recorded an equal request under a name that this run hasn't used,
// Do returns [intentlog.ErrActionRenamed]. Rejected requests don't count. The check can't recognize
// a request whose body has changed too, so it is no substitute for [Compute].
//
// A function may make equal requests in parallel, so Do waits up to 3 seconds for the run to use
// the other name. If the run uses it only later, the job stays unfinished.
func (j *Job) Do(ctx context.Context, name string, in intent.Intent) (*receipt.Receipt, error) {
	return j.w.Do(j.within(ctx), j.id, name, in)
}

// Call performs one action of the job with an SDK, like [Worker.Call]. If the name has
// already been used for an effect in this run, Call returns [intentlog.ErrActionReused]. It returns
// [intentlog.ErrActionRenamed] as [Job.Do] does.
func (j *Job) Call(ctx context.Context, name string, request intent.Pattern, fn func(context.Context) error) error {
	return j.w.Call(j.within(ctx), j.id, name, request, fn)
}

// Compute returns the result of fn, and records it under the given name. When the job
// runs again, Compute returns the recorded result without calling fn. Use it for values
// that must not change between runs, such as a price.
//
// fn must have no effects on other services, so Do and Call return [intentlog.ErrMisplaced] if they
// are called with its context. The result is recorded as JSON, with the same limits as in
// [JobResult]. If fn returns an error, Compute returns it and records no result. Each such attempt
// adds events to the job, so don't use Compute to wait for something.
//
// If the recorded result has a field that T lacks, Compute returns an error that names it, even if
// the field is empty. So to rename a field, keep its old name in a json tag. A field that you add
// reads as zero in the jobs that are already open. If you then roll that release back, the jobs
// that have recorded the new field stall until T has it again.
//
// Each computation needs its own name, of 1 to 1,024 bytes of UTF-8. If the name has already
// returned a result in this run, Compute returns [intentlog.ErrActionReused], because a loop would
// otherwise get its first result forever.
func Compute[T any](ctx context.Context, j *Job, name string, fn func(context.Context) (T, error)) (T, error) {
	var zero T
	if err := checkUse(ctx, j); err != nil {
		return zero, err
	}
	name = strings.Clone(name) // The run keeps it.
	ctx = j.contextFor(ctx, step{name: name, kind: computationStep})
	what := fmt.Sprintf("result of computation %s", ids.QuoteID(name))

	var text []byte
	var known bool
	err := j.useLog(ctx, name, func() (err error) {
		text, known, err = j.run.Computed(ctx, name)
		return err
	})
	if err != nil {
		return zero, err
	}

	if !known {
		// The job isn't locked while fn runs, so Record may return another goroutine's result.
		got, err := fn(context.WithValue(ctx, computeKey{}, true))
		if err != nil {
			return zero, err
		}
		text, err = encodeComputed(what, got)
		if err != nil {
			return zero, err
		}

		err = j.useLog(ctx, name, func() (err error) {
			text, err = j.run.Record(ctx, name, text)
			return err
		})
		if err != nil {
			return zero, err
		}
	}

	result, err := decodeComputed[T](what, text)
	if err != nil {
		return zero, err
	}
	_, reused := j.computed.LoadOrStore(name, true)
	if reused {
		return zero, fmt.Errorf("computation %s of job %q: %w; give each computation its own name, for example with a step number", ids.QuoteID(name), j.id, intentlog.ErrActionReused)
	}
	return result, nil
}
