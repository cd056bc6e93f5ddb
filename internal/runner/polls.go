package runner

import (
	"time"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/receipt"
)

// Many services count lookups and requests against one limit. A batch of payouts creates a poll for
// each, and at full speed those would take half of that limit, or get the batch's requests turned
// away. So polls give way to their target's requests in two cases: while a backlog is being sent,
// and while both get 429s.
//
// The second case alone isn't enough. It may be only the requests that get a 429, and nginx answers
// 503, after which a request can need manual review. But neither case may last under a steady load,
// or polls would fall ever further behind.

// admitPollLocked reports whether a job may begin, if s serves the polls. While they give way,
// there is one poll a second, and they add at most a fifth to PerSecond.
func (s *scheduler) admitPollLocked(l *lane, target string) bool {
	givesWay := s.givesWayTo != nil && (s.givesWayTo.backlogComesFirst(target) || l.bothAreThrottled())
	if !givesWay {
		return true
	}

	l.hasBacklog = true
	l.window.Jobs = 1
	if l.isResting() {
		return false
	}
	l.rest(max(time.Second, 5*l.window.Interval), nil)
	return true
}

// backlogComesFirst reports whether a target has a backlog to which its polls must give way.
func (s *scheduler) backlogComesFirst(target string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	l := s.lanes[target]
	if l == nil || l.isResting() {
		return false
	}

	// The ups and downs of a steady load explain a wait of up to the time that a whole lane takes.
	isBacklog := l.lastWait > max(perTarget*l.window.Interval, 3*pollInterval)
	// A fifth of a slow rate delays results for very long, which isn't worth it while the service
	// copes.
	isSlow := l.window.Interval >= time.Second/3
	return isBacklog && (l.sawFailure || !isSlow)
}

// noteFailedPoll tells the scheduler of the enqueued jobs that a target's service may be
// overloaded.
func (s *scheduler) noteFailedPoll(target string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.lanes[target]; l != nil {
		l.sawFailure = true
	}
}

// bothAreThrottled reports whether polls and requests have recently got 429s. It looks back far
// enough to cover a limit that is renewed every minute, which the polls would otherwise use up each
// time before a request is retried.
func (l *lane) bothAreThrottled() bool {
	return l.window.Throttled && time.Since(l.throttledAt) < 2*time.Minute
}

// notePoll keeps track of whether the service is throttling the polls.
func (l *lane) notePoll(out engine.Outcome) {
	switch {
	case out.Lookup.Failed() && out.Lookup.Reason == receipt.ReasonThrottled:
		l.throttled++
	case !out.Status.Open() && l.window.Answered:
		// Requests get through again, and results are waiting. If the polls stayed slow, they would
		// fall behind, and each attempt to catch up would cause the 429s that slow them again.
		l.throttledAt = time.Time{}
	}

	l.batch++
	switch {
	case l.throttled >= perTarget/4:
		l.throttledAt = time.Now()
	case l.batch < perTarget:
		return
	}
	l.throttled = 0
	l.batch = 0
}
