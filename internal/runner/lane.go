package runner

import (
	"time"

	"github.com/intentlog/intentlog/internal/limit"
)

const (
	maxPlaces = 128 // jobs of one queue that are in progress at once
	perTarget = 32  // once a target has this many, it gets no more, so that a slow service doesn't block the others

	quickJob = 2 * time.Second // see pressure.sparesQuick

	// While its limits refuse requests, a lane rests for outageRest after every perTarget jobs.
	// That is often enough for actions to expire and for probes to vary, and it keeps the load on
	// the log low.
	outageRest = 5 * time.Second
	// longestRest is short enough to notice a limit that has been raised.
	longestRest = 30 * time.Second
)

// phase is what a job in progress is doing.
type phase uint8

const (
	reading phase = iota // it hasn't been admitted yet
	waiting              // for the target's limits
	serving              // its request or lookup is with the service, or the result is being recorded
)

// lane is one target's part of a scheduler. The scheduler's mutex guards it.
type lane struct {
	jobs    [serving + 1]int // by phase
	window  limit.Window     // as the last job has found it
	hadTurn bool             // it has got a job since a page last came back short
	isQuick bool             // its last job took less than quickJob
	// hasBacklog reports that a job hasn't fit in the window. Only then does Due hear of the
	// window, because that makes it look at every target, and thousands of them may have just a job
	// or two.
	hasBacklog bool
	lastWait   time.Duration // how long the last job was in the queue
	sawFailure bool          // a request or a poll has failed since the lane was last idle

	batch       int       // refusals that count toward the next rest, or polls
	throttled   int       // polls that the service has turned away since the last full batch
	throttledAt time.Time // when there were last too many of those; see notePoll
	restUntil   time.Time
	restEnds    <-chan struct{} // ends the rest early when it is closed; may be nil
}

func (l *lane) size() int { return l.jobs[reading] + l.jobs[waiting] + l.jobs[serving] }

// room returns how many more jobs the lane can take.
func (l *lane) room(p pressure) int {
	mayRefill := l.isQuick && p.sparesQuick
	isServed := l.hadTurn || (l.size() > 0 && !mayRefill)
	switch {
	case l.isResting(), l.size() >= p.share, p.inReserve && isServed:
		return 0
	case l.hasBacklog:
		return max(l.window.Jobs-l.jobs[reading]-l.jobs[waiting], 0)
	}
	return perTarget
}

func (l *lane) isResting() bool {
	select {
	case <-l.restEnds:
		return false
	default:
		return time.Now().Before(l.restUntil)
	}
}

// rest keeps the lane from taking jobs for d, or until ends is closed. ends may be nil.
func (l *lane) rest(d time.Duration, ends <-chan struct{}) {
	l.batch = 0
	l.restUntil = time.Now().Add(min(d, longestRest))
	l.restEnds = ends
}

// countRefusal counts a job whose request the target's limits have refused, and rests the lane
// after a whole batch.
func (l *lane) countRefusal(delay *limit.DelayError) {
	l.batch++
	if l.batch >= perTarget {
		l.rest(min(delay.Wait, outageRest), delay.Closed)
	}
}

// pressure says how a scheduler divides its places, given how many of them are taken.
type pressure struct {
	share int // a lane that has this many jobs gets no more
	page  int // how many jobs to ask for

	// inReserve reports that only the last quarter of the places is left. That goes in turn to the
	// lanes that have no job, so that a dozen services that hang, or a great many busy ones, don't
	// shut out a healthy one.
	inReserve bool
	// sparesQuick reports that over half of the reserve is free. A lane whose jobs end quickly then
	// needn't be empty to get more, which would have it wait for the slowest job of each page.
	sparesQuick bool
}

func pressureOf(lanes map[string]*lane) pressure {
	// The first two jobs in a line cost almost nothing, and there may be hundreds of slowly paced
	// targets.
	const idlePerPlace = 32
	var taken, idle int
	for _, l := range lanes {
		taken += l.size()
		if l.window.Jobs < perTarget { // Otherwise they are about to be sent.
			n := min(l.jobs[waiting], 2)
			idle += n
			taken -= n
		}
	}
	taken += idle / idlePerPlace

	// The share falls in one step. If it shrank with the free places, a few hanging targets would
	// take them all.
	const unreserved = maxPlaces - maxPlaces/4
	switch {
	case taken < maxPlaces/2:
		return pressure{share: perTarget, page: perTarget}
	case taken < unreserved:
		return pressure{share: perTarget / 4, page: min(perTarget/4, unreserved-taken)}
	}
	return pressure{share: perTarget / 4, page: min(perTarget/8, maxPlaces-taken), inReserve: true, sparesQuick: taken < maxPlaces-maxPlaces/8}
}
