package limit

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	defaultParallel = 64

	// longestRateWait is the longest that a request waits for the rate limit. One that would wait
	// longer is refused, so that another worker may send it.
	longestRateWait = 10 * time.Second
)

// quota limits the concurrent requests to a target, and the requests per second. It is safe for
// concurrent use.
type quota struct {
	config   Config
	slots    *semaphore.Weighted
	requests *line // nil if there is no rate limit
	lookups  *line // likewise

	mu         sync.Mutex
	firstBegun bool
	firstEnded chan struct{} // see [quota.awaitFirst]
	endFirst   func()
	withheld   int // slots that are kept free for other workers
	toWithhold int // slots that should be
}

func newQuota(config Config) *quota {
	q := &quota{
		config:     config,
		slots:      semaphore.NewWeighted(int64(cmp.Or(max(config.Parallel, 0), defaultParallel))),
		firstEnded: make(chan struct{}),
	}
	q.endFirst = sync.OnceFunc(func() { close(q.firstEnded) })
	if config.PerSecond > 0 {
		q.requests = newLine(config.PerSecond)
		q.lookups = newLine(config.PerSecond)
	}
	return q
}

// acquire waits until a request is within the limits. The caller passes hasSlot to release, even
// after an error.
func (q *quota) acquire(ctx context.Context) (hasSlot bool, err error) {
	q.awaitFirst(ctx)
	if err := q.slots.Acquire(ctx, 1); err != nil {
		return false, err
	}
	if q.requests == nil {
		return true, nil
	}
	return true, q.requests.wait(ctx, longestRateWait)
}

// awaitFirst lets the first request go alone, and makes the others wait for its result for up to a
// second. If the service asks for a pause, they need not be sent.
func (q *quota) awaitFirst(ctx context.Context) {
	q.mu.Lock()
	isFirst := !q.firstBegun
	q.firstBegun = true
	q.mu.Unlock()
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

func (q *quota) release(hasSlot bool) {
	q.endFirst()
	if !hasSlot {
		return
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	if q.withheld < q.toWithhold {
		q.withheld++
		return
	}
	q.slots.Release(1)
}

// divide reduces the limits to one worker's equal share.
func (q *quota) divide(workers int) {
	if q.requests != nil {
		share := q.config.PerSecond / float64(workers)
		q.requests.setRate(share)
		q.lookups.setRate(share)
	}
	if q.config.Parallel <= 0 {
		return // The default applies to each worker.
	}

	// A semaphore can't shrink, so the other workers' slots are acquired and kept. Slots that are in
	// use now are withheld when they are released.
	q.mu.Lock()
	defer q.mu.Unlock()
	q.toWithhold = q.config.Parallel - max(1, q.config.Parallel/workers)
	for q.withheld < q.toWithhold && q.slots.TryAcquire(1) {
		q.withheld++
	}
	if q.withheld > q.toWithhold {
		q.slots.Release(int64(q.withheld - q.toWithhold))
		q.withheld = q.toWithhold
	}
}
