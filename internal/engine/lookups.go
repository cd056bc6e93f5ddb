package engine

import (
	"cmp"
	"context"
	"errors"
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
	unanswered map[string]int // in a row, by target
}

// NewLookups returns a Lookups. timeout limits each lookup, and zero selects the default.
func NewLookups(timeout time.Duration) *Lookups {
	return &Lookups{timeout: cmp.Or(timeout, maxLookup), unanswered: map[string]int{}}
}

// ask looks up an open action, or counts its lookup as throttled if the target has stopped
// answering.
func (l *Lookups) ask(ctx context.Context, s *resolver, a *history.Action) {
	// An operator's resend goes out even if the lookup fails, so this is the last chance to find
	// the effect.
	if l.hasStopped(s.req.Target) && !s.facts(a).Allowed() {
		s.lookup = &decide.Result{Reason: receipt.ReasonThrottled, Err: errNotAsked}
		return
	}

	begun := time.Now()
	s.lookUp(ctx, a, l.timeout)
	timedOut := time.Since(begun) >= l.timeout || isTimeout(s.lookup.Err)

	// A shorter pause may well be over before the next lookup.
	l.note(s.req.Target, s.lookup.Failed() && (timedOut || s.lookup.RetryAfter > time.Second))
}

func (l *Lookups) hasStopped(target string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unanswered[target] >= maxUnanswered
}

func (l *Lookups) note(target string, isUnanswered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if isUnanswered {
		l.unanswered[target]++
	} else {
		l.unanswered[target] = 0
	}
}

// isTimeout reports whether err comes from a time limit of the lookup's own, such as that of its
// client.
func isTimeout(err error) bool {
	var cause interface{ Timeout() bool }
	return errors.As(err, &cause) && cause.Timeout()
}
