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
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// confirm records a receipt. It does so even if another worker has claimed the job since, and
// retries while the log is unavailable.
func (c *call) confirm(ctx context.Context, a *history.Action, r *receipt.Receipt) error {
	done := *a // a copy, in case the job is deleted
	text := detail.EncodeReceipt(a.ID, a.Digest, r)
	events := []event{{typ: store.ActionConfirmed, action: a.ID, digest: a.Digest, text: text}}
	if c.looked {
		events = append([]event{{typ: store.Reconciled, action: a.ID, digest: a.Digest, text: text}}, events...)
	}
	err := c.persist(ctx, func() error {
		if a := c.j.Action(done.ID); a != nil && a.Status == history.Confirmed && !detail.Another(a.Receipt, text) {
			return nil // already recorded
		}
		if next := c.j.Open(); next != nil && next.ID != done.ID && next.Unclaimed() { // leave it to any worker
			return c.appendAs(ctx, detail.Claim{Program: c.program}, -1, events...)
		}
		return c.append(ctx, events...)
	})
	if err == nil && c.j.Action(done.ID).Conflict != "" {
		c.Logger.ErrorContext(ctx, "duplicate effect", "action", done.ID, "message", c.j.Action(done.ID).Conflict)
	}
	if errors.Is(err, ErrJobDeleted) {
		c.Logger.WarnContext(ctx, "deleted job took effect", "action", done.ID, "reference", r.Reference)
		done.Status, done.Receipt = history.Confirmed, text
		c.j = &history.Job{ID: c.job, Actions: []history.Action{done}}
		return nil
	}
	return err
}

// reject records that the service rejected the request permanently, without an effect. done is
// false if the rejection no longer determines the outcome, because another worker may have sent
// the request since.
func (c *call) reject(ctx context.Context, a *history.Action) (done bool, err error) {
	id, sure := a.ID, c.replays(a) || c.found != nil // a lookup covers all requests
	attempt := c.j.Attempt                           // but not those of a later claim
	err = c.persist(ctx, func() error {
		a := c.j.Action(id)
		if done = a != nil && a.Status.Open() && (sure && c.j.Attempt == attempt || !c.doubt(a)); !done {
			c.verdict, c.found = false, nil
			return nil
		}
		return c.append(ctx, c.about(a, store.ActionRejected, detail.NewHold(c.last.Reason, c.last.Message(), c.last.Reply)))
	})
	return done, err
}

// persist calls record until its append succeeds, however long the log is unavailable. It reads
// the job again before each attempt.
func (c *call) persist(ctx context.Context, record func() error) error {
	const last = 5 * time.Second // longest wait between attempts
	for pause := minBackoff; ; pause = min(2*pause, last) {
		err := c.read(ctx, false)
		if err == nil {
			if err = record(); err == nil || c.j != nil {
				return err
			}
		}
		switch {
		case errors.Is(err, store.ErrConflict): // or an append with an unknown outcome
			continue
		case permanent(err):
			return err
		}
		c.Logger.WarnContext(ctx, "log unavailable", "job", c.job, "error", err)
		select {
		case <-time.After(backoff.Jitter(pause)):
		case <-c.Closing:
			if pause == last {
				return err
			}
			time.Sleep(backoff.Jitter(pause))
		}
	}
}

// hold records that the outcome of an action is unknown. If the action is already held for the
// same reason, hold appends nothing, so that repeated checks don't grow the log. The exception is
// a lookup that fails in a new way, for the first 20 holds.
func (c *call) hold(ctx context.Context, a *history.Action, reason receipt.Reason, message, from string) error {
	manual := c.manual(a, reason) && (reason == receipt.ReasonConflict || c.svc.InDoubt == remote.AskPerson)
	pause := c.again(a, reason)
	held := a.Status == history.Held
	// A worker without the target must not replace a reason that forbids retries. Nor may a
	// lookup's message replace the service's refusal.
	refused := a.Reason.Reason == string(receipt.ReasonUnclearRefusal) || a.Reason.Reason == string(receipt.ReasonConflict)
	changed := from == "lookup" && (a.Reason.From == from || message != "" && !refused) && a.Holds < 20 && !decide.SameMessage(a.Reason.Message, message)
	if held && !changed && (refused && c.svc == nil || a.Reason.Reason == string(reason) && a.Reason.Manual == manual || a.Reason.Outlasts(reason)) {
		if a.Reason.Manual {
			return nil
		}
		ctx, cancel := c.writing(ctx)
		defer cancel()
		return c.store.Postpone(ctx, c.job, c.j.Events, pause)
	}
	h := detail.NewHold(reason, decide.Clip(message), c.last.Reply)
	h.From, h.Manual, h.Doubt = from, manual, c.hidden
	if c.svc != nil {
		h.Where, h.KeyHeader = c.svc.Locate(c.requestOf(a)), c.svc.KeyHeader
	}
	h.Unsent = !c.ours() || c.sent != c.j.Attempt
	return c.appendAs(ctx, c.claim(), pause, c.about(a, store.HoldUnknown, h))
}

// release holds an action whose caller has stopped waiting, so that any worker can continue it.
func (c *call) release(ctx context.Context, a *history.Action) error {
	if a.Status == history.Held || !c.ours() {
		return nil
	}
	return c.hold(ctx, a, cmp.Or(c.last.Reason, receipt.ReasonUnreachable), cmp.Or(c.last.Message(), "the caller stopped waiting"), "")
}

// manual reports whether the hold needs an operator's decision.
func (c *call) manual(a *history.Action, reason receipt.Reason) bool {
	switch reason {
	case receipt.ReasonConflict:
		return true
	case receipt.ReasonUnknownTarget, receipt.ReasonAuth:
		return false // resolves once the configuration is corrected
	}
	if c.svc == nil || c.svc.Lookup != nil {
		return false
	}
	e := c.evidence(a)
	return !e.Unsent && !e.Allowed && (!e.Holds || reason == receipt.ReasonUnclearRefusal)
}

// again returns the time until the next check of a held action. It grows with the number of holds
// and with the age of the current one.
func (c *call) again(a *history.Action, reason receipt.Reason) time.Duration {
	first, most := decide.Recheck(reason, c.last.Reply.Code)
	pause := first << min(a.Holds, 20)
	if a.Status == history.Held {
		pause = max(pause, c.clock.latest().Sub(time.UnixMilli(a.HeldMS))/2)
	}
	pause = min(pause, most)
	if kept := c.terms.Kept(); kept > 0 && a.SendableMS != 0 { // retry once more before the key expires
		if left := kept - c.age(a); left > 0 {
			pause = min(pause, max(left/2, first))
		}
	}
	return max(backoff.Jitter(pause), c.last.After)
}

// inDoubt holds an action, or applies the target's InDoubt if the outcome can't be determined. If
// done is false, the request is sent once more.
func (c *call) inDoubt(ctx context.Context, a *history.Action, reason receipt.Reason, message, from string) (done bool, err error) {
	if c.svc.InDoubt == remote.AskPerson || !c.manual(a, reason) || reason == receipt.ReasonConflict {
		return true, c.hold(ctx, a, reason, message, from)
	}
	r := detail.Resolution{Decision: detail.GiveUp, By: detail.BySetting, Reason: "InDoubt: AtMostOnce", Hold: a.Hold}
	if c.svc.InDoubt == remote.AtLeastOnce {
		r.Reason = "InDoubt: AtLeastOnce, after two requests"
		if a.Settings == 0 && reason != receipt.ReasonUnclearRefusal {
			r.Decision, r.Reason = detail.Retry, "InDoubt: AtLeastOnce"
		}
	}
	var events []event
	if a.Status != history.Held {
		h := detail.NewHold(reason, decide.Clip(message), c.last.Reply)
		h.From, h.Doubt = from, c.hidden
		r.Hold = c.nextID()
		events = append(events, c.about(a, store.HoldUnknown, h))
	}
	err = c.append(ctx, append(events, c.about(a, store.HoldResolved, r))...)
	return err == nil && r.Decision == detail.GiveUp, err
}

// nextID returns the ID of the first event of the next append.
func (c *call) nextID() string {
	attempt, step := c.j.Attempt, c.j.Events+1
	if !c.mine() { // a claim comes first
		attempt, step = attempt+1, step+1
	}
	return ids.Event(c.job, attempt, c.id, step)
}
