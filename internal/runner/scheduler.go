package runner

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

const (
	pollInterval = time.Second
	maxLanes     = 1024            // beyond this many, idle ones are forgotten even if no page comes back short
	stopGrace    = 3 * time.Second // how long a stop waits for the log to lease or release a job
)

// scheduler leases the due jobs of one queue, as many of each target as its [lane] has room for,
// and recovers them. The section "The scheduler" in docs/contributing/design.md explains the rules.
type scheduler struct {
	*Runner
	queue store.Queue
	jobs  sync.WaitGroup
	// givesWayTo is set for the polls, which may lock that scheduler while they hold mu. See
	// polls.go.
	givesWayTo *scheduler

	mu        sync.Mutex
	lanes     map[string]*lane // by target
	pressure  pressure         // as of the last round
	unknown   map[string]bool  // targets to avoid once no more jobs are due, so that all are held and reported first
	timer     *time.Timer      // starts the next round
	nextAt    time.Time        // when it does
	reserveAt time.Time        // the earliest time for another round in the reserve
}

func newScheduler(r *Runner, queue store.Queue) *scheduler {
	return &scheduler{Runner: r, queue: queue, lanes: map[string]*lane{}, unknown: map[string]bool{}, timer: time.NewTimer(pollInterval)}
}

func (s *scheduler) run(ctx context.Context) {
	defer s.timer.Stop()
	defer s.jobs.Wait()

	// If a stop interrupted Due, it might lease jobs without returning them, and nobody could
	// release those.
	graceful, cancel := s.withGrace(ctx)
	defer cancel()

	for ctx.Err() == nil {
		if s.round(ctx, graceful) {
			continue
		}

		select {
		case <-ctx.Done():
		case <-s.woken[s.queue]:
		case <-s.timer.C:
		}
	}
}

// round starts recovering the jobs that are due, and reports whether more may be due already.
func (s *scheduler) round(ctx, graceful context.Context) (more bool) {
	size, room := s.plan()
	if size <= 0 {
		return false
	}

	begun := time.Now()
	due, err := s.Log.Due(graceful, s.queue, size, s.Engine.Options.Lease, room)
	if err != nil {
		return false // The next round tries again.
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, entry := range due {
		p := s.newPlaceLocked(entry)
		s.jobs.Go(func() { s.process(ctx, entry, p) })
	}

	// The reserve is there for fairness, and must not take up the time in which the other places
	// could be refilled.
	if s.pressure.inReserve {
		s.reserveAt = time.Now().Add(2 * time.Since(begun))
	}

	more = len(due) == size
	if !more || len(s.lanes) > maxLanes {
		more = s.catchUpLocked(room) || more
	}
	return more
}

// plan begins a round. It returns how many jobs to ask for, and the targets that have room for
// fewer.
func (s *scheduler) plan() (size int, room map[string]int) {
	s.mu.Lock()
	defer s.mu.Unlock()

	wait := backoff.Jitter(pollInterval)
	s.nextAt = time.Now().Add(wait)
	s.timer.Reset(wait)

	s.pressure = pressureOf(s.lanes)
	if left := time.Until(s.reserveAt); s.pressure.inReserve && left > 0 {
		s.wakeLocked(left)
		return 0, nil
	}

	room = map[string]int{}
	for target, l := range s.lanes {
		if n := l.room(s.pressure); n < s.pressure.page {
			room[target] = n
		}
		if l.isResting() {
			s.wakeLocked(max(time.Until(l.restUntil), pollInterval/4))
		}
	}
	for _, target := range s.avoided.targets() {
		room[target] = 0
	}
	return s.pressure.page, room
}

// catchUpLocked is called when a page comes back short, which shows that the targets with room have
// no more jobs due. It reports whether that gives other targets another turn.
func (s *scheduler) catchUpLocked(room map[string]int) (more bool) {
	hadRoom := func(target string) bool {
		n, isLimited := room[target]
		return !isLimited || n > 0
	}

	for target := range s.unknown {
		if hadRoom(target) {
			s.avoided.leaveUnknown(target)
		}
	}
	clear(s.unknown)

	// Until now, an idle lane had to be kept, or the next page would have overrun its window.
	for target, l := range s.lanes {
		switch {
		case l.size() > 0:
		case hadRoom(target) && !l.isResting():
			delete(s.lanes, target)
		case l.hadTurn:
			more = true
		}
		l.hadTurn = false
	}
	return more
}

// refillLocked starts a round for a lane that may have room again.
func (s *scheduler) refillLocked(l *lane) {
	// While the jobs in line last, one round can serve many turns and many lanes. But if places are
	// scarce, another lane may be waiting for this one.
	var lasts time.Duration
	if !s.pressure.inReserve {
		lasts = time.Duration(l.jobs[waiting]) * min(l.window.Interval, time.Second)
	}
	s.wakeLocked(max(lasts/4, time.Millisecond)) // Jobs often finish together.
}

// wakeLocked starts the next round within d.
func (s *scheduler) wakeLocked(d time.Duration) {
	if at := time.Now().Add(d); at.Before(s.nextAt) {
		s.nextAt = at
		s.timer.Reset(d)
	}
}

// process recovers a job that the scheduler has leased.
func (s *scheduler) process(ctx context.Context, entry store.Entry, p *place) {
	defer p.leave()

	_, pauseEnds := s.pauses.get()
	skipped := s.recoverJob(ctx, entry.Job, false, p, func(result Result) {
		p.noteResult(result.Outcome)
		switch {
		case errors.Is(result.Err, history.ErrUnsupported) && len(s.Heartbeat.Others()) > 0:
			s.release(ctx, entry, s.avoided.yield(entry.Target))
		case result.Pause != nil:
			s.park(ctx, entry, result.ParkedFor, pauseEnds)
			if errors.Is(result.NoTarget, intentlog.ErrUnknownTarget) && len(s.Heartbeat.Others()) > 0 {
				s.avoided.leavePaused(strings.Clone(result.Request.Intent.Target))
			}
		case result.Reason == receipt.ReasonUnknownTarget:
			s.noteUnknown(ctx, result.Request.Intent.Target)
		}
	})

	lease := s.Engine.Options.Lease
	hasClaim := entry.State != store.Active || entry.Worker != ""
	switch {
	case ctx.Err() != nil || s.Engine.Options.Lifetime.Open.Err() != nil:
		// Run is stopping, perhaps while the job was still waiting for its turn to send.
		s.release(ctx, entry, 0)
	case errors.Is(skipped, intentlog.ErrJobBusy) && hasClaim:
		// A claim's lease often ends just before its worker counts as dead.
		s.release(ctx, entry, lease/8)
	case errors.Is(skipped, engine.ErrNoRoom) && s.queue == store.Enqueued && p.target == entry.Target:
		// The job was at the head of its target's backlog, and returns there.
		age := entry.Due.Sub(entry.Since) - lease // when it was leased, by the store's clock
		s.release(ctx, entry, -(age + time.Since(p.begun)))
	case skipped != nil:
		// A local call that holds no claim may finish without an append, which would make the job
		// due.
		s.release(ctx, entry, pollInterval)
	}
}

// noteUnknown has the scheduler leave the jobs of a target to other workers, if this worker doesn't
// know the target.
func (s *scheduler) noteUnknown(ctx context.Context, target string) {
	if _, err := s.Engine.Service(ctx, target); err == nil {
		return // The target exists, and only this request is unusable.
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.unknown[target] = true
}

// release makes a job due after wait, so that it doesn't sit out the whole lease of
// WorkerStore.Due. It does nothing if an append has already replaced that lease.
func (s *scheduler) release(ctx context.Context, entry store.Entry, wait time.Duration) {
	ctx, cancel := s.withGrace(ctx)
	defer cancel()
	_ = s.Log.Postpone(ctx, entry.Job, entry.Events, wait) // On an error, the lease expires instead.
}

// withGrace returns a context that outlasts ctx by stopGrace, unless the worker's shutdown ends
// first.
func (s *scheduler) withGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	graceful, cancel := engine.EndWith(context.WithoutCancel(ctx), s.Engine.Options.Lifetime.Log)
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(stopGrace, cancel) })
	return graceful, func() {
		stop()
		cancel()
	}
}
