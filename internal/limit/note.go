package limit

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/store"
)

// note is what a worker reports with each heartbeat. It is stored as JSON, and workers of different
// versions read each other's notes, so the keys must not change.
type note struct {
	// Targets lists the targets whose quota the worker shares, and those with a Retry-After. The value
	// is the time left of that wait, in milliseconds.
	Targets map[string]int64 `json:"targets,omitempty"`
	// More has the [hashOf] each shared target that doesn't fit in Targets.
	More     []byte        `json:"more,omitempty"`
	Breakers []breakerNote `json:"breakers,omitempty"`
	// Alerts reports that the worker is running with an OnHold.
	Alerts bool `json:"alerts,omitempty"`
}

type breakerNote struct {
	Target   string `json:"target"`
	Endpoint string `json:"endpoint"`
	SinceMS  int64  `json:"since_ms"`
}

// A note is limited to about 20 KB, and is usually much smaller.
const (
	maxNoteTargets  = 100
	maxNoteHashes   = 2000
	maxNoteBreakers = 16
	maxNoteEndpoint = 100 // bytes
)

// fleet is the sum of the other workers' notes.
type fleet struct {
	targets  map[string]usage
	breakers []Breaker
	unnamed  map[targetHash]int // how many workers have a hash in their note's More
}

func (f fleet) usageOf(target string) usage {
	u := f.targets[target]
	if len(f.unnamed) > 0 {
		u.workers += f.unnamed[hashOf(target)]
	}
	return u
}

// targetHash stands for a target's name. A collision only makes a worker use less of a limit than
// it could.
type targetHash [4]byte

func hashOf(target string) targetHash {
	sum := sha256.Sum256([]byte(target))
	return targetHash(sum[:])
}

// usage is how the other workers use a target.
type usage struct {
	workers       int
	retryAfterEnd time.Time
}

// Note returns this worker's note. Since it is called at regular intervals, it also drops the state
// of targets that are no longer used.
func (s *Set) Note() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetUnused()

	n := note{Targets: map[string]int64{}, Alerts: s.alerters > 0}
	for name, t := range s.targets {
		if left := t.retryAfterLeft(); left > 0 || t.isShared() {
			n.Targets[name] = left.Milliseconds()
		}
	}
	longestFirst := slices.SortedFunc(maps.Keys(n.Targets), func(a, b string) int {
		return cmp.Or(cmp.Compare(n.Targets[b], n.Targets[a]), cmp.Compare(a, b))
	})
	for _, name := range longestFirst[min(len(longestFirst), maxNoteTargets):] {
		delete(n.Targets, name)
		if hash := hashOf(name); len(n.More) < maxNoteHashes*len(hash) {
			n.More = append(n.More, hash[:]...)
		}
	}

	open := s.ownBreakers("")
	for _, b := range open[:min(len(open), maxNoteBreakers)] {
		endpoint := b.Endpoint[:min(len(b.Endpoint), maxNoteEndpoint)]
		n.Breakers = append(n.Breakers, breakerNote{Target: b.Target, Endpoint: endpoint, SinceMS: b.Since.UnixMilli()})
	}

	if len(n.Targets) == 0 && len(n.Breakers) == 0 && !n.Alerts {
		return ""
	}
	text, _ := json.Marshal(n) // Strings and numbers always encode.
	return string(text)
}

// AnnounceAlerts makes this worker's note say that it alerts operators to holds, until stop is
// called.
func (s *Set) AnnounceAlerts() (stop func()) {
	count := func(change int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.alerters += change
	}

	count(1)
	return func() {
		count(-1)
		signal(s.changed)
	}
}

// IsAlerting reports whether [Set.AnnounceAlerts] is in effect.
func (s *Set) IsAlerting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.alerters > 0
}

// Alerts reports whether a worker's note says that it alerts operators to holds.
func Alerts(worker store.Incarnation) bool {
	var n note
	return json.Unmarshal([]byte(worker.Note), &n) == nil && n.Alerts
}

// ApplyNotes takes the notes of the other running workers. This worker reduces its quotas to an
// equal share, and observes their Retry-After waits.
func (s *Set) ApplyNotes(others []store.Incarnation) {
	reported := readNotes(others)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.fleet = reported
	for name, t := range s.targets {
		t.share(reported.usageOf(name))
	}
}

// isShared reports whether this worker claims a share of the target's limits.
func (t *target) isShared() bool {
	const sharedFor = 2 * time.Minute // after the last request
	hasLimits := t.config.Parallel > 0 || t.config.PerSecond > 0
	return hasLimits && (t.permits > 0 || time.Since(t.used) < sharedFor)
}

func (t *target) share(others usage) {
	t.extendRetryAfter(others.retryAfterEnd)
	t.quota.divide(others.workers + 1)
}

func readNotes(workers []store.Incarnation) fleet {
	f := fleet{targets: map[string]usage{}, unnamed: map[targetHash]int{}}
	for _, worker := range workers {
		var n note
		if json.Unmarshal([]byte(worker.Note), &n) != nil {
			continue // The worker has nothing to report.
		}

		for more := n.More; len(more) >= len(targetHash{}); more = more[len(targetHash{}):] {
			f.unnamed[targetHash(more)]++
		}

		for name, leftMS := range n.Targets {
			u := f.targets[name]
			u.workers++
			end := time.Now().Add(time.Duration(leftMS)*time.Millisecond - worker.Silent)
			if end.After(u.retryAfterEnd) {
				u.retryAfterEnd = end
			}
			f.targets[name] = u
		}
		for _, b := range n.Breakers {
			f.breakers = append(f.breakers, Breaker{Worker: worker.Worker, Target: b.Target, Endpoint: b.Endpoint, Since: time.UnixMilli(b.SinceMS)})
		}
	}
	return f
}

// Breakers returns the open breakers of all workers, oldest first. Those of other workers are as of
// the last heartbeat. worker is this worker's ID.
func (s *Set) Breakers(worker string) []Breaker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return oldestFirst(append(s.ownBreakers(worker), s.fleet.breakers...))
}

// BreakersOf returns the open breakers that the given workers have reported, oldest first.
func BreakersOf(workers []store.Incarnation) []Breaker {
	return oldestFirst(readNotes(workers).breakers)
}

// ownBreakers returns this worker's open breakers, oldest first. The caller holds s.mu.
func (s *Set) ownBreakers(worker string) (open []Breaker) {
	add := func(name string, all breakers) {
		oldest := map[string]time.Time{} // Ready may have opened the breakers of several endpoints.
		for _, b := range all.failing {
			if since, known := oldest[b.label()]; b.isOpen() && (!known || b.opened.Before(since)) {
				oldest[b.label()] = b.opened
			}
		}
		for endpoint, since := range oldest {
			open = append(open, Breaker{Worker: worker, Target: name, Endpoint: endpoint, Since: since})
		}
	}

	for name, t := range s.targets {
		add(name, t.breakers)
	}
	for _, h := range s.hosts {
		add(h.name(), h.breakers)
	}
	return oldestFirst(open)
}

func oldestFirst(all []Breaker) []Breaker {
	slices.SortFunc(all, func(a, b Breaker) int {
		return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Target, b.Target), strings.Compare(a.Endpoint, b.Endpoint))
	})
	return all
}
