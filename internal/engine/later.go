package engine

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// This file leaves an action to a later call.

// maxClaimedWait is how long a call may wait while it has an unused grant. Recovery assumes that
// each grant sent a request, unless a later event says that it didn't. A call that waits longer
// therefore records that first. Otherwise a crash during an outage would leave every waiting call
// in doubt.
const maxClaimedWait = time.Second

// leaveForLater leaves an action that needs a request or a lookup to a later call, usually by
// recording a hold with the time of its next check. If the call has a grant, that event says
// whether it was used.
func (s *resolver) leaveForLater(ctx context.Context, a *history.Action) error {
	ctx = context.WithoutCancel(ctx)
	hasGrant := a.Grant != 0 && s.journal.madeClaim()

	cause := cmp.Or(s.attempts.backoffCause, s.response)
	switch {
	case cause == nil && !hasGrant:
		return nil
	case cause == nil:
		cause = decide.NotSent(receipt.ReasonUnreachable, errors.New("not sent: the caller stopped waiting, or the worker shut down"))
	}

	delay := delayOf(cause)
	if delay == nil {
		return s.record(ctx, a, decide.Later(s.facts(a), cause))
	}

	// If this call has had a response, that says more than the limiter's refusal does, and sets the
	// wait.
	later := decide.Later(s.facts(a), cmp.Or(s.response, cause))
	if s.response == nil {
		later.Wait = delay.Wait
		if delay.Closed != nil { // The breaker may close at any time.
			later.Wait = min(later.Wait, s.rereadInterval(a))
		}
		if left := s.req.Expires.Sub(s.journal.clock.latest()); left > 0 {
			later.Wait = min(later.Wait, left)
		}
	}

	// The failures of other requests say nothing about this action. A backlog must not turn into
	// holds, nor grow the log, so it only moves to the back of the queue.
	if !hasGrant && (a.Status == history.Held || s.role == forRun) {
		s.postponed = delay
		later.Recorded = true
	}
	return s.record(ctx, a, later)
}

// rereadInterval returns how soon to check again whether the action's circuit breaker has closed.
// It grows with the action's age, so that the backlog of a dead service puts little load on the
// log. It shrinks again before the expiry, so that the action doesn't sleep through its last
// chance.
func (s *resolver) rereadInterval(a *history.Action) time.Duration {
	now := s.journal.clock.latest()
	interval := now.Sub(time.UnixMilli(a.RequestedMS)) / 10
	if !s.req.Expires.IsZero() {
		interval = min(interval, s.req.Expires.Sub(now)/2)
	}
	return max(interval, 5*time.Second)
}
