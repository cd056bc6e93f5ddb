package limit

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/receipt"
)

// line hands out the tokens of a rate limit in order of arrival. It is safe for concurrent use.
//
// Only the first in line reserves a token, because [rate.Reservation.Cancel] doesn't return a whole one once there
// is a later reservation. If everyone reserved, requests that are refused or whose callers give up would use up
// the rate, and a large backlog would stop the target altogether.
type line struct {
	limiter *rate.Limiter
	front   *semaphore.Weighted // held by the first in line; a semaphore serves its waiters in order

	mu      sync.Mutex
	waiting int // those in line that have no reservation yet
}

func newLine(perSecond float64) *line {
	return &line{limiter: rate.NewLimiter(rate.Limit(perSecond), burstOf(perSecond)), front: semaphore.NewWeighted(1)}
}

func (l *line) setRate(perSecond float64) {
	l.limiter.SetLimit(rate.Limit(perSecond))
	l.limiter.SetBurst(burstOf(perSecond))
}

// burstOf returns how many tokens an idle line saves up, which is one second's worth.
func burstOf(perSecond float64) int { return max(1, int(perSecond)) }

// wait waits for a token until ctx ends. If the line is longer than longest, it returns a [DelayError] at once.
// After any error, no token has been used.
func (l *line) wait(ctx context.Context, longest time.Duration) error {
	if err := l.join(longest); err != nil {
		return err
	}
	if err := l.front.Acquire(ctx, 1); err != nil {
		l.leave()
		return err
	}
	defer l.front.Release(1)

	reservation := l.reserve()
	if delay := reservation.Delay(); delay > 0 {
		if err := backoff.Sleep(ctx, delay); err != nil {
			reservation.Cancel()
			return err
		}
	}
	return nil
}

// join takes the last place in line, unless its token is more than longest away.
func (l *line) join(longest time.Duration) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	missing := float64(l.waiting+1) - l.limiter.Tokens() // Tokens is negative while there is a reservation.
	wait := time.Duration(missing / float64(l.limiter.Limit()) * float64(time.Second))
	if wait > longest {
		return &DelayError{
			Reason: receipt.ReasonThrottled,
			Wait:   wait,
			text:   fmt.Sprintf("not sent: the target's rate limit is used up for the next %s", wait.Round(time.Second)),
		}
	}

	l.waiting++
	return nil
}

func (l *line) leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting--
}

// reserve trades the first place in line for a reservation. That is one step, so that join never sees both or neither.
func (l *line) reserve() *rate.Reservation {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting--
	return l.limiter.Reserve()
}
