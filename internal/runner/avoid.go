package runner

import (
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/history"
)

// avoided holds the targets whose jobs all three schedulers leave to other workers for a while. The
// zero value is ready to use, and it is safe for concurrent use.
type avoided struct {
	mu      sync.Mutex
	unknown map[string]period // targets that aren't configured in this worker
	newer   map[string]period // see [avoided.yield]
	paused  map[string]period // see [avoided.leavePaused]
}

type period struct {
	from   time.Time
	length time.Duration
}

func (p period) isNow() bool {
	since := time.Since(p.from)
	return since >= 0 && since < p.length
}

// targets returns the targets to avoid now.
func (a *avoided) targets() (names []string) {
	a.mu.Lock()
	defer a.mu.Unlock()

	for _, periods := range []map[string]period{a.unknown, a.newer, a.paused} {
		for target, p := range periods {
			if p.isNow() {
				names = append(names, target)
			}
		}
	}
	return names
}

// leaveUnknown avoids a target that this worker doesn't know. Each period is twice as long as the
// last, between one and ten minutes.
func (a *avoided) leaveUnknown(target string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.unknown == nil {
		a.unknown = map[string]period{}
	}

	if last := a.unknown[target]; !last.isNow() {
		a.unknown[target] = period{time.Now(), min(max(2*last.length, time.Minute), 10*time.Minute)}
	}
}

// leavePaused avoids a paused target that this worker doesn't know, until a minute after the pause.
// Otherwise the worker would hold much of the backlog, which falls due all at once.
func (a *avoided) leavePaused(target string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.paused == nil {
		a.paused = map[string]period{}
	}
	a.paused[target] = period{time.Now(), time.Minute}
}

// extendPaused keeps avoiding the targets that are still paused.
func (a *avoided) extendPaused(lasting history.Pauses) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for target, p := range a.paused {
		if lasting.Of(target) != nil {
			a.paused[target] = period{time.Now(), p.length}
		}
	}
}

// yield leaves a job that a newer version wrote to the workers that can read it, and returns when
// to make it due.
//
// During a rolling upgrade, a busy old worker would otherwise win the job's lease every time it is
// due. So the job falls due at the start of a minute, and every worker that couldn't read it
// skips its target for a few seconds from then.
func (a *avoided) yield(target string) (wait time.Duration) {
	const length = 3 * pollInterval

	a.mu.Lock()
	defer a.mu.Unlock()
	if a.newer == nil {
		a.newer = map[string]period{}
	}

	from := time.Now().Add(time.Minute - length).Truncate(time.Minute)
	a.newer[target] = period{from, length}
	return max(time.Until(from), 0)
}
