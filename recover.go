package intentlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

type decision = recovery.Decision

// Recover resolves the open actions of the given jobs now. It looks up their outcomes, sends
// requests again where that is safe, and records the results. Without arguments, it resolves
// the open actions of all jobs that no other call or running worker is processing.
// [Worker.Run] does the same continuously.
//
// Recover returns a decision for each action that was open, and for each action that may
// have taken effect twice. Decision.Err is the action's outcome, as from [Worker.Do]. If ctx
// ends early, Recover returns the decisions so far and the error of ctx. Requests and lookups
// in flight still complete, and their outcomes are recorded.
func (w *Worker) Recover(ctx context.Context, jobs ...string) ([]recovery.Decision, error) {
	return w.each(ctx, "recover", jobs, func(job string, seen func(decision)) { w.recoverJob(ctx, job, len(jobs) > 0, seen) })
}

// Plan returns what [Worker.Recover] would do now. It calls the services' lookups, but sends
// no requests and records nothing. Other workers may process the same jobs meanwhile.
func (w *Worker) Plan(ctx context.Context, jobs ...string) ([]recovery.Decision, error) {
	return w.each(ctx, "plan", jobs, func(job string, seen func(decision)) {
		out, found, open, err := w.engine.Plan(ctx, job)
		switch {
		case err != nil && out.Action.ID == "":
			seen(w.unreadable(ctx, job, err))
			return
		case !open:
			return
		}
		d := decisionOf(out, nil)
		if d.Kind == recovery.Reconcile {
			d.Receipt = found.Receipt
		}
		seen(d)
	})
}

// each calls fn concurrently for the given jobs, or for all open jobs. When ctx ends, it leaves
// slow jobs to finish in the background.
func (w *Worker) each(ctx context.Context, what string, jobs []string, fn func(job string, seen func(decision))) ([]decision, error) {
	const atOnce = 64
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	var mu sync.Mutex
	var decided []decision
	var wg sync.WaitGroup
	slots := make(chan struct{}, atOnce)
	begin := func(job string) {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if ctx.Err() != nil {
				return
			}
			fn(job, func(d decision) {
				mu.Lock()
				defer mu.Unlock()
				decided = append(decided, d)
			})
		})
	}
	jobs = slices.Clone(jobs) // the caller may reuse it once ctx has ended
	err = w.await(ctx, func() error {
		defer wg.Wait()
		if len(jobs) == 0 {
			return w.list(ctx, store.Filter{States: []store.State{store.Active, store.Held}}, func(e store.Entry) { begin(e.Job) })
		}
		for _, job := range jobs {
			begin(job)
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	mu.Lock()
	all := slices.Clone(decided)
	mu.Unlock()
	slices.SortFunc(all, func(a, b decision) int {
		return cmp.Or(cmp.Compare(a.Job, b.Job), cmp.Compare(a.Intent.Action, b.Intent.Action))
	})
	return all, ctx.Err()
}

// await runs fn in the background, and returns its error, or nil if ctx ends first. Close waits
// for fn. The caller must have called enter.
func (w *Worker) await(ctx context.Context, fn func() error) error {
	done := make(chan error, 1)
	w.calls.Go(func() {
		defer close(done) // also after runtime.Goexit
		done <- fn()
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return nil
	}
}

// list calls fn for every entry of the index that matches the filter.
func (w *Worker) list(ctx context.Context, f store.Filter, fn func(store.Entry)) error {
	for {
		page, err := w.log.List(ctx, f)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, entry := range page {
			fn(entry)
		}
		f.After = page[len(page)-1]
	}
}

// Unfinished returns the sorted IDs of the jobs to continue with [Worker.Job]. It leaves out
// jobs that a running worker is processing. After an error, jobs may be missing.
func (w *Worker) Unfinished(ctx context.Context) (jobs []string, err error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	var unread error
	err = w.list(ctx, store.Filter{States: []store.State{store.Waiting}}, func(e store.Entry) {
		if w.engine.Running(e.Job) {
			return
		}
		taken, err := w.elsewhere(ctx, e)
		if unread = cmp.Or(unread, err); !taken {
			jobs = append(jobs, e.Job)
		}
	})
	slices.Sort(jobs)
	return jobs, cmp.Or(err, unread)
}

// elsewhere reports whether another running worker has the job. With an error it
// reports true.
func (w *Worker) elsewhere(ctx context.Context, e store.Entry) (bool, error) {
	alive := e.Worker != "" && w.heartbeat.Alive(e.Worker)
	if !alive || e.Worker != w.opts.WorkerID {
		return alive, nil
	}
	// Processes on one host share the default ID. Only the claim tells them apart.
	h, err := w.log.View(ctx, e.Job)
	if err != nil {
		return true, err
	}
	j, err := history.Read(&h)
	return err != nil || j.Claim.Incarnation != w.heartbeat.Me.ID && !w.heartbeat.Ended(j.Claim), nil
}

// Holds returns the held actions of all workers, oldest first. [Worker.Resolve] accepts only
// holds that have an ID. A hold has none if its request may have taken effect twice, or if
// the job's events are damaged. If a job can't be read now, Holds returns the other holds and
// an error.
func (w *Worker) Holds(ctx context.Context) (all []Hold, err error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	var unread error
	err = w.list(ctx, store.Filter{States: []store.State{store.Held}}, func(e store.Entry) {
		some, err := w.holdsOf(ctx, e.Job)
		all, unread = append(all, some...), cmp.Or(unread, err)
	})
	return append(all, w.holds.unreadable()...), cmp.Or(err, unread)
}

// holdsOf returns a job's holds from the log. It returns none for a job of a later version, and
// none for a damaged one, which it adds to w.holds.
func (w *Worker) holdsOf(ctx context.Context, job string) ([]Hold, error) {
	all, err := w.held(ctx, job)
	if errors.Is(err, detail.ErrUnsupported) || w.unreadable(ctx, job, err).Reason != "" {
		return nil, nil
	}
	return all, err
}

// unreadable returns the decision about a job whose events can't be read. If a later version
// of this library wrote them, the job is not reported as damaged.
func (w *Worker) unreadable(ctx context.Context, job string, err error) decision {
	d := decision{Err: err}
	d.Job = job
	if errors.Is(err, detail.ErrMalformed) || errors.Is(err, store.ErrCorrupt) {
		d.Reason, d.Message = receipt.ReasonCorruptHistory, decide.Clip(err.Error())
		if w.holds.corrupt(job, Hold{Request: d.Request, Reason: d.Reason, Message: d.Message}) {
			w.logger.ErrorContext(ctx, "corrupt history", "job", job, "error", err)
		}
	}
	return d
}

func decisionOf(out engine.Outcome, err error) decision {
	d := decision{Request: out.Request, Kind: recovery.Kind(out.Decision), Receipt: out.Receipt, Err: err}
	switch {
	case out.Action.Conflict != "":
		d.Kind, d.Receipt, d.Reason, d.Message = recovery.HoldUnknown, nil, receipt.ReasonDuplicateEffect, decide.Clip(out.Action.Conflict)
	case out.Action.Status.Open() && d.Kind != recovery.Reconcile:
		d.Reason, d.Message = receipt.Reason(out.Action.Reason.Reason), out.Action.Reason.Message
	}
	return d
}

// recoverJob resolves the job's open actions in order, until one stays open. It calls seen with
// the decision about each. If waits is false, it skips a job that is in use.
func (w *Worker) recoverJob(ctx context.Context, job string, waits bool, seen func(decision)) {
	w.recoverWhile(ctx, job, waits, func(string) bool { return true }, seen)
}

// recoverWhile is like recoverJob, but stops before a further action whose target next refuses.
func (w *Worker) recoverWhile(ctx context.Context, job string, waits bool, next func(target string) bool, seen func(decision)) {
	ctx, open, err := w.engine.Open(ctx, job, waits)
	switch {
	case errors.Is(err, engine.ErrElsewhere):
		return
	case err != nil:
		seen(w.unreadable(ctx, job, err))
		return
	}
	defer open.End()
	for more := true; more; more = more && ctx.Err() == nil && !w.isClosed() {
		more = w.recoverNext(ctx, job, open, seen) && next(open.Target())
	}
}

// recoverNext resolves the first open action, and reports whether there may be another.
func (w *Worker) recoverNext(ctx context.Context, job string, open *engine.Open, seen func(decision)) (more bool) {
	ctx, end := w.beginStep(ctx, Step{Kind: "recover", Action: job})
	out, ok, err := open.Settle(ctx)
	if errors.Is(err, engine.ErrElsewhere) || err == nil && !ok {
		end(out, nil)
		return false
	}
	if out.Action.ID == "" {
		end(out, err)
		seen(w.unreadable(ctx, job, err))
		return false
	}
	d := decisionOf(out, err)
	_, d.Err = w.conclude(ctx, out, err, end)
	attrs := []any{"action", d.Intent.Action, "decision", d.Kind.String(), "outcome", out.Action.Status.String()}
	if d.Reason != "" {
		attrs = append(attrs, "reason", string(d.Reason))
	}
	if d.Err != nil {
		attrs = append(attrs, "error", d.Err)
	}
	w.logger.InfoContext(ctx, "recovery attempt finished", attrs...)
	seen(d)
	return err == nil && !out.Action.Status.Open() && open.More()
}
