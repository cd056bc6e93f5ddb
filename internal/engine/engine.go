// Package engine carries out the steps that package decide chooses. It sends every request, and
// writes every event except those that the SQL stores enqueue in a user's transaction.
//
// Concurrency control is optimistic. A call bases its decisions on the job's history, and the store
// accepts its append only if that history hasn't changed. A call therefore needs no state from
// earlier calls, and no locks between processes.
//
// A claim is the STARTED event with which a call takes a job. If it names a worker, and the job's
// open action is ready to be sent, it carries a grant: permission to send one request. Package
// history explains how grants are counted. An action's terms are the promises of its contract, as
// recorded with the request.
//
// State lives at three levels. The [Engine] (e) is shared by all calls, a journal (j) is one call's
// view of one job, and a resolver (s) is that call's work on one action.
//
// Only a Worker needs the files worker_*.go, and only package recovery needs recovery_*.go. Both use
// the others. To follow a Worker's call, read these in order:
//
//   - worker_do.go records the request of an action. Run enters from worker_run.go instead.
//   - worker_loop.go takes an open action to its outcome.
//   - worker_send.go sends one request: permit, Target.Ready (ready.go), credentials, claim and final
//     check (grant.go), send.
//   - worker_wait.go decides how long to wait between attempts, and when to leave the rest to a later
//     call.
//
// Package recovery takes the same steps one at a time:
//
//   - recovery_record.go records a new action, and claims it.
//   - recovery_plan.go decides about an open one, and recovery_apply.go records that decision.
//   - recovery_claim.go sends the request.
//
// For both, pausecheck.go and paused.go keep a request from being sent while its target is paused,
// and events.go turns a decision into events. journal.go reads the events of one job, and append.go
// appends to them. operator.go and report.go record what operators and webhooks say.
// docs/contributing/design.md walks through a call and a recovery.
package engine

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Time limits within a call.
const (
	maxLookup       = 10 * time.Second      // for one lookup, unless the user allows more
	maxBusy         = 20 * time.Second      // for a service that is busy or unreachable
	maxOtherWorker  = time.Minute           // for another worker that processes the job
	maxStoreCall    = 30 * time.Second      // for one call of the store, and for a log that keeps failing
	maxWhileClosing = 2 * time.Second       // for a log that is unavailable during shutdown
	maxAfterCancel  = 5 * time.Second       // for each append of a retry whose context has ended, or whose call has no time left
	minBackoff      = 50 * time.Millisecond // first wait between requests, then doubling
	maxBackoff      = 2 * time.Second       // longest wait between requests
)

// Options configures an [Engine]. The zero Options is enough to read jobs and to record operators'
// decisions.
type Options struct {
	Worker      string        // the worker's ID
	Incarnation string        // the ID of the worker's process; empty if it has no heartbeat
	Lease       time.Duration // how long its claims last without a heartbeat; defaults to history.DefaultLease

	// Services returns the service for a target name. It must apply its own timeout. If Services is
	// nil, every target is unknown.
	Services func(ctx context.Context, target string) (*Service, error)
	// Ended reports whether another worker's process has ended, so that its jobs may be taken over.
	// If nil, or for a claim without a heartbeat, the claim's lease decides. A wrong result delays
	// jobs; it never causes duplicates. See [Heartbeat.Ended].
	Ended func(claim history.Claim, activeAt, lastEvent time.Time) bool
	// Alone declares that no other process uses the log, so that every claim may be taken over.
	Alone bool
	// Lifetime signals the stages of the worker's shutdown.
	Lifetime Lifetime

	Logger      *slog.Logger                          // if nil, logging is disabled
	Trace       Trace                                 // may be nil
	Traceparent func(context.Context) string          // returns the traceparent to record; may be nil
	Appended    func(job, event string, at time.Time) // called with the last event of each append; may be nil
}

// Span describes one operation, for tracing.
type Span struct {
	Kind    string // "send", "lookup" or "append"; callers add others
	Action  string
	Target  string
	Attempt int32
	First   string // traceparent of the call that recorded the action
	Events  int    // for append only
}

// Trace is called when an operation begins. The operation uses the returned context, and calls end
// when it is done.
type Trace func(ctx context.Context, s Span) (_ context.Context, end func(error))

// Engine processes the jobs of one log. It is safe for concurrent use.
type Engine struct {
	Options Options
	store   store.Store

	locks        jobLocks
	doCache      cache         // jobs without an open action, for Do
	enqueueCache cache         // jobs with open actions, for Enqueue
	unreleased   chan *journal // calls whose claims [Engine.Release] must release

	sharedReadings *atomic.Pointer[any] // holds *readings; shared through the store's handle if it allows that
	readsAlone     bool                 // see Extras.InMemory in package storeadmin

	appendErr atomic.Pointer[error] // why appends fail; nil if the last one succeeded
}

// New returns an Engine for a log.
func New(log store.Store, opts Options) *Engine {
	extras := storeadmin.Of(log)
	e := &Engine{Options: opts, store: log, sharedReadings: extras.Readings, readsAlone: extras.InMemory}
	if e.sharedReadings == nil {
		e.sharedReadings = new(atomic.Pointer[any])
	}

	e.Options.Lifetime = e.Options.Lifetime.withDefaults()
	e.locks.open = e.Options.Lifetime.Open.Done()
	e.Options.Lease = cmp.Or(e.Options.Lease, history.DefaultLease)
	e.Options.Logger = cmp.Or(e.Options.Logger, slog.New(slog.DiscardHandler))
	if e.Options.Trace == nil {
		e.Options.Trace = func(ctx context.Context, _ Span) (context.Context, func(error)) { return ctx, func(error) {} }
	}

	if e.Options.Incarnation != "" { // Without a heartbeat, claims simply expire with their lease.
		// If the queue overflows, later calls are dropped. Only the first calls that fail in an
		// outage can have had their claims stored.
		const maxUnreleased = 4096
		e.unreleased = make(chan *journal, maxUnreleased)
	}
	return e
}

// ExplainDelay takes the error of a call that has stopped waiting. If appends are failing, it adds
// their error, because the log is then the likely cause.
func (e *Engine) ExplainDelay(err error) error {
	if cause := e.appendErr.Load(); cause != nil {
		return fmt.Errorf("%w: %w", err, *cause)
	}
	return err
}

// Busy reports whether a call in this process is processing the job.
func (e *Engine) Busy(job string) bool { return e.locks.Held(job) }

// Running reports whether the function of a Worker.Job is running for the job in this process.
func (e *Engine) Running(job string) bool { return e.locks.Held(runLock(job)) }
