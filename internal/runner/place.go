package runner

import (
	"time"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/store"
)

// A job keeps its place in a full lane from one action to the next if it has only a few left,
// because they would otherwise be sent a whole backlog apart. A longer job gets a time slice, which
// saves reading it again after each action.
const (
	fewActions = 8
	timeSlice  = time.Second
)

// place counts one job in progress in the lane of its current action's target. It implements
// [engine.Place]. Only the job's goroutine uses it.
type place struct {
	s       *scheduler
	begun   time.Time
	actions int // that the job has been through

	target string
	lane   *lane
	phase  phase
}

// newPlaceLocked counts a job that has just been leased.
func (s *scheduler) newPlaceLocked(entry store.Entry) *place {
	p := &place{s: s, begun: time.Now()}
	p.enterLocked(entry.Target)
	p.lane.hadTurn = true
	return p
}

func (p *place) enterLocked(target string) {
	if p.s.lanes[target] == nil {
		p.s.lanes[target] = &lane{}
	}

	p.target = target
	p.lane = p.s.lanes[target]
	p.phase = reading
	p.lane.jobs[reading]++
}

func (p *place) leaveLocked() {
	p.lane.jobs[p.phase]--
	p.s.refillLocked(p.lane)
}

func (p *place) leave() {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	p.leaveLocked()
}

func (p *place) setPhaseLocked(to phase) {
	p.lane.jobs[p.phase]--
	p.phase = to
	p.lane.jobs[p.phase]++
}

// Admit implements [engine.Place]. The scheduler learns a target's window only from its jobs, so
// the first page may contain more than fit.
func (p *place) Admit(target string, window limit.Window, actionsLeft int, waited time.Duration) bool {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()

	keepsPlace := p.actions > 0 && target == p.target && (actionsLeft <= fewActions || time.Since(p.begun) < timeSlice)
	if target != p.target {
		p.leaveLocked()
		p.enterLocked(target)
	}
	p.setPhaseLocked(reading)

	l := p.lane
	l.window = window
	if p.actions == 0 {
		l.lastWait = waited
	}
	if window.OpensIn > 0 {
		l.rest(window.OpensIn, nil)
	}

	isFull := window.OpensIn > 0 || (l.jobs[waiting] >= window.Jobs && !keepsPlace)
	l.hasBacklog = l.hasBacklog || isFull
	hadItsTurn := p.actions > 0 && !keepsPlace && l.room(p.s.pressure) == 0
	if isFull || hadItsTurn || (p.actions == 0 && !p.s.admitPollLocked(l, target)) {
		return false
	}

	p.setPhaseLocked(waiting)
	return true
}

// SetWaiting implements [engine.Place].
func (p *place) SetWaiting(isWaiting bool) {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()

	if isWaiting {
		p.setPhaseLocked(waiting)
		return
	}

	p.setPhaseLocked(serving)
	if p.lane.hasBacklog { // Otherwise the lane gets room only when a job is done.
		p.s.refillLocked(p.lane)
	}
}

// noteResult is called after each action of the job.
func (p *place) noteResult(out engine.Outcome) {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	p.actions++
	p.lane.isQuick = time.Since(p.begun) < quickJob
	p.lane.sawFailure = p.lane.sawFailure || out.Status == history.Held || p.lane.window.Throttled

	switch {
	case p.s.queue == store.Polls:
		p.lane.notePoll(out)
		if out.Lookup.Failed() {
			p.s.givesWayTo.noteFailedPoll(p.target)
		}
	case out.Postponed != nil:
		p.lane.countRefusal(out.Postponed)
	case out.Status == history.Confirmed || out.Status == history.Pending:
		p.lane.batch = 0
	}
}
