package engine

import (
	"context"
	"errors"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// acquire checks that a request can be sent now: that it has its credentials, and that the limiter
// admits it. If not, ok is false, and the caller returns done and err.
func (c *call) acquire(ctx context.Context, a *history.Action) (ok, done bool, err error) {
	if c.svc.Ready != nil {
		switch err := c.svc.Ready(ctx, c.req); {
		case err != nil && c.sends > 0: // hold with the last response
			return false, true, c.hold(ctx, a, c.last.Reason, c.last.Message(), "")
		case err != nil:
			return false, true, c.hold(ctx, a, receipt.ReasonAuth, err.Error(), "")
		}
	}
	if c.leave != nil || c.svc.Enter == nil {
		return true, false, nil
	}
	leave, waited, err := c.svc.Enter(ctx, c.direct && a.Holds > 0)
	c.leave, c.fresh = leave, c.fresh && !waited && err == nil
	switch {
	case ctx.Err() != nil:
		return false, false, nil // the next step ends the call
	case err != nil:
		got := decide.Response{Result: decide.Unsent, Reason: receipt.ReasonUnreachable, Err: err}
		if paused, ok := errors.AsType[*remote.PausedError](err); ok {
			got.Reason, got.After = paused.Reason, paused.After
		}
		done, err = c.handle(ctx, a, got)
		return false, done, err
	}
	return true, false, nil
}

// send sends one request. The caller must have just decided by the complete history. The request
// doesn't end with the caller's context.
func (c *call) send(ctx context.Context, a *history.Action) (done bool, err error) {
	r := c.requestOf(a)
	before := c.sent
	c.hidden = c.hidden || c.sends > 0 && !decide.Definite(c.last.Reply.Code, c.last.Reason)
	c.sent, c.fresh, c.found = c.j.Attempt, false, nil
	under, end := c.trace(context.WithoutCancel(ctx), "send", &r)
	head := c.j.Head
	under = decide.WithCheck(under, func(ctx context.Context) error {
		_, err := c.store.Append(ctx, c.job, head, nil, store.Index{})
		return err
	})
	got := decide.Send(decide.WithMissing(under, c.req.Terms.Missing), c.svc.Send, r)
	end(got.AsError())
	if got.Result == decide.Unsent && got.Reason == receipt.ReasonAuth {
		c.releaseSlot() // no failure of the service
	} else if c.leave != nil {
		c.leave(got)
		c.leave = nil
	}
	if got.Receipt != nil {
		got.Receipt.Digest = a.Digest // [decide.Send] has checked it
	}
	if got.Result == decide.Unsent || got.Result == decide.Unprocessed {
		c.sent = before
	} else {
		c.sentAt = time.Now()
	}
	return c.handle(ctx, a, got)
}

// handle records the outcome that a response proves, or prepares a retry.
func (c *call) handle(ctx context.Context, a *history.Action, got decide.Response) (done bool, err error) {
	c.last, c.found = got, nil
	switch got.Result {
	case decide.Accepted, decide.Refused:
		c.verdict = true
		return c.conclude(ctx, a)
	case decide.Conflict:
		c.sends++
		return true, c.hold(ctx, a, receipt.ReasonConflict, got.Message(), "")
	case decide.Unsent, decide.Unprocessed:
		c.tries++
		own := c.direct && (got.Reply.Code != 0 || c.tries > 2) // the caller retries itself
		if got.Reason != receipt.ReasonAuth && !own && c.pause(ctx, max(got.After, c.backoff())) {
			return false, nil
		}
		if c.doubt(a) && got.Reason != receipt.ReasonAuth {
			return c.inDoubt(ctx, a, receipt.ReasonTransport, got.Message(), "") // for the earlier request
		}
		return true, c.hold(ctx, a, got.Reason, got.Message(), "")
	}
	// The outcome is unknown, or the service is still processing the request. Use the lookup, or
	// repeat the request if the contract allows it.
	c.sends++
	if c.svc.Lookup == nil && c.terms.KeyTTL == 0 && !c.terms.Repeatable {
		if got.Result == decide.InFlight { // without idempotency keys, a 409 has another meaning, such as an existing object
			c.last.Reason = receipt.ReasonUnclearRefusal
		}
		return false, nil
	}
	if !c.exhausted() && !c.pause(ctx, max(got.After, c.backoff())) {
		return true, c.hold(ctx, a, got.Reason, got.Message(), "")
	}
	return false, nil
}

// conclude records the outcome of a response that determines it.
func (c *call) conclude(ctx context.Context, a *history.Action) (done bool, err error) {
	if c.last.Result == decide.Accepted {
		return true, c.confirm(ctx, a, c.last.Receipt)
	}
	if !c.doubt(a) || c.replays(a) {
		return c.reject(ctx, a)
	}
	// The service rejected this request. An earlier one may have taken effect.
	c.verdict = false
	c.sends++
	if c.svc.Lookup != nil {
		return false, nil
	}
	return c.inDoubt(ctx, a, receipt.ReasonUnclearRefusal, c.last.Message(), "")
}

// replays reports whether the service still responds as it did to the first request.
func (c *call) replays(a *history.Action) bool { return c.terms.Replays && c.age(a) < c.terms.Kept() }

// doubt reports whether a request before the last one may have taken effect.
func (c *call) doubt(a *history.Action) bool {
	return a.Sent || c.sends > 0 || a.Status == history.Requested && !c.ours()
}

// trace starts a step for the open action.
func (c *call) trace(ctx context.Context, kind string, r *receipt.Request) (under context.Context, end func(error)) {
	if c.Trace == nil {
		return ctx, func(error) {}
	}
	return c.Trace(ctx, Step{Kind: kind, Action: c.action, Target: r.Intent.Target, Attempt: r.Attempt, First: c.req.Trace})
}
