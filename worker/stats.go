package worker

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Stats is a snapshot of the unfinished work in a log, for monitoring.
type Stats struct {
	Held    int // jobs with a held action
	Pending int // jobs with a pending action
	Active  int // jobs with an action in progress or waiting for a worker
	Waiting int // jobs of [Worker.Job] without an open action, whether or not their function is running

	Holds    []HeldStats    // held actions, by target and reason
	Backlog  []BacklogStats // active jobs, by target
	Breakers []BreakerStats // open circuit breakers, oldest first

	// Oldest is when the oldest held or active request was recorded, unless it waits for a pause to
	// end. OldestPending is the same for pending requests. Each is zero if there is no such request.
	Oldest, OldestPending time.Time

	// OldestWaiting is the time of the last event of the job that has been waiting longest for a call
	// of [Worker.Job], or zero if there is none. Jobs whose function is running don't count, within
	// the limits described at [Worker.Unfinished].
	OldestWaiting time.Time

	// Undelivered is the number of jobs with an outcome that the store's OnOutcome hasn't accepted
	// yet. Counting stops at 1,000. OldestUndelivered is when the oldest of those outcomes was
	// recorded, or zero if there is none.
	Undelivered       int
	OldestUndelivered time.Time

	// LogRegressed reports whether this worker has seen [store.ErrLogRegressed] since it was
	// opened.
	LogRegressed bool
}

// HeldStats counts the held actions of one target and one reason.
type HeldStats struct {
	Target       string
	Reason       receipt.Reason
	AutoResolves bool // whether [Worker.Run] may resolve them without an operator
	Held         int
}

// BacklogStats counts the jobs whose next request goes to one target, and is either waiting to be
// sent or in flight.
type BacklogStats struct {
	Target string
	Jobs   int
	Oldest time.Time // when the oldest of the requests was recorded
	// Paused reports that an operator has paused the target. Its holds that would resolve by
	// themselves then count as active, because they can't be retried.
	Paused bool
}

// BreakerStats describes an open circuit breaker: see Target.BreakerThreshold. Each worker has its
// own breakers. The breakers of other workers are reported as of their last heartbeat.
type BreakerStats struct {
	Worker   string
	Target   string    // or, if targets on one host share the breaker, a pattern such as "bank/tenant-*"
	Endpoint string    // such as "POST /orders/*/refunds"; segments with a digit become *. "Target.Ready" if that has failed
	Since    time.Time // when the breaker opened
	Waiting  int       // jobs that wait to send a request to the target, at any of its endpoints, including wrapped calls
}

// Stats counts the open jobs of the log. The counts include the jobs of all workers, so
// export them from one worker only, or take the maximum.
//
// If the log can't be read, Stats returns an error. LogRegressed and the list of Breakers are valid
// even then, but the counts are not. On Fluss, Stats fails if no bucket answers within four
// seconds. If only some are unreachable, it fails too, unless this process calls Run and has read
// them. It then counts their last known jobs, as it can while a server takes over a second to answer.
func (w *Worker) Stats(ctx context.Context) (Stats, error) {
	var s Stats
	groups, err := w.countJobs(ctx)
	var paused history.Pauses
	if i := slices.IndexFunc(groups, func(g store.Group) bool { return history.IsPauseEntry(g.State, g.Reason) }); i >= 0 && err == nil {
		groups = slices.Delete(groups, i, i+1)
		paused, err = w.lastingPauses(ctx)
	}
	if err == nil {
		s.addJobs(groups, paused)
		err = s.countUndelivered(ctx, w.log)
	}
	if err == nil && s.Waiting > 0 {
		s.OldestWaiting, err = w.runner.OldestWaiting(ctx)
	}

	for _, b := range w.limits.Breakers(w.engine.Options.Worker) {
		s.Breakers = append(s.Breakers, BreakerStats{
			Worker: b.Worker, Target: b.Target, Endpoint: b.Endpoint, Since: b.Since, Waiting: b.Waiting(groups),
		})
	}
	s.LogRegressed = w.log.regressed.Load()
	return s, err
}

// countJobs counts the open jobs, and fails if the log is unreachable.
//
// During an outage, the Fluss store's Count may answer from memory, which keeps the console
// working but would silence the alert about the log. So the store is pinged too. The two calls run at the
// same time, because a Count that has nothing in memory yet waits much longer than a scrape can.
func (w *Worker) countJobs(ctx context.Context) ([]store.Group, error) {
	ping := storeadmin.Of(w.log).Ping
	if ping == nil {
		return w.log.Count(ctx, store.Filter{})
	}

	begun := time.Now()
	calls, ctx := errgroup.WithContext(ctx)
	var groups []store.Group
	calls.Go(func() (err error) {
		groups, err = w.log.Count(ctx, store.Filter{})
		return err
	})
	calls.Go(func() error { return w.log.watch(ctx, "Ping", begun, ping(ctx)) })

	err := calls.Wait()
	return groups, err
}

func (w *Worker) lastingPauses(ctx context.Context) (history.Pauses, error) {
	all, now, err := engine.ViewPauses(ctx, w.log)
	return all.At(now), err
}

func (s *Stats) addJobs(groups []store.Group, paused history.Pauses) {
	for _, g := range groups {
		reason := receipt.Reason(g.Reason)
		switch {
		case decide.WaitsForWorker(g) && paused.Of(g.Target) != nil:
			s.Active += g.Jobs
			s.addBacklog(g, true)
		case g.State == store.Held:
			s.Held += g.Jobs
			s.Holds = append(s.Holds, HeldStats{g.Target, reason, decide.AutoResolves(reason, g.Manual), g.Jobs})
			s.Oldest = earlier(s.Oldest, g.Oldest)
		case g.State == store.Pending:
			s.Pending += g.Jobs
			s.OldestPending = earlier(s.OldestPending, g.Oldest)
		case g.State == store.Waiting:
			s.Waiting += g.Jobs
		default:
			s.Active += g.Jobs
			s.Oldest = earlier(s.Oldest, g.Oldest)
			s.addBacklog(g, false)
		}
	}
}

func (s *Stats) addBacklog(g store.Group, isPaused bool) {
	i := slices.IndexFunc(s.Backlog, func(b BacklogStats) bool { return b.Target == g.Target })
	if i < 0 {
		s.Backlog = append(s.Backlog, BacklogStats{Target: g.Target, Jobs: g.Jobs, Oldest: g.Oldest, Paused: isPaused})
		return
	}

	s.Backlog[i].Jobs += g.Jobs
	s.Backlog[i].Oldest = earlier(s.Backlog[i].Oldest, g.Oldest)
}

func (s *Stats) countUndelivered(ctx context.Context, log store.WorkerStore) error {
	lister, ok := store.As[store.UndeliveredLister](log)
	if !ok {
		return nil
	}

	const limit = 1000
	outcomes, err := lister.Undelivered(ctx, limit)
	if err != nil || len(outcomes) == 0 {
		return err
	}

	s.Undelivered = len(outcomes)
	s.OldestUndelivered = outcomes[0].Since
	return nil
}

// earlier returns the earlier of two times. A zero a means that there is none yet.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}
