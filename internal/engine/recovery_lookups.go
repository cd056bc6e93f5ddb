package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// maxUnanswered is how many lookups in a row a target may leave unanswered. At eight lookups at a
// time and the default timeout, a dead service delays the others by less than a minute.
const maxUnanswered = 24

var errNotAsked = errors.New("skipped, because the target's other lookups keep timing out or being throttled")

// Lookups makes the lookups for one call of recovery.Recover, and stops asking a target that has
// stopped answering. It is safe for concurrent use.
type Lookups struct {
	timeout time.Duration

	mu         sync.Mutex
	unanswered map[string]streak // by target
}

// A streak describes the lookups that a target has left unanswered in a row.
type streak struct {
	count    int
	isOutage bool // the last one met an outage rather than a rate limit
}

// NewLookups returns a Lookups. timeout limits each lookup, and zero selects the default.
func NewLookups(timeout time.Duration) *Lookups {
	return &Lookups{timeout: cmp.Or(timeout, maxLookup), unanswered: map[string]streak{}}
}

// ask looks up an open action, unless the target has stopped answering. It returns the plan's
// LookupFailure.
func (l *Lookups) ask(ctx context.Context, s *resolver, a *history.Action) (failure string) {
	// An operator's resend goes out even if the lookup fails, so this is the last chance to find
	// the effect.
	if unanswered := l.streakOf(s.req.Target); unanswered.count >= maxUnanswered && !s.facts(a).Allowed() {
		s.lookup = unanswered.skip(a)
		s.askedAt = s.journal.clock.earliest()
		return errNotAsked.Error()
	}

	ranOut := s.lookUp(ctx, a, l.timeout, "Options.LookupTimeout")
	timedOut := ranOut || isTimeout(s.lookup.Err)

	// A shorter Retry-After may well be over before the next lookup.
	l.note(s.req.Target, s.lookup.Reason, s.lookup.Failed() && (timedOut || s.lookup.RetryAfter > time.Second))

	switch status := s.lookup.Response.StatusCode; {
	case !s.lookup.Failed():
		return ""
	case timedOut:
		return "timed out"
	case status != 0:
		return fmt.Sprintf("%s, status %d", string(s.lookup.Reason), status)
	}
	return string(s.lookup.Reason)
}

// skip returns the result of a lookup that isn't made. It counts as throttled, which leaves a hold
// as it is and so costs no event. But a review that a lookup recorded must learn of an outage, or
// an early "no record" would outlast it.
func (s streak) skip(a *history.Action) *decide.Result {
	isReview := a.Status == history.Held && !decide.AutoResolves(a.Hold.Reason, a.Hold.Manual)
	if s.isOutage && isReview && a.Hold.From == history.FromLookup {
		return &decide.Result{Reason: receipt.ReasonTransport, Err: errNotAsked}
	}
	return &decide.Result{Reason: receipt.ReasonThrottled, Err: errNotAsked}
}

func (l *Lookups) streakOf(target string) streak {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unanswered[target]
}

func (l *Lookups) note(target string, reason receipt.Reason, isUnanswered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if isUnanswered {
		l.unanswered[target] = streak{count: l.unanswered[target].count + 1, isOutage: reason != receipt.ReasonThrottled}
	} else {
		delete(l.unanswered, target)
	}
}
