package limit

import (
	"strings"
	"time"
)

// A program may have a target for each of hundreds of tenants. If their service is down, none of
// them sends enough requests to open its own breaker, and the whole backlog ends up in manual
// review. So targets on the same host share a second breaker for each endpoint.
//
// A few broken tenants must not stop the healthy ones, so the shared breaker is limited in three
// ways. It delays only the backlog. It counts only one failure of each target, until that target
// gets an answer. And a target that hasn't failed doesn't have to wait long for a probe.

// healthyProbeWait is the longest time between the probes of a shared breaker, for targets that
// haven't failed lately.
const healthyProbeWait = 5 * time.Second

// host is the state that the targets on one host share. The mutex of the [Set] guards it.
type host struct {
	breakers breakers
	prefix   string // what the names of its targets have in common
}

// host returns the state of a limiter's host, or nil if it has none. The caller holds s.mu.
func (s *Set) host(l *Limiter) *host {
	if l.config.Host == "" {
		return nil
	}

	h := s.hosts[l.config.Host]
	if h == nil {
		h = &host{prefix: l.name}
		s.hosts[l.config.Host] = h
	}

	for !strings.HasPrefix(l.name, h.prefix) {
		h.prefix = h.prefix[:len(h.prefix)-1]
	}
	return h
}

// name returns a pattern for the host's targets, such as "bank/tenant-*". Operators see that
// instead of the host, because the name goes into the log, which records no part of a URL.
func (h *host) name() string { return h.prefix + "*" }
