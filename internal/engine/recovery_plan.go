package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// This file serves recovery.Recover: it decides, and records nothing.
// recovery_apply.go records the decision, and recovery_claim.go sends the request.

// Plan is a decision about one action that hasn't been applied yet.
type Plan struct {
	Outcome // the expected outcome; its Decision says what Apply will do

	// LookupFailure says how the lookup has failed, in words that can't quote the payload. It is empty
	// if there was none, or it has answered.
	LookupFailure string
	// FoundNothing reports that the service doesn't know a request that it has accepted.
	FoundNothing bool
	// OperatorRetryAt is when an operator last asked for a retry, or the zero time.
	OperatorRetryAt time.Time
	// IsUnsent reports, for a retry, that no request may have arrived, or that an operator has said
	// so. SurvivesLoss reports that it could be sent again for an hour if it were lost.
	IsUnsent, SurvivesLoss bool

	// s holds the job as it was read and the result of the lookup, for Apply. It is nil for a hold
	// that has nothing to record, and Decide sets it to nil when it finds that out.
	s       *resolver
	mu      sync.Mutex // guards s and applied once the program has the plan
	applied bool

	slowRetry time.Time // when the action's last retry began, if it was slow; otherwise zero

	waitsForResume bool // if its target is paused; see [HoldPaused]

	nextCheck *storeadmin.Postponement // nil unless Apply has nothing else to record
}

// WaitingSince returns the time by which plans are ordered.
//
// A pass may get through only its first retries, because of a rate limit or a deadline. The oldest
// action usually comes first, since its key expires first. But a few old requests that always hang
// would then use up every pass, so a slow retry sends its action to the back. One that fails
// quickly keeps its place, or the old keys in a throttled backlog would expire.
func (p *Plan) WaitingSince() time.Time { return cmp.Or(p.slowRetry, p.Request.Recorded) }

// slowRetryOf returns when an action's last retry began if it was slow, and otherwise the zero
// time. A retry lasts from the event that resolves a hold to the next event of that claim about the
// action. The action's last hold won't do as the end, because a later lookup may have recorded it.
func slowRetryOf(h *store.History, action string) time.Time {
	const slow = 5 * time.Second

	var next store.Record
	for _, r := range slices.Backward(h.Records) {
		switch {
		case r.ActionID != action:
		case r.Type != store.HoldResolved:
			next = r
		case next.Attempt == r.Attempt && next.CommitMS-r.CommitMS >= slow.Milliseconds():
			return time.UnixMilli(r.CommitMS)
		default:
			return time.Time{}
		}
	}
	return time.Time{}
}

// Plans returns a job's plans, which [Plan.Decide] must then complete. There is one for each action
// with contradictory evidence, and one for the open action unless another worker is processing the
// job. asked is when the read of h began.
func (e *Engine) Plans(h *store.History, asked time.Time) (plans []*Plan, err error) {
	if err := h.CheckComplete(); err != nil {
		return nil, err
	}
	j := e.newJournal(h.Job)
	if err := j.adopt(h, asked); err != nil {
		return nil, err
	}

	for i := range j.state.Actions {
		a := &j.state.Actions[i]
		isNext := a == j.state.Open() && j.state.Blocker() == nil
		switch {
		case a.Contradiction != nil:
			plans = append(plans, &Plan{Outcome: Recorded(j.state, a)})
		case isNext && j.free() && !e.Busy(j.job):
			s := j.resolverOf(a)
			plans = append(plans, &Plan{Outcome: recordedWith(j.state, a, s.req, nil), s: s, slowRetry: slowRetryOf(h, a.ID)})
		}
	}

	j.state.Shed() // The plans of all open jobs are in memory at once, and each has its payload.
	return plans, nil
}

// Decide completes the plan, calling the lookup if necessary. It sends no request and records
// nothing.
func (p *Plan) Decide(ctx context.Context, lookups *Lookups) {
	s := p.s
	if s == nil {
		return
	}

	a := s.journal.state.Action(s.action)
	_ = s.findService(ctx, a) // history.Read has validated the request.
	if s.svc != nil {
		s.journal.lease = s.svc.leaseFor(s.facts(a))
	}

	// Two cases can't be decided from the log alone. If the contract has a ParseObject, a failed
	// object would pass for a receipt without it. And an enqueued action has no recorded terms yet,
	// not even its idempotency key.
	needsContract := a.NeedsJudging() || a.NeedsTerms
	p.waitsForResume = a.Accepted == "" // for these two cases
	switch {
	case errors.Is(s.noTarget, intentlog.ErrUnknownTarget): // Another program may own the target.
		p.holdUnrecorded(receipt.ReasonUnknownTarget, decide.Clip(s.noTarget.Error()))
		return
	case needsContract && s.svc != nil && s.svc.TrustLog:
		p.holdUnrecorded(receipt.ReasonUnknownTarget, "the action is enqueued, or its contract has a ParseObject: pass the contract in Options.Targets")
		return
	}

	next := decide.Next(s.facts(a))
	if next.Verb == decide.LookUp {
		p.LookupFailure = lookups.ask(ctx, s, a)
		s.lookup = s.lookup.Brief()
		next = decide.Next(s.facts(a))
	}

	p.Request = s.request(a)
	if a.OperatorRetries > 0 {
		p.OperatorRetryAt = time.UnixMilli(a.OperatorRetryMS)
	}
	p.waitsForResume = waitsForResume(next)
	if next.Verb == decide.Send && p.backOff(a) {
		return
	}

	p.Decision = next.Verb
	p.Reason = next.Reason
	p.Message = next.Message
	switch {
	case next.Verb == decide.Send:
		f := s.facts(a)
		p.Message = ""
		p.IsUnsent = !f.MayHaveArrived() || f.Allowed()
		p.SurvivesLoss = f.RetryableFor() >= time.Hour
	case next.Verb == decide.Pend && s.lookup.Is(decide.Absent) && !s.lookup.MayBeBlind():
		p.FoundNothing = true
		p.Message = withSource(history.FromLookup, decide.NoRecord)
	case next.Verb == decide.Hold || next.Verb == decide.Pend: // A pending action has no message of its own, but shows a poll that has failed.
		p.Message = holdMessage(holdAfter(a, next), s.lookup)
	}
	if (next.Verb == decide.Confirm || next.Verb == decide.Pend) && !next.Recorded {
		p.Receipt = next.Evidence.ForCaller()
	}
	if next.Recorded && !next.Manual && next.Resolve == "" {
		p.nextCheck = &storeadmin.Postponement{Job: s.journal.job, Events: s.journal.state.Events, Wait: next.Wait}
	}

	// Apply takes the response from the job, and reads that again if it is too large to keep.
	p.Response = receipt.Response{}
	p.Answer = history.Answer{}
	if s.journal.state.Size > maxPlanState {
		s.journal.forget()
	}
}

// maxPlanState is how much of its job a plan keeps in memory besides the payload, in bytes.
const maxPlanState = 4 << 10

// holdAfter returns the reason and the message that the log will have once a step is applied.
func holdAfter(a *history.Action, step decide.Step) history.Hold {
	switch {
	case step.Verb != decide.Hold:
		return history.Hold{}
	case step.Recorded:
		return a.Hold
	}
	return history.Hold{Reason: step.Reason, Message: step.Message, From: step.From}
}

// holdUnrecorded makes the plan a hold that is only reported to the caller, and leaves the log as
// it is.
func (p *Plan) holdUnrecorded(reason receipt.Reason, message string) {
	p.s = nil
	p.Decision = decide.Hold
	p.Reason = reason
	p.Message = message
	p.AutoResolves = false
}
