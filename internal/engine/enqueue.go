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
	c.brief = true
	for c.j = e.enqueued.take(job); ctx.Err() == nil; c.j = nil {
		if err := c.read(ctx, c.j == nil || c.j.Action(in.Action) != nil); err != nil {
			return err
		}
		if a := c.j.Action(in.Action); a != nil {
			return mismatch(nil, a, &Request{Intent: in})
		}
		err := c.add(ctx, in, detail)
		if err == nil {
			e.enqueued.put(c.j)
		}
		if !errors.Is(err, store.ErrConflict) {
			return err // the action may be recorded; a repeated call finds out
		}
		if c.whole { // another writer is active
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
	after := c.j.Head
	events := []event{{typ: store.ActionRequested, action: in.Action, digest: intent.Digest(in.Payload), text: detail}}
	if open := c.j.Open(); open == nil || open.Status == history.Held || open.Unclaimed() {
		events = slices.Insert(events, 0, event{typ: store.Started, text: "{}"})
	}
	batch, err := c.apply(events)
	if err != nil {
		return err
	}
	return c.write(ctx, after, batch, c.j.Index())
}
