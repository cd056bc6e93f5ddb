// Package runner implements Worker.Run. It finds the jobs that are due and hands them to the engine
// (scheduler.go, lane.go and place.go), alerts operators to holds (notices.go and sweep.go), watches
// the pauses (pauses.go), and deletes old jobs.
//
// Nothing here decides whether a request is safe to send. But a retry that is delayed until its
// idempotency key has expired needs manual review, or becomes a duplicate under AtLeastOnce.
package runner

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Options configures a [Runner]. Only Retention and OnHold are optional.
type Options struct {
	Log       store.WorkerStore // logs its own failures, except those of Expire
	Engine    *engine.Engine
	Heartbeat *engine.Heartbeat
	Limits    *limit.Set
	Logger    *slog.Logger

	Retention time.Duration
	OnHold    func(context.Context, []engine.Outcome)
	// Trace is called when the recovery of a job's open action begins.
	Trace func(ctx context.Context, job string) (_ context.Context, end func(engine.Outcome, error))
}

// Runner recovers the jobs of one worker. It is safe for concurrent use.
type Runner struct {
	Options
	notices        notices
	contradictions contradictions
	failures       *failures
	avoided        avoided
	pauses         pauses
	logNewer       sync.Once                     // for the first job of a newer version
	woken          map[store.Queue]chan struct{} // each signals that a job of its queue may be due
}

// New returns a Runner.
func New(opts Options) *Runner {
	r := &Runner{Options: opts, failures: newFailures(opts.Logger), woken: map[store.Queue]chan struct{}{}}
	for _, queue := range []store.Queue{store.Enqueued, store.Retries, store.Polls} {
		r.woken[queue] = make(chan struct{}, 1)
	}
	return r
}

// Wake makes Run look for the due jobs of a queue now.
func (r *Runner) Wake(queue store.Queue) { wake(r.woken[queue]) }

func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default: // A wake-up is already pending.
	}
}

// Run recovers jobs until ctx ends or shutdown begins. It returns after all the work that it
// started has finished.
func (r *Runner) Run(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()

	ctx, stop := engine.EndWith(ctx, r.Engine.Options.Lifetime.Open)
	defer stop()

	if r.OnHold != nil {
		stopAlerts := r.Limits.AnnounceAlerts()
		defer stopAlerts()

		background.Go(func() { r.sweep(ctx) })
		background.Go(func() { r.notify(ctx) })
	}
	if r.Retention > 0 {
		background.Go(func() { r.expire(ctx) })
	}

	background.Go(func() { r.resume(ctx) })
	background.Go(func() { r.watchPauses(ctx) })

	enqueued := newScheduler(r, store.Enqueued)
	retries := newScheduler(r, store.Retries)
	polls := newScheduler(r, store.Polls)
	polls.givesWayTo = enqueued
	for _, s := range []*scheduler{enqueued, retries, polls} {
		background.Go(func() { s.run(ctx) })
	}
	<-ctx.Done()
}

// resume recovers the jobs that the worker's previous process left active, without waiting for
// their leases to expire.
func (r *Runner) resume(ctx context.Context) {
	var jobs errgroup.Group
	jobs.SetLimit(perTarget)
	// If the listing fails, the scheduler picks the jobs up when their leases expire.
	_ = engine.List(ctx, r.Log, store.Filter{States: []store.State{store.Active}, Worker: r.Engine.Options.Worker}, func(e store.Entry) {
		jobs.Go(func() error {
			if ctx.Err() == nil {
				_ = r.recoverJob(ctx, e.Job, false, nil, func(Result) {})
			}
			return nil
		})
	})

	_ = jobs.Wait()
}

// expire deletes the jobs that are older than Retention, in small batches. To avoid slowing down
// appends, it works only about 5% of the time, unless it has fallen behind.
func (r *Runner) expire(ctx context.Context) {
	const restFactor = 20 // wait after a step, as a multiple of its duration
	interval := min(max(r.Retention/20, time.Second), 10*time.Minute)
	maxLag := max(r.Retention/8, 5*time.Second)
	for wait, caughtUp := interval, time.Now(); backoff.Sleep(ctx, backoff.Jitter(wait)) == nil; {
		begun := time.Now()
		deleted, err := r.Log.Expire(ctx, r.Retention)
		if err == nil {
			r.failures.expiry.Succeeded(ctx, "")
		}

		switch {
		case errors.Is(err, errors.ErrUnsupported):
			r.Logger.WarnContext(ctx, "log does not support deletion", "error", err)
			return
		case err != nil && ctx.Err() == nil:
			r.failures.expiry.Failed(ctx, "", "error", err)
			wait = interval
		case deleted == 0:
			wait = interval
			caughtUp = time.Now()
		case time.Since(caughtUp) > maxLag:
			wait = time.Millisecond
		default:
			wait = min(max(restFactor*time.Since(begun), time.Millisecond), interval)
		}
	}
}

// Result is the result of recovering one action, or the error for a job that can't be read.
type Result struct {
	engine.Outcome
	Err error // why the outcome could not be determined or recorded
}

// RunOnce resolves the open actions of the given jobs, waiting for services and other workers if
// necessary. If jobs is empty, it makes one pass over all jobs that nobody is processing, and
// doesn't wait. found may be called concurrently.
func (r *Runner) RunOnce(ctx context.Context, jobs []string, found func(Result)) error {
	report := func(result Result) {
		found(result)
		if observe, ok := ctx.Value(observerKey{}).(func(Result)); ok {
			observe(result)
		}
	}
	return r.each(ctx, jobs, func(job string) { _ = r.recoverJob(ctx, job, len(jobs) > 0, nil, report) })
}

type observerKey struct{}

// WithObserver returns a context that makes [Runner.RunOnce] pass its results to observe too. That
// lets the console learn whether a lookup has failed, which neither the log nor a Worker's results
// always show.
func WithObserver(ctx context.Context, observe func(Result)) context.Context {
	return context.WithValue(ctx, observerKey{}, observe)
}

// each calls fn concurrently for the given jobs, or for all jobs with an open action.
func (r *Runner) each(ctx context.Context, jobs []string, fn func(job string)) error {
	const atOnce = 64
	var calls errgroup.Group
	calls.SetLimit(atOnce)
	defer calls.Wait()

	begin := func(job string) {
		calls.Go(func() error {
			if ctx.Err() == nil && r.Engine.Options.Lifetime.Open.Err() == nil {
				fn(job)
			}
			return nil
		})
	}

	if len(jobs) == 0 {
		return engine.List(ctx, r.Log, store.Filter{States: []store.State{store.Active, store.Held, store.Pending}}, func(e store.Entry) { begin(e.Job) })
	}
	for _, job := range jobs {
		begin(job)
	}
	return nil
}

// recoverJob resolves the job's open actions in order, until one stays open. It calls found with
// the result of each. place is nil unless a scheduler has leased the job.
//
// It returns an error only if it has skipped an action: [intentlog.ErrJobBusy] if waits is false
// and the job is in use, or [engine.ErrNoRoom].
func (r *Runner) recoverJob(ctx context.Context, job string, waits bool, place engine.Place, found func(Result)) (skipped error) {
	ctx, recovery, err := r.Engine.BeginRecovery(ctx, job, waits)
	if errors.Is(err, intentlog.ErrJobBusy) {
		return err
	}
	if err != nil {
		found(r.unreadable(ctx, job, err))
		return nil
	}
	defer recovery.End()
	recovery.Place = place

	for {
		traced, end := r.Trace(ctx, job)
		out, err := recovery.ResolveNext(traced)
		r.failures.noteRecovery(ctx, job, out, err)
		if out.Status == history.Pending || out.Lookup != nil { // A lookup shows that the target was found.
			r.failures.noteTarget(ctx, out, len(r.Heartbeat.Others()) == 0)
		}
		hasAction := out.Status != history.Unrequested
		switch {
		case errors.Is(err, intentlog.ErrJobBusy), errors.Is(err, engine.ErrNoRoom), err == nil && !hasAction: // There is nothing to do.
			end(engine.Outcome{}, nil)
			return err
		case !hasAction: // The error left no state to report.
			end(out, err)
			found(r.unreadable(ctx, job, err))
			return nil
		case out.Pause != nil && out.Lookup == nil: // Nothing was done.
			end(engine.Outcome{}, nil)
			found(Result{out, err})
			return nil
		}

		end(out, err)
		r.Note(ctx, out)
		r.logRecovery(ctx, out, err)
		found(Result{out, err})

		hasNext := err == nil && !out.Status.Open() && recovery.HasNext()
		if !hasNext || ctx.Err() != nil || r.Engine.Options.Lifetime.Open.Err() != nil {
			return nil
		}
	}
}

func (r *Runner) logRecovery(ctx context.Context, out engine.Outcome, err error) {
	if out.Status == history.Rejected && out.Reason == receipt.ReasonExpired { // There is no caller to tell.
		r.Logger.WarnContext(ctx, "action expired", "action", out.Request.Intent.Action, "target", out.Request.Intent.Target)
		return
	}

	message := "first attempt finished"
	attrs := []any{"action", out.Request.Intent.Action}
	if !out.IsFirstSend {
		message = "recovery attempt finished"
		attrs = append(attrs, "decision", out.Decision.String())
	}

	attrs = append(attrs, "outcome", out.Status.String())
	if out.Reason != "" {
		attrs = append(attrs, "reason", string(out.Reason))
	}

	err = cmp.Or(err, out.Err())
	if err != nil {
		attrs = append(attrs, "error", err) // An outcome's LogValue omits the service's message.
	}

	level := slog.LevelInfo
	if out.Status == history.Pending || out.Postponed != nil || out.Pause != nil { // Polling and waiting are routine.
		level = slog.LevelDebug
	}

	r.Logger.Log(ctx, level, message, attrs...)
}

// unreadable returns the result for a job whose events can't be read. If they are damaged, it
// queues the job for OnHold. A job that a newer version of this library wrote needs no operator:
// during a rolling upgrade, a worker of that version continues it.
func (r *Runner) unreadable(ctx context.Context, job string, err error) Result {
	result := Result{
		Err:     err,
		Request: receipt.Request{Job: job, MayHaveArrived: true},
	}
	if errors.Is(err, history.ErrUnsupported) {
		r.logNewer.Do(func() {
			r.Logger.WarnContext(ctx, "skipping jobs that were written by a newer version", "job", job, "error", err)
		})
	}

	if isDamage(err) {
		result.Status = history.Held
		result.Reason = receipt.ReasonCorruptHistory
		result.Message = decide.Clip(err.Error())
		if r.notices.addDamaged(result.Outcome) {
			r.Logger.ErrorContext(ctx, "corrupt history", "job", job, "error", err)
		}
	}
	return result
}

func isDamage(err error) bool {
	return errors.Is(err, history.ErrMalformed) || errors.Is(err, store.ErrCorrupt)
}

// Unfinished returns the sorted IDs of the jobs whose function must be run again, except those that
// a running worker is processing. After an error, the list may be incomplete.
func (r *Runner) Unfinished(ctx context.Context) (jobs []string, err error) {
	var unread error
	add := func(e store.Entry) {
		isUnfinished, err := r.isUnfinished(ctx, e)
		unread = cmp.Or(unread, err)
		if isUnfinished {
			jobs = append(jobs, e.Job)
		}
	}

	err = engine.List(ctx, r.Log, store.Filter{States: []store.State{store.Waiting}}, add)

	// The index lists a job with a contradiction as held, even if it is also unfinished.
	for _, reason := range []receipt.Reason{receipt.ReasonContradicted, receipt.ReasonDuplicateEffect} {
		listErr := engine.List(ctx, r.Log, store.Filter{States: []store.State{store.Held}, Reason: string(reason)}, add)
		err = cmp.Or(err, listErr)
	}

	slices.Sort(jobs)
	return slices.Compact(jobs), cmp.Or(err, unread)
}

// OldestWaiting returns the time of the last event of the job that has been waiting longest for its
// function to run again, or zero if there is none.
func (r *Runner) OldestWaiting(ctx context.Context) (time.Time, error) {
	f := store.Filter{States: []store.State{store.Waiting}}
	for {
		page, err := r.Log.List(ctx, f) // oldest first
		if err != nil || len(page) == 0 {
			return time.Time{}, err
		}

		for _, e := range page {
			isUnfinished, err := r.isUnfinished(ctx, e)
			if err != nil {
				return time.Time{}, err
			}
			if isUnfinished {
				return e.Since, nil
			}
		}
		f.After = page[len(page)-1]
	}
}

// isUnfinished reports whether a job is waiting for its function, and no process is running that.
func (r *Runner) isUnfinished(ctx context.Context, e store.Entry) (bool, error) {
	switch {
	case r.Engine.Running(e.Job):
		return false, nil
	case e.State == store.Waiting && e.Worker == "":
		return true, nil
	}

	// The worker's name doesn't show whether the run is alive: a pod restarts under the same name,
	// and processes on one host share theirs. Only the claim names the process.
	_, j, err := r.holdsOf(ctx, e.Job) // That reports a damaged job as a hold, and it then looks empty.
	if err != nil || j.Events == 0 || j.Open() != nil || j.Over() {
		return false, err
	}
	return j.Idle() || !r.Heartbeat.Alive(j.Claim), nil
}
