package limit

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/intentlog/intentlog/receipt"
)

// maxSaved is how much unused time a line makes up for. A service that enforces its limit counts
// every second by itself, so a line that saved up a whole one would exceed the limit twofold after
// each lull.
const maxSaved = 100 * time.Millisecond

// line hands out the turns of a rate limit in order of arrival. It is safe for concurrent use.
//
// Only the first in line waits for a particular turn, so a request that gives up uses none, and
// those behind it move up. Package rate can't do that, nor take back a turn that has gone unused.
type line struct {
	front *semaphore.Weighted // held by the first in line; a semaphore serves its waiters in order
	moved chan struct{}       // tells the first in line that next has changed

	mu       sync.Mutex
	interval time.Duration // between turns
	next     time.Time     // the next turn; in the past if one is free
	waiting  int           // including the first in line
}

func newLine(perSecond float64) *line {
	l := &line{front: semaphore.NewWeighted(1), moved: make(chan struct{}, 1)}
	l.setRate(perSecond)
	return l
}

// setRate changes the rate, which also applies to the wait for the next turn.
func (l *line) setRate(perSecond float64) {
	const year = 365 * 24 * time.Hour // keeps an absurd rate from overflowing
	interval := time.Duration(min(max(float64(time.Second)/perSecond, 1), float64(year)))

	l.mu.Lock()
	defer l.mu.Unlock()
	if left := time.Until(l.next); left > 0 && interval != l.interval {
		l.moveLocked(time.Duration(float64(left)*float64(interval)/float64(l.interval)) - left)
	}
	l.interval = interval
}

// pace returns the time between turns, and the time until the next one, whoever is waiting for it.
func (l *line) pace() (interval, untilNext time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.interval, max(time.Until(l.next), 0)
}

// wait waits for a turn until ctx ends. If that is more than longest away, it returns a
// [DelayError] at once. After any error, no turn has been used.
func (l *line) wait(ctx context.Context, longest time.Duration) error {
	if err := l.join(longest); err != nil {
		return err
	}
	defer l.leave()

	if err := l.front.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.front.Release(1)

	for left := l.take(); left > 0; left = l.take() {
		select {
		case <-time.After(left):
		case <-l.moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// join takes the last place in line, unless its turn is more than longest away.
func (l *line) join(longest time.Duration) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.waiting == 0 { // The turn that is free now counts toward the time that is saved.
		l.forfeitLocked(max(maxSaved-l.interval, 0))
	}

	wait := float64(time.Until(l.next)) + float64(l.waiting)*float64(l.interval)
	if longest != receipt.Forever && wait > float64(longest) {
		// The request should return while there is still a place in line, and before a job of Run
		// may take it.
		return &DelayError{
			Reason: receipt.ReasonThrottled,
			Wait:   time.Duration(wait) - (longestRateWait+nearTurn)/2,
			text:   fmt.Sprintf("not sent: the target's rate limit is used up for the next %s", time.Duration(wait).Round(time.Second)),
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

// take takes the next turn if it has come. Otherwise it returns the time until then.
func (l *line) take() (left time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.forfeitLocked(maxSaved)
	left = time.Until(l.next)
	if left <= 0 {
		l.next = l.next.Add(l.interval)
	}
	return left
}

// giveBack returns a turn that wasn't used, so that the first in line gets it.
func (l *line) giveBack() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.moveLocked(-l.interval)
}

func (l *line) moveLocked(by time.Duration) {
	l.next = l.next.Add(by)
	signal(l.moved)
}

// forfeitLocked drops the turns that have been free for longer than saved.
func (l *line) forfeitLocked(saved time.Duration) {
	if earliest := time.Now().Add(-saved); l.next.Before(earliest) {
		l.next = earliest
	}
}
