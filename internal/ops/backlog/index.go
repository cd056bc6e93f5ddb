package backlog

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/table"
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
	if !q.HasJob(e.Job) {
		return false
	}
	return (q.matchesEntry(e) && !e.Since.Before(q.Since)) || q.mayHide(e)
}

// indexFilter returns the part of the query that a store can evaluate. Stores can't match a prefix of
// a target's name or a job's ID, or tell whether a job's function is running, so the results must also
// pass mayHaveRows.
func (q Query) indexFilter() store.Filter {
	f := store.Filter{Contains: q.JobText(), Until: q.Until, After: store.Entry{Job: q.After.job}}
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
// oldest request first. fn can return [jobs.ErrEnough] to stop early.
func (q Query) eachBatch(ctx context.Context, log store.WorkerStore, fn func([]store.Entry) error) (err error) {
	f := q.indexFilter()
	var running map[string]bool
	if slices.Contains(f.States, store.Waiting) {
		running, err = jobs.Running(ctx, log, f)
		if err != nil {
			return err
		}
	}

	return jobs.EachPage(ctx, log, f, func(page []store.Entry) error {
		for i := range page {
			if running[page[i].Job] {
				page[i].State = store.Active
			}
		}
		page = slices.DeleteFunc(page, func(e store.Entry) bool { return !q.mayHaveRows(e) })

		for batch := range slices.Chunk(page, jobs.BatchSize) {
			if err := fn(batch); err != nil {
				return err
			}
		}
		return nil
	})
}

// Entries returns at most limit entries that match the query, the oldest request first.
func (q Query) Entries(ctx context.Context, log store.WorkerStore, limit int) (entries []store.Entry, err error) {
	err = q.eachBatch(ctx, log, func(batch []store.Entry) error {
		entries = append(entries, slices.DeleteFunc(batch, func(e store.Entry) bool { return !q.matchesEntry(e) })...)
		if len(entries) >= limit {
			return jobs.ErrEnough
		}
		return nil
	})
	return entries[:min(limit, len(entries))], err
}

// Rows returns the rows that the query selects in some jobs. A job that couldn't be read gets a row
// that says so.
func (q Query) Rows(listed []jobs.Listed) (rows []table.Row) {
	for _, l := range listed {
		switch {
		case errors.Is(l.Err, jobs.ErrNoJob):
		case l.State() == jobs.Unread:
			rows = append(rows, table.JobRow(l.Timeline))
		default:
			rows = append(rows, q.RowsOf(l)...)
		}
	}
	return rows
}

// Each calls fn for every row of the query, oldest request first. It ignores q.After.
func (q Query) Each(ctx context.Context, log store.WorkerStore, fn func(table.Row) error) error {
	return q.EachJob(ctx, log, func(l jobs.Listed) error {
		for _, row := range q.RowsOf(l) {
			if err := fn(row); err != nil {
				return err
			}
		}
		return nil
	})
}

// EachJob calls fn for every job that may have rows for the query. It ignores q.After.
func (q Query) EachJob(ctx context.Context, log store.WorkerStore, fn func(jobs.Listed) error) error {
	q.After = Cursor{}
	return q.eachBatch(ctx, log, func(entries []store.Entry) error { return q.eachRead(ctx, log, entries, fn) })
}

// EachOther is like [Query.EachJob] for the open jobs that may have had rows earlier, whatever their
// state and their hold are now. It reads only those that are worth it.
func (q Query) EachOther(ctx context.Context, log store.WorkerStore, isWorthReading func(store.Entry) bool, fn func(jobs.Listed) error) error {
	q.State = AnyState
	q.Reason = ""
	q.Failure = ""
	q.Auto = nil
	q.After = Cursor{}

	return q.eachBatch(ctx, log, func(entries []store.Entry) error {
		entries = slices.DeleteFunc(entries, func(e store.Entry) bool { return e.Events <= eventsOfRequest || !isWorthReading(e) })
		return q.eachRead(ctx, log, entries, fn)
	})
}

// eachRead reads the jobs of some entries, and calls fn for each that still exists and may have a
// row. It fails if one can't be read.
func (q Query) eachRead(ctx context.Context, log store.WorkerStore, entries []store.Entry, fn func(jobs.Listed) error) error {
	listed := jobs.ReadEntries(ctx, log, entries, q.MayMatch)
	if err := jobs.ReadError(listed); err != nil {
		return err
	}
	for _, l := range listed {
		if errors.Is(l.Err, jobs.ErrNoJob) {
			continue
		}
		if err := fn(l); err != nil {
			return err
		}
	}
	return nil
}
