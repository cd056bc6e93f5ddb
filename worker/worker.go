package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/duration"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/internal/runner"
	"github.com/intentlog/intentlog/internal/safelog"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Options configures a [Worker]. The zero value of each field selects its default.
type Options struct {
	// Targets lists the services that intents can name.
	Targets intentlog.Targets
	// FindTarget looks up a target that isn't in Targets, such as a tenant's account in your
	// database. It must return [intentlog.ErrUnknownTarget] for any other name, or the worker takes
	// over the requests of other programs that share the log. Its context ends after 10 seconds.
	//
	// The log records only the target's name, so a Base may contain a secret path. [Worker.Wrap]
	// uses such a target only if [WithTarget] names it.
	FindTarget func(ctx context.Context, target string) (intentlog.Target, error)

	// WorkerID identifies this worker, so that after a restart it can recover the jobs of its
	// previous process without waiting for TakeoverAfter. It should be stable across restarts, and
	// must be unique among running workers. It has the same format as a job ID. Defaults to the
	// environment variable POD_NAME followed by the executable's name, as in "shop-0/server", or
	// to the host name if POD_NAME isn't set.
	//
	// On PostgreSQL and Fluss, a worker takes another process with the same ID for its crashed
	// predecessor, so set WorkerID if one pod runs the same executable twice. See
	// https://github.com/intentlog/intentlog/blob/main/docs/deployment.md#worker-ids.
	WorkerID string
	// TakeoverAfter is how long another worker must go without a heartbeat before this worker takes
	// over its jobs. It must be at least a second, and defaults to 1 minute.
	//
	// A longer value delays recovery. A value that is too short treats a slow request as lost,
	// which can cause an unnecessary hold. Even then, a request is retried only if the contract or
	// Target.InDoubt allows it.
	//
	// An outage of the log silences every worker, so a worker takes over only after its own
	// heartbeats have succeeded for half of TakeoverAfter. One that hasn't run for that long, such
	// as a cron job or a serverless function, requires a silence of TakeoverAfter plus ten minutes,
	// and no recent failure of its own heartbeat. So after an outage of more than eleven minutes
	// (by default), a process that has just started can take over a request that is still in
	// flight. On Fluss, a process counts only the silence that it has seen itself, so a short-lived
	// one needs a fixed WorkerID.
	TakeoverAfter time.Duration
	// Retention is how long the log keeps a job after it has ended. Defaults to zero, which keeps
	// all jobs. It applies to every job in the log, also to those of other workers and targets. Open
	// jobs are never deleted. Any other value must be at least 61 seconds, for the reason given at
	// [Worker.DeleteJobs].
	//
	// Once a job is deleted, a call with its ID starts a new job with new effects. So choose a
	// value at least a minute longer than the time in which a message can come again, even as a
	// dead letter or after a review, and longer than the KeyTTL of every target. The worker logs a
	// warning if it finds a longer KeyTTL.
	//
	// On PostgreSQL, the worker's role needs the DELETE privilege. A Fluss log has its own
	// retention, which applies even if this field is zero, and [Open] refuses a different value.
	Retention time.Duration
	// OnHold is called with held actions while [Worker.Run] is running. Use it to alert an
	// operator. If it is nil, holds are only logged.
	//
	// One such worker is enough for a log. It also reports the holds of workers that have stopped,
	// that don't call Run, or that have no OnHold, and finds those within 30 seconds. Several such
	// workers divide the holds among themselves.
	//
	// A hold that needs a decision is reported within seconds. One that may resolve automatically,
	// or whose target another worker may know, is reported after a minute. For an action of
	// [Worker.Wrap], which waits for a redelivery, the former takes an hour. While new holds keep
	// arriving, they are reported in batches, up to 5 minutes apart. A hold is usually reported
	// once, and again if it later needs a decision, after a restart, or when another worker has
	// processed it.
	//
	// OnHold must return, because no other holds are reported until it does. If it panics, it is
	// called again. When Run stops, it cancels the context and waits up to a second for OnHold to
	// return.
	OnHold func(context.Context, []intentlog.Hold)
	// Bookmark is the result of [Worker.Bookmark] in an earlier process. If it is set, [Open]
	// returns [store.ErrLogRegressed] if the log has since been replaced by a copy that is older
	// than the bookmark. Defaults to no check.
	Bookmark string

	Tracer Tracer // if nil, tracing is disabled
	// Logger receives what happens in the background. A failure that repeats, such as an
	// unreachable log, is logged as a warning at first, and as an error once it has lasted, so
	// alert on errors. A service's outage causes holds instead; see OnHold. A panic in the logger's
	// handler is recovered. If Logger is nil, warnings and errors go to [slog.Default]. To silence
	// them, pass slog.New(slog.DiscardHandler).
	Logger *slog.Logger
}

// Worker sends requests, records their outcomes, and recovers them after a crash. Create one with
// [Open]. Its methods are safe for concurrent use.
type Worker struct {
	log        *watchedLog
	targets    *targets
	engine     *engine.Engine
	runner     *runner.Runner
	heartbeat  *engine.Heartbeat
	tracer     Tracer
	logger     *slog.Logger
	bookmark   bookmark
	limits     *limit.Set
	lifetime   *lifetime
	goroutines goroutines // for Do

	tracerPanic sync.Once // logs the first panic of the tracer
}

// Open returns a worker that uses the given log. opts may be nil. Call [Worker.Run] next, to
// recover the actions that a previous process left open.
//
// Open returns an error if a target or an option is invalid, or if it can't record the worker's
// first heartbeat in the log. Canceling ctx after Open has returned doesn't stop the worker; use
// [Worker.Close] or [Worker.Shutdown] for that.
//
// The worker doesn't own the log. Close the worker first, and then the log.
func Open(ctx context.Context, log store.WorkerStore, opts *Options) (*Worker, error) {
	opts = cmp.Or(opts, &Options{})
	id := cmp.Or(opts.WorkerID, defaultWorkerID())
	w, err := open(ctx, log, id, opts)
	if err != nil {
		return nil, fmt.Errorf("open worker %s: %w", ids.QuoteID(id), err)
	}
	return w, nil
}

func open(ctx context.Context, log store.WorkerStore, id string, opts *Options) (*Worker, error) {
	if log == nil {
		return nil, errors.New("the log is nil; pass a store, such as one from sqlitestore.Open")
	}
	if err := ids.Check("worker ID", id, ids.Max); err != nil {
		return nil, err
	}
	err := cmp.Or(duration.Check("Retention", opts.Retention, history.MinRetention), duration.Check("TakeoverAfter", opts.TakeoverAfter, time.Second))
	if err != nil {
		return nil, err
	}
	if checker, ok := store.As[store.RetentionChecker](log); ok {
		if err := checker.CheckRetention(opts.Retention); err != nil {
			return nil, err
		}
	}

	logger := safelog.New(opts.Logger)
	limits := limit.NewSet(logger)
	targets, err := newTargets(opts, cmp.Or(opts.Retention, storeadmin.Of(log).Retention), limits, logger)
	if err != nil {
		return nil, err
	}

	w := &Worker{
		log:      watchLog(log, logger),
		targets:  targets,
		tracer:   opts.Tracer,
		logger:   logger,
		limits:   limits,
		lifetime: newLifetime(),
	}
	w.goroutines = goroutines{next: make(chan func()), closed: w.lifetime.Open.Done()}
	me := store.Incarnation{Worker: id, ID: ids.Random()}
	takeoverAfter := cmp.Or(opts.TakeoverAfter, time.Minute)
	w.heartbeat = &engine.Heartbeat{
		Log:      w.log,
		Me:       me,
		Named:    opts.WorkerID != "" || os.Getenv("POD_NAME") != "",
		Expiry:   takeoverAfter,
		Logger:   logger,
		Note:     limits.Note,
		OnOthers: limits.ApplyNotes,
		Soon:     limits.Changed(),
	}
	w.engine = engine.New(w.log, engine.Options{
		Worker:      id,
		Incarnation: me.ID,
		Lease:       takeoverAfter,
		Services:    targets.service,
		Ended:       w.heartbeat.Ended,
		Lifetime:    w.lifetime.Lifetime,
		Logger:      logger,
		Trace:       w.traceSpan,
		Traceparent: w.traceparent,
		Appended:    w.bookmark.add,
	})
	w.runner = runner.New(runner.Options{
		Log:       w.log,
		Engine:    w.engine,
		Heartbeat: w.heartbeat,
		Limits:    limits,
		Logger:    logger,
		Retention: opts.Retention,
		OnHold:    forOutcomes(opts.OnHold),
		Trace:     w.traceRecovery,
	})

	if err := w.bookmark.restore(ctx, w.log, opts.Bookmark); err != nil {
		return nil, err
	}

	// The first heartbeat must precede the first claim. Otherwise another worker would see a claim
	// by a process that it doesn't know, and conclude that the process has ended.
	if err := w.heartbeat.Open(ctx); err != nil {
		return nil, err
	}
	go w.keepAlive(ctx)
	return w, nil
}

// defaultWorkerID returns the names of the pod and the executable, or else the name of the host, as
// a valid worker ID.
func defaultWorkerID() string {
	if pod := os.Getenv("POD_NAME"); pod != "" {
		// A service and its proxy share a pod, and must not take each other for a predecessor. So a
		// long or unusual name is hashed, because truncating it could make two IDs equal.
		return intent.ID(pod + "/" + executableName())
	}

	name, _ := os.Hostname()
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

// executableName returns the name by which the program was started. It omits the directory, which
// changes with each "go run". Unlike os.Executable, it doesn't follow a symbolic link, whose target
// may change with each release, or be shared by several programs.
func executableName() string {
	if len(os.Args) == 0 {
		return ""
	}
	return filepath.Base(os.Args[0])
}

// Log returns the worker's log.
func (w *Worker) Log() store.WorkerStore { return w.log.WorkerStore }

// DeleteJobs deletes all events of the given jobs. Jobs that aren't in the log are ignored. Open
// jobs are kept, and the error then matches [store.ErrJobOpen] and says how to end them. If the
// store can't delete jobs, the error matches errors.ErrUnsupported.
//
// A job is also kept for 61 seconds after its last event, because a write that seemed to fail can
// reach the log that late ([store.MaxAppendDelay]), and would start a deleted job again. The error
// then matches store.ErrJobOpen too, and says when to try again.
//
// Don't reuse the ID of a deleted job, because the worker would perform its actions again. To
// remove a customer's data from a job that may be delivered again, use recovery.Erase instead.
//
// A Fluss log only hides the events from readers, and they can stay in the table forever. See the
// [Fluss guide] for that, and the [manual] for other copies that may remain.
//
// [Fluss guide]: https://github.com/intentlog/intentlog/blob/main/docs/fluss.md#deleting-jobs
// [manual]: https://github.com/intentlog/intentlog/blob/main/docs/backups.md#erase-a-customers-data
func (w *Worker) DeleteJobs(ctx context.Context, jobs ...string) error {
	leave, err := w.enter()
	if err != nil {
		return err
	}
	defer leave()

	var all error
	hasOpenJob := false
	for _, job := range jobs {
		if job == ids.Pauses {
			all = errors.Join(all, fmt.Errorf("%w: %w", intent.ErrInvalid, ids.CheckJob(job)))
			continue
		}

		job = strings.Clone(job) // The store's write can outlive the call.
		exists, err := w.engine.PrepareDelete(ctx, job)
		if exists {
			err = w.log.Delete(ctx, job)
		}
		all = errors.Join(all, err)
		hasOpenJob = hasOpenJob || (errors.Is(err, store.ErrJobOpen) && !errors.Is(err, engine.ErrTooRecent))
	}

	if hasOpenJob {
		return fmt.Errorf("%w; end an unsent action with Worker.Cancel, a pending one with Worker.Report, a hold with Worker.Resolve "+
			"and an unfinished Job with Worker.GiveUp, or remove a damaged job with intentctl delete --damaged", all)
	}
	return all
}
