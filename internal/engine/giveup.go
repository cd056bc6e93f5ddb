package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// GivenUp returns the detail that ends a job without success. by may be empty.
func GivenUp(by, reason string) history.End {
	return history.End{GivenUp: true, By: by, Message: decide.Clip(reason)}
}

// finishedError returns why a finished job takes no more steps. The error always matches
// [intentlog.ErrJobDone], and also [intentlog.ErrGivenUp] if that is how the job ended.
func finishedError(end history.End) error {
	if !end.GivenUp {
		return intentlog.ErrJobDone
	}

	var detail string
	if end.By != "" {
		detail += " by " + end.By
	}
	if end.Message != "" {
		detail += ": " + end.Message
	}
	return decide.Mark(fmt.Errorf("%w%s", intentlog.ErrGivenUp, detail), intentlog.ErrJobDone)
}

// newActionError returns the error for a new action of a finished job.
func newActionError(action string, end history.End) error {
	advice := "use a new job ID for this action only: rerunning the whole job under it would repeat its effects"
	if end.GivenUp { // After a restore, that may have been done to stop this very action from being repeated.
		advice = "that is final, so stop delivering the job"
	}
	return fmt.Errorf("action %q: %w; %s", action, finishedError(end), advice)
}

// GiveUp ends a job for good, so that it accepts no new action, except from Enqueue. It returns nil
// if the job is given up afterward, whoever did that.
//
// GiveUp doesn't wait for a function that is still running, because a function that hangs or
// loops would then have no way out. That is safe: no request is in flight while no action is open,
// and the function's next append fails, so that it finds the job finished.
func (e *Engine) GiveUp(ctx context.Context, job, by, reason string) error {
	if err := ids.CheckJob(job); err != nil {
		return fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}
	if err := checkOptionalOperator(by); err != nil {
		return err
	}

	ctx, unlock, err := e.locks.Lock(ctx, job)
	if err != nil {
		return err
	}
	defer unlock()

	j := e.newJournal(job)
	err = j.update(ctx, func() error {
		switch open := j.state.Open(); {
		case j.state.Events == 0:
			return decide.Mark(errors.New("the job is not in the log; check the job ID"), intentlog.ErrNotRecorded)
		case open != nil:
			return fmt.Errorf("%w: action %q is %s; %s", store.ErrJobOpen, open.ID, open.Status, HowToEnd(open))
		case j.state.End.GivenUp:
			return nil
		case j.state.Finished:
			return fmt.Errorf("%w, so there is nothing to give up", intentlog.ErrJobDone)
		}
		return j.append(ctx, history.Claim{}, completedEvent(GivenUp(by, reason)))
	})
	if err != nil {
		return fmt.Errorf("give up job %s: %w", ids.QuoteID(job), err)
	}
	return nil
}

// HowToEnd returns advice on how to end an open action or resolve its contradiction. It uses verbs
// that fit both the Worker's methods and the commands of intentctl.
func HowToEnd(a *history.Action) string {
	switch {
	case a.Disputed():
		return "confirm or reject it first"
	case a.Contradiction != nil:
		return "confirm it first, which closes the hold"
	case a.Status == history.Pending:
		return "wait for its result, or report it"
	case !a.MayHaveArrived() && a.Grant == 0:
		return "cancel it first"
	case a.Status == history.Held:
		return "confirm or reject it first"
	}
	return "try again once its outcome is recorded"
}

func completedEvent(end history.End) event {
	ev := event{typ: store.Completed}
	if end != (history.End{}) {
		ev.detail = encode(end)
	}
	if result, _ := end.Bytes(); len(result) > 0 {
		ev.digest = intent.Digest(result)
	}
	return ev
}
