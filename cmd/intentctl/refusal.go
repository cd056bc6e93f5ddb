package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// nextStep says what keeps a job open, and names the command that deals with it. It returns an
// empty string if the job has ended.
func nextStep(t *explain.Timeline) string {
	switch t.State() {
	case explain.Damaged:
		return fmt.Sprintf("job %q is damaged; check what the services did, then remove it with intentctl delete %s --damaged", t.ID, t.ID)
	case explain.Newer:
		return fmt.Sprintf("job %q was written by a newer version of intentlog; upgrade intentctl to work with it", t.ID)
	}

	a := t.Subject()
	switch {
	case slices.Contains(t.Cancelable(), a):
		return fmt.Sprintf("action %q hasn't reached its service; wait for it to be sent, or use intentctl cancel %s", a.ID, a.ID)
	case t.State() == explain.OnHold:
		commands := "intentctl confirm " + a.ID
		if explain.CaseOf(t).Allows(history.Reject) {
			commands += " or intentctl reject " + a.ID
		}
		return fmt.Sprintf("action %q is on hold; check with the service, then use %s", a.ID, commands)
	case t.State() == explain.Pending:
		return fmt.Sprintf("action %q is pending; wait for its result, or record it with intentctl report succeeded|failed %s", a.ID, a.ID)
	case t.Job.Open() != nil:
		return fmt.Sprintf("action %q is in progress; make sure that a worker or a recovery loop is running, and follow it with intentctl trace %s", a.ID, t.ID)
	case t.CanGiveUp():
		return fmt.Sprintf("the code of job %q hasn't finished; if it never will, use intentctl give-up %s", t.ID, t.ID)
	}
	return ""
}

// withNextStep adds the job's [nextStep], if there is one, to an error.
func withNextStep(err error, t *explain.Timeline) error {
	if next := nextStep(t); next != "" {
		return fmt.Errorf("%w\n%s", err, next)
	}
	return err
}

// explainRefusal adds the job's [nextStep] to err if a command failed because of the job's state.
// Other errors, such as a failed write, are returned unchanged, since the same command may work.
func explainRefusal(ctx context.Context, log store.WorkerStore, job string, err error) error {
	t, findErr := explain.Find(ctx, log, job)
	if findErr != nil {
		return err
	}

	isRefusal := errors.Is(err, store.ErrJobOpen) || errors.Is(err, intentlog.ErrTooLate) || (errors.Is(err, errNoAction) && t.CanGiveUp())
	switch {
	case !isRefusal:
		return err
	case errors.Is(err, intentlog.ErrTooLate) && nextStep(t) == "":
		return fmt.Errorf("%w\nthe job has ended, so its effect can only be undone at the service", err)
	}
	return withNextStep(err, t)
}

// errRepeated is matched by the errors of [repeatedError].
var errRepeated = errors.New("not applied again")

// repeatedError refuses a command that repeats a decision about the job or action with the given
// name. It doesn't advise a hold ID, because trace doesn't print one for every decision.
func repeatedError(name, job string, r history.Resolution, saved *explain.Decision) error {
	return fmt.Errorf("%q: this decision was %s, and is %w. %s\n"+
		"see what is open now with intentctl trace %s; to decide that in the same way, use another --why", name, saved.AlreadySaved(r), errRepeated, saved, job)
}

// findJob is like [explain.Find], but says how to search if the job isn't found.
func findJob(ctx context.Context, log store.WorkerStore, id string) (*explain.Timeline, error) {
	t, err := explain.Find(ctx, log, id)
	if errors.Is(err, explain.ErrNoJob) {
		return nil, fmt.Errorf("%w: to search for part of an ID, use intentctl find", err)
	}
	return t, err
}
