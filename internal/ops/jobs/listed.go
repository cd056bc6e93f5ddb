package jobs

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Listed is a job together with its entry in the index. A check that finds nothing new writes no
// event, so only the entry says whether another one will follow, and when.
type Listed struct {
	*Timeline
	Entry store.Entry // zero if it is unknown

	noSchedule bool // see [HasSchedule]
}

// Check is the next time at which a worker asks a service about a job.
type Check struct {
	Due     time.Time // zero if it is unknown
	IsGuess bool      // Due may be wrong; see [HasSchedule]
}

// NextCheck returns what the index says about the job's next check.
func (l Listed) NextCheck() Check { return Check{l.Entry.Due, l.noSchedule} }

// IsManual reports whether workers have stopped checking one of the job's held actions.
func (l Listed) IsManual(a *Action) bool {
	if l.Entry.State == store.Held && l.Entry.Events == l.Job.Events && a.IsForemost() {
		return l.Entry.Due.IsZero()
	}
	return a.CurrentHold().Manual
}

// At returns the job as it was at a time. It has its entry only if it hasn't changed since.
func (l Listed) At(seen time.Time) Listed {
	if then := l.UpTo(l.EventsAt(seen)); then != l.Timeline {
		return Listed{Timeline: then}
	}
	return l
}

// ReadEntries is like [ReadAll], but takes index entries. It may treat a job as missing if mayMatch,
// which may be nil, is false for its events.
func ReadEntries(ctx context.Context, log store.WorkerStore, entries []store.Entry, mayMatch func([]store.Record) bool) []Listed {
	jobs := make([]string, len(entries))
	for i, e := range entries {
		jobs[i] = e.Job
	}

	all := make([]Listed, len(entries))
	noSchedule := !HasSchedule(log)
	for i, t := range readAll(ctx, log, mayMatch, jobs) {
		all[i] = Listed{t, entries[i], noSchedule}
	}
	return all
}

// ReadNextCheck returns the next check of a job that is pending, and the zero Check for any other.
func ReadNextCheck(ctx context.Context, log store.WorkerStore, t *Timeline) (next Check, err error) {
	if t.State() != Pending {
		return next, nil
	}

	err = EachPage(ctx, log, store.Filter{States: []store.State{store.Pending}, Contains: t.ID}, func(page []store.Entry) error {
		if i := slices.IndexFunc(page, func(e store.Entry) bool { return e.Job == t.ID }); i >= 0 {
			next = Check{page[i].Due, !HasSchedule(log)}
			return ErrEnough
		}
		return nil
	})
	return next, err
}

// ReadCounts returns the index's counts of the jobs that match f, without the job of the pauses.
func ReadCounts(ctx context.Context, log store.WorkerStore, f store.Filter) ([]store.Group, error) {
	counts, err := log.Count(ctx, f)
	return slices.DeleteFunc(counts, func(g store.Group) bool { return history.IsPauseEntry(g.State, g.Reason) }), err
}

// EachPage calls fn with the index entries that match f, a page at a time. fn can return ErrEnough
// to stop early.
func EachPage(ctx context.Context, log store.WorkerStore, f store.Filter, fn func([]store.Entry) error) error {
	// Most callers want only the first few entries. But a store may sort its whole index for each
	// page, so the pages grow.
	const maxPage = 32_000
	f.Limit = BatchSize
	for {
		page, err := log.List(ctx, f)
		if err != nil || len(page) == 0 {
			return err
		}

		f.After = page[len(page)-1]
		isLast := len(page) < f.Limit
		err = fn(slices.DeleteFunc(page, func(e store.Entry) bool { return history.IsPauseEntry(e.State, e.Reason) }))
		if errors.Is(err, ErrEnough) {
			return nil
		}
		if err != nil || isLast {
			return err
		}
		f.Limit = min(4*f.Limit, maxPage)
	}
}

// HasSchedule reports whether this process can see and change when workers next check a job.
//
// The SQL stores keep those times in the log. On Fluss, each process that calls Worker.Run keeps
// its own in memory. Any other process can only derive a time from the job's last event, and a
// check that finds nothing new records none.
func HasSchedule(log store.WorkerStore) bool {
	keepsSchedule := storeadmin.Of(log).KeepsSchedule
	return keepsSchedule == nil || keepsSchedule()
}
