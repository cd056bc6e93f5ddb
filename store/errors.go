package store

import "errors"

// Errors returned by stores. They are usually wrapped, so test for them with errors.Is.
//
// If Append returns any error other than [ErrConflict], its events may still have been stored.
var (
	// ErrConflict reports that another writer has appended to the job since it was loaded. Load the
	// job again, and make the decision again.
	ErrConflict = errors.New("job history has changed")
	// ErrJobOpen reports that a job can't be deleted or erased yet because it is still open, or
	// because one of its outcomes is undelivered. Worker.DeleteJobs and recovery.Erase also return it
	// for a job that a delayed append could still start again; see [MaxAppendDelay].
	ErrJobOpen = errors.New("job is still open")
	// ErrClosed reports that the store is closed.
	ErrClosed = errors.New("store is closed")
	// ErrReadOnly reports a write that a store refuses, as when it was opened read-only, or an
	// attempt to open a standby server. The library doesn't retry after it, so don't return it for
	// a passing outage.
	ErrReadOnly = errors.New("store is read-only")
	// ErrPoisoned reports that an I/O error has left the store in an unknown state. The SQLite
	// store recovers by itself once the disk works again, so a later call may succeed.
	ErrPoisoned = errors.New("store is unusable after an I/O error")
	// ErrNotFound reports that there is no log to open.
	ErrNotFound = errors.New("log not found")
	// ErrWrongLog reports that the file or database contains something other than the expected log.
	ErrWrongLog = errors.New("not the expected log")
	// ErrVersion reports that this version of the library can't use the log's format. Upgrade the
	// library or migrate the log, as the error's message says.
	ErrVersion = errors.New("format version is not supported")
	// ErrTooLarge reports an append that exceeds [MaxEvents] or [MaxDetail].
	ErrTooLarge = errors.New("append is too large")
	// ErrCorrupt reports that events are missing, altered or inconsistent. With the stores of this
	// module, run intentctl verify to find out which jobs are affected. On PostgreSQL, it may name
	// only the first.
	ErrCorrupt = errors.New("events are missing or damaged")
	// ErrLogRegressed reports that the log has lost acknowledged events, for example because it was
	// replaced by an older copy. A worker that continues with such a log can repeat requests, so
	// don't just restart it: stop all workers, and run intentctl restored first.
	ErrLogRegressed = errors.New("log has lost acknowledged events (see intentctl restored --help)")
	// ErrNotDurableEnough reports that the log's settings don't guarantee that acknowledged
	// events survive a failure.
	ErrNotDurableEnough = errors.New("the log does not meet the required durability")
)
