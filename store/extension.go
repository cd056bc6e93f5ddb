package store

import (
	"context"
	"time"
)

// Wrapper is a [Store] that adds behavior, such as metrics, to another one. Embedding a Store
// promotes only the methods of that interface, so a wrapper needs Unwrap to keep the extensions
// of the store that it wraps:
//
//	type metered struct{ store.Store }
//
//	func (m metered) Unwrap() store.Store { return m.Store }
//
// For a Worker, embed a [WorkerStore] instead. Unwrap must still return a Store, or the wrapper
// doesn't implement this interface.
//
// Without Unwrap, undelivered outcomes aren't listed. On Fluss, the log's retention isn't checked,
// Worker.Stats can miss an outage, and the console can promise checks that never happen.
//
// If such a wrapper is only a Store, package recovery also loses two methods. Without List, one
// damaged job that makes Scan fail stops the recovery of all jobs. Without Postpone, a Worker that
// shares the log may repeat a lookup sooner than necessary.
//
// With Unwrap, the extensions are called on the inner store directly, and the console may read
// events from it as well. A wrapper that changes or hides events must therefore not implement
// Unwrap. It can implement the extensions itself instead.
type Wrapper interface {
	// Unwrap returns the store that this one wraps.
	Unwrap() Store
}

// As returns the first store that implements T, starting at log and following each
// [Wrapper]. It reports whether there is one.
//
//	if purger, ok := store.As[store.Purger](log); ok {
//		err = purger.Purge(ctx, job)
//	}
func As[T any](log Store) (T, bool) {
	for {
		if found, ok := log.(T); ok {
			return found, true
		}

		wrapper, ok := log.(Wrapper)
		if !ok {
			var zero T
			return zero, false
		}
		log = wrapper.Unwrap()
	}
}

// Purger is an extension for deleting a job whose events are damaged. Such a job can't end, so
// [WorkerStore.Delete] would keep it forever. The command intentctl delete uses it, and all the
// stores of this module implement it.
type Purger interface {
	// Purge removes everything recorded for a job, even if the job is open or can't be read.
	// It returns nil for a job that isn't in the log. The Fluss store only hides the events.
	Purge(ctx context.Context, job string) error
}

// RetentionChecker is an extension for a store that deletes old jobs by itself, as the Fluss
// store does. worker.Open uses it to refuse an Options.Retention that the store wouldn't honor,
// and recovery.Record calls it with zero.
type RetentionChecker interface {
	// CheckRetention returns an error if the store can't keep ended jobs for the duration d.
	// Zero means that the worker has no retention of its own.
	CheckRetention(d time.Duration) error
}

// UndeliveredLister is an extension for a store that passes each [Outcome] to a callback, as the
// SQLite and PostgreSQL stores do. The console and intentctl list use it to report callbacks
// that keep failing.
type UndeliveredLister interface {
	// Undelivered returns the earliest undelivered outcome of each job, oldest first, for up to
	// limit jobs.
	Undelivered(ctx context.Context, limit int) ([]UndeliveredOutcome, error)
}
