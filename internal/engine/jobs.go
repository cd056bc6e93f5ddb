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

// ErrTooRecent reports that a job has ended, but can't be deleted yet. Errors that match it also match
// [store.ErrJobOpen].
var ErrTooRecent = errors.New("job was written too recently")

// Delete deletes finished jobs. It returns [store.ErrJobOpen] for a job that is still open, whose
// function is running in this process, or that is too recent, and continues with the others.
func (e *Engine) Delete(ctx context.Context, jobs ...string) error {
	var all error
	hasOpenJob := false
	for _, job := range jobs {
		err := e.deleteJob(ctx, job)
		all = errors.Join(all, err)
		hasOpenJob = hasOpenJob || (errors.Is(err, store.ErrJobOpen) && !errors.Is(err, ErrTooRecent))
	}

	if hasOpenJob {
		return fmt.Errorf("%w; end an unsent action with Worker.Cancel, a pending one with Worker.Report, a hold with Worker.Resolve "+
			"and an unfinished Job with Worker.GiveUp, or remove a damaged job with intentctl delete --damaged", all)
	}
	return all
}

func (e *Engine) deleteJob(ctx context.Context, job string) error {
	if e.Running(job) {
		return fmt.Errorf("job %q: %w", job, store.ErrJobOpen)
	}

	// A job that is empty or open now must not be left for the store to judge, because it could end
	// in the meantime. One whose events are damaged must be, because only the index can say.
	h, _, err := e.newJournal(job).load(ctx)
	switch {
	case errors.Is(err, store.ErrCorrupt):
	case err != nil:
		return fmt.Errorf("read job %q: %w", job, err)
	case h.Events == 0:
		return nil
	default:
		if err := CheckDeletable(&h); err != nil {
			return err
		}
	}

	e.doCache.take(job)
	e.enqueueCache.take(job)
	return e.store.Delete(ctx, job)
}

// CheckDeletable returns [store.ErrJobOpen] if a history shows that its job is open, or that its last
// event is younger than [history.MinRetention]. The history must not be empty.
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
	if err := ids.Check("job ID", job, ids.Max); err != nil {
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

// View returns the state of a job, for display. It may be missing the latest events of other
// processes.
func (e *Engine) View(ctx context.Context, job string) (*history.Job, error) {
	var h store.History
	err := e.callStore(ctx, func(ctx context.Context) (err error) {
		h, err = e.store.View(ctx, job)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read job %q: %w", job, err)
	}

	state, err := history.Read(&h)
	if err != nil {
		return nil, fmt.Errorf("read history: %w", err)
	}
	return state, nil
}

// List calls fn for every index entry that matches the filter. A job that changes during the listing
// may appear twice.
func (e *Engine) List(ctx context.Context, f store.Filter, fn func(store.Entry)) error {
	for {
		page, err := e.store.List(ctx, f)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, entry := range page {
			fn(entry)
		}
		f.After = page[len(page)-1]
	}
}
