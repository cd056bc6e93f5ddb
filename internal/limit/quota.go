package limit

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	defaultParallel = 64

	// maxScheduled is how many slots the jobs of Run's scheduler may fill. If those hang, callers
	// still have an eighth of the default.
	maxScheduled = defaultParallel - defaultParallel/8

	// longestRateWait is the longest that a request waits for the rate limit. One that would wait
	// longer is refused, so that another worker may send it.
	longestRateWait = 10 * time.Second
	// longestScheduledWait replaces that for a job within its [Window], which callers must not
	// crowd out. Only a target that allows a few requests a minute has so long a line.
	longestScheduledWait = time.Minute
)

// quota limits the concurrent requests to a target, and the requests per second. It is safe for
// concurrent use.
type quota struct {
	config Config
	slots  *slots
	// A job of Run's scheduler needs one of these before it may wait for one of slots. So however
	// many jobs are ready to send, a caller waits for at most one round of them.
	scheduled *slots
	requests  *line // nil if there is no rate limit
	lookups   *line // likewise

	firstBegun atomic.Bool
	firstEnded chan struct{} // see [quota.awaitFirst]
	endFirst   func()
}

func newQuota(config Config) *quota {
	parallel := cmp.Or(max(config.Parallel, 0), defaultParallel)
	q := &quota{config: config, slots: newSlots(parallel), scheduled: newSlots(min(parallel, maxScheduled)), firstEnded: make(chan struct{})}
	q.endFirst = sync.OnceFunc(func() { close(q.firstEnded) })
	if config.PerSecond > 0 {
		q.requests = newLine(config.PerSecond)
		q.lookups = newLine(config.PerSecond)
	}
	return q
}

// allotment is what one request has acquired of a quota.
type allotment struct {
	slots      []*slots
	unusedTurn bool
}

// acquire waits until a request is within the limits. The caller passes the result to release, even
// after an error.
func (q *quota) acquire(ctx context.Context, req Request) (got allotment, err error) {
	needed := []*slots{q.slots}
	longest := longestRateWait
	switch {
	case req.Scheduled:
		needed = []*slots{q.scheduled, q.slots}
		longest = longestScheduledWait
	case req.Wrapped && q.config.Parallel <= 0: // The program has chosen its own concurrency.
		needed = nil
	}

	if !req.Wrapped {
		q.awaitFirst(ctx)
	}
	for _, s := range needed {
		if err := s.acquire(ctx); err != nil {
			return got, err
		}
		got.slots = append(got.slots, s)
	}

	if q.requests != nil {
		err = q.requests.wait(ctx, longest)
		got.unusedTurn = err == nil
	}
	return got, err
}

// awaitFirst lets the first request go alone, and makes the others wait for its result for up to a
// second. If the service sends a Retry-After, they need not be sent.
func (q *quota) awaitFirst(ctx context.Context) {
	isFirst := !q.firstBegun.Swap(true)
	if isFirst {
		return
	}

	select {
	case <-q.firstEnded:
		return // This is the usual case, which needs no timer.
	default:
	}
	select {
	case <-q.firstEnded:
	case <-ctx.Done():
	case <-time.After(time.Second):
		q.endFirst()
	}
}

func (q *quota) release(got allotment) {
	q.endFirst()
	if got.unusedTurn {
		q.requests.giveBack()
	}
	for _, s := range got.slots {
		s.release()
	}
}

// divide reduces the limits to one worker's equal share.
func (q *quota) divide(workers int) {
	if q.requests != nil {
		share := q.config.PerSecond / float64(workers)
		q.requests.setRate(share)
		q.lookups.setRate(share)
	}

	if q.config.Parallel > 0 { // The default applies to each worker.
		share := max(1, q.config.Parallel/workers)
		q.slots.limit(share)
		q.scheduled.limit(share)
	}
}
