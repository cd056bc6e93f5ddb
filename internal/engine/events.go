package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/store"
)

// inDoubtReasons has the reason that the log records for each automatic decision.
var inDoubtReasons = [...]string{intentlog.AtLeastOnce: "InDoubt: AtLeastOnce", intentlog.AtMostOnce: "InDoubt: AtMostOnce"}

// record appends the events for a step. If they are already recorded, it only schedules the next
// check.
func (s *resolver) record(ctx context.Context, a *history.Action, step decide.Step) error {
	var events []event
	if !step.Recorded {
		events = s.eventsOf(a, step)
	}
	if step.Resolve != "" {
		r := history.Resolution{Decision: step.Resolve, By: history.BySetting, Reason: inDoubtReasons[s.svc.InDoubt], Hold: a.HoldID}
		if len(events) > 0 {
			r.Hold = s.journal.nextID()
		}

		events = append(events, eventAbout(a, store.HoldResolved, r))
	}
	if len(events) == 0 {
		return s.postpone(ctx, step)
	}

	claim := s.journal.workerClaim()
	if a != s.journal.state.Open() { // A late receipt must not take the next action's grant.
		claim = history.Claim{}
	}
	if err := s.appendStep(ctx, claim, events); err != nil {
		return err
	}

	if step.Resolve == history.GiveUp { // There may be no caller to tell, and OnHold isn't called.
		s.engine.Options.Logger.WarnContext(ctx, "action abandoned", "action", s.action, "target", s.req.Target, "reason", string(step.Reason))
	}
	return nil
}

// appendStep appends events about the action, and logs if they contradict earlier ones.
func (s *resolver) appendStep(ctx context.Context, claim history.Claim, events []event) error {
	lastHold := s.journal.state.Action(s.action).HoldID
	if err := s.journal.append(ctx, claim, events...); err != nil {
		return err
	}

	if a := s.journal.state.Action(s.action); a.Contradiction != nil && a.HoldID != lastHold {
		s.engine.Options.Logger.ErrorContext(ctx, "contradictory evidence",
			"action", s.action, "reason", string(a.Contradiction.Reason), "message", a.Contradiction.Message)
	}
	return nil
}

// postponer is the part of a [store.WorkerStore] that schedules a job's next check.
type postponer interface {
	Postpone(ctx context.Context, job string, events int32, wait time.Duration) error
}

// postpone schedules the next check. A plain [store.Store] has no schedule, and Recover checks all
// its jobs.
func (s *resolver) postpone(ctx context.Context, step decide.Step) error {
	log, hasSchedule := store.As[postponer](s.engine.store)
	if step.Manual || !hasSchedule {
		return nil
	}

	if s.postponements != nil {
		s.postponements.write(ctx, s.engine)
		return nil
	}

	// After an error, the job is due again when its lease ends, and the outcome is still true.
	_ = s.engine.CallStore(ctx, func(ctx context.Context) error {
		return log.Postpone(ctx, s.journal.job, s.journal.state.Events, step.Wait)
	})
	return nil
}

// eventsOf returns the events that record a step.
func (s *resolver) eventsOf(a *history.Action, step decide.Step) []event {
	if step.Resolve == history.Stop {
		return s.stopEvents(a, step)
	}

	// If the call doesn't hold the claim, append prepends a new one, under which nothing was sent.
	unsent := !s.journal.hasClaim() || a.Grant == 0 || s.journal.hasUnusedGrant(a)
	f := s.facts(a)

	switch step.Verb {
	case decide.Confirm:
		detail := s.svc.sandboxOf(step.Evidence).Encode(a.ID, a.Digest, step.Evidence.Receipt, history.PendingTerms{})
		events := []event{eventAbout(a, store.ActionConfirmed, detail)}
		if step.From == history.FromLookup {
			events = slices.Insert(events, 0, eventAbout(a, store.Reconciled, detail))
		}

		if step.Contradiction != nil {
			events = append(events, s.eventsOf(a, *step.Contradiction)...)
		}
		return events

	case decide.Pend:
		terms := history.PendingTerms{
			Unsent: unsent, LimitMS: f.PendingLimit.Milliseconds(), WaitMS: step.Wait.Milliseconds(),
			AfterProof: step.AfterProof, Objects: step.Objects,
		}
		return []event{eventAbout(a, store.ActionPending, s.svc.sandboxOf(step.Evidence).Encode(a.ID, a.Digest, step.Evidence.Receipt, terms))}
	}

	h := history.Hold{
		Reason: step.Reason, Message: step.Message, From: step.From, By: step.By, Objects: step.Objects,
		Unsent: unsent && !step.Unclaimed, Unclaimed: step.Unclaimed, MayHaveArrived: f.MayHaveArrived() || step.Unclaimed,
	}
	if e := step.Evidence; e != nil {
		h.SetResponse(e.Response)
		if e.Receipt != nil {
			h.Reference = e.Receipt.Reference
			h.By = e.Receipt.By
			h.Pending = e.Is(decide.Pending)
		}
	}

	if step.Verb == decide.Reject {
		return []event{eventAbout(a, store.ActionRejected, h)}
	}
	h.Manual = step.Manual
	h.LeftSandbox = step.LeftSandbox
	h.Unjudged = step.Unjudged
	if decide.AutoResolves(step.Reason, step.Manual) && step.Resolve != history.GiveUp {
		a.OmitRepeatedBody(&h)
	}
	h.WaitMS = ceilMillis(step.Wait)
	h.RetryAfterMS = ceilMillis(f.RetryAfterToRecord())
	if f.Terms != s.req.Terms {
		h.Terms = &f.Terms
	}

	if s.svc != nil {
		h.Where = s.svc.where(s.request(a))
		if s.svc.HTTP != nil {
			h.KeyHeader = httpcall.KeyHeader(s.svc.Contract)
		}
	}
	return []event{eventAbout(a, store.HoldUnknown, h)}
}

func ceilMillis(d time.Duration) int64 { return (d + time.Millisecond - 1).Milliseconds() }

// recordOrphan handles a receipt that arrives after its job's events were lost, by a deletion or a
// restore. If the job has been started again with the same request, the receipt is recorded there.
// Either way the caller gets it, because the request did take effect.
func (s *resolver) recordOrphan(ctx context.Context) Outcome {
	uncanceled := context.WithoutCancel(ctx)
	got := s.response.Receipt
	again := s.engine.newJournal(s.journal.job).newResolver(s.action, forRun)
	err := again.journal.update(uncanceled, func() error {
		a := again.journal.state.Action(s.action)
		if a == nil || a.Digest != got.Digest || s.svc.checkSame(a, &Request{Request: s.req}) != nil {
			return fmt.Errorf("job %q: %w", s.journal.job, intentlog.ErrJobDeleted)
		}

		// The response belongs to a claim of the history that was lost, and to none of this one.
		response := *s.response
		response.Attempt = 0
		again.req = s.req
		again.replacements = a.Replacements
		again.svc = s.svc
		again.response = &response

		next := decide.Next(again.facts(a))
		if !next.HasReceipt() {
			return nil
		}

		return again.record(uncanceled, a, next)
	})
	if err != nil {
		s.engine.Options.Logger.WarnContext(ctx, "deleted job took effect", "action", s.action, "reference", got.Reference)
	}

	out := Outcome{Request: requestOf(s.req), Status: history.Confirmed, Receipt: s.response.ForCaller(), Decision: decide.Send, IsOwnResponse: true}
	out.Request.MayHaveArrived = true
	return out
}
