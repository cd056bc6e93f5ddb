package engine

import (
	"context"

	"github.com/intentlog/intentlog"
)

// Recovery resolves the open actions of a job, one at a time, and reuses the history between them.
type Recovery struct {
	j      *journal
	role   role
	unlock func()

	Place Place // may be set before the first ResolveNext
}

// BeginRecovery locks a job within the process, and doesn't read it yet. The caller must use the
// returned context, and call End.
//
// If waits is true, the recovery waits for other calls, other workers and busy services. Otherwise
// it returns [intentlog.ErrJobBusy] if the job is in use, and leaves an action that needs a backoff
// for later.
func (e *Engine) BeginRecovery(ctx context.Context, job string, waits bool) (context.Context, *Recovery, error) {
	if !waits && e.Busy(job) {
		return ctx, nil, intentlog.ErrJobBusy
	}

	ctx, unlock, err := e.locks.Lock(ctx, job)
	if err != nil {
		return ctx, nil, err
	}

	r := &Recovery{j: e.newJournal(job), role: forRun, unlock: unlock}
	if waits {
		r.role = forOperator
	}
	return ctx, r, nil
}

// ResolveNext takes the job's first open action as far as it can. If no action is open, or a
// disputed action blocks it, ResolveNext returns an action with a contradiction, or else the zero
// Outcome.
func (r *Recovery) ResolveNext(ctx context.Context) (Outcome, error) {
	j := r.j
	if err := j.read(context.WithoutCancel(ctx)); err != nil {
		return Outcome{}, err
	}
	if a := j.state.Open(); a != nil && j.state.Blocker() == nil {
		id := a.ID
		isFirstSend := a.Holds == 0 && !a.MayHaveArrived()
		s := j.newResolver(id, r.role)
		s.place = r.Place
		out, err := s.run(ctx)
		out.IsFirstSend = isFirstSend
		return out, actionError(id, err)
	}

	if a := j.state.Urgent(); a != nil {
		return Recorded(j.state, a), nil
	}
	return Outcome{}, nil
}

// HasNext reports whether the job has an open action, according to the last known state.
func (r *Recovery) HasNext() bool { return r.j.state != nil && r.j.state.Open() != nil }

// End releases the job for other calls.
func (r *Recovery) End() {
	r.j.close()
	r.unlock()
}
