package engine

import (
	"context"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
)

// isOtherSending reports whether another action of the job may have a request in flight. Recording
// a decision or a report takes the job's claim, which would make that request look abandoned.
func (j *journal) isOtherSending(a *history.Action) bool {
	open := j.state.Open()
	return open != nil && open != a && open.Grant != 0
}

// intervene reads a recorded action, asks choose what to do, and records that step. If the job
// changes in between, it starts over. It sends no request, so its claim names no worker.
func (e *Engine) intervene(ctx context.Context, job, name string, choose func(*resolver, *history.Action) (decide.Step, error)) (Outcome, error) {
	return e.updateAction(ctx, job, name, func(s *resolver, a *history.Action) error {
		step, err := choose(s, a)
		if err != nil || step.Verb == decide.Done {
			return err
		}
		return s.appendStep(ctx, history.Claim{}, s.eventsOf(a, step))
	})
}

// updateAction runs a transaction on a recorded action, and returns the outcome after it.
func (e *Engine) updateAction(ctx context.Context, job, name string, try func(*resolver, *history.Action) error) (Outcome, error) {
	if err := checkNames(job, name); err != nil {
		return Outcome{}, err
	}

	j := e.newJournal(job)
	id := ids.Action(job, name)
	err := j.update(ctx, func() error {
		a := j.state.Action(id)
		if a == nil {
			return intentlog.ErrNotRecorded
		}
		return try(j.resolverOf(a), a)
	})
	if err != nil {
		return Outcome{}, actionError(id, err)
	}
	return Recorded(j.state, j.state.Action(id)), nil
}

// resolverOf returns a resolver for a recorded action, with the request loaded from the log. It
// doesn't look up the action's target.
func (j *journal) resolverOf(a *history.Action) *resolver {
	s := j.newResolver(a.ID, forRun)
	s.req, _ = a.Request() // history.Read has validated it.
	s.replacements = a.Replacements
	return s
}
