package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Enqueue records an action for any worker to perform. It doesn't claim the job, and so doesn't
// wait for a worker that is processing it. If the log already has the action with the same
// request, Enqueue returns nil.
func (e *Engine) Enqueue(ctx context.Context, job, name string, in intent.Intent) error {
	if err := errors.Join(ids.Check("job ID", job, ids.Max), ids.CheckName(name)); err != nil {
		return fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	in.Action = ids.Action(job, name)
	detail, err := detail.Request{Intent: in}.Encode()
	if err != nil {
		return err
	}
	c := e.newCall(job, false, false)
	for c.j, c.brief = e.enqueued.take(job), true; ctx.Err() == nil; c.j = nil {
		if err := c.read(ctx, c.j == nil || c.j.Action(in.Action) != nil); err != nil {
			return err
		}
		if a := c.j.Action(in.Action); a != nil {
			return mismatch(nil, a, &Request{Intent: in})
		}
		switch err := c.add(ctx, in, detail); {
		case err == nil:
			e.enqueued.put(c.j)
			return nil
		case !errors.Is(err, store.ErrConflict):
			return err // the action may be recorded; a repeated call finds out
		case c.whole: // another writer is active
			_ = backoff.Sleep(ctx, c.backoff())
			c.tries++
		}
	}
	return ctx.Err()
}

// add appends a request, preceded by an empty claim. If a worker is processing an action, it
// adds no claim, so that the worker's claim remains valid.
func (c *call) add(ctx context.Context, in intent.Intent, detail string) error {
	ctx, cancel := c.writing(ctx)
	defer cancel()
	after, events := c.j.Head, []event{{typ: store.ActionRequested, action: in.Action, digest: intent.Digest(in.Payload), text: detail}}
	if open := c.j.Open(); open == nil || open.Status == history.Held || open.Unclaimed() {
		events = slices.Insert(events, 0, event{typ: store.Started, text: "{}"})
	}
	batch, err := c.apply(events)
	if err != nil {
		return err
	}
	x := c.j.Index()
	if x.State == store.Held && x.Wait == history.Look { // only the index knows when the hold is due
		page, err := c.store.List(ctx, store.Filter{Contains: c.job, After: store.Entry{Index: x}, Until: x.Since})
		if err != nil {
			return fmt.Errorf("read the due time of job %q: %w", c.job, err)
		}
		if i := slices.IndexFunc(page, func(e store.Entry) bool { return e.Job == c.job && e.Events == after.Events }); i >= 0 {
			x.Wait = max(page[i].Wait, 0)
		}
	}
	return c.write(ctx, after, batch, x)
}
