package engine

import (
	"context"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// This file gets the grant for one request, and checks that it may still be used.

// moment is how long the store's confirmation of a claim counts as fresh.
const moment = 100 * time.Millisecond

// secureClaim makes the store confirm that the call knows the job's whole history. If the call has
// no unused grant, as before a retry, it does that with the append that grants one. However long
// the call has waited before, that confirmation is fresh when it sends. heedPause checks for a
// pause: see pausecheck.go.
//
// A nil error doesn't mean that the call may send. The request may no longer be due, or the job may
// have changed while an acknowledgment was lost, so the caller must check mayBegin and decide
// again.
func (s *resolver) secureClaim(ctx context.Context, heedPause func() error) error {
	var confirmedAt time.Time
	switch a := s.journal.state.Action(s.action); {
	case !s.mayBegin(a):
		if elapsed(s.checkedAt) > moment {
			if err := heedPause(); err != nil {
				return err
			}
		}

		next := decide.Next(s.facts(a))
		if next.Verb != decide.Send {
			return nil
		}
		if err := s.appendClaim(ctx, a, next); err != nil {
			return err
		}
		confirmedAt = s.journal.appendedAt

	case s.steps == 0:
		// The append that recorded a new action is such a confirmation, so a call without trouble
		// needs no further round trip.
		confirmedAt = s.journal.appendedAt
	}
	return s.checkAfterClaim(confirmedAt, heedPause, func() error { return s.journal.verify(ctx) })
}

// appendClaim appends the events that give this call a grant for one request. Usually that is a new
// claim. For a held action it is the resolution of the hold, preceded by a claim if the call lacks
// one. The call's replacement follows, if it has one.
func (s *resolver) appendClaim(ctx context.Context, a *history.Action, next decide.Step) error {
	claim := s.journal.workerClaim()
	claim.Absent = next.ProvenAbsent
	if a.NeedsTerms {
		claim.Terms = &s.req.Terms
	}

	var err error
	if events := s.replacementEvents(a); a.Status != history.Held {
		err = s.journal.appendWithClaim(ctx, claim, events)
	} else {
		resolution := history.Resolution{Decision: history.Retry, By: history.ByLookup, Reason: next.Message, Hold: a.HoldID}
		err = s.journal.append(ctx, claim, slices.Insert(events, 0, eventAbout(a, store.HoldResolved, resolution))...)
	}
	if err == nil {
		s.noteReplaced()
	}
	return err
}

// beginBy returns when the intent expires by the local clock, or the zero time if it never does.
func (s *resolver) beginBy() time.Time {
	if s.req.Expires.IsZero() {
		return time.Time{}
	}
	return time.Now().Add(s.req.Expires.Sub(s.journal.clock.latest()))
}

// mayBegin reports whether the log lets this call begin a request: it holds the job's claim and an
// unused grant, and the request and its terms are recorded.
func (s *resolver) mayBegin(a *history.Action) bool {
	return s.journal.hasClaim() && s.journal.hasUnusedGrant(a) && !a.NeedsTerms && s.replacement == nil
}

// noteResponse keeps the result of a request for the next decision. It marks the request's grant as
// used, unless the result proves that the service didn't process the request.
func (s *resolver) noteResponse(grant int32, result *decide.Result) {
	s.response = result
	if result.Proof != decide.Unprocessed {
		s.journal.usedGrant = grant
		s.keyReplaced = s.keyReplaced || result.KeyReplaced
		s.lookup = nil // It was made before this request.
	}
}
