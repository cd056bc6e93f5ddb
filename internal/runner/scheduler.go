package runner

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

const (
	pollInterval = time.Second
	maxJobs      = 128             // jobs in progress at once
	perTarget    = limit.BatchSize // jobs of one target, so that a slow service doesn't block the others

	yieldFor  = 3 * pollInterval // see [scheduler.yield]
	stopGrace = 3 * time.Second  // how long a stop waits for the log to lease or release a job
)

// scheduler polls the log for due jobs, and recovers as many at once as its limits allow.
type scheduler struct {
	*Runner
	jobs  sync.WaitGroup
	freed chan struct{} // receives a value when a job is done

	polls map[string]pendingPoll // by target: see [scheduler.pollPending]

	mu       sync.Mutex
	running  int                  // jobs in progress
	byTarget map[string]int       // jobs in progress
	unknown  map[string]avoidance // targets that aren't configured in this worker
	yields   map[string]time.Time // by target: see [scheduler.yield]
}

// avoidance is a period in which the worker leaves the jobs of an unknown target to other workers.
type avoidance struct {
	until  time.Time
	length time.Duration
	wanted bool // start the period once no more jobs are due, so that all are held and reported first
}

// longer starts a new period of twice the length, between one and ten minutes.
func (a avoidance) longer() avoidance {
	length := min(max(2*a.length, time.Minute), 10*time.Minute)
	return avoidance{until: time.Now().Add(length), length: length}
}

func newScheduler(r *Runner) *scheduler {
	return &scheduler{
		Runner: r, freed: make(chan struct{}, 1), polls: map[string]pendingPoll{},
		byTarget: map[string]int{}, unknown: map[string]avoidance{}, yields: map[string]time.Time{},
	}
}

func (s *scheduler) run(ctx context.Context) {
	defer s.jobs.Wait()

	for ctx.Err() == nil {
		if s.round(ctx) {
			continue
		}

		select {
		case <-ctx.Done():
		case <-s.woken:
		case <-s.freed:
			time.Sleep(time.Millisecond) // Jobs often finish together, and one poll can replace them all.
		case <-time.After(backoff.Jitter(pollInterval)):
		}
	}
}

// round starts recovering the jobs that are due, and reports whether more may be due already.
func (s *scheduler) round(ctx context.Context) (more bool) {
	room, skip := s.room()
	if room <= 0 {
		return false
	}

	resting := s.Limits.Resting()
	s.pollPending(ctx, resting)
	skip = append(skip, resting...)

	// If a stop interrupted Due, it might lease jobs without returning them, and nobody could release those.
	graceful, cancel := s.withGrace(ctx)
	defer cancel()
	due, _ := s.Log.Due(graceful, room, s.Engine.Options.Lease, skip) // After an error, the next round tries again.
	for _, entry := range due {
		s.begin(ctx, entry)
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	for target, a := range s.unknown {
		if a.wanted && len(due) < room && !slices.Contains(skip, target) {
			s.unknown[target] = a.longer()
		}
	}
	return len(due) == room
}

// pendingPoll is the scheduler's position in the pending jobs of a resting target, that is, one
// whose limits are currently refusing requests.
type pendingPoll struct {
	at    time.Time
	after store.Entry
}

// pollPending starts a batch of the due lookups of pending actions, for targets that are resting.
//
// WorkerStore.Due returns pending jobs only after all others, and the backlog of a resting target never
// runs out. Without this, a payout would not be polled for as long as one endpoint is down.
func (s *scheduler) pollPending(ctx context.Context, resting []string) {
	maps.DeleteFunc(s.polls, func(_ string, p pendingPoll) bool { return time.Since(p.at) > time.Minute })

	for _, target := range resting {
		poll := s.polls[target]
		room, skip := s.room()
		if time.Since(poll.at) < limit.RestInterval || room <= 0 || slices.Contains(skip, target) {
			continue
		}

		// After the last page, or an error, the next poll starts over.
		page, _ := s.Log.List(ctx, store.Filter{States: []store.State{store.Pending}, Target: target, After: poll.after, Limit: room})
		poll = pendingPoll{at: time.Now()}
		if len(page) == room {
			poll.after = page[len(page)-1]
		}

		s.polls[target] = poll

		for _, entry := range page {
			if entry.Wait == 0 {
				s.begin(ctx, entry)
			}
		}
	}
}

// room returns how many more jobs may begin, and the targets whose jobs may not.
func (s *scheduler) room() (jobs int, skip []string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for target, n := range s.byTarget {
		if n >= s.targetShare() {
			skip = append(skip, target)
		}
	}

	for target, a := range s.unknown {
		if time.Now().Before(a.until) {
			skip = append(skip, target)
		}
	}

	for target, from := range s.yields {
		if since := time.Since(from); since >= 0 && since < yieldFor {
			skip = append(skip, target)
		}
	}
	return min(maxJobs-s.running, s.targetShare()), skip
}

// targetShare returns how many jobs of one target may be in progress. The caller holds mu.
func (s *scheduler) targetShare() int {
	if s.running >= maxJobs/2 { // Several services are slow, so leave room for the others.
		return perTarget / 4
	}
	return perTarget
}

// begin recovers a job in the background.
func (s *scheduler) begin(ctx context.Context, entry store.Entry) {
	s.mu.Lock()
	s.running++
	s.byTarget[entry.Target]++
	s.mu.Unlock()
	s.jobs.Go(func() {
		defer func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.running--
			s.uncount(entry.Target)
			wake(s.freed)
		}()
		isBusy := s.recoverJob(ctx, entry.Job, false, func(result Result, nextTarget string) bool {
			switch {
			case errors.Is(result.Err, history.ErrUnsupported) && len(s.Heartbeat.Others()) > 0:
				s.yield(ctx, entry)
			case result.Reason == receipt.ReasonUnknownTarget:
				s.avoid(ctx, result.Request.Intent.Target)
			}
			return s.move(&entry, nextTarget)
		})

		switch {
		case ctx.Err() != nil || s.Engine.Options.Lifetime.Open.Err() != nil:
			// Run is stopping, perhaps while the job was still waiting for its turn to send.
			s.release(ctx, entry, 0)
		case isBusy && entry.State == store.Active && entry.Worker == "":
			// A local call is using the job. It holds no claim, so it may finish without an append.
			s.release(ctx, entry, pollInterval)
		}
	})
}

// release makes a job due after wait, so that it doesn't sit out the whole lease of WorkerStore.Due. It does
// nothing if an append has already replaced that lease.
func (s *scheduler) release(ctx context.Context, entry store.Entry, wait time.Duration) {
	ctx, cancel := s.withGrace(ctx)
	defer cancel()
	_ = s.Log.Postpone(ctx, entry.Job, entry.Events, wait) // On an error, the lease expires instead.
}

// withGrace returns a context that outlasts ctx by stopGrace, unless the worker's shutdown ends first.
func (s *scheduler) withGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	graceful, cancel := engine.EndWith(context.WithoutCancel(ctx), s.Engine.Options.Lifetime.Log)
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(stopGrace, cancel) })
	return graceful, func() {
		stop()
		cancel()
	}
}

// avoid leaves the jobs of a target to other workers for a while, if this worker doesn't know the
// target.
func (s *scheduler) avoid(ctx context.Context, target string) {
	if _, err := s.Engine.Service(ctx, target); err == nil {
		return // The target exists, and only this request is unusable.
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.unknown[target]
	a.wanted = time.Now().After(a.until)
	s.unknown[target] = a
}

// yield leaves a job that a newer version wrote to the workers that can read it.
//
// During a rolling upgrade, a busy old worker would otherwise win the job's lease every time it is
// due. So yield makes the job due at the start of a minute, and every worker that couldn't read it
// skips its target for a few seconds from then.
func (s *scheduler) yield(ctx context.Context, entry store.Entry) {
	from := time.Now().Add(time.Minute - yieldFor).Truncate(time.Minute)
	s.mu.Lock()
	s.yields[entry.Target] = from
	s.mu.Unlock()
	_ = s.Log.Postpone(ctx, entry.Job, entry.Events, max(time.Until(from), 0)) // On an error, the lease expires instead.
}

// move transfers a running job to the target of its next action. It reports false if that target
// already has its share of jobs.
func (s *scheduler) move(entry *store.Entry, target string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if target != entry.Target && s.byTarget[target] >= s.targetShare() {
		return false
	}
	s.byTarget[target]++
	s.uncount(entry.Target)
	entry.Target = target
	return true
}

// uncount removes a job from those in progress for a target. The caller holds mu.
func (s *scheduler) uncount(target string) {
	s.byTarget[target]--
	if s.byTarget[target] == 0 {
		delete(s.byTarget, target)
	}
}
