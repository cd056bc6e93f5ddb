package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

// This file says what a call does about a pause that it has found. A pause says nothing about an
// action, so it is never recorded as a hold.

// MaxParked is how long the scheduler leaves a paused job alone, unless the pause ends first.
const MaxParked = 30 * time.Minute

// errPaused means that the resolver has left its action because of [resolver.pause]. It never
// leaves the engine.
var errPaused = errors.New("the target is paused")

// waitsForResume reports whether a pause puts a step off.
func waitsForResume(next decide.Step) bool {
	isNewUnknownTarget := next.Verb == decide.Hold && next.Reason == receipt.ReasonUnknownTarget && !next.Recorded
	return next.Verb == decide.Send || next.Resolve == history.Retry || next.AwaitsRetryAfter || isNewUnknownTarget
}

// heedPause returns nil if the action's target isn't paused, or if the call is interrupted, which the
// next step deals with. Otherwise it records what only this call knows, and returns errPaused or why
// the pauses can't be read.
func (s *resolver) heedPause(ctx context.Context) error {
	err := s.checkPause(ctx)
	if err == nil || (s.pause == nil && s.engine.interruption(ctx) != nil) {
		return nil
	}

	// The lookup that is repeated just before a resend may have found something to record.
	if next := decide.Next(s.facts(s.journal.state.Action(s.action))); !waitsForResume(next) {
		return errStartOver
	}
	return cmp.Or(s.leavePaused(ctx), err)
}

// leavePaused records the call's last response, or gives its grant back.
func (s *resolver) leavePaused(ctx context.Context) error {
	a := s.journal.state.Action(s.action)
	if s.response != nil {
		return s.leaveForLater(ctx, a)
	}
	return s.giveGrantBack(context.WithoutCancel(ctx), a)
}

// giveGrantBack says that nothing was sent under the call's claim. Package recovery also records
// the terms that the action still needs, because a later Recover may not be given the contract.
func (s *resolver) giveGrantBack(ctx context.Context, a *history.Action) error {
	claim := history.Claim{Program: s.journal.program}
	switch {
	case a.NeedsTerms && s.isRecording:
		claim.Terms = &s.req.Terms
	case !s.journal.hasUnusedGrant(a):
		return nil
	}
	return s.journal.appendUnclaimed(ctx, claim)
}

// appendRequest records a new action. The call gets a grant for it if it wants one now, and the
// target isn't paused.
func (j *journal) appendRequest(ctx, uncanceled context.Context, target string, request event, wantsGrant bool) error {
	switch pause, err := j.pauseOf(ctx, target); {
	case err != nil && j.engine.interruption(ctx) == nil && j.wasAssumedWrongly(ctx):
		return errStartOver // A repeated call needs no reading to return the recorded outcome.
	case err != nil:
		return err
	case pause != nil || !wantsGrant:
		return j.appendUnclaimed(uncanceled, history.Claim{Program: j.program}, request)
	}
	return j.append(uncanceled, j.workerClaim(), request)
}

// wasAssumedWrongly reports whether a brief read shows that the job isn't as the call has assumed.
// It ends the assumption either way, so that [transact] doesn't wait for a failing log once more.
func (j *journal) wasAssumedWrongly(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, maxBriefCheck)
	defer cancel()

	assumed := j.state.Head
	return j.read(ctx) == nil && j.state.Head != assumed
}

// parkedFor returns when a paused action needs its next check: to expire, to be looked up, or to be
// held because its key has expired.
func (s *resolver) parkedFor(a *history.Action) time.Duration {
	f := s.facts(a)
	wait := backoff.Jitter(MaxParked)
	if f.MayHaveArrived() && (f.HasLookup || f.NoTarget != nil) {
		wait = min(wait, max(f.Now.Sub(time.UnixMilli(s.journal.state.LastMS))/2, 5*time.Second))
	}
	if left := f.KeyLeft(); f.MayHaveArrived() && left > 0 {
		wait = min(wait, left)
	}
	if !f.Expires.IsZero() {
		wait = min(wait, max(f.Expires.Sub(f.Now), 0))
	}
	return wait
}

// withPause is like [Recorded], but says so if the action only waits for a pause to end.
func (j *journal) withPause(ctx context.Context, a *history.Action) Outcome {
	out := Recorded(j.state, a)
	if !out.AutoResolves || !j.state.Idle() {
		return out
	}
	if pause, _ := j.pauseOf(ctx, a.Target()); pause != nil { // Without it, the outcome is still true.
		out.explainPause(pause)
	}
	return out
}

// explainPause makes the outcome of an open action say that it waits for a pause to end.
func (out *Outcome) explainPause(p *history.Pause) {
	out.Pause = p
	out.Decision = decide.Hold
	out.Reason = receipt.ReasonPaused
	out.Message = decide.Clip(p.String())
	out.Since = p.Since
	out.AutoResolves = true
	out.Response = receipt.Response{} // An SDK would take it for the reason, and retry.
}

// HoldPaused replaces the decided plans that wait for a pause with one hold for each pause. That
// records nothing. now is the store's time.
func HoldPaused(plans []*Plan, lasting history.Pauses, now time.Time) []*Plan {
	waiting := make([]int, len(lasting))
	plans = slices.DeleteFunc(plans, func(p *Plan) (isPaused bool) {
		for i := range lasting {
			if p.waitsForResume && lasting[i].Covers(p.Request.Intent.Target) {
				waiting[i]++
				isPaused = true
			}
		}
		return isPaused
	})

	for i := range lasting {
		hold := &Plan{}
		hold.explainPause(&lasting[i])
		hold.Message = decide.Clip(fmt.Sprintf("%d waiting; %s", waiting[i], hold.Message))

		// A loop that warns of old holds then reminds of a pause that would never end by itself.
		hold.Request = receipt.Request{Job: ids.Pauses, Recorded: now}
		if lasting[i].End.IsZero() {
			hold.Request.Recorded = lasting[i].Since
		}
		plans = append(plans, hold)
	}
	return plans
}

// WasPaused reports whether a pause covers a target, or has done so within the given time. It
// reports false if the pauses can't be read.
func (e *Engine) WasPaused(ctx context.Context, target string, within time.Duration) bool {
	r, err := e.readPauses(ctx)
	if err != nil {
		return false
	}

	since := r.clock.earliest().Add(-within)
	return slices.ContainsFunc(r.all, func(p history.Pause) bool { return (p.End.IsZero() || p.End.After(since)) && p.Covers(target) })
}
