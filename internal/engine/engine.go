// Package engine performs the actions of jobs and recovers them. Only this package writes the
// events of jobs and sends their requests.
//
// A call decides by the job's complete history. Its appends are stored only if the history
// hasn't changed since. So a call needs no state of earlier calls, and no locks between
// processes. Do, the requests of an SDK, recovery, takeover and an operator's retry all run the
// same loop.
//
// A call may send a request only directly after its own append, or after the store has
// confirmed that the history is complete. After a wait, a lookup or any other I/O, it must check
// again.
//
// The steps of a call are in do.go (read the log), settle.go (decide), send.go (send a request),
// record.go (record the outcome) and append.go (write events).
package engine

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/joblock"
	"github.com/intentlog/intentlog/internal/remote"
	"github.com/intentlog/intentlog/store"
)

// The timeouts of a call.
const (
	maxLookup    = 10 * time.Second      // for one lookup
	maxBusy      = 20 * time.Second      // for a service that is busy or unreachable
	maxElsewhere = time.Minute           // for another worker that processes the job
	maxWrite     = 30 * time.Second      // for one call of the store
	minBackoff   = 50 * time.Millisecond // first wait between requests, then doubling
	maxBackoff   = 2 * time.Second       // longest wait between requests
)

// Options configures an [Engine].
type Options struct {
	Worker      string                                                            // the worker's ID
	Incarnation string                                                            // the ID of the worker's process
	Services    func(ctx context.Context, target string) (*remote.Service, error) // must limit its own duration
	// Ended reports whether another worker process has ended, so that its jobs may be taken
	// over. A wrong result delays jobs; it never causes duplicates. If nil, all other processes
	// count as ended.
	Ended func(detail.Claim) bool
	// Lease is the time before another worker checks an active job. Defaults to 1 minute.
	Lease  time.Duration
	Logger *slog.Logger // must not block or panic; if nil, logging is disabled
	// Closing is closed when the worker closes. Calls then stop waiting for services, and stop
	// retrying appends after a few seconds.
	Closing <-chan struct{}

	Trace       Trace                                 // may be nil
	Traceparent func(context.Context) string          // returns the traceparent to record; may be nil
	Appended    func(job, event string, at time.Time) // receives the end of each append; may be nil
}

// Step is one operation of the engine, for tracing.
type Step struct {
	Kind    string // "send", "lookup" or "append"; callers add others
	Action  string
	Target  string
	Attempt int32
	First   string // traceparent of the call that recorded the action
	Events  int    // for append only
}

// Trace is called when a step begins. The step uses the returned context, and calls end when it is
// done. Trace and end must not block or panic.
type Trace func(ctx context.Context, s Step) (under context.Context, end func(error))

// Engine processes the jobs of one log. It is safe for concurrent use.
type Engine struct {
	Options
	store    store.Store
	locks    joblock.Set
	cache    cache
	enqueued cache       // for Enqueue, whose jobs are open
	stranded chan string // jobs for Release
}

// New returns an Engine for a log.
func New(log store.Store, opts Options) *Engine {
	e := &Engine{Options: opts, store: log, stranded: make(chan string, maxStranded)}
	e.Lease = cmp.Or(e.Lease, history.Look)
	e.Logger = cmp.Or(e.Logger, slog.New(slog.DiscardHandler))
	return e
}

// call is the state of one call for a job.
type call struct {
	*Engine
	job     string
	id      string   // part of the IDs of its events
	past    []string // its earlier IDs: see [call.append]
	program bool     // the call is that of a Worker.Job
	called  time.Time
	direct  bool // the caller receives each response and retries itself
	waits   bool // whether to wait for services and other workers
	brief   bool // calls of the store end with the context: no outcome can be lost

	j       *history.Job // the last known state, including own appends; nil if unknown
	whole   bool         // j had every acknowledged event when it was read
	fresh   bool         // no time has passed since: a request may be sent
	missed  bool         // an append had a conflict or an unknown outcome
	claimed bool         // an append may have stored a claim
	seen    store.Head   // the end of the last history that was read or written
	clock   clock
	sent    int32 // the attempt in which this call may have sent a request
	settling
}

func (e *Engine) newCall(job string, program, waits bool) *call {
	return &call{Engine: e, job: job, id: uuid.NewString(), program: program, waits: waits, called: time.Now()}
}

// mine reports whether the current claim has this call's ID.
func (c *call) mine() bool { return c.j.Call == c.id }

// ours reports whether this call made the current claim, under its current ID or an earlier
// one.
func (c *call) ours() bool { return c.mine() || slices.Contains(c.past, c.j.Call) }

// free reports whether no other worker is processing the job.
func (c *call) free() bool {
	claim := c.j.Claim
	return c.j.Idle() || claim.Incarnation == c.Incarnation || c.Ended == nil || c.Ended(claim)
}

// clock estimates the store's time. It adds the time since the start of the last read or append
// to the store's response, so that the estimate is never too early.
type clock struct {
	now   time.Time // the store's response
	asked time.Time // when the read or append started
	got   time.Time // when it ended
	back  bool      // the store's clock was set back
}

func (k *clock) latest() time.Time { return k.now.Add(passed(k.asked)) }

// earliest is an estimate that is never too late, for a wait that must be over.
func (k *clock) earliest() time.Time { return k.now.Add(time.Since(k.got)) }

// passed returns the time since t. The wall clock includes the time in which the machine was
// suspended; the monotonic clock may not.
func passed(t time.Time) time.Duration {
	return max(time.Since(t), time.Now().Round(0).Sub(t.Round(0)), 0)
}
