package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// nextStep says what keeps a job open, and names the command that deals with it. It returns an
// empty string if the job has ended.
func nextStep(t *jobs.Timeline) string {
	switch t.State() {
	case jobs.Damaged:
		return fmt.Sprintf("job %q is damaged; check what the services did, then remove it with intentctl delete %s --damaged", t.ID, t.ID)
	case jobs.Newer:
		return fmt.Sprintf("job %q was written by a newer version of intentlog; upgrade intentctl to work with it", t.ID)
	}

	a := t.Foremost()
	switch {
	case t.IsPauses() && t.Job.Index().State != store.Ended:
		return "the log keeps its pauses in this job; end them with intentctl resume, which also closes the job if they have run out"
	case a.CancelVerdict() == jobs.Cancel && a.Status == history.Held && a.Hold.LeftSandbox:
		return fmt.Sprintf("action %q was saved for a sandbox; use intentctl cancel %s or, to send it to the current host, intentctl retry %s", a.ID, a.ID, a.HoldID)
	case a.CancelVerdict() == jobs.Cancel && a.Wrapped:
		return fmt.Sprintf("action %q hasn't reached its service, and no worker will send it; queue its message again, or use intentctl cancel %s", a.ID, a.ID)
	case a.CancelVerdict() == jobs.Cancel:
		return fmt.Sprintf("action %q hasn't reached its service; wait for it to be sent, or use intentctl cancel %s", a.ID, a.ID)
	case t.State() == jobs.OnHold:
		commands := "intentctl confirm " + a.HoldID
		if explain.CaseOf(a, false).Allows(history.Reject) {
			commands += " or intentctl reject " + a.HoldID
		}
		return fmt.Sprintf("action %q is on hold; check with the service, then use %s", a.ID, commands)
	case t.State() == jobs.Pending:
		return fmt.Sprintf("action %q is pending; wait for its result, or record it with intentctl report succeeded|failed %s", a.ID, a.ID)
	case t.Job.Open() != nil && a.Wrapped:
		return fmt.Sprintf("action %q is in progress, and no worker will send it; if the program's call has ended, queue its message again, or use intentctl cancel %s", a.ID, a.ID)
	case t.Job.Open() != nil:
		return fmt.Sprintf("action %q is in progress; make sure that a worker or a recovery loop is running, and follow it with intentctl trace %s", a.ID, t.ID)
	case t.CanGiveUp():
		return fmt.Sprintf("the code of job %q hasn't finished; if it never will, use intentctl give-up %s", t.ID, t.ID)
	}
	return ""
}

// withNextStep adds the job's [nextStep], if there is one, to an error.
func withNextStep(err error, t *jobs.Timeline) error {
	if next := nextStep(t); next != "" {
		return fmt.Errorf("%w\n%s", err, next)
	}
	return err
}

// tooLateError returns the error for an action that a cancellation couldn't end.
func tooLateError(t *jobs.Timeline, a *history.Action) error {
	cause := intentlog.ErrTooLate
	if jobs.IsStopped(a) {
		cause = decide.ErrStopped
	}

	err := fmt.Errorf("action %q: %w", a.ID, cause)
	if nextStep(t) == "" {
		return fmt.Errorf("%w\nthe job has ended, so its effect can only be undone at the service", err)
	}
	return withNextStep(err, t)
}

// findJob is like [jobs.Find], but says how to search if the job isn't found.
func findJob(ctx context.Context, log store.WorkerStore, id string) (*jobs.Timeline, error) {
	t, err := jobs.Find(ctx, log, id)
	return t, withSearchAdvice(err)
}

func withSearchAdvice(err error) error {
	if errors.Is(err, jobs.ErrNoJob) {
		return fmt.Errorf("%w: to search for part of an ID, use intentctl find", err)
	}
	return err
}

// findAction reads the job of the arguments JOB [ACTION], of which JOB may also be an action ID. It
// returns the ID of the action that they name, or else that of the job.
func findAction(ctx context.Context, log store.WorkerStore, args []string) (t *jobs.Timeline, id string, err error) {
	t, err = findJob(ctx, log, args[0])
	switch {
	case err != nil:
		return nil, "", err
	case t.Err != nil:
		return nil, "", withNextStep(t.Err, t)
	case len(args) == 1 && t.ID != args[0] && t.Job.Action(args[0]) != nil:
		return t, args[0], nil
	case len(args) == 1:
		return t, t.ID, nil
	}

	id = ids.Action(t.ID, args[1])
	if t.Job.Action(id) == nil {
		return nil, "", withNextStep(fmt.Errorf("action not found: %.300q; intentctl trace %s lists the job's actions", id, t.ID), t)
	}
	return t, id, nil
}

// printAction prints the current state of an action, and what its program lacks.
func printAction(ctx context.Context, t *tool, log store.WorkerStore, id string) error {
	job, _ := ids.Split(id)
	timeline, err := jobs.Find(ctx, log, job)
	if err != nil || timeline.Action(id) == nil {
		return err
	}

	a := timeline.Action(id)
	t.printf("%s: %s\n", id, jobs.StateOf(a.Action))
	if lack := explain.NeedOf(a); lack != "" {
		t.printf("%s\n", lack)
	}
	return nil
}
