package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// ErrTooRecent reports that a job has ended, but can't be deleted yet. Errors that match it also
// match [store.ErrJobOpen].
var ErrTooRecent = errors.New("job was written too recently")

// PrepareDelete checks that a job may be deleted, and drops the engine's copies of it. It returns
// [store.ErrJobOpen] for a job that is still open, whose function is running in this process, or
// that is too recent. The caller must delete the job only if exists is true.
func (e *Engine) PrepareDelete(ctx context.Context, job string) (exists bool, err error) {
	if e.Running(job) {
		return false, fmt.Errorf("job %q: %w", job, store.ErrJobOpen)
	}

	// A job that is empty or open now must not be left for the store to judge, because it could end
	// in the meantime. One whose events are damaged must be, because only the index can say.
	h, _, err := e.newJournal(job).load(ctx)
	switch {
	case errors.Is(err, store.ErrCorrupt):
	case err != nil:
		return false, fmt.Errorf("read job %s: %w", ids.QuoteID(job), err)
	case h.Events == 0:
		return false, nil
	default:
		if err := CheckDeletable(&h); err != nil {
			return false, err
		}
	}

	e.doCache.take(job)
	e.enqueueCache.take(job)
	return true, nil
}

// CheckDeletable returns [store.ErrJobOpen] if a history shows that its job is open, or that its
// last event is younger than [history.MinRetention]. The history must not be empty.
func CheckDeletable(h *store.History) error {
	if index, err := history.IndexOf(h); err == nil && index.State != store.Ended {
		return fmt.Errorf("job %q: %w", h.Job, store.ErrJobOpen)
	}

	last := time.UnixMilli(h.Records[len(h.Records)-1].CommitMS)
	wait := last.Add(history.MinRetention).Sub(h.Now)
	if wait <= 0 {
		return nil
	}

	wait = (wait + time.Second - 1).Truncate(time.Second)
	err := fmt.Errorf("%w: %q must stay in the log until a delayed write can no longer start it again; try again in %v", ErrTooRecent, h.Job, wait)
	return decide.Mark(err, store.ErrJobOpen)
}

// Actions returns the actions of a job. The result reflects every append that was acknowledged
// before the call.
func (e *Engine) Actions(ctx context.Context, job string) ([]Outcome, error) {
	if err := ids.CheckJob(job); err != nil {
		return nil, fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}

	j := e.newJournal(job)
	if err := j.read(ctx); err != nil {
		return nil, err
	}

	all := make([]Outcome, len(j.state.Actions))
	for i := range all {
		all[i] = Recorded(j.state, &j.state.Actions[i])
	}
	return all, nil
}

// Action returns one action of a job, or [intentlog.ErrNotRecorded] if the action isn't recorded.
func (e *Engine) Action(ctx context.Context, job, name string) (Outcome, error) {
	return e.intervene(ctx, job, name, func(*resolver, *history.Action) (decide.Step, error) {
		return decide.Step{Verb: decide.Done}, nil
	})
}

// Lister is the part of a [store.WorkerStore] that lists the open jobs.
type Lister interface {
	List(ctx context.Context, f store.Filter) ([]store.Entry, error)
}

// List calls fn for every index entry that matches the filter. A job that changes during the
// listing may appear twice. The job of the pauses is left out.
func List(ctx context.Context, log Lister, f store.Filter, fn func(store.Entry)) error {
	f.Limit = 10_000 // A store may go through its whole index for each page.
	for {
		page, err := log.List(ctx, f)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, entry := range page {
			if !history.IsPauseEntry(entry.State, entry.Reason) {
				fn(entry)
			}
		}
		f.After = page[len(page)-1]
	}
}
