// Package limit decides when a worker may send its next request to a target.
//
// Three independent things can delay a request:
//
//   - The target's quota, which limits concurrent requests and requests per second (quota.go,
//     slots.go, line.go). Run takes only as many jobs as that can start soon (window.go).
//   - A wait that the service asked for with Retry-After. It covers the whole target, and all
//     workers observe it (limiter.go).
//   - A circuit breaker, which opens when the requests to one endpoint keep failing (breaker.go).
//     Each worker has its own, because another may have newer credentials or a better network.
//     Targets on the same host also share one (host.go).
//
// Workers tell each other about all three in the notes of their heartbeats (note.go). A note also
// says whether its worker alerts operators to holds.
//
// Nothing here decides whether a request is safe, so this package may act on any signal. But a
// delay isn't harmless. If a retry waits until its idempotency key has expired, the action needs
// manual review, or AtLeastOnce sends a duplicate.
package limit

import (
	"log/slog"
	"maps"
	"sync"
	"time"
)

// forgetAfter is how long a target or an endpoint must go unused before its state is dropped. A
// program may have a target for each tenant, so that state must not accumulate.
const forgetAfter = 10 * time.Minute

// Set holds the state of all targets of one worker. It is safe for concurrent use.
type Set struct {
	logger  *slog.Logger
	changed chan struct{}

	mu       sync.Mutex
	targets  map[string]*target
	hosts    map[string]*host
	admitted uint64 // requests admitted so far, which gives each one a sequence number
	fleet    fleet  // what the other workers reported in their last heartbeats

	alerters int // see [Set.AnnounceAlerts]
}

// NewSet returns an empty Set. The logger is told when a circuit breaker opens or closes.
func NewSet(logger *slog.Logger) *Set {
	return &Set{logger: logger, changed: make(chan struct{}, 1), targets: map[string]*target{}, hosts: map[string]*host{}}
}

// Config holds the settings of a target. Except for Host, they are the fields of the same names in
// intentlog.Target.
type Config struct {
	Host             string // of the target's Base; empty if it doesn't use HTTP
	Parallel         int
	PerSecond        float64
	BreakerThreshold int
}

// Limiter returns the limiter of a target. All limiters of one target share their state.
func (s *Set) Limiter(name string, config Config) *Limiter {
	return &Limiter{set: s, name: name, config: config}
}

// Changed returns a channel that receives a value when the other workers should get a new note.
func (s *Set) Changed() <-chan struct{} { return s.changed }

// signal wakes the receiver of c, whose capacity is one, without waiting for it.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default: // A signal is already pending.
	}
}

// target returns the state of a limiter's target and marks it as used. The caller holds s.mu.
func (s *Set) target(l *Limiter) *target {
	t := s.targets[l.name]
	if t == nil {
		t = &target{}
		s.targets[l.name] = t
	}

	wasShared := t.isShared()

	// FindTarget may return other settings at any time. A Retry-After and the breakers outlast that.
	if t.quota == nil || t.config != l.config {
		t.config = l.config
		t.quota = newQuota(l.config)
		t.share(s.fleet.usageOf(l.name))
	}

	t.used = time.Now()
	if !wasShared && t.isShared() { // Until the workers have heard of each other, each uses the whole limit.
		signal(s.changed)
	}
	return t
}

// forgetUnused drops the targets, hosts and breakers that nobody has needed for a while. The caller
// holds s.mu.
func (s *Set) forgetUnused() {
	maps.DeleteFunc(s.targets, func(_ string, t *target) bool {
		t.breakers.forgetUnused()
		isIdle := t.permits == 0 && len(t.breakers.failing) == 0 && t.retryAfterLeft() == 0
		return isIdle && time.Since(t.used) > forgetAfter
	})

	inUse := map[string]bool{}
	for _, t := range s.targets {
		inUse[t.config.Host] = true
	}
	maps.DeleteFunc(s.hosts, func(name string, h *host) bool {
		h.breakers.forgetUnused()
		return !inUse[name] && len(h.breakers.failing) == 0
	})
}
