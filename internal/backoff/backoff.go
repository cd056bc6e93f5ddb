// Package backoff computes the waits between attempts.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Exponential returns first, doubled n times but at most limit, with [Jitter].
func Exponential(first, limit time.Duration, n int) time.Duration {
	return Jitter(min(first<<min(n, 20), limit))
}

// Jitter returns a random duration between d/2 and d.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }

// Sleep waits for d. If ctx ends first, it returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
