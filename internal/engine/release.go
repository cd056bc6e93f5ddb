package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// maxStranded limits the jobs that wait for [Engine.Release]. The first calls that fail in an
// outage are those whose claims can have been stored.
const maxStranded = 4096

// end notes the job if the call's claim may outlive it: after an outage of the log, or after a late
// receipt. Other workers would wait for as long as this one runs.
func (c *call) end() {
	if c.claimed && (c.j == nil || c.ours() && !c.j.Idle()) {
		c.strand(c.job)
	}
}

func (e *Engine) strand(job string) {
	select {
	case e.stranded <- job:
	default:
	}
}

// Release gives up the claims that calls have left behind, so that any worker can continue their
// jobs. It stops at the first error; the next call continues.
func (e *Engine) Release(ctx context.Context) {
	for range len(e.stranded) {
		job := <-e.stranded
		if e.Busy(job) || e.Running(job) {
			e.strand(job)
			continue
		}
		err := e.update(ctx, job, true, func(c *call) error {
			if c.j.Claim.Incarnation != e.Incarnation || c.j.Idle() {
				return nil
			}
			return c.appendAs(ctx, detail.Claim{}, -1)
		})
		if err != nil && !permanent(err) {
			e.strand(job)
			return
		}
	}
}

// Omit records that an SDK's call had a further request, which was neither recorded nor sent.
// name is the name that its action would have had.
func (e *Engine) Omit(ctx context.Context, job, name string) error {
	return e.update(ctx, job, true, func(c *call) error {
		switch {
		case c.j.Events == 0 || c.j.Action(ids.Action(job, name)) != nil || slices.Contains(c.j.Omitted, name):
			return nil
		case !c.free():
			return ErrElsewhere
		}
		return c.appendAs(ctx, detail.Claim{Omitted: name}, -1)
	})
}

// update reads a job and calls change, until change returns another error than a conflict. If
// whole is false, the first read may lack recent events, and saves the log a write.
func (e *Engine) update(ctx context.Context, job string, whole bool, change func(*call) error) error {
	ctx, unlock, err := e.locks.Lock(ctx, job)
	if err != nil {
		return err
	}
	defer unlock()
	c := e.newCall(job, false, false)
	for c.brief = true; ctx.Err() == nil; {
		if err := c.read(ctx, whole); err != nil {
			return err
		}
		if err := change(c); errors.Is(err, errLanded) {
			return nil
		} else if !errors.Is(err, store.ErrConflict) {
			return err
		}
	}
	return ctx.Err()
}
