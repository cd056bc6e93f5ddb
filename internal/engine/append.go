package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/store"
)

// event is an event to append, without its position.
type event struct {
	typ            string
	action, digest string
	detail         any    // encoded as JSON; nil to use text
	text           string // the encoded detail
}

func (c *call) about(a *history.Action, typ string, detail any) event {
	return event{typ: typ, action: a.ID, digest: a.Digest, detail: detail}
}

// append stores events of this call. If the current claim isn't the call's, it adds a claim
// before them. Without events it always adds a claim.
//
// After an ErrConflict, the caller must read the job and decide again. append also returns it
// if the outcome of the append was unknown and the events are not in the log. They may still be
// stored later. So the call continues under a new ID, which its later events use.
func (c *call) append(ctx context.Context, events ...event) error {
	return c.appendAs(ctx, c.claim(), -1, events...)
}

// appendAs is like append, with the given claim. The job is due after pause. If pause is
// negative, the job's state determines when it is due.
func (c *call) appendAs(ctx context.Context, claim detail.Claim, pause time.Duration, events ...event) error {
	ctx, cancel := c.writing(ctx)
	defer cancel()
	after := c.j.Head
	if !c.mine() || len(events) == 0 {
		events = slices.Insert(events, 0, event{typ: store.Started, detail: claim})
	}
	batch, err := c.apply(events)
	if err != nil {
		return err
	}
	c.claimed = true
	index := c.j.Index()
	switch {
	case index.Wait == store.Never:
	case pause >= 0:
		index.Wait = pause
	case index.Wait == history.Look:
		index.Wait = c.Lease
	}
	if err := c.write(ctx, after, batch, index); err != nil {
		return c.learn(ctx, batch[0].EventID, err)
	}
	c.seen = c.j.Head
	if c.Appended != nil {
		c.Appended(c.job, c.j.Last, c.clock.now)
	}
	return nil
}

// write calls the store's Append. If that succeeds, the call knows the complete history.
func (c *call) write(ctx context.Context, after store.Head, events []store.Event, index store.Index) (err error) {
	if c.Trace != nil && len(events) > 0 {
		var end func(error)
		ctx, end = c.Trace(ctx, Step{Kind: "append", Events: len(events)})
		defer func() { end(err) }()
	}
	defer remote.Recover("store", &err)
	asked := time.Now()
	now, err := c.store.Append(ctx, c.job, after, events, index)
	if err == nil {
		c.j.Took(now.UnixMilli())
		c.fresh, c.whole, c.clock.now, c.clock.asked, c.clock.got = true, true, now, asked, time.Now()
	}
	return err
}

// apply gives the events their positions, and applies them to the known state of the job.
func (c *call) apply(events []event) (batch []store.Event, err error) {
	batch = make([]store.Event, len(events))
	for i, ev := range events {
		attempt, step := c.j.Attempt, c.j.Events+1
		if ev.typ == store.Started {
			attempt++
		}
		if ev.detail != nil {
			ev.text, err = detail.Encode(ev.detail)
		}
		batch[i] = store.Event{
			JobID: c.job, EventID: ids.Event(c.job, attempt, c.id, step), Attempt: attempt, Step: step, Type: ev.typ,
			ActionID: ev.action, PayloadDigest: ev.digest, EmittedAtMS: time.Now().UnixMilli(), Detail: ev.text,
		}
		if err := cmp.Or(err, c.j.ApplyOwn(&store.Record{CommitMS: history.NotYet, Event: batch[i]}, ev.detail)); err != nil {
			c.j = nil
			return nil, err // the event would make the history unreadable
		}
	}
	return batch, nil
}

// claim returns the call's claim. Its Unsent reports whether the call sent nothing under its own
// previous claim.
func (c *call) claim() detail.Claim {
	claim := detail.Claim{Worker: c.Worker, Incarnation: c.Incarnation, Program: c.program}
	claim.Unsent = c.ours() && c.sends == 0 && c.sent != c.j.Attempt
	if a := c.j.Open(); a != nil && a.Bare() && a.ID == c.action && c.svc != nil {
		claim.Terms = new(c.req.Terms)
	}
	return claim
}

// learn waits for the log after a failed append, and finds out whether its first event was stored.
func (c *call) learn(ctx context.Context, first string, failure error) error {
	const most = 10 // failed appends to tolerate if the worker is closing
	if c.j, c.fresh, c.missed = nil, false, true; errors.Is(failure, store.ErrConflict) {
		return failure
	}
	for pause := minBackoff / 10; !permanent(failure); pause = min(2*pause, time.Second) {
		h, err := c.store.Load(ctx, c.job)
		switch {
		case err == nil && slices.ContainsFunc(h.Records, func(r store.Record) bool { return r.EventID == first }):
			return errLanded
		case err == nil:
			c.rename()
			select {
			case <-c.Closing:
				if len(c.past) > most {
					return fmt.Errorf("append to the log: %w", failure)
				}
			default:
			}
			_ = backoff.Sleep(ctx, backoff.Exponential(minBackoff/10, time.Second, len(c.past))) // the log may be unavailable
			return fmt.Errorf("%w, perhaps: %w", store.ErrConflict, failure)
		case permanent(err):
			c.rename()
			return err
		}
		if backoff.Sleep(ctx, backoff.Jitter(pause)) != nil {
			break
		}
	}
	c.rename()
	return fmt.Errorf("append to the log: %w", failure)
}

// errLanded reports that the events of a failed append are in the log.
var errLanded = fmt.Errorf("%w: by this call", store.ErrConflict)

// rename gives the call a new ID, so that its later events have other IDs than earlier ones that
// may still be stored.
func (c *call) rename() { c.past, c.id = append(c.past, c.id), uuid.NewString() }

// permanent reports whether a retry can't succeed.
func permanent(err error) bool {
	return slices.ContainsFunc([]error{
		store.ErrClosed, store.ErrReadOnly, store.ErrTooLarge, store.ErrCorrupt, store.ErrLogRegressed, store.ErrForeign, store.ErrVersion,
		ErrJobDeleted, detail.ErrMalformed, detail.ErrUnsupported,
	}, func(final error) bool { return errors.Is(err, final) })
}

// check asks the store whether the history has changed since the call read it.
func (c *call) check(ctx context.Context) error {
	ctx, cancel := c.writing(ctx)
	defer cancel()
	if err := c.write(ctx, c.j.Head, nil, store.Index{}); err != nil {
		return c.learn(ctx, "", err) // only this call knows that it has sent nothing
	}
	return nil
}

// writing returns the context for a call of the store. It ends with the caller's context only if
// the call is brief.
func (c *call) writing(ctx context.Context) (context.Context, context.CancelFunc) {
	if !c.brief {
		ctx = context.WithoutCancel(ctx)
	}
	return context.WithTimeout(ctx, maxWrite)
}
