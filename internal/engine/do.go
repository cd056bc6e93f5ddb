package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/store"
)

// The errors of a call, for use with errors.Is.
var (
	ErrMismatch   = errors.New("action name is recorded with a different request")
	ErrJobDone    = errors.New("job has finished")
	ErrJobDeleted = errors.New("job was deleted")
	ErrNotHeld    = errors.New("no such hold")
	// ErrElsewhere reports that another running worker is processing the job.
	ErrElsewhere = errors.New("another worker is processing the job")
)

// Request is a caller's request for an action. Its payload and headers must not be modified after
// the call, because they may be sent again.
type Request struct {
	Name    string
	Intent  intent.Intent
	Also    http.Header // headers that are sent, but ignored when requests are compared
	Missing []string    // names of headers that only the caller's own request has
	Direct  bool        // the caller receives the service's responses, and retries itself
	Wrong   error       // why the request can't be recorded; wraps [intent.ErrInvalid]
}

// Do performs one action of a job and returns its outcome. If the log already has the
// outcome, Do returns it and sends nothing. An error means that the outcome could not be
// determined or recorded.
//
// When ctx ends, Do sends no further request. It still waits for a request in flight and
// records its outcome, so the caller runs Do in its own goroutine.
func (e *Engine) Do(ctx context.Context, job string, want Request) (Outcome, error) {
	if err := ids.Check("job ID", job, ids.Max); err != nil {
		return Outcome{}, fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	c := e.newCall(job, false, true)
	ctx, unlock, err := e.locks.Lock(ctx, job)
	if err != nil {
		return Outcome{}, err
	}
	defer unlock()
	defer c.end()
	out, err := c.do(ctx, &want)
	if c.j != nil && c.j.Open() == nil && c.j.Conflicted() == nil { // other jobs are likely to change
		c.cache.put(c.j)
	}
	return out, err
}

// do performs an action. Each iteration decides by the current state of the job, and then takes
// one step.
func (c *call) do(ctx context.Context, want *Request) (Outcome, error) {
	if err := ids.CheckName(want.Name); err != nil {
		return Outcome{}, fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	id := ids.Action(c.job, want.Name)
	c.direct = want.Direct
	want.Intent.Action = id
	svc, unknown := c.service(ctx, want.Intent.Target)
	wrong := cmp.Or(want.Wrong, want.Intent.Check(), unknown)
	for same := false; ; {
		if err := c.read(ctx, wrong != nil); err != nil {
			return Outcome{}, err
		}
		a := c.j.Action(id)
		if c.blind() && !c.whole && (a != nil || c.j.Finished) && c.check(ctx) != nil {
			continue // the cached job has changed, or was deleted
		}
		if a != nil && !same { // recorded before this call, or by a concurrent one
			if err := mismatch(svc, a, want); err != nil {
				return Outcome{}, err
			}
			same = true
		}
		switch {
		case a != nil && !a.Status.Open():
			return c.outcome(a)
		case a == nil && wrong != nil:
			return Outcome{}, fmt.Errorf("action %q: %w", id, wrong)
		case a == nil && c.j.Finished:
			return Outcome{}, fmt.Errorf("action %q: %w", id, ErrJobDone)
		}
		open, done, err := c.step(ctx, func() (err error) {
			if err = c.request(ctx, svc, want); errors.Is(err, intent.ErrInvalid) {
				wrong, err = err, nil // only a complete history shows that nothing was recorded
			}
			same = err == nil && wrong == nil
			return err
		})
		switch {
		case errors.Is(err, store.ErrConflict):
			same = false
		case errors.Is(err, ErrElsewhere):
			return c.elsewhere(id)
		case err != nil && open != nil && open.Status == history.Held:
			out, _ := c.outcome(open) // the caller has left, but operators must be notified of the hold
			return out, fmt.Errorf("action %q: %w", id, err)
		case err != nil:
			return Outcome{}, fmt.Errorf("action %q: %w", id, err)
		case done && (open.ID == id || open.Status.Open()):
			out, err := c.outcome(open)
			if open.ID != id {
				out.Waiting = id
			}
			return out, err
		}
	}
}

// step takes one step toward write, which it calls once no action is open and no other worker is
// processing the job. If the step was for an open action, it returns that action's new state, if
// known, and whether the call is finished with it.
func (c *call) step(ctx context.Context, write func() error) (a *history.Action, done bool, err error) {
	switch open := c.j.Open(); {
	case open != nil:
		if done, err = c.settle(ctx, open); c.j != nil {
			a = c.j.Action(open.ID)
		}
		return a, done, err
	case ctx.Err() != nil:
		return nil, false, ctx.Err()
	case !c.free():
		return nil, false, c.await(ctx)
	}
	return nil, false, write()
}

// mismatch returns an [ErrMismatch] with the first difference if the new request isn't equivalent
// to the recorded one.
func mismatch(svc *remote.Service, a *history.Action, want *Request) error {
	if want.Wrong != nil {
		return fmt.Errorf("action %q: %w, which is %s; the new request is invalid: %v", a.ID, ErrMismatch, a.Status, want.Wrong)
	}
	saved, err := a.Request()
	if err != nil || svc.Matches(saved.Intent, want.Intent) {
		return err
	}
	return fmt.Errorf("action %q: %w: %s differs; the recorded request is %s", a.ID, ErrMismatch, detail.Diff(saved.Intent, want.Intent), a.Status)
}

// read reads the job, unless its state is known. If whole is true, the result has every
// acknowledged event. Otherwise events may be missing, and the next append detects that.
func (c *call) read(ctx context.Context, whole bool) error {
	if c.j != nil && c.j.Events >= c.seen.Events && (!whole || c.whole) {
		return nil
	}
	if c.j == nil && !whole && c.blind() {
		if c.j = c.cache.take(c.job); c.j == nil {
			c.j = &history.Job{ID: c.job}
		}
		return nil
	}
	ctx, cancel := c.writing(ctx)
	defer cancel()
	load := c.store.View
	if whole || c.missed {
		load, whole = c.store.Load, true
	}
	c.clock.asked = time.Now()
	h, err := load(ctx, c.job)
	if err != nil {
		return fmt.Errorf("read job %q: %w", c.job, err)
	}
	j, err := history.Read(&h)
	if err != nil {
		return fmt.Errorf("read history: %w", err)
	}
	// Events are lost by a deletion, or if an older copy of the log is restored.
	n, since, a := c.seen.Events, passed(c.called), j.Action(c.action)
	switch lost := n > j.Events || n > 0 && h.Records[n-1].EventID != c.seen.Last; {
	case lost && !whole:
		c.j = nil
		return c.read(ctx, true)
	case lost && c.verdict && a != nil && a.Digest == intent.Digest(c.req.Payload) &&
		mismatch(c.svc, a, &Request{Intent: c.req.Intent}) == nil: // the outcome can still be recorded
	case lost, h.Events == 0 && since > store.Landing && !h.Deleted.Before(h.Now.Add(-since)):
		c.j = &history.Job{ID: c.job}
		return fmt.Errorf("job %q: %w", c.job, ErrJobDeleted)
	}
	c.j, c.whole, c.fresh, c.clock.now, c.clock.got = j, whole, whole, h.Now, time.Now()
	c.clock.back = c.clock.back || j.SetBack(h.Now)
	c.seen = j.Head
	return nil
}

// blind reports whether the call can start without reading the log. Its first append then
// detects a wrong assumption.
func (c *call) blind() bool { return c.waits && !c.program && c.seen.Events == 0 && !c.missed }

// request records the request of the action.
func (c *call) request(ctx context.Context, svc *remote.Service, want *Request) error {
	req := detail.Request{Intent: want.Intent, Also: want.Also, Terms: detail.Terms{Missing: want.Missing}}
	if c.Traceparent != nil {
		req.Trace = c.Traceparent(ctx)
	}
	if err := svc.Promise(c.job, &req); err != nil {
		return fmt.Errorf("%w %q: %w", intent.ErrInvalid, req.Action, err)
	}
	text, err := req.Encode()
	if err != nil {
		return err
	}
	if c.j.Events == 0 && !c.whole && passed(c.called) > store.Landing {
		c.j, c.missed = nil, true // the job may have been created and deleted since
		return fmt.Errorf("%w, possibly: the call took too long", store.ErrConflict)
	}
	err = c.append(ctx, event{typ: store.ActionRequested, action: req.Action, digest: intent.Digest(req.Payload), text: text})
	if err == nil {
		c.settling, c.sent = settling{action: req.Action, svc: svc, req: req, terms: req.Terms, begun: time.Now()}, 0
	}
	return err
}

// await waits until the job has changed, or can be taken over from another worker.
func (c *call) await(ctx context.Context) error {
	if !c.waits {
		return ErrElsewhere
	}
	events, begun := c.j.Events, time.Now()
	for pause := minBackoff / 2; ; pause = min(2*pause, maxBackoff/2) {
		if passed(begun) > maxElsewhere {
			return fmt.Errorf("job %q: %w", c.job, ErrElsewhere)
		}
		if err := backoff.Sleep(ctx, backoff.Jitter(pause)); err != nil {
			return err
		}
		c.j, c.fresh, c.found = nil, false, nil
		if err := c.read(ctx, false); err != nil || c.j.Events != events || c.free() {
			return err
		}
	}
}

// service returns the target's service.
func (c *call) service(ctx context.Context, target string) (svc *remote.Service, err error) {
	defer remote.Recover("finding the target", &err)
	return c.Services(context.WithoutCancel(ctx), target)
}
