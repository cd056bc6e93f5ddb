package intentlog

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/receipt"
)

// limiter limits the concurrent requests to a target, and the requests per second. It also
// pauses all requests when the service asks for that, or after several consecutive
// connection failures, so that an outage doesn't use up the attempts of every action. Pauses
// are shared with other workers: see fleet.go.
type limiter struct {
	of    bounds
	slots *semaphore.Weighted
	rate  *rate.Limiter // nil if there is no limit

	// mu guards the fields below.
	mu        sync.Mutex
	used      time.Time     // last call of enter
	first     chan struct{} // closed when the first request has completed; nil before it starts
	failed    int           // consecutive connection failures
	throttled bool          // the service asked for a pause, and has not accepted a request since
	until     time.Time     // end of the pause, if throttled or after too many failures
	pauses    atomic.Int64  // counts when a pause began or grew; may be read without mu
	reserved  int           // slots withheld for other workers
	reserve   int           // slots to withhold for them
	onPause   func()        // called when a long pause begins; may be nil
}

// The limiter pauses after failuresToPause failures. Each further failure doubles the pause.
const (
	failuresToPause = 5
	firstPause      = 500 * time.Millisecond
	longestPause    = 30 * time.Second

	// longestTurn is the longest wait for the rate limit. A request that would wait longer
	// fails with a PausedError, so that another worker may send it.
	longestTurn = 10 * time.Second
)

// bounds are the configured limits of a target.
type bounds struct {
	parallel  int
	perSecond float64
}

func boundsOf(t Target) bounds { return bounds{max(t.Parallel, 0), t.PerSecond} }

func newLimiter(t Target) *limiter {
	p := &limiter{of: boundsOf(t)}
	p.slots = semaphore.NewWeighted(int64(cmp.Or(p.of.parallel, 64)))
	if t.PerSecond > 0 {
		p.rate = rate.NewLimiter(rate.Limit(t.PerSecond), max(1, int(t.PerSecond)))
	}
	return p
}

// enter waits until a request may be sent. waited reports whether that took time, in which
// the log may have changed. again exempts a caller that follows the service's own retry
// delay from the pause.
func (p *limiter) enter(ctx context.Context, again bool) (leave func(decide.Response), waited bool, err error) {
	waited = p.awaitFirst(ctx)
	if !p.slots.TryAcquire(1) {
		waited = true
		if err := p.slots.Acquire(ctx, 1); err != nil {
			return nil, true, err
		}
	}
	pauses := p.pauses.Load()
	if err = p.paused(again); err == nil && p.rate != nil {
		turn := p.rate.Reserve()
		switch wait := turn.Delay(); {
		case wait > longestTurn:
			turn.Cancel()
			err = &remote.PausedError{Reason: receipt.ReasonThrottled, After: wait}
		case wait > 0:
			waited = true
			if err = backoff.Sleep(ctx, wait); err != nil {
				turn.Cancel()
			} else if p.pauses.Load() != pauses {
				err = p.paused(again)
			}
		}
	}
	if err != nil {
		p.leave(decide.Response{Result: decide.Unsent}, pauses)
		return nil, true, err
	}
	return func(a decide.Response) { p.leave(a, pauses) }, waited, nil
}

// awaitFirst makes the other requests wait for the result of the first one, for at most a second.
// If the service is unavailable, they need not be sent.
func (p *limiter) awaitFirst(ctx context.Context) (waited bool) {
	p.mu.Lock()
	first := p.first
	if p.used = time.Now(); first == nil {
		p.first = make(chan struct{})
	}
	p.mu.Unlock()
	if first == nil {
		return false
	}
	select {
	case <-first:
		return false
	default:
	}
	limited, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	select {
	case <-first:
	case <-limited.Done():
		p.mu.Lock()
		defer p.mu.Unlock()
		p.releaseFirst(first) // a slow service: let all requests pass
	}
	return true
}

// releaseFirst releases the requests that wait for the first one. The caller holds mu.
func (p *limiter) releaseFirst(first chan struct{}) {
	select {
	case <-first:
	default:
		close(first)
	}
}

// paused returns an [remote.PausedError] during a pause. After the pause it lets one request
// pass, and pauses again until that request has completed.
func (p *limiter) paused(again bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait := time.Until(p.until)
	switch {
	case p.failed < failuresToPause && (!p.throttled || again):
		return nil
	case wait <= 0:
		p.until = time.Now().Add(min(firstPause<<min(max(p.failed-failuresToPause, 0), 10), longestPause))
		return nil
	case p.throttled:
		return &remote.PausedError{Reason: receipt.ReasonThrottled, After: wait}
	}
	return &remote.PausedError{Reason: receipt.ReasonUnreachable, Next: wait}
}

// leave ends a request and updates the pause by its result. pauses is their count when the
// request began.
func (p *limiter) leave(a decide.Response, pauses int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reserved < p.reserve {
		p.reserved++
	} else {
		p.slots.Release(1)
	}
	if p.first != nil {
		p.releaseFirst(p.first)
	}
	switch {
	case a.Result == decide.Unsent && a.Err == nil: // no request was sent
	case a.Result == decide.Unprocessed && a.After > 0:
		p.failed = 0
		p.pause(a.After)
	case a.Reply.Code == 0 && (a.Result == decide.Unsent || a.Result == decide.Lost && a.Reason == receipt.ReasonTransport):
		p.failed++
	case p.pauses.Load() != pauses && time.Until(p.until) > firstPause:
		p.failed = 0 // a request from before the pause doesn't end it
	default:
		p.failed, p.throttled = 0, false
	}
}

// pause starts a pause of d that the service asked for. The caller holds mu.
func (p *limiter) pause(d time.Duration) {
	if until := time.Now().Add(d); !p.throttled || until.After(p.until) {
		p.throttled, p.until = true, until
		p.pauses.Add(1)
		if d > time.Second && p.onPause != nil {
			p.onPause()
		}
	}
}
