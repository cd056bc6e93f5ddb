package limit

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// A circuit breaker keeps an outage from using up the backlog. For a service without idempotency
// keys, every request that fails with a 5xx needs manual review, while a request that was never
// sent needs nothing but patience.
//
// This breaker differs from the textbook one in that any answer closes it, even the answer to a
// request that was already in flight. A breaker that ignores answers while it is open slows a
// service that fails half of its requests to a crawl.

const (
	defaultThreshold = 5 // failures in a row that open a breaker

	firstProbeWait = 500 * time.Millisecond // doubles with each probe

	// maxEndpoints is the number of failing endpoints that get a breaker of their own. Paths may
	// contain names, so a target can have any number of endpoints. The rest share one breaker.
	maxEndpoints   = 8
	otherEndpoints = "other endpoints"
)

// ReadyEndpoint is the Endpoint of a [Breaker] whose last failure was that of the target's Ready.
// No request was sent then, so naming the real endpoint would send an operator to the wrong place.
const ReadyEndpoint = "Target.Ready"

// Breaker describes an open circuit breaker. If several targets share it, Target is the common
// prefix of their names, followed by "*".
type Breaker struct {
	Worker, Target, Endpoint string
	Since                    time.Time // when it opened
}

// Covers reports whether a target has the breaker's name, or matches its pattern.
func (b Breaker) Covers(target string) bool {
	prefix, isShared := strings.CutSuffix(b.Target, "*")
	return target == b.Target || (isShared && strings.HasPrefix(target, prefix))
}

// Waiting returns how many of a log's open jobs are waiting to send a request to the breaker's
// target. The index doesn't know endpoints, so it counts all of the target's.
func (b Breaker) Waiting(open []store.Group) (jobs int) {
	for _, g := range open {
		if b.Covers(g.Target) && decide.WaitsToBeSent(g) {
			jobs += g.Jobs
		}
	}
	return jobs
}

// endpointOf returns a request's method and path, without the parts that vary between requests to
// one endpoint: the query, and segments that contain a digit.
func endpointOf(method, path string) string {
	path, _, _ = strings.Cut(path, "?")
	segments := strings.Split(path, "/")
	for i, segment := range segments {
		if strings.ContainsAny(segment, "0123456789") {
			segments[i] = "*"
		}
	}
	return strings.TrimSpace(method + " " + strings.Join(segments, "/"))
}

// breakers holds the breakers of one target or one host. A healthy endpoint has none.
type breakers struct {
	failing map[string]*breaker // by endpoint
}

// breaker counts the failures of one endpoint since its last answer.
type breaker struct {
	endpoint     string
	failures     int
	firstFailure uint64 // sequence number of the earliest request that failed
	lastFailure  Result
	failed       time.Time // when a request last failed
	used         time.Time // when a request last failed, or was refused
	toldHost     bool      // the host's breaker has counted one of the failures

	// These fields are set while the breaker is open.
	opened    time.Time
	closed    chan struct{}
	probes    int       // probes so far
	probing   int       // probes in flight
	lastProbe time.Time // the start of the last probe; initially, when the breaker opened
}

// find returns the breaker that covers an endpoint, or nil.
func (all *breakers) find(endpoint string) *breaker {
	return cmp.Or(all.failing[endpoint], all.failing[otherEndpoints])
}

// findOpen is like find, but returns nil unless the breaker is open.
func (all *breakers) findOpen(endpoint string) *breaker {
	if b := all.find(endpoint); b != nil && b.isOpen() {
		return b
	}
	return nil
}

// noteFailure counts a failed request. If that opens a breaker, it returns the breaker.
func (all *breakers) noteFailure(endpoint string, sequence uint64, failure Result, threshold int) *breaker {
	b := all.find(endpoint)
	if b == nil {
		if len(all.failing) >= maxEndpoints {
			endpoint = otherEndpoints
		}
		if all.failing == nil {
			all.failing = map[string]*breaker{}
		}
		b = &breaker{endpoint: endpoint, firstFailure: sequence}
		all.failing[endpoint] = b
	}

	b.failures++
	b.firstFailure = min(b.firstFailure, sequence)
	b.lastFailure = failure
	b.failed = time.Now()
	b.used = b.failed
	if b.isOpen() || b.failures < cmp.Or(threshold, defaultThreshold) {
		return nil
	}

	b.opened = time.Now()
	b.lastProbe = b.opened
	b.closed = make(chan struct{})
	return b
}

// noteAnswer resets the endpoint's breaker. If the breaker was open, it returns the breaker.
func (all *breakers) noteAnswer(endpoint string, sequence uint64) *breaker {
	b := all.find(endpoint)

	// A slow request from before the outage says nothing about the service's state now.
	if b == nil || sequence < b.firstFailure {
		return nil
	}

	delete(all.failing, b.endpoint)
	if !b.isOpen() {
		return nil
	}
	close(b.closed)
	return b
}

// forgetUnused drops the breakers of endpoints that are no longer requested. They would otherwise
// stay open forever, and crowd out the breakers of other endpoints.
func (all *breakers) forgetUnused() {
	maps.DeleteFunc(all.failing, func(_ string, b *breaker) bool {
		return time.Since(b.used) > forgetAfter && b.probing == 0 && time.Since(b.nextProbe()) > forgetAfter
	})
}

func (b *breaker) isOpen() bool { return b.closed != nil }

// label returns the Endpoint to show for the breaker.
func (b *breaker) label() string {
	if b.lastFailure.NotReady != "" {
		return ReadyEndpoint
	}
	return b.endpoint
}

// delay returns why a request must wait for the open breaker, or nil if its probe is due.
func (b *breaker) delay(due time.Time) *DelayError {
	b.used = time.Now()
	wait := time.Until(due)
	if wait <= 0 {
		return nil
	}

	// A caller gives up at once if the wait is longer than its patience. It shouldn't while a probe
	// is in flight, which may close the breaker at any moment.
	if b.probing > 0 {
		wait = min(wait, time.Second)
	}

	reason := b.lastFailure.Failure
	if reason != receipt.ReasonAuth && reason != receipt.ReasonThrottled {
		reason = receipt.ReasonUnreachable
	}

	since := b.opened.UTC().Format(time.RFC3339)
	text := fmt.Sprintf("not sent: the circuit breaker has been open since %s, because requests to the service keep failing", since)
	if cause := b.lastFailure.NotReady; cause != "" {
		text = fmt.Sprintf("%s (the circuit breaker has been open since %s)", cause, since)
	}
	return &DelayError{Reason: reason, Wait: wait, Closed: b.closed, text: text}
}

// nextProbe returns when the next request may test the open breaker. The wait counts from the start
// of the last probe, so that a service that hangs doesn't delay its own recovery.
func (b *breaker) nextProbe() time.Time {
	outage := b.lastProbe.Sub(b.opened)

	// Probing is free if a failed probe can simply be sent again later. Otherwise each one costs a
	// manual review, so probes become rarer as the outage goes on.
	longest := 30 * time.Second
	if b.lastFailure.RetryableFor <= 20*outage {
		longest = min(max(5*time.Minute, outage/10), time.Hour)
	}
	return b.lastProbe.Add(min(firstProbeWait<<min(b.probes, 20), longest))
}

// nextProbeWithin is like nextProbe, but at most longest after the last probe.
func (b *breaker) nextProbeWithin(longest time.Duration) time.Time {
	return b.lastProbe.Add(min(b.nextProbe().Sub(b.lastProbe), longest))
}

// nextWrappedProbe is like nextProbe for a wrapped call. Nothing sends a refused one later, so it
// pays with more reviews for noticing the end of an outage sooner.
func (b *breaker) nextWrappedProbe() time.Time {
	outage := b.lastProbe.Sub(b.opened)
	return b.lastProbe.Add(min(max(outage/10, 2*time.Second), time.Minute))
}

// probe is a request that tests an open breaker.
type probe struct {
	breaker  *breaker
	number   int
	previous time.Time // the start of the probe before it
}

func (b *breaker) startProbe() *probe {
	p := &probe{breaker: b, number: b.probes + 1, previous: b.lastProbe}
	b.probes++
	b.probing++
	b.lastProbe = time.Now()
	return p
}

// end finishes a probe. If it wasn't sent after all, for example because its action was canceled,
// the next request takes its place.
func (p *probe) end(result Result) {
	b := p.breaker
	b.probing--
	if !result.Answered && result.Failure == "" && b.probes == p.number {
		b.probes--
		b.lastProbe = p.previous
	}
}
