package intentlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/guard"
	"github.com/intentlog/intentlog/internal/heartbeat"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Options configures a [Worker]. The zero value of each field selects its default.
type Options struct {
	// Targets lists the services that intents can name.
	Targets Targets
	// FindTarget looks up a target that is not in Targets, such as a customer's
	// webhook in a database. If the target does not exist, FindTarget returns
	// [ErrUnknownTarget]. Its context ends after 10 seconds.
	FindTarget func(ctx context.Context, target string) (Target, error)
	// TargetOf returns the name to pass to FindTarget for an SDK's request whose URL
	// is not below the Base of any target in Targets. Defaults to the URL's host.
	// The log records the name and never the URL, so the Base of a webhook may
	// contain a secret path.
	TargetOf func(ctx context.Context, u *url.URL) (target string, err error)

	// WorkerID identifies this worker. It must be unique among running workers, and
	// stable across restarts. A restarted worker recovers the jobs of its previous
	// process at once. Defaults to the environment variable POD_NAME, then to the
	// host name. If the ID is the host name and the log is shared, as in PostgreSQL,
	// another worker on the host may have the same ID. A worker that restarts after
	// a crash then waits for TakeoverAfter.
	WorkerID string
	// TakeoverAfter is how long another worker must send no heartbeat before this
	// worker takes over its jobs. Defaults to 1 minute. A wrong value delays
	// recovery; it never causes duplicates.
	TakeoverAfter time.Duration
	// Retention is how long the log keeps a job after it has ended. Defaults to zero,
	// which keeps all jobs. Open jobs are never deleted.
	//
	// A deleted job's ID can be used again, for a new job with new effects. So choose
	// a value longer than the time in which your queue can redeliver a message, and
	// longer than the KeyTTL of every target. With PostgreSQL, the worker's role
	// needs the DELETE privilege. A log on Fluss has a retention of its own, which
	// applies even if this one is zero; [Open] refuses any other value.
	Retention time.Duration
	// OnHold is called with held actions while [Worker.Run] runs. A hold that needs an
	// operator's decision is reported within seconds, one that may resolve
	// automatically after a minute. While new holds keep arriving, they are reported
	// in groups, up to 5 minutes apart. Each hold is reported once, and again after a
	// restart or if it later needs a decision. If OnHold panics, it is called again.
	// When Run stops, it cancels the context and waits at most a second for OnHold.
	// If nil, holds are only logged.
	OnHold func(context.Context, []Hold)
	// Bookmark is the result of [Worker.Bookmark] in an earlier process. With it,
	// [Open] returns an error if the log was replaced by an older copy. Store the
	// bookmark outside the log. Defaults to no check.
	Bookmark string

	Tracer Tracer       // if nil, tracing is disabled
	Logger *slog.Logger // if nil, logging is disabled
}

// Worker performs the actions of jobs, and recovers them after a crash. Its methods
// are safe for concurrent use.
type Worker struct {
	opts      Options
	log       store.Store
	engine    *engine.Engine
	services  *services
	guard     *guard.Guard
	logger    *slog.Logger
	heartbeat *heartbeat.Heartbeat
	holds     holds
	bookmark  bookmark

	// mu keeps calls from starting while Close waits for the running ones.
	mu      sync.RWMutex
	closing chan struct{} // closed by Close
	calls   sync.WaitGroup
	idle    chan struct{} // closed when the last call has returned
	beating sync.WaitGroup
	added   chan struct{} // gets a value when there is something for Run to do
}

// Open returns a worker that uses the given log. Call [Worker.Run] next, to recover the
// actions that the previous process left open. Open does not take ownership of the log:
// close the worker first, then the log.
func Open(ctx context.Context, log store.Store, opts *Options) (*Worker, error) {
	w := &Worker{log: log, closing: make(chan struct{}), idle: make(chan struct{}), added: make(chan struct{}, 1)}
	if opts != nil {
		w.opts = *opts
	}
	named := w.opts.WorkerID != "" || os.Getenv("POD_NAME") != ""
	if w.opts.WorkerID == "" {
		w.opts.WorkerID = defaultWorkerID()
	}
	if w.opts.TakeoverAfter <= 0 {
		w.opts.TakeoverAfter = time.Minute
	}
	w.holds.notifies = w.opts.OnHold != nil
	w.guard = guard.New()
	w.logger = w.guard.Logger(w.opts.Logger)
	if err := w.open(ctx, named); err != nil {
		w.guard.Close()
		return nil, fmt.Errorf("open worker %q: %w", w.opts.WorkerID, err)
	}
	return w, nil
}

func (w *Worker) open(ctx context.Context, named bool) (err error) {
	if w.log == nil {
		return errors.New("store is nil")
	}
	if err := ids.Check("worker ID", w.opts.WorkerID, ids.Max); err != nil {
		return err
	}
	if log, ok := w.log.(interface{ CheckRetention(time.Duration) error }); ok {
		if err := log.CheckRetention(w.opts.Retention); err != nil {
			return err
		}
	}
	if w.services, err = newServices(w.opts); err != nil {
		return err
	}
	me := store.Incarnation{Worker: w.opts.WorkerID}
	if me.ID, err = ids.NewOwner(); err != nil {
		return err
	}
	w.heartbeat = &heartbeat.Heartbeat{
		Log: w.log, Me: me, Named: named, Expiry: w.opts.TakeoverAfter, Logger: w.logger,
		Note: w.services.note, OnOthers: w.services.applyNotes, Soon: w.services.onPause,
	}
	opts := engine.Options{
		Worker: me.Worker, Incarnation: me.ID, Services: w.services.get, Ended: w.heartbeat.Ended, Lease: w.opts.TakeoverAfter,
		Closing: w.closing, Logger: w.logger, Appended: w.bookmark.add,
	}
	w.traces(&opts)
	w.engine = engine.New(w.log, opts)
	if err := w.bookmark.restore(ctx, w.log, w.opts.Bookmark); err != nil {
		return err
	}
	if err := w.heartbeat.Beat(ctx, false); err != nil { // must precede the first claim of a job
		return err
	}
	w.beating.Go(func() { w.heartbeat.Run(context.WithoutCancel(ctx), w.idle, w.engine.Release) })
	return nil
}

// defaultWorkerID returns the name of the pod or the host, as a valid worker ID.
func defaultWorkerID() string {
	name := os.Getenv("POD_NAME")
	if name == "" {
		name, _ = os.Hostname()
	}
	name = strings.Map(func(c rune) rune {
		if ids.Check("", string(c), 1) != nil {
			return '-'
		}
		return c
	}, name)
	if name == "" {
		return "worker"
	}
	return name[:min(len(name), ids.Max)]
}

// Log returns the worker's log.
func (w *Worker) Log() store.Store { return w.log }

// Close stops [Worker.Run] and waits until the requests in flight have completed and
// their outcomes are recorded. After that, [Worker.Do] returns [ErrClosed].
//
// Close also waits for the functions of [Worker.Job], and for those of a [Target] that are
// handling a request. Such a function must not wait for Close: use go w.Close() there.
func (w *Worker) Close() error {
	w.mu.Lock()
	first := !w.isClosed()
	if first {
		close(w.closing)
	}
	w.mu.Unlock()
	w.calls.Wait()
	if !first {
		return nil
	}
	close(w.idle)
	w.beating.Wait()
	w.guard.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_ = w.heartbeat.Beat(ctx, true) // lets other workers take over before TakeoverAfter
	return nil
}

// enter registers a call, so that Close waits for it.
func (w *Worker) enter() (leave func(), err error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if w.isClosed() {
		return nil, ErrClosed
	}
	w.calls.Add(1)
	return w.calls.Done, nil
}

func (w *Worker) isClosed() bool {
	select {
	case <-w.closing:
		return true
	default:
		return false
	}
}

// Do performs one action of a job: it records the request, sends it, and records the
// receipt. A nil error means that the request took effect. [ErrNoEffect] means that it
// did not, and never will. See the errors of this package for all others.
//
// The service receives JOB/NAME as the idempotency key, unless its contract sets
// HTTP.Key. If the log already has the action's outcome, Do returns that outcome and
// sends nothing.
//
// Calls for the same job run one at a time. If the outcome of an earlier action of the
// job is unknown, Do first tries to find it out. If it can't, it sends nothing and
// returns a [HeldError] with Waiting set.
//
// When ctx ends, Do returns its error. A request in flight still completes, and its
// outcome is recorded. Any retry is left to [Worker.Run] or to the next call.
func (w *Worker) Do(ctx context.Context, job, name string, in intent.Intent) (*receipt.Receipt, error) {
	return w.do(ctx, job, wanted(name, in), nil)
}

// wanted returns a request with a copy of the intent, which the caller may change
// meanwhile.
func wanted(name string, in intent.Intent) engine.Request {
	in.Payload, in.Header = bytes.Clone(in.Payload), in.Header.Clone()
	return engine.Request{Name: name, Intent: in}
}

// do performs an action, as part of the [Job] in ctx if there is one. It calls seen with
// the outcome, even if ctx has ended by then.
func (w *Worker) do(ctx context.Context, job string, want engine.Request, seen func(engine.Outcome, *receipt.Receipt, error)) (*receipt.Receipt, error) {
	if ctx.Value(computing{}) != nil {
		return nil, fmt.Errorf("%w: inside the function of Compute", errMisplaced)
	}
	do := func(ctx context.Context) (engine.Outcome, error) { return w.engine.Do(ctx, job, want) }
	if j := runOf(ctx, w, job); j != nil {
		do = func(ctx context.Context) (engine.Outcome, error) { return j.perform(ctx, want) }
	}
	return w.detached(ctx, ids.Action(job, want.Name), func(ctx context.Context) (*receipt.Receipt, error) {
		w.heartbeat.Wake(ctx)
		under, end := w.beginStep(ctx, Step{Kind: "do", Action: ids.Action(job, want.Name), Target: want.Intent.Target})
		out, err := do(under)
		r, err := w.conclude(under, out, err, end)
		if seen != nil {
			seen(out, r, err)
		}
		return r, err
	})
}

// detached runs call in its own goroutine and returns early when ctx ends. The call
// continues.
func (w *Worker) detached(ctx context.Context, action string, call func(context.Context) (*receipt.Receipt, error)) (*receipt.Receipt, error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}
	type result struct {
		r   *receipt.Receipt
		err error
	}
	done := make(chan result, 1)
	go func() {
		defer leave()
		got := result{err: errors.New("call ended without a result")} // by runtime.Goexit, as in t.FailNow
		defer func() { done <- got }()
		growStack(0)
		got.r, got.err = call(ctx)
	}()
	select {
	case got := <-done:
		return got.r, got.err
	case <-ctx.Done():
	}
	select {
	case got := <-done: // both were ready: prefer the result
		return got.r, got.err
	default:
		return nil, canceled(ctx, action)
	}
}

// canceled returns the error of an action whose context has ended. It doesn't wrap the context's
// cause, which may be the outcome of another action, as in an errgroup.
func canceled(ctx context.Context, action string) error {
	err := ctx.Err()
	if errors.Is(context.Cause(ctx), context.DeadlineExceeded) { // see [transport.RoundTrip]
		err = context.DeadlineExceeded
	}
	return fmt.Errorf("action %q: %w", action, err)
}

// growStack gives a new goroutine the stack that a call needs. The runtime would otherwise copy
// the stack several times, each time with more frames to adjust.
//
//go:noinline
func growStack(i int) byte {
	var frame [17 << 10]byte
	return frame[i]
}

// ending converts an outcome to a receipt or to one of the package's errors.
func ending(out engine.Outcome, err error) (*receipt.Receipt, error) {
	switch {
	case errors.Is(err, intent.ErrInvalid):
		return nil, noEffect{err}
	case err != nil:
		return nil, err
	case out.Waiting != "" || out.Worker != "":
		return nil, &HeldError{Hold: holdOf(out), Waiting: out.Waiting}
	}
	switch out.Action.Status {
	case history.Confirmed:
		return out.Receipt, nil
	case history.Rejected:
		e := &RejectedError{Action: out.Action.ID, Message: out.Action.Reason.Message, By: out.Action.By, Response: out.Response}
		if e.By != "" {
			e.Message = out.Action.Why
		}
		return nil, e
	case history.Abandoned:
		return nil, &abandoned{out.Action.ID, out.Action.Reason.Message}
	}
	return nil, &HeldError{Hold: holdOf(out)}
}
