package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpreq"
)

// This file lets a wrapped call replace a recorded request that had no effect, and stops the calls
// that this overtakes.
//
// The call resolves the action as any other does. Only when it is about to send does it record its
// own request, in the append that gives it the grant. Until then it stores nothing, however often
// its body changes during an outage.

// maxReplacedJob is the size of a job's events, in bytes, beyond which no request is replaced.
const maxReplacedJob = 16 << 20

// A replacement is the request of a wrapped call that is still to replace the recorded one.
type replacement struct {
	history.Request
	event event
}

// errCompareAgain means that the call's comparison with the recorded request is out of date. It never
// leaves the engine.
var errCompareAgain = errors.New("the recorded request has changed, or can no longer be replaced")

// doWrapped is [journal.doRecorded] for a wrapped call and a wrapped action. A replacement comes before
// Target.Equivalent, which would make a release that corrects a request send the old one.
func (j *journal) doWrapped(ctx context.Context, a *history.Action, want *Request, svc *Service) (Outcome, error) {
	isBusy := !j.free() // The other call's request may yet be turned away.
	f := decide.Facts{Action: a, Unused: isBusy || j.hasUnusedGrant(a)}
	if !f.MayReplace() || svc == nil || want.Invalid != nil {
		return j.doRepeated(ctx, a, want, svc)
	}

	saved, _ := a.Request() // history.Read has validated it.
	if saved.Diff(want.Intent) == "" || httpreq.OtherPart(saved.Intent, want.Intent) != "" {
		return j.doRepeated(ctx, a, want, svc)
	}

	replacement, err := j.engine.replacementOf(ctx, svc, a, *want)
	switch {
	case !want.MayReplace:
		want.notReplacing = "this context has already made a different write, or was overtaken by another call; " +
			"if this request has no effect, such as a query, list it in the contract's HTTP.NoEffect; " + ownIDAdvice +
			"; otherwise the first write of the next delivery replaces the recorded one"
	case err != nil:
		want.notReplacing = fmt.Sprintf("the new one can't replace it, because it is invalid (%v)", err)
	case j.state.Size+len(replacement.event.detail) > maxReplacedJob:
		want.notReplacing = fmt.Sprintf("it is no longer replaced, because its job has reached %d MiB, so %s", maxReplacedJob>>20, removalAdvice(a))
	case isBusy:
		out := j.blocked(want.Action)
		out.IsOtherRequest = true
		return out, nil
	default:
		return j.doMatching(ctx, want, svc, replacement)
	}
	return j.doRepeated(ctx, a, want, svc)
}

// replacementOf returns the wanted request as it would be recorded in place of the action's. Like a
// retry, it keeps the idempotency key, and gains no promise. An error wraps intent.ErrInvalid.
func (e *Engine) replacementOf(ctx context.Context, svc *Service, a *history.Action, want Request) (*replacement, error) {
	want.Terms = history.Terms{Key: cmp.Or(a.Terms.Key, a.ID)}
	if _, err := e.requestEvent(ctx, svc, &want); err != nil {
		return nil, err
	}

	isJudged := want.Terms.Judged
	want.Terms = a.Terms.Weaker(want.Terms)
	want.Terms.Judged = want.Terms.Judged || isJudged

	request, err := e.requestEvent(ctx, nil, &want)
	return &replacement{want.Request, request}, err
}

// replacementEvents returns the events that record the call's replacement, if it has one.
func (s *resolver) replacementEvents(a *history.Action) []event {
	if s.replacement == nil {
		return nil
	}
	return []event{eventAbout(a, history.Replaced, ""), s.replacement.event}
}

// noteReplaced makes the replacement the resolver's request, once that is in the log.
func (s *resolver) noteReplaced() {
	if s.replacement != nil {
		s.req = s.replacement.Request
		s.replacements++
		s.replacement = nil
		s.compareCall()
	}
}

// isOvertaken reports whether another call has replaced the request since the resolver loaded it.
func (s *resolver) isOvertaken(a *history.Action) bool {
	return s.req.Action != "" && s.replacements != a.Replacements
}

// evidenceOfEffect returns r if it names an object that has succeeded or still may, and otherwise nil.
// Nothing else that is known about a replaced request is true of the new one.
func evidenceOfEffect(r *decide.Result) *decide.Result {
	if r.Is(decide.Confirmed) || r.Is(decide.Pending) {
		return r
	}
	return nil
}

// isStale reports whether the resolver must not go on with its request. It would send the old body
// under the new record, or replace one that may have arrived by now.
func (s *resolver) isStale(a *history.Action) bool {
	return s.isOvertaken(a) || (s.replacement != nil && !s.facts(a).MayReplace())
}

// checkRequest returns errCompareAgain if the resolver is stale, after it has recorded any evidence of
// an effect.
func (s *resolver) checkRequest(ctx context.Context, a *history.Action) error {
	if !s.isStale(a) {
		return nil
	}

	if next := decide.Next(s.facts(a)); next.HasReceipt() {
		if err := s.record(ctx, a, next); err != nil {
			return err
		}
	}
	return errCompareAgain
}
