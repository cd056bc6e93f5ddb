package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Delete deletes finished jobs. It returns [store.ErrJobOpen] for a job that is still open, or whose
// function is running in this process, and continues with the others.
func (e *Engine) Delete(ctx context.Context, jobs ...string) (err error) {
	for _, job := range jobs {
		if e.Running(job) {
			err = errors.Join(err, fmt.Errorf("job %q: %w", job, store.ErrJobOpen))
			continue
		}

		e.doCache.take(job)
		e.enqueueCache.take(job)
		err = errors.Join(err, e.store.Delete(ctx, job))
	}
	if errors.Is(err, store.ErrJobOpen) {
		return fmt.Errorf("%w; end an unsent action with Worker.Cancel, a pending one with Worker.Report, a hold with Worker.Resolve "+
			"and an unfinished Job with Worker.GiveUp, or remove a damaged job with intentctl delete --damaged", err)
	}
	return err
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

// Action returns one action of a job, or [ErrNotRecorded] if the action isn't recorded.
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
