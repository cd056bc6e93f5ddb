package intentlog

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Run recovers jobs until ctx ends or the worker is closed. It then returns the error of ctx
// or [ErrClosed]. Start it once, in a goroutine.
//
// Run finishes the actions that the worker's previous process left open, looks up unknown
// outcomes, and sends recorded requests that were never sent. It takes over the jobs of
// workers that died, deletes old jobs, and calls Options.OnHold.
//
// Run retries a held action after a second at first, then at growing intervals: up to 5
// minutes while the service can't be reached, up to hours for other reasons. It doesn't
// retry an action that needs an operator's decision.
//
// If the log is a local file, such as one of sqlitestore, Run also serves intentctl on a
// Unix socket. The socket's path is the file's path with -ctl appended. Any user who may
// write to the file may use the socket.
func (w *Worker) Run(ctx context.Context) error {
	leave, err := w.enter()
	if err != nil {
		return err
	}
	defer leave()
	r := &runner{Worker: w, busy: map[string]int{}, skip: map[string]pause{}, yields: map[string]time.Time{}, freed: make(chan struct{}, 1)}
	defer r.jobs.Wait()
	side, stop := context.WithCancel(ctx)
	defer stop()
	if w.opts.OnHold != nil {
		r.jobs.Go(func() { w.notify(side) })
	}
	if w.opts.Retention > 0 {
		r.jobs.Go(func() { r.expire(side) })
	}
	r.jobs.Go(func() { w.serveTool(side) })
	r.jobs.Go(func() { r.resume(side) })
	for ctx.Err() == nil {
		more := r.round(ctx)
		if w.isClosed() {
			return ErrClosed
		}
		if !more {
			r.wait(ctx, pollInterval)
		}
	}
	return ctx.Err()
}

const (
	pollInterval = time.Second
	perTarget    = 32  // concurrent jobs of one target, so that a slow service doesn't block the others
	perRound     = 128 // concurrent jobs

	yieldFor = 3 * pollInterval // see [runner.yield]
)

// runner is the state of one Run.
type runner struct {
	*Worker
	jobs  sync.WaitGroup
	freed chan struct{} // receives a value when a job is done

	mu   sync.Mutex
	all  int              // jobs in progress
	busy map[string]int   // jobs in progress, by target
	skip map[string]pause // unknown targets

	yields map[string]time.Time // by target: see [runner.yield]
}

// pause is how long the worker leaves jobs of an unknown target to others.
type pause struct {
	until   time.Time
	length  time.Duration
	pending bool // begins once no more jobs are due, so that all of them are held and reported
}

// longer doubles the pause, from one minute up to ten.
func (p pause) longer() pause {
	p.length = min(max(2*p.length, time.Minute), 10*time.Minute)
	p.until, p.pending = time.Now().Add(p.length), false
	return p
}

// round starts recovering the jobs that are due, and reports whether there may be more.
func (r *runner) round(ctx context.Context) (more bool) {
	r.mu.Lock()
	free, skip := perRound-r.all, r.services.pausedTargets()
	most := r.most()
	for target, n := range r.busy {
		if n >= most {
			skip = append(skip, target)
		}
	}
	for target, p := range r.skip {
		if time.Now().Before(p.until) {
			skip = append(skip, target)
		}
	}
	for target, from := range r.yields {
		if since := time.Since(from); since >= 0 && since < yieldFor {
			skip = append(skip, target)
		}
	}
	r.mu.Unlock()
	if free <= 0 {
		r.wait(ctx, pollInterval)
		return true
	}
	limit := min(free, most)
	due, err := r.log.Due(ctx, limit, r.opts.TakeoverAfter, skip)
	if err != nil && ctx.Err() == nil && !errors.Is(err, store.ErrClosed) {
		r.logger.WarnContext(ctx, "log unavailable", "error", err)
	}
	for _, entry := range due {
		r.begin(ctx, entry)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for target, p := range r.skip {
		if p.pending && len(due) < limit && !slices.Contains(skip, target) {
			r.skip[target] = p.longer()
		}
	}
	return len(due) == limit
}

// wait waits until a job is done, or for d.
func (r *runner) wait(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-r.closing:
	case <-r.added:
	case <-r.freed:
		if d == pollInterval { // many jobs may end at once: poll for all of them together
			time.Sleep(time.Millisecond)
		}
	case <-time.After(backoff.Jitter(d)):
	}
}

// begin recovers a job in the background.
func (r *runner) begin(ctx context.Context, entry store.Entry) {
	r.mu.Lock()
	r.all++
	r.busy[entry.Target]++
	r.mu.Unlock()
	r.jobs.Go(func() {
		defer func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.all--
			r.uncount(entry.Target)
			select {
			case r.freed <- struct{}{}:
			default:
			}
		}()
		next := func(target string) bool { return r.move(&entry, target) }
		r.recoverWhile(ctx, entry.Job, false, next, func(d decision) {
			if errors.Is(d.Err, detail.ErrUnsupported) && len(r.heartbeat.Running()) > 0 {
				r.yield(ctx, entry)
			}
			if d.Reason != receipt.ReasonUnknownTarget {
				return
			}
			if _, err := r.services.get(ctx, d.Intent.Target); err != nil { // or else only this request is unusable
				r.mu.Lock()
				defer r.mu.Unlock()
				p := r.skip[d.Intent.Target]
				p.pending = time.Now().After(p.until)
				r.skip[d.Intent.Target] = p
			}
		})
	})
}

// yield leaves a job of a later version to the workers that can read it. A busy worker
// would otherwise lease it again each time that it is due. The job becomes due at the
// start of a minute, and all workers that can't read it then skip its target briefly.
func (r *runner) yield(ctx context.Context, entry store.Entry) {
	from := time.Now().Add(time.Minute - yieldFor).Truncate(time.Minute)
	r.mu.Lock()
	r.yields[entry.Target] = from
	r.mu.Unlock()
	_ = r.log.Postpone(ctx, entry.Job, entry.Events, max(time.Until(from), 0)) // or else the lease ends
}

// move counts a job for the target of its next action, and reports whether that has room.
func (r *runner) move(entry *store.Entry, target string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if target != entry.Target && r.busy[target] >= r.most() {
		return false
	}
	r.busy[target]++
	r.uncount(entry.Target)
	entry.Target = target
	return true
}

// uncount removes a job from those in progress for a target. The caller holds mu.
func (r *runner) uncount(target string) {
	if r.busy[target]--; r.busy[target] == 0 {
		delete(r.busy, target)
	}
}

// most returns how many jobs of one target may be in progress. The caller holds mu.
func (r *runner) most() int {
	if r.all >= perRound/2 { // several services are slow: leave room for the others
		return perTarget / 4
	}
	return perTarget
}

// resume recovers the jobs that the worker's previous process left active. They are not
// due yet by the index.
func (r *runner) resume(ctx context.Context) {
	filter := store.Filter{States: []store.State{store.Active}, Worker: r.opts.WorkerID}
	slots := make(chan struct{}, perTarget)
	var jobs sync.WaitGroup
	defer jobs.Wait()
	for {
		page, err := r.log.List(ctx, filter)
		if err != nil || len(page) == 0 {
			return
		}
		for _, entry := range page {
			select {
			case slots <- struct{}{}:
			case <-ctx.Done():
				return
			}
			jobs.Go(func() {
				defer func() { <-slots }()
				if !r.engine.Busy(entry.Job) {
					r.recoverJob(ctx, entry.Job, false, func(decision) {})
				}
			})
		}
		filter.After = page[len(page)-1]
	}
}

// Enqueue records an action for [Worker.Run] to perform, and returns without waiting for
// its outcome. Run starts it within about a second, in this process or another. To wait for
// the receipt, call [Worker.Do] with the same arguments.
//
// The actions of a job run one at a time, in the order in which they were enqueued. If one
// is rejected, the next still runs.
//
// Enqueueing the same request again has no effect and returns nil. A different request
// under the same name returns [ErrMismatch]. After any other error the action may have been
// recorded; call Enqueue again.
//
// With Fluss, Enqueue waits while a request of the job is in flight.
//
// With PostgreSQL, pgstore.Enqueue returns a query that does the same within the caller's
// transaction.
func (w *Worker) Enqueue(ctx context.Context, job, name string, in intent.Intent) error {
	leave, err := w.enter()
	if err != nil {
		return err
	}
	defer leave()
	if err := w.engine.Enqueue(ctx, job, name, in); err != nil {
		return err
	}
	w.Wake()
	return nil
}

// Wake makes [Worker.Run] look for enqueued actions now, instead of within a second. Call it
// after the commit of a transaction that used pgstore.Enqueue.
func (w *Worker) Wake() {
	select {
	case w.added <- struct{}{}:
	default: // a wake-up is already pending
	}
}
