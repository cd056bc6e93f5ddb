// Package storeadmin defines the reads and repairs that are needed only for the console, intentctl,
// monitoring and warnings, and shortcuts for large backlogs. They are kept out of the stores'
// exported methods so that they can change whenever those tools do.
package storeadmin

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Extras holds the additional operations that a store supports. Any of its fields may be unset.
// Only the SQL stores set ViewAll and ScanResolved; without them, callers get the same results from
// View and Scan, only more slowly.
type Extras struct {
	// ViewAll is like calling View for each job. It fails if one of those calls would fail.
	ViewAll func(ctx context.Context, jobs []string) ([]store.History, error)

	// ViewHead returns where the history that View would return ends, and the store's time.
	ViewHead func(ctx context.Context, job string) (store.Head, time.Time, error)

	// ViewEach is to Scan what View is to Load: it never writes to the log, and may miss recent
	// appends by other processes. Only a store whose Scan needs write permission sets it.
	ViewEach func(ctx context.Context, all bool, fn func(store.History) error) error

	// ScanResolved calls fn for each event that may be an operator's decision, and that was committed
	// at or after since, the latest first. That includes every [store.HoldResolved], and every
	// receipt, rejection, hold and [store.Completed] whose detail has the key "by", but fn must
	// expect others too. If fn returns an error, ScanResolved stops and returns it.
	ScanResolved func(ctx context.Context, since time.Time, fn func(store.Record) error) error

	// Workers returns the last heartbeat of each worker process that hasn't closed, without
	// writing to the log. The result may include processes that have died, so check Silent.
	Workers func(ctx context.Context) ([]store.Incarnation, error)

	// Ping returns an error if no part of the log answers within about four seconds. Only a store
	// whose Count may answer from memory during an outage sets it.
	Ping func(ctx context.Context) error

	// PostponeAll is like calling Postpone for each job, but makes a single commit. Only a store
	// whose Postpone waits for the disk sets it.
	PostponeAll func(ctx context.Context, all []Postponement) error

	// KeepsSchedule reports whether this process keeps a schedule of checks, as it does while it
	// calls Due. Only a store that doesn't record the schedule in the log sets it.
	KeepsSchedule func() bool

	// Readings is where the engine keeps its readings of the pauses. [NewOffer] sets it. A store that
	// finds them unreliable stores nil, which makes later checks read again.
	Readings *atomic.Pointer[any]

	// InMemory reports that reads cost nothing, so that no call needs to wait for another's reading
	// of the pauses. Tests use such a store in several synctest bubbles, which can't share a channel.
	InMemory bool

	// Retention is how long a log that deletes jobs by itself keeps them.
	Retention time.Duration

	// Reindex rebuilds the index of open jobs from the events. derive returns the index entry of
	// the job with the given history. Reindex returns [store.ErrCorrupt] if it finds that events
	// are missing.
	Reindex func(ctx context.Context, derive func(store.History) (store.Index, error)) error

	// Erase replaces the digests and details of some events of an ended job, and appends last, all
	// in one transaction. It returns [store.ErrConflict] unless the history ends at after, and
	// [ErrUndelivered] if OnOutcome still needs the data. The Fluss store doesn't set it.
	Erase func(ctx context.Context, after store.Head, replaced []store.Event, last store.Event) error

	// JobsBetween returns the IDs, in byte order, of the jobs with from <= ID < to, including
	// damaged ones. Like Load, it reflects every acknowledged append. It is set if Erase is.
	JobsBetween func(ctx context.Context, from, to string) ([]string, error)

	// Loss returns an error that matches [store.ErrLogRegressed] if the log is marked as having lost
	// events, and nil if it isn't. It never writes to the log.
	Loss func(ctx context.Context) error

	// IgnoreLoss lets this store, and no other, write to a log that is marked as having lost events,
	// so that an operator can repair it. Call it before any write, and never for a store through
	// which requests are sent. A store that has an option for this doesn't set it.
	IgnoreLoss func()

	// AcceptLoss makes a log usable again after a process has recorded that it lost events. First
	// put the requests on hold that may have been sent already, or a worker would send them again.
	AcceptLoss func(ctx context.Context) error

	// LastSurvivor returns the commit time up to which no part of the log is missing an event, going
	// by the events that counts accepts, or 0 if there is no such time. It never writes to the log.
	// Only a store whose parts can lose their latest events separately sets it.
	LastSurvivor func(ctx context.Context, counts func(*store.Record) bool) (ms int64, err error)
}

// ErrUndelivered reports that a job has an outcome that OnOutcome hasn't accepted yet.
var ErrUndelivered = fmt.Errorf("%w, because an outcome is not yet delivered to OnOutcome: check intentctl list for its errors", store.ErrJobOpen)

// Offer is how a store offers its [Extras]. It has no exported fields or methods, so a store that
// embeds it under an unexported alias adds nothing to its public API.
type Offer struct{ extras Extras }

// NewOffer returns an Offer of extras.
func NewOffer(extras Extras) Offer {
	extras.Readings = new(atomic.Pointer[any])
	return Offer{extras}
}

func (o Offer) offered() Extras { return o.extras }

type pauseCheckKey struct{}

// AsPauseCheck marks a Load or an empty Append of the job of the pauses as the check before a
// request. Such a call need only reflect the events that an unmarked empty Append has confirmed, so
// a store may answer it while that job is unreachable. A wrapper that loses the mark is merely
// slower, whereas one that hid a field of [Extras] from the process that pauses would be unsafe.
func AsPauseCheck(ctx context.Context) context.Context {
	return context.WithValue(ctx, pauseCheckKey{}, true)
}

// IsPauseCheck reports whether ctx comes from [AsPauseCheck].
func IsPauseCheck(ctx context.Context) bool { return ctx.Value(pauseCheckKey{}) != nil }

// Postponement holds the arguments of one call of [store.WorkerStore.Postpone].
type Postponement struct {
	Job    string
	Events int32
	Wait   time.Duration
}

// Of returns the Extras of log, or of a store that log wraps. If there is none, it returns the
// zero Extras.
func Of(log store.Store) Extras {
	offer, ok := store.As[interface{ offered() Extras }](log)
	if !ok {
		return Extras{}
	}
	return offer.offered()
}
