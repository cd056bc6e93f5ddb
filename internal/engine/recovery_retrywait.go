package engine

import (
	"fmt"
	"hash/fnv"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// This file makes recovery.Recover back off. A program calls it at its own pace, perhaps every few
// seconds, and each retry adds events. Without a backoff, a revoked token would grow every action's
// history without end.
//
// The wait depends on the number of retries, and not on the action's age. An old action in a
// throttled backlog has had few chances, and must not be slowed down further.

const (
	retriesPerStep = 10 // The first step has no wait, and each later one doubles it.
	firstRetryWait = 2 * time.Second
	lastRetryWait  = 15 * time.Minute
)

// backOff turns a planned retry into a hold if it isn't due yet, and reports whether it did. That
// hold is the one in the log, so there is nothing to record.
func (p *Plan) backOff(a *history.Action) bool {
	s := p.s
	if s.engine.Options.Alone || s.journal.clock.setBack || a.Status != history.Held {
		return false
	}

	f := s.facts(a)
	due := retryDue(f)
	if !f.Now.Before(due) {
		return false
	}

	p.holdUnrecorded(a.Hold.Reason, holdMessage(a.Hold, s.lookup))
	p.AutoResolves = true
	p.Cause = fmt.Errorf("after %d retries, the next one is due at %s", a.LoopRetries, due.UTC().Format(time.RFC3339))
	return true
}

// retryDue returns when a held action may be retried, by the store's clock. It depends only on the
// log, so all passes and all processes agree. It doesn't depend on the last hold, because a lookup
// that fails in a new way records another one, which would restart the wait.
func retryDue(f decide.Facts) time.Time {
	a := f.Action
	retriedAt := time.UnixMilli(a.RetriedMS)
	step := a.LoopRetries / retriesPerStep
	if step == 0 {
		return retriedAt
	}

	wait := min(firstRetryWait<<min(step-1, 20), lastRetryWait)
	jitter := fnv.New64a()
	fmt.Fprint(jitter, a.LoopRetries, a.ID)
	wait -= time.Duration(jitter.Sum64() % uint64(wait/2))

	// If a pass skips the retry, the next pass must still be in time for it.
	if !f.Expires.IsZero() {
		wait = min(wait, f.Expires.Sub(retriedAt)/2)
	}
	if left := f.KeyLeft(); left > 0 && left != receipt.Forever && f.MayHaveArrived() {
		wait = min(wait, f.Now.Add(left).Sub(retriedAt)/2)
	}
	return retriedAt.Add(wait)
}
