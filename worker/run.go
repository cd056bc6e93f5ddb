package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/runner"
	"github.com/intentlog/intentlog/store"
)

// Run does the worker's background work until ctx ends or the worker shuts down, and then returns
// the error of ctx or [intentlog.ErrClosed]. Start it once, in its own goroutine. Other failures,
// such as an unreachable log, don't stop it; they are logged to Options.Logger.
//
// Run sends enqueued actions, recovers the actions that a crash or a lost response left open, polls
// pending actions, and takes over the jobs of workers that have died. It also deletes old jobs and
// calls Options.OnHold. Each target's enqueued actions are sent roughly in order, and its retries
// don't wait for them. It never sends a write of [Worker.Wrap].
//
// A held action is checked again at growing intervals: up to a few minutes while the service is
// unreachable, and up to several hours for other reasons. If an action needs an operator's
// decision, Run usually keeps calling the contract's Lookup, but doesn't send the request again
// unless that becomes safe. During an outage, a circuit breaker holds back the rest of the backlog;
// see Target.BreakerThreshold.
func (w *Worker) Run(ctx context.Context) error {
	leave, err := w.enter()
	if err != nil {
		return err
	}
	defer leave()

	w.runner.Run(ctx)
	if w.lifetime.Open.Err() != nil {
		return intentlog.ErrClosed
	}
	return ctx.Err()
}

// Wake makes [Worker.Run] check for enqueued actions immediately, instead of within a second. Call
// it after committing a transaction that enqueued one.
func (w *Worker) Wake() { w.runner.Wake(store.Enqueued) }

// RunOnce does once what [Worker.Run] does continuously, for the given jobs: it looks up the
// outcomes of their open actions, sends requests again where that is safe, and records the results.
// Without arguments, it processes all jobs that no other call or running worker is processing. Like
// recovery.Recover, it also continues the holds that "intentctl restored" has made, which Run
// doesn't schedule.
//
// A process that has only just started may take over the jobs of a dead one much later than usual,
// and until then leaves them out without an error. See [Options.TakeoverAfter].
//
// RunOnce returns the actions that it processed, with their outcomes, sorted by action ID. In each
// job, it stops at the first action that stays open. For a job that can't be read, it returns an
// Action that has only Job and Err. If ctx ends early, RunOnce returns the actions so far and the
// error of ctx. Requests and lookups in flight still complete, and their outcomes are recorded.
func (w *Worker) RunOnce(ctx context.Context, jobs ...string) ([]Action, error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}

	// The work runs in a goroutine of its own, so that slow jobs can finish after ctx has ended.
	// The caller may then reuse its arguments.
	jobs = slices.Clone(jobs)
	for i, job := range jobs {
		jobs[i] = strings.Clone(job)
	}

	var mu sync.Mutex
	var actions []Action
	done := make(chan error, 1)
	go func() {
		defer leave()
		w.heartbeat.Wake(ctx)
		done <- w.runner.RunOnce(ctx, jobs, func(r runner.Result) {
			mu.Lock()
			defer mu.Unlock()
			actions = append(actions, actionOf(r.Outcome, r.Err))
		})
	}()

	select {
	case err := <-done:
		if err != nil && ctx.Err() == nil {
			return nil, fmt.Errorf("recover: %w", err)
		}
	case <-ctx.Done():
	}

	mu.Lock()
	defer mu.Unlock()
	return slices.SortedFunc(slices.Values(actions), func(a, b Action) int {
		return cmp.Or(cmp.Compare(a.Intent.Action, b.Intent.Action), cmp.Compare(a.Job, b.Job))
	}), ctx.Err()
}

// Unfinished returns the sorted IDs of the jobs whose function needs to run again. [Worker.Run]
// can't resume them, because only your program knows the function, so call [Worker.Job] for each of
// them, at startup and at intervals. The list covers the whole log, so if there are several kinds of
// job, choose the function by the job's ID, and skip the jobs of other programs.
//
// Jobs that have an open action, and jobs that a running worker has claimed, are omitted. The job
// of a process that has died is listed after Options.TakeoverAfter at the latest, but on Fluss that
// time doesn't begin before this process has started. A job may be listed while another process is
// running it, for example until a rerun records its first new step, but two runs don't repeat an
// action. If Unfinished returns an error, the list may be incomplete.
func (w *Worker) Unfinished(ctx context.Context) ([]string, error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	return w.runner.Unfinished(ctx)
}
