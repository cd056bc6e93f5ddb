package engine

import "time"

// clock estimates the store's time from its last reading.
type clock struct {
	reading time.Time // the store's time in its last response
	got     time.Time // when that response arrived
	// The store's time was at most bound when the local time was boundAt. A store may report too
	// early a time for a job's first append, so the clock keeps the latest bound of all responses.
	bound, boundAt time.Time
	setBack        bool // the store's clock was set back
}

func (c *clock) set(now, asked time.Time) {
	c.reading = now
	c.got = time.Now()
	if c.bound.IsZero() || now.Add(elapsed(asked)).After(c.latest()) {
		c.bound = now
		c.boundAt = asked
	}
}

// latest returns an upper bound on the store's time. Use it to check that a deadline hasn't passed.
func (c *clock) latest() time.Time { return c.bound.Add(elapsed(c.boundAt)) }

// earliest returns a lower bound on the store's time. Use it to check that a wait is over.
func (c *clock) earliest() time.Time { return c.reading.Add(time.Since(c.got)) }

// localTimeOf returns an upper bound for the local time at which an event was committed. The event
// must have been in the log at the last reading.
func (c *clock) localTimeOf(commitMS int64) time.Time {
	committed := time.UnixMilli(commitMS).Add(time.Second) // A store may report a time that is this early.
	return c.got.Add(-max(c.reading.Sub(committed), 0))
}

// elapsed returns the time since t. See [between].
func elapsed(t time.Time) time.Duration { return between(t, time.Now()) }

// between returns the time from start to end by the monotonic clock or the wall clock, whichever is
// longer. The monotonic clock may stop while the machine is suspended.
func between(start, end time.Time) time.Duration {
	return max(end.Sub(start), end.Round(0).Sub(start.Round(0)), 0)
}

// isAfter reports whether t is after u by both the monotonic clock and the wall clock.
func isAfter(t, u time.Time) bool { return t.After(u) && t.Round(0).After(u.Round(0)) }
