// Package store defines [Store], the interface to the log in which intentlog records requests and
// their outcomes. Most programs only open a store and pass it to package recovery or worker. Read
// on if you want to wrap a store, implement your own, or read its events directly.
//
// The log is organized by job, which is the caller's unit of work, such as one order. Each job has
// a history: an append-only list of [Event] values. An action is one request within a job. A job is
// open while it has work left to do, and the store keeps an [Index] of the open jobs so that
// workers can find them quickly.
//
// Correctness depends on a single rule. A writer loads a job's complete history and then appends to
// it, and the store accepts the append only if the history hasn't changed in between. This is
// optimistic concurrency control, so no other locking is needed and jobs don't block each other.
//
// The implementations are [memstore], [sqlitestore], [pgstore] and [flussstore].
//
// # Writing a store
//
// To keep the log in another database, implement the four methods of [Store], and check them with
// package [storetest]. That is enough for package recovery. The [MySQL example] is such a store,
// and says what it lacks.
//
// Two tables will do. One has a row for each [Record]. The other has a row for each job, with its
// [Head] and whether it is open, which Append locks, compares and updates in the transaction that
// inserts the events. For a new job, let the primary key refuse the second writer. Read both tables
// in one snapshot, and return the Head from the job's row instead of deriving it from the events.
// The library then notices if an event is missing, and holds only that job. So if you can't decode
// an event's row, leave that row out. Returning [ErrCorrupt] from Scan instead would stop the
// recovery of all jobs.
//
// Nothing notices if a whole job is lost, and storetest can't check for it. The job then looks new,
// and its requests are sent again. So the database must never drop or hide data by itself: no
// eviction, as in a Redis that is configured as a cache, no TTL, and no reads from a replica that
// can lag.
//
// Job IDs are case-sensitive ASCII of up to 200 bytes, and event and action IDs fit in 320. A
// detail is UTF-8 of up to [MaxDetail] bytes, and may contain NULs. Take all times from one clock,
// preferably the database's, to the millisecond, because they decide when leases and idempotency
// keys expire. If that clock is set back, reuse the job's previous CommitMS.
//
// # Extensions
//
// A store may also implement optional interfaces, such as [Purger], [RetentionChecker] and
// [UndeliveredLister]. The library runs without any of them. It finds them with [As],
// which also looks inside a [Wrapper], so give your own wrapper an Unwrap method.
//
// # Compatibility
//
// Before version 1.0, a minor release may add or change methods of these interfaces, and
// add event types and struct fields. The changelog will explain how to adapt. A wrapper that embeds
// a Store is affected only by changes to the methods that it overrides. If you maintain your own
// store, run storetest again after each upgrade.
//
// Stored data is not affected: every release reads the logs of all earlier releases.
//
// [MySQL example]: https://github.com/intentlog/intentlog/tree/main/examples/mysql
// [memstore]: https://pkg.go.dev/github.com/intentlog/intentlog/store/memstore
// [sqlitestore]: https://pkg.go.dev/github.com/intentlog/intentlog/store/sqlitestore
// [pgstore]: https://pkg.go.dev/github.com/intentlog/intentlog/store/pgstore
// [flussstore]: https://pkg.go.dev/github.com/intentlog/intentlog/store/flussstore
// [storetest]: https://pkg.go.dev/github.com/intentlog/intentlog/store/storetest
package store

import (
	"context"
	"time"
)

// Store is a log of job histories, and is all that package recovery needs. Its methods must be safe
// for concurrent use.
//
// A failed read must be reported as an error, never as an empty or shorter history. The library
// would otherwise conclude that a request was never sent, and send it again.
type Store interface {
	// Load returns the complete history of a job, including every append that was acknowledged to
	// any process before the call. For an unknown job, it returns a History that has only Job and
	// Now (and Deleted, if the store deletes jobs), and a nil error.
	//
	// Load must return only durable events, because the library trusts it after an Append has
	// failed. To be sure of all this, a store may have to write, in Load and in Scan, as the Fluss
	// store does.
	Load(ctx context.Context, job string) (History, error)

	// Append atomically adds events to a job, provided that the job's history still ends at after,
	// and sets the job's index entry to index. When it returns a nil error, the events are durable
	// and visible to every later Load. It must call [CheckAppend] first.
	//
	// A store that isn't a [WorkerStore] needs only one fact from index: the job is open unless
	// index.State is [Ended]. A later append may open an ended job again.
	//
	// If the history ends elsewhere, Append returns [ErrConflict], and the events are never stored.
	// Any other error, including a canceled ctx, leaves the result unknown: the events may have
	// been stored, or may still be stored until [MaxAppendDelay] has passed. Call Load to find out.
	//
	// If events is empty, Append changes no job. It only checks that the history, as Load would
	// return it, still ends at after, and returns the current time.
	//
	// now is the commit time of the events, according to the store's clock. For a job's first
	// append, and for an append whose index state is [Ended], now and the events' CommitMS may be
	// up to a second early, but never late. That is safe because it only makes an idempotency key
	// look older than it is. Since the store assigns commit times, Append can't be used to copy an
	// open job from another log: the job's keys would look new. For an example, see
	// https://github.com/intentlog/intentlog/tree/main/examples/move.
	//
	// Append must not modify events, or retain the slice after it returns.
	Append(ctx context.Context, job string, after Head, events []Event, index Index) (now time.Time, err error)

	// Scan calls fn with the history of each open job, or of every job if all is true. The
	// histories form a consistent snapshot taken during the call. Scan returns nil only if it has
	// visited every job. If fn returns an error, Scan stops and returns that error unchanged.
	Scan(ctx context.Context, all bool, fn func(History) error) error

	// Close releases the store's resources. Afterward, all other methods return [ErrClosed].
	Close() error
}

// WorkerStore is a [Store] that can also schedule, list and delete jobs, and track running
// processes. A Worker, the console and intentctl need one. All the stores of this module implement
// it.
type WorkerStore interface {
	Store

	// View is like Load, but is meant for display. It never writes to the log, and may miss recent
	// appends by other processes.
	View(ctx context.Context, job string) (History, error)

	// Due returns up to limit jobs of a queue that are due, and postpones each of them by lease so
	// that other workers leave it alone. It picks roughly those that have been due longest. The
	// lease is only an optimization: callers must tolerate that two workers occasionally receive
	// the same job.
	//
	// If a target is in room, Due returns at most that many of its jobs, which may be zero. The
	// rest of that target's backlog must not keep Due from returning the jobs of other targets.
	// room may be nil.
	Due(ctx context.Context, queue Queue, limit int, lease time.Duration, room map[string]int) ([]Entry, error)

	// Postpone makes an open job due after wait. A negative wait makes it overdue by that much,
	// which puts it ahead of the jobs that have fallen due since. events is the length of the
	// history that the caller has seen; if the job's length differs, Postpone does nothing.
	Postpone(ctx context.Context, job string, events int32, wait time.Duration) error

	// List returns the open jobs that match f, ordered by Since and then by job ID.
	List(ctx context.Context, f Filter) ([]Entry, error)

	// Count counts the open jobs that match f, by [Group]. It ignores f.Limit.
	Count(ctx context.Context, f Filter) ([]Group, error)

	// Delete removes all events of the given jobs, and ignores unknown jobs. If some of the jobs
	// are open, it deletes the others and returns [ErrJobOpen]. Both here and in Expire, a job with
	// an [UndeliveredOutcome] counts as open. The Fluss store only hides the events.
	//
	// Neither method protects a job from a delayed append, which could start it again. Programs
	// should use Worker.DeleteJobs and Options.Retention, which do.
	//
	// A store that can't delete returns errors.ErrUnsupported.
	Delete(ctx context.Context, jobs ...string) error

	// Expire deletes a batch of jobs that ended more than age ago, and returns how many it deleted.
	// Call it repeatedly until it returns zero. Each call must be short, so that it doesn't delay
	// appends.
	//
	// A store that can't delete returns errors.ErrUnsupported.
	Expire(ctx context.Context, age time.Duration) (int, error)

	// Heartbeat records that a worker process is alive or, if me.Closed is true, that it has
	// stopped. It returns all other processes that aren't known to have stopped, so the caller may
	// assume that any process missing from the result is gone.
	Heartbeat(ctx context.Context, me Incarnation) ([]Incarnation, error)
}

// MaxAppendDelay is how long after a failed Append its events may still be stored. Every store
// must enforce this limit with timeouts.
const MaxAppendDelay = time.Minute

// Head identifies the end of a job's history. The zero Head is the end of an empty history.
type Head struct {
	Events int32  // number of events
	Last   string // ID of the last event, which distinguishes two histories of equal length
}

// History is the complete history of one job.
type History struct {
	Job string
	Head
	Records []Record  // in order; Records[i] has step i+1
	Now     time.Time // the store's time at the read; may precede CommitMS if its clock was set back

	// Deleted helps to distinguish a new job from a deleted one, and is set only if the history is
	// empty. It is a high-water mark for the whole log: no deleted job had an event after this
	// time. It is zero if no job was ever deleted.
	Deleted time.Time
}

// Record is an event with its commit time.
type Record struct {
	CommitMS int64 `json:"commit_ms"` // by the store's clock, in Unix milliseconds; never decreases within a job
	Event
}

// Incarnation is one run of a worker, from when it is opened until it is closed or its process
// dies.
type Incarnation struct {
	Worker string        // the worker's ID, which may stay the same across restarts
	ID     string        // unique to this run
	Silent time.Duration // time since the last heartbeat, by the store's clock
	Closed bool          // set by the caller of [WorkerStore.Heartbeat] when the worker shuts down

	// Locked reports that the process holds a lock that the operating system would release if it
	// died. That proves it is still running, even if another process has since started with the
	// same worker ID. Stores without such locks leave it false.
	Locked bool

	// Note is an opaque message to the other workers, of a few KB at most. A store that can't save
	// it may drop it.
	Note string
}
