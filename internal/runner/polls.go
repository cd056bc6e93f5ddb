package runner

import (
	"time"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/receipt"
)

// Many services count lookups and requests against one limit. A batch of payouts creates a poll for each, and at
// full speed those would take half of that limit, or get the batch's requests turned away. So polls give way to
// their target's requests in two cases: while a backlog is being sent, and while both get many 429s.
//
// The second case alone isn't enough. It may be only the requests that get a 429, and nginx answers 503, after which a
// request can need manual review. But neither case may arise under a steady load, or polls would fall ever further behind.

// admitPollLocked reports whether a job may begin, if s serves the polls. While a backlog is being sent, there is
// one poll a second, and they add at most a fifth to PerSecond.
func (s *scheduler) admitPollLocked(l *lane, target string) bool {
	// A fifth of a slow rate would delay results for very long, so there the polls wait for a sign that it is necessary.
	isExempt := l.window.Interval >= time.Second/3 && !l.window.Throttled && l.throttled == 0
	if isExempt || s.givesWayTo == nil || !s.givesWayTo.isSendingBacklog(target) {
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

// isSendingBacklog reports whether a target's jobs wait for longer than the ups and downs of a steady load would
// explain, which is the time that a whole lane takes.
func (s *scheduler) isSendingBacklog(target string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	l := s.lanes[target]
	return l != nil && !l.isResting() && l.lastWait > max(perTarget*l.window.Interval, 3*pollInterval)
}

// notePoll counts a poll. If a quarter of a batch is throttled, and requests are too, the lane rests.
func (l *lane) notePoll(out engine.Outcome) {
	if out.Lookup.Failed() && out.Lookup.Reason == receipt.ReasonThrottled {
		l.throttled++
	}

	l.batch++
	switch {
	case l.throttled >= perTarget/4 && l.window.Throttled:
		l.throttled = 0
		l.rest(longestRest, nil)
	case l.batch >= perTarget:
		l.throttled = 0
		l.batch = 0
	}
}
