package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Open resolves the open actions of a job, one at a time. It reads the history only once.
type Open struct {
	c      *call
	unlock func()
}

// Open waits until no other call in this process is processing the job. If waits is false, it
// returns [ErrElsewhere] instead of waiting for another call or worker, and its actions don't
// wait for services. The caller must use the returned context, and call End.
func (e *Engine) Open(ctx context.Context, job string, waits bool) (under context.Context, o *Open, err error) {
	if !waits && e.locks.Held(job) {
		return ctx, nil, ErrElsewhere
	}
	under, unlock, err := e.locks.Lock(ctx, job)
	if err != nil {
		return ctx, nil, err
	}
	c := e.newCall(job, false, waits)
	c.missed = true // the index may be newer than the result of View
	return under, &Open{c, unlock}, nil
}

// More reports whether an action is open, by the last known state.
func (o *Open) More() bool { return o.c.j != nil && o.c.j.Open() != nil }

// Target returns the target of the next action, if [Open.More] reports one.
func (o *Open) Target() string { return o.c.j.Open().Target() }

// End releases the job for other calls.
func (o *Open) End() {
	o.c.end()
	o.unlock()
}

// Settle determines and records the outcome of the first open action. If there is none, ok is
// false.
func (o *Open) Settle(ctx context.Context) (out Outcome, ok bool, err error) {
	c := o.c
	c.fresh = false // time may have passed since the last call
	for id := ""; ; {
		if err := c.read(ctx, false); err != nil {
			return out, false, err
		}
		a := cmp.Or(c.j.Action(id), c.j.Open(), c.j.Conflicted())
		if a == nil {
			return out, false, nil
		}
		done := !a.Status.Open()
		if id = a.ID; !done {
			a, done, err = c.step(ctx, nil)
		}
		switch {
		case errors.Is(err, store.ErrConflict):
			err = nil
		case err != nil:
			if a != nil {
				out, _ = c.outcome(a)
			}
			return out, true, fmt.Errorf("action %q: %w", id, err)
		case done:
			out, err = c.outcome(a)
			return out, true, err
		}
	}
}

// Resolve records an operator's decision about a held action. hold is the event ID of the hold.
// Resolve sends no request and calls no lookup. [detail.Retry] allows the next claim to send the
// recorded request once more.
func (e *Engine) Resolve(ctx context.Context, hold, decision, by, why string) error {
	return e.resolve(ctx, detail.Resolution{Decision: decision, By: by, Reason: why, Hold: hold})
}

// Confirm is like Resolve with [detail.Confirm], and records the service's ID for the effect.
func (e *Engine) Confirm(ctx context.Context, hold, reference, by, why string) error {
	return e.resolve(ctx, detail.Resolution{Decision: detail.Confirm, By: by, Reason: why, Hold: hold, Reference: reference})
}

func (e *Engine) resolve(ctx context.Context, r detail.Resolution) error {
	job, ok := ids.Job(r.Hold)
	switch {
	case !ok:
		return fmt.Errorf("%w: invalid hold ID %q", ErrNotHeld, r.Hold)
	case r.Check() != nil:
		return r.Check()
	}
	return e.update(ctx, job, false, func(c *call) error {
		a := c.j.Open()
		if a == nil || a.Status != history.Held || a.Hold != r.Hold {
			if !c.whole { // the hold may be among the recent events
				c.j, c.missed = nil, true
				return store.ErrConflict
			}
			return fmt.Errorf("%w: %q", ErrNotHeld, r.Hold)
		}
		return c.appendAs(ctx, detail.Claim{}, 0, c.about(a, store.HoldResolved, r))
	})
}

// ResolveAll records the same decision about several holds, and returns an error or nil for each.
// It works concurrently, because stores commit concurrent appends together. After ctx has ended,
// it starts no more.
func (e *Engine) ResolveAll(ctx context.Context, holds []string, decision, by, why string) []error {
	const atOnce = 256
	errs := make([]error, len(holds))
	var g errgroup.Group
	g.SetLimit(atOnce)
	for i, hold := range holds {
		g.Go(func() error {
			errs[i] = e.Resolve(ctx, hold, decision, by, why)
			return nil
		})
	}
	_ = g.Wait()
	return errs
}

// Plan calls the lookup for a job's open action and returns the decision. It doesn't claim the job,
// send a request or record anything. If no action is open, ok is false.
func (e *Engine) Plan(ctx context.Context, job string) (out Outcome, found decide.LookupResult, ok bool, err error) {
	c := e.newCall(job, false, false)
	if err := c.read(ctx, false); err != nil || c.j.Open() == nil {
		return out, found, false, err
	}
	a := c.j.Open()
	if err := c.begin(ctx, a); err != nil {
		out, _ := c.outcome(a)
		out.Action.Reason = detail.NewHold(receipt.ReasonUnknownTarget, decide.Clip(err.Error()), receipt.Response{})
		return out, found, true, nil
	}
	c.ask(ctx, a)
	decision, reason := decide.Decide(c.evidence(a))
	out, err = c.outcome(a)
	out.Decision, out.Request.Deadline = decision, c.requestOf(a).Deadline
	if decision == decide.HoldUnknown && (a.Status != history.Held || !a.Reason.Outlasts(reason)) {
		out.Action.Reason = detail.NewHold(reason, cmp.Or(c.found.Message(), a.Reason.Message), receipt.Response{})
	}
	return out, *c.found, true, err
}

// Delete deletes the jobs that have ended. It returns [store.ErrJobActive] for jobs that are open
// or have an active run in this process.
func (e *Engine) Delete(ctx context.Context, jobs ...string) (err error) {
	for _, job := range jobs {
		if e.Running(job) {
			err = errors.Join(err, fmt.Errorf("job %q: %w", job, store.ErrJobActive))
			continue
		}
		e.cache.take(job)
		e.enqueued.take(job)
		err = errors.Join(err, e.store.Delete(ctx, job))
	}
	return err
}
