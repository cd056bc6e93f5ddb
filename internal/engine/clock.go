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

// elapsed returns the time since t by the monotonic clock or the wall clock, whichever is longer.
// The monotonic clock may stop while the machine is suspended.
func elapsed(t time.Time) time.Duration {
	return max(time.Since(t), time.Now().Round(0).Sub(t.Round(0)), 0)
}
