package limit

import (
	"math"
	"time"
)

// A Window tells Run's scheduler how many jobs a target can start soon. Any more would only stand
// in line, where they would delay callers, and the jobs of the other queues.
type Window struct {
	// Jobs is how many jobs of one queue may be waiting for the target at once. It is at least one.
	Jobs int
	// Interval is the time between the turns of PerSecond, or zero if there is no such limit.
	Interval time.Duration
	// OpensIn is positive if no job should wait yet, because the next turn is still far away.
	OpensIn time.Duration
	// Throttled reports that a request has run into the service's own rate limit within the last
	// minute, and Answered that another has got through since.
	Throttled, Answered bool
}

// nearTurn is how close the next turn must be before a job may wait for it.
const nearTurn = longestRateWait / 2

// Window returns the target's window, for a job that begins with a lookup or with a request. It
// also marks the target as used, so that a worker with a backlog keeps its share however long it
// waits for a turn.
func (l *Limiter) Window(forLookup bool) Window {
	w := Window{Jobs: math.MaxInt}
	if l == nil {
		return w
	}

	l.set.mu.Lock()
	defer l.set.mu.Unlock()
	t := l.set.target(l)
	w.Throttled = time.Since(t.throttled) < time.Minute
	w.Answered = t.answered

	// A single job would leave the target idle while the next one is being read.
	const fewest = 2
	if l.config.Parallel > 0 {
		w.Jobs = max(t.quota.slots.usable(), fewest)
	}
	if l.config.PerSecond <= 0 {
		return w
	}

	line := t.quota.requests
	if forLookup {
		line = t.quota.lookups
	}
	interval, untilNext := line.pace()
	w.Interval = interval
	w.OpensIn = max(untilNext-nearTurn, 0)
	w.Jobs = min(w.Jobs, max(int(time.Second/interval), fewest))

	// Two queues send requests. A caller who comes after both of their windows must still get a
	// place in line.
	if (2*fewest+1)*interval > longestRateWait {
		w.Jobs = 1
	}
	return w
}
