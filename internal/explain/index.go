package explain

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// The index has one entry for each open job, which describes only its most urgent action. This file
// finds the jobs that may have actions for a [Query], while reading as few as it can.

// eventsOfRequest is the length of a job that has recorded one request, and nothing else.
const eventsOfRequest = 2

// hasSeveralHolds reports whether a job that is held for a reason can have other actions that are
// held or pending. Otherwise those behind a hold are only queued.
func hasSeveralHolds(reason string) bool {
	return history.IsContradiction(receipt.Reason(reason)) || reason == string(receipt.ReasonRestored)
}

// selectsQueued reports whether the query selects actions that wait behind another one.
func (q Query) selectsQueued() bool { return q.State == AnyState || q.state() == store.Active }

// Indexed reports whether each row of the query has an entry in the index, so that the counts of an
// [Overview] are also those of its rows.
func (q Query) Indexed() bool { return q.state() == store.Waiting || (!q.selectsQueued() && !q.mixed) }

// mayHide reports whether a job may have actions for the query that its entry doesn't show.
func (q Query) mayHide(e store.Entry) bool {
	switch {
	case q.Indexed() || e.State == store.Waiting:
		return false
	case !q.selectsQueued():
		return e.State == store.Held && hasSeveralHolds(e.Reason)
	case e.State == store.Active:
		return e.Events > eventsOfRequest
	}
	return e.Events > eventsOfRequest+1 // It takes an event to become held or pending.
}

// mayHaveRows reports whether a job is worth reading. A request is never recorded later than the
// time in its entry.
func (q Query) mayHaveRows(e store.Entry) bool {
	if !jobPattern(q.Job).matches(e.Job) {
		return false
	}
	return (q.matchesEntry(e) && !e.Since.Before(q.Since)) || q.mayHide(e)
}

// filter returns the part of the query that a store can evaluate. Stores can't match a prefix of a
// target's name or a job's ID, or tell whether a job's function is running, so the results must also
// pass mayHaveRows.
func (q Query) filter() store.Filter {
	f := store.Filter{Contains: jobPattern(q.Job).text(), Until: q.Before, After: store.Entry{Job: q.After.job}}
	f.After.Since = q.After.since
	switch {
	case q.Indexed():
		f.States = []store.State{q.state()}
		f.Target = q.onlyTarget
		f.Reason = q.Reason
	case q.selectsQueued():
		f.States = []store.State{store.Active, store.Held, store.Pending}
	default:
		f.States = slices.Compact([]store.State{store.Held, q.state()})
	}

	if q.SelectsActions() { // An entry has the commit time, which is much later in a log that was moved.
		f.Until = time.Time{}
	}
	if q.matchesFunction(store.Active) {
		f.States = append(f.States, store.Waiting)
	}
	return f
}

// eachBatch calls fn with batches of the entries of the jobs that may have rows for the query,
// oldest request first. fn can return errEnough to stop early.
func (q Query) eachBatch(ctx context.Context, log store.WorkerStore, fn func([]store.Entry) error) (err error) {
	f := q.filter()
	var running map[string]bool
	if slices.Contains(f.States, store.Waiting) {
		running, err = runningJobs(ctx, log, f)
		if err != nil {
			return err
		}
	}

	return eachPage(ctx, log, f, func(page []store.Entry) error {
		for i := range page {
			if running[page[i].Job] {
				page[i].State = store.Active
			}
		}
		page = slices.DeleteFunc(page, func(e store.Entry) bool { return !q.mayHaveRows(e) })

		for batch := range slices.Chunk(page, batchSize) {
			if err := fn(batch); err != nil {
				return err
			}
		}
		return nil
	})
}

// eachPage calls fn with the index entries that match f, a page at a time. fn can return errEnough
// to stop early.
func eachPage(ctx context.Context, log store.WorkerStore, f store.Filter, fn func([]store.Entry) error) error {
	// Most callers want only the first few entries. But a store may sort its whole index for each
	// page, so the pages grow.
	const maxPage = 32_000
	f.Limit = batchSize
	for {
		page, err := log.List(ctx, f)
		if err != nil || len(page) == 0 {
			return err
		}

		f.After = page[len(page)-1]
		isLast := len(page) < f.Limit
		err = fn(slices.DeleteFunc(page, func(e store.Entry) bool { return history.IsPauseEntry(e.State, e.Reason) }))
		if errors.Is(err, errEnough) {
			return nil
		}
		if err != nil || isLast {
			return err
		}
		f.Limit = min(4*f.Limit, maxPage)
	}
}

// Entries returns at most limit entries that match the query, the oldest request first.
func (q Query) Entries(ctx context.Context, log store.WorkerStore, limit int) (entries []store.Entry, err error) {
	err = q.eachBatch(ctx, log, func(batch []store.Entry) error {
		entries = append(entries, slices.DeleteFunc(batch, func(e store.Entry) bool { return !q.matchesEntry(e) })...)
		if len(entries) >= limit {
			return errEnough
		}
		return nil
	})
	return entries[:min(limit, len(entries))], err
}

// ReadEntries is like [ReadAll], but takes index entries.
func ReadEntries(ctx context.Context, log store.WorkerStore, entries []store.Entry) []*Timeline {
	return Query{}.readEntries(ctx, log, entries)
}

// readEntries is like [ReadEntries], but may treat a job as missing if it has no row for the query.
func (q Query) readEntries(ctx context.Context, log store.WorkerStore, entries []store.Entry) []*Timeline {
	jobs := make([]string, len(entries))
	for i, e := range entries {
		jobs[i] = e.Job
	}
	timelines := readAll(ctx, log, actionFilter{q.Action, q.Since}, jobs)
	noSchedule := !HasSchedule(log)
	for i, t := range timelines {
		t.entry = entries[i]
		t.noSchedule = noSchedule
	}
	return timelines
}

// Rows returns the rows that the query selects in some jobs. A job that couldn't be read gets a row
// that says so.
func (q Query) Rows(jobs []*Timeline) (rows []*Timeline) {
	for _, t := range jobs {
		switch {
		case errors.Is(t.Err, ErrNoJob):
		case t.unread:
			rows = append(rows, t)
		default:
			rows = append(rows, q.rowsOf(t)...)
		}
	}
	return rows
}

// Each calls fn for every row of the query, oldest request first. It ignores q.After.
func (q Query) Each(ctx context.Context, log store.WorkerStore, fn func(*Timeline) error) error {
	return q.eachJob(ctx, log, func(t *Timeline) error {
		for _, row := range q.rowsOf(t) {
			if err := fn(row); err != nil {
				return err
			}
		}
		return nil
	})
}

// eachJob calls fn for every job that may have rows for the query. It ignores q.After.
func (q Query) eachJob(ctx context.Context, log store.WorkerStore, fn func(*Timeline) error) error {
	q.After = Cursor{}
	return q.eachBatch(ctx, log, func(entries []store.Entry) error { return eachRead(q.readEntries(ctx, log, entries), fn) })
}
