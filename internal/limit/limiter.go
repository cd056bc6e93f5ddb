package limit

import (
	"context"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// Limiter admits the requests to one target. A nil Limiter admits everything.
type Limiter struct {
	set    *Set
	name   string
	config Config
}

// target is the state behind a [Limiter]. The mutex of the [Set] guards it.
type target struct {
	config   Config
	quota    *quota
	breakers breakers

	retryAfterEnd time.Time // of the longest Retry-After that any worker has received

	used      time.Time // when a request or a lookup last asked for admission
	throttled time.Time // when a request last ran into the service's rate limit
	answered  bool      // a request has been answered since
	permits   int       // requests that are waiting for admission or in flight
}

// Request describes a request that asks for admission.
type Request struct {
	Method, Path string

	// SafeRetry marks the retry of an action that is already in doubt, which its contract or
	// AtLeastOnce allows. Sending it costs no further manual review, so it ignores the breaker, and
	// its failure doesn't count. A few requests that always fail therefore can't block healthy
	// ones.
	SafeRetry bool
	// SDKRetry marks the retry of an SDK that has seen the service's response and follows its own
	// backoff. It ignores both the breaker and the target's Retry-After.
	SDKRetry bool
	// Wrapped marks the request of a program that handles failures itself, and may drop a write that
	// is refused. It ignores the Retry-After that another request has received, because an error in
	// place of the service's own 429 would bypass that handling. Only the limits that the target sets
	// apply to it, and the breaker only if that spares a review.
	Wrapped bool
	// RetryableFor is how long the request could be sent again without manual review, if it failed.
	RetryableFor time.Duration
	// Backlog marks a request of Run, for which no caller is waiting.
	Backlog bool
	// Scheduled marks such a request if its job is within the target's [Window]. Those of RunOnce
	// aren't.
	Scheduled bool
	// FirstOfCall marks the first request that a waiting caller makes. It ignores a breaker whose
	// last failure was a rate limit, which may well apply to just one recipient, and costs no
	// manual review.
	FirstOfCall bool
	// HadRetryAfter marks a request whose action was asked to wait before. Another Retry-After is
	// probably about that action alone, so it doesn't delay the target unless the request is a
	// probe.
	HadRetryAfter bool
}

// DelayError reports that a request can't be sent yet.
type DelayError struct {
	Reason receipt.Reason
	Wait   time.Duration // how long to wait before asking again
	// Closed is set if the cause is an open circuit breaker. The channel is closed as soon as the
	// breaker is, which may be before Wait has passed.
	Closed <-chan struct{}

	text string
}

func (e *DelayError) Error() string { return e.text }

// Acquire waits for the target's quota and returns a permit for one request. During a Retry-After,
// or if a breaker of the endpoint is open, Acquire doesn't wait, and returns a [DelayError].
func (l *Limiter) Acquire(ctx context.Context, req Request) (*Permit, error) {
	if l == nil {
		return nil, nil
	}

	p, err := l.newPermit(req)
	if err != nil {
		return nil, err
	}

	p.allotment, err = p.quota.acquire(ctx, req)
	if err == nil {
		err = p.admit() // The service may have failed while this request waited.
	}
	if err != nil {
		p.Release(Result{})
		return nil, err
	}
	return p, nil
}

// AwaitLookup waits until the target's rate limit allows a lookup, however long that takes. It
// fails only if ctx ends.
func (l *Limiter) AwaitLookup(ctx context.Context) error {
	if l == nil || l.config.PerSecond <= 0 {
		return nil
	}

	l.set.mu.Lock()
	lookups := l.set.target(l).quota.lookups
	l.set.mu.Unlock()
	return lookups.wait(ctx, receipt.Forever)
}

// Permit is the right to send one request. Its holder must call [Permit.Use] if it sends the
// request, and [Permit.Release] once in any case.
type Permit struct {
	limiter  *Limiter
	target   *target
	host     *host // may be nil
	quota    *quota
	request  Request
	endpoint string

	allotment allotment
	sequence  uint64
	probes    []*probe // one for each open breaker that the request tests
}

// newPermit returns a permit that is not admitted yet. It refuses a request that would only wait
// for the quota in vain.
func (l *Limiter) newPermit(req Request) (*Permit, error) {
	p := &Permit{limiter: l, request: req, endpoint: endpointOf(req.Method, req.Path)}

	l.set.mu.Lock()
	defer l.set.mu.Unlock()
	p.target = l.set.target(l)
	p.host = l.set.host(l)
	p.quota = p.target.quota
	if delay := p.delay(); delay != nil {
		return nil, delay
	}
	p.target.permits++
	return p, nil
}

// admit lets the request go, as a probe if its breaker is open.
func (p *Permit) admit() error {
	p.limiter.set.mu.Lock()
	defer p.limiter.set.mu.Unlock()
	if delay := p.delay(); delay != nil {
		return delay
	}

	p.limiter.set.admitted++
	p.sequence = p.limiter.set.admitted
	for _, b := range []*breaker{p.ownBreaker(), p.sharedBreaker()} {
		if b != nil {
			p.probes = append(p.probes, b.startProbe())
		}
	}
	return nil
}

// Renew admits the request again after a delay, in which the service may have failed or sent a
// Retry-After. It returns a [DelayError] if so. A probe keeps its turn. p may be nil.
func (p *Permit) Renew() error {
	if p == nil || len(p.probes) > 0 {
		return nil
	}
	return p.admit()
}

// Use notes that the request is being sent. Otherwise its turn of PerSecond goes to the next
// request when the permit is released. p may be nil.
func (p *Permit) Use() {
	if p != nil {
		p.allotment.unusedTurn = false
	}
}

// delay returns the first reason why the request may not be sent now, or nil.
func (p *Permit) delay() *DelayError {
	if left := p.target.retryAfterLeft(); left > 0 && !p.request.SDKRetry && !p.request.Wrapped {
		return &DelayError{
			Reason: receipt.ReasonThrottled,
			Wait:   left,
			text:   fmt.Sprintf("not sent: the service asked to wait for another %s", left.Round(time.Millisecond)),
		}
	}

	if own := p.ownBreaker(); own != nil {
		due := own.nextProbe()
		if p.request.Wrapped {
			due = own.nextWrappedProbe()
		}
		if delay := own.delay(due); delay != nil {
			return delay
		}
	}

	shared := p.sharedBreaker()
	switch own := p.target.breakers.find(p.endpoint); {
	case shared == nil:
		return nil
	case own == nil || !own.toldHost || time.Since(own.failed) > forgetAfter: // It has no recent failure that the shared breaker counts.
		return shared.delay(shared.nextProbeWithin(healthyProbeWait))
	}
	return shared.delay(shared.nextProbe())
}

// ownBreaker returns the target's breaker if it is open and the request must obey it, and otherwise
// nil.
func (p *Permit) ownBreaker() *breaker {
	b := p.target.breakers.findOpen(p.endpoint)
	if b == nil || !p.obeysBreaker() || (p.request.FirstOfCall && b.lastFailure.IsRateLimit) {
		return nil
	}
	return b
}

// sharedBreaker is like ownBreaker for the breaker of the target's host.
func (p *Permit) sharedBreaker() *breaker {
	if p.host == nil || !p.obeysBreaker() || !p.request.Backlog {
		return nil
	}
	return p.host.breakers.findOpen(p.endpoint)
}

func (p *Permit) obeysBreaker() bool {
	r := p.request
	return !r.SafeRetry && !r.SDKRetry && !r.outlastsOutage(r.RetryableFor) && p.limiter.config.BreakerThreshold >= 0
}

// outlastsOutage reports whether the request is wrapped, and can be retried for so long that the
// breaker would spare no review. An open breaker would only keep the program from noticing that the
// service is back.
func (r Request) outlastsOutage(retryableFor time.Duration) bool {
	return r.Wrapped && retryableFor > time.Hour
}

// Result is what a request has shown about the health of its service. The zero Result shows
// nothing, which is right for a request that wasn't sent after all.
type Result struct {
	// Answered is true if the service handled the request, even if it rejected it.
	Answered bool
	// Failure is why the request failed. It is empty if the request didn't fail.
	Failure receipt.Reason
	// IsOutage reports that the failure was a 5xx or a missing response, and IsRateLimit that the
	// service declined to process the request because it gets too many, usually with a 429.
	IsOutage, IsRateLimit bool
	// NotReady is the message of a Target.Ready that has failed, and is otherwise empty. It must
	// not be logged.
	NotReady string
	// RetryableFor is how long the failed request can be sent again without manual review.
	RetryableFor time.Duration
	// RetryAfter is the wait that the service asked for.
	RetryAfter time.Duration
}

// Release returns the permit and reports the result of its request. p may be nil.
func (p *Permit) Release(result Result) {
	if p == nil {
		return
	}

	if p.request.HadRetryAfter && len(p.probes) == 0 {
		result.RetryAfter = 0
	}
	if p.request.outlastsOutage(result.RetryableFor) {
		result.Failure = ""
	}

	// The result must be noted before the slot is freed, or the next request would overtake it.
	changed := p.note(result)
	p.quota.release(p.allotment)

	set := p.limiter.set
	for _, b := range changed {
		if result.Answered {
			set.logger.Info("circuit breaker closed", "target", b.Target, "endpoint", b.Endpoint, "duration", time.Since(b.Since))
		} else {
			set.logger.Warn("circuit breaker opened", "target", b.Target, "endpoint", b.Endpoint, "reason", string(result.Failure), "since", b.Since)
		}
	}
	if len(changed) > 0 || result.RetryAfter > time.Second {
		signal(set.changed)
	}
}

// note applies a result to the target and its host. It returns the breakers that a failure has
// opened, or that an answer has closed.
func (p *Permit) note(result Result) (changed []Breaker) {
	p.limiter.set.mu.Lock()
	defer p.limiter.set.mu.Unlock()

	t := p.target
	t.permits--
	t.extendRetryAfter(time.Now().Add(result.RetryAfter))
	switch {
	case result.IsRateLimit:
		t.throttled = time.Now()
		t.answered = false
	case result.Answered:
		t.answered = true
	}
	for _, probe := range p.probes {
		probe.end(result)
	}

	add := func(name string, b *breaker) {
		if b != nil {
			changed = append(changed, Breaker{Target: name, Endpoint: b.label(), Since: b.opened})
		}
	}

	switch threshold := p.limiter.config.BreakerThreshold; {
	case result.Answered:
		add(p.limiter.name, t.breakers.noteAnswer(p.endpoint, p.sequence))
		if p.host != nil {
			add(p.host.name(), p.host.breakers.noteAnswer(p.endpoint, p.sequence))
		}

	case result.Failure != "" && p.obeysBreaker():
		add(p.limiter.name, t.breakers.noteFailure(p.endpoint, p.sequence, result, threshold))
		if own := t.breakers.find(p.endpoint); p.host != nil && result.IsOutage && !own.toldHost {
			own.toldHost = true
			add(p.host.name(), p.host.breakers.noteFailure(p.endpoint, p.sequence, result, threshold))
		}
	}
	return changed
}

// extendRetryAfter delays the target's requests until end. Nothing ever shortens that wait.
func (t *target) extendRetryAfter(end time.Time) {
	if end.After(t.retryAfterEnd) {
		t.retryAfterEnd = end
	}
}

func (t *target) retryAfterLeft() time.Duration { return max(time.Until(t.retryAfterEnd), 0) }
