package engine

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// settling is the state of a call for the open action.
type settling struct {
	action string
	svc    *remote.Service
	req    detail.Request
	terms  detail.Terms // the recorded terms, weakened by the current contract
	bare   bool         // the log has no terms yet; req has the current ones
	begun  time.Time

	found   *decide.LookupResult // lookup result after the last request; nil if there is none
	asked   time.Time            // time of the lookup, by the store's clock
	last    decide.Response      // response to the last request
	verdict bool                 // last determines the outcome, which isn't recorded yet
	sends   int                  // requests that may have taken effect
	hidden  bool                 // an earlier request than the last may have taken effect, despite the last response
	sentAt  time.Time            // end of the last of these requests
	tries   int                  // requests without an effect, and lookups that found one in flight
	allowed int                  // retries allowed by InDoubt when the call started
	looked  bool                 // the receipt is from a lookup
	leave   func(decide.Response)
}

// settle takes the next step for the open action: record its outcome, wait, call the lookup, claim
// the job or send the request. done reports whether this call is finished with the action.
func (c *call) settle(ctx context.Context, a *history.Action) (done bool, err error) {
	defer func() {
		if done || err != nil {
			c.releaseSlot()
		}
	}()
	if !c.free() && !c.verdict {
		c.releaseSlot()
		return false, c.await(ctx)
	}
	c.bare = c.bare && (a.Bare() || !c.ours())
	if c.svc == nil || c.action != a.ID || c.bare && !a.Bare() { // another call has recorded the terms
		if err := c.begin(ctx, a); err != nil {
			return true, c.hold(ctx, a, receipt.ReasonUnknownTarget, err.Error(), "")
		}
	}
	if c.verdict {
		return c.conclude(ctx, a)
	}
	if c.ours() && a.Settings > c.allowed { // this call has just allowed another request
		c.found, c.sends, c.sent, c.allowed = nil, 0, 0, a.Settings
	}
	if ctx.Err() != nil {
		return true, errors.Join(c.release(ctx, a), ctx.Err())
	}
	e := c.evidence(a)
	if c.found == nil && !e.Unsent {
		c.ask(ctx, a)
		return false, nil
	}
	decision, reason := decide.Decide(e)
	switch {
	case e.Find == decide.Refusal:
		c.last = decide.Response{Result: decide.Refused, Reason: receipt.ReasonUnclearRefusal, Err: c.found.Err}
		return c.reject(ctx, a)
	case e.Find == decide.Working && c.pause(ctx, c.backoff()):
		c.found, c.tries = nil, c.tries+1
		return false, nil
	case decision == decide.Reconcile:
		c.looked = true
		return true, c.confirm(ctx, a, c.found.Receipt)
	case decision == decide.HoldUnknown:
		from, message := "", c.last.Message()
		if said := cmp.Or(c.found, &decide.LookupResult{}).Explain(reason); said != "" {
			from, message = "lookup", said
		}
		if reason == receipt.ReasonNoLookup && c.last.Reason != "" {
			reason = c.last.Reason // the request's reason is more specific
		}
		return c.inDoubt(ctx, a, reason, message, from)
	case c.exhausted():
		return c.inDoubt(ctx, a, cmp.Or(c.last.Reason, receipt.ReasonMaxAttempts), c.last.Message(), "")
	}
	if ok, done, err := c.acquire(ctx, a); !ok { // before claiming the job or ending a hold
		return done, err
	}
	switch {
	case a.Status == history.Held:
		return false, c.append(ctx, c.about(a, store.HoldResolved, detail.Resolution{
			Decision: detail.Retry, By: detail.ByLookup, Reason: e.WhyRetry(), Hold: a.Hold,
		}))
	case !c.mine() || a.Unclaimed() || a.Bare():
		return false, c.append(ctx)
	case !c.fresh:
		return false, c.check(ctx)
	}
	return c.send(ctx, a)
}

// releaseSlot returns an unused admission to the limiter.
func (c *call) releaseSlot() {
	if c.leave != nil {
		c.leave(decide.Response{Result: decide.Unsent})
		c.leave = nil
	}
}

// begin loads the action's service and terms.
func (c *call) begin(ctx context.Context, a *history.Action) error {
	c.settling, c.sent = settling{action: a.ID, begun: time.Now(), allowed: a.Settings}, 0
	req, err := a.Request()
	if err != nil {
		return err
	}
	c.fresh = false // finding the target can take time
	svc, err := c.service(ctx, req.Target)
	if err != nil {
		return err
	}
	if a.Bare() { // the first request relies on the current contract
		if err := svc.Promise(c.job, &req); err != nil {
			return err
		}
	}
	c.svc, c.req, c.terms, c.bare = svc, req, svc.TermsOf(req), a.Bare()
	c.hidden = a.Sent && (a.Reason.Doubt || !decide.Definite(a.Reason.Code, receipt.Reason(a.Reason.Reason)))
	return nil
}

// evidence returns the input of [decide.Decide].
func (c *call) evidence(a *history.Action) (e decide.Evidence) {
	free := a.FreeNext()
	if c.ours() && !free {
		free = a.Free && c.sent != c.j.Attempt
	}
	e.Unsent = free && !a.Sent && c.sends == 0
	e.Allowed = free && !e.Unsent
	if a.Status == history.Held {
		e.Conflicted = a.Reason.Reason == string(receipt.ReasonConflict)
		e.Refused = a.Reason.Reason == string(receipt.ReasonUnclearRefusal)
	}
	if c.found != nil {
		e.Find, e.Reason = c.found.Kind, c.found.Reason
	}
	switch t := c.terms; {
	case t.Repeatable:
		e.Guarantee, e.Holds = decide.Repeatable, true
	case t.KeyTTL > 0:
		e.Guarantee, e.Holds = decide.Keys, c.age(a) < t.Kept()
	case t.Settles > 0 && c.found != nil:
		e.Guarantee, e.Holds = decide.Settled, c.asked.After(c.quietSince(a).Add(t.Settles))
	}
	return e
}

// quietSince returns the latest time at which a request may have been sent, by the store's clock.
func (c *call) quietSince(a *history.Action) time.Time {
	if !c.ours() && !c.j.Idle() {
		return c.clock.latest() // the call with the claim may still be sending
	}
	last := time.UnixMilli(a.QuietMS)
	if !c.sentAt.IsZero() {
		last = later(last, c.clock.now.Add(c.sentAt.Sub(c.clock.asked)))
	}
	return last
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// age returns the time since the first request may have been sent. It uses the store's clock and,
// for the duration of this call, also the local one. The result is never too small.
func (c *call) age(a *history.Action) time.Duration {
	if a.SendableMS == 0 {
		return 0
	}
	age := later(c.clock.latest(), time.UnixMilli(c.j.LastMS)).Sub(time.UnixMilli(a.SendableMS))
	if c.clock.back {
		// After the store's clock was set back, its times are unreliable. Also use the writer's
		// clock, and treat a time in the future as expired.
		emitted := time.Since(time.UnixMilli(a.EmittedMS))
		if emitted < 0 {
			return receipt.Forever
		}
		age = max(age, emitted)
	}
	if c.sends > 0 {
		age = max(age, passed(c.begun))
	}
	return age
}

// ask calls the lookup.
func (c *call) ask(ctx context.Context, a *history.Action) {
	if c.svc.Lookup == nil {
		c.found = &decide.LookupResult{Reason: receipt.ReasonNoLookup}
		return
	}
	c.fresh = false
	r := c.requestOf(a)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxLookup)
	defer cancel()
	ctx, end := c.trace(ctx, "lookup", &r)
	c.asked = c.clock.earliest()
	found := decide.Ask(ctx, c.svc.Lookup, r)
	c.found = &found
	end(found.AsError())
}

func (c *call) requestOf(a *history.Action) receipt.Request {
	r := remote.Request(c.job, max(c.j.Attempt, 1), c.req)
	r.Sends, r.Repeated = c.sends, c.doubt(a)
	if kept := c.terms.Kept(); kept > 0 && kept != receipt.Forever {
		r.Deadline = time.Now().Add(kept - c.age(a))
	}
	return r
}

// exhausted reports whether the call has reached MaxSends, or has a response that a retry wouldn't
// change.
func (c *call) exhausted() bool {
	r := c.last.Reason
	if r == receipt.ReasonUnclearRefusal || r == receipt.ReasonAuth || r == receipt.ReasonUnexpectedResponse && c.svc.Lookup == nil {
		return c.sends > 0
	}
	return c.sends >= cmp.Or(max(c.svc.MaxSends, 0), 3)
}

// backoff returns the wait before the next attempt.
func (c *call) backoff() time.Duration {
	return backoff.Exponential(minBackoff, maxBackoff, c.sends+c.tries)
}

// pause waits for d, and reports whether it did. It doesn't wait if the call may not, if the
// caller's deadline is too close, or if the service has been unavailable for maxBusy. That
// last limit doesn't apply if the service asked for the delay and the caller has a deadline.
func (c *call) pause(ctx context.Context, d time.Duration) bool {
	end, timed := ctx.Deadline()
	switch {
	case !c.waits, timed && time.Until(end) <= d+d/4:
		return false
	case passed(c.begun)+d > maxBusy && !(timed && c.last.After > 0):
		return false
	}
	c.fresh = false
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
	case <-c.Closing:
	}
	return false
}
