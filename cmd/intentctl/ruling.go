package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/store"
)

// The commands that decide write through an engine that has no targets, so they never send a request
// themselves. Running workers pick up the new events.

const byUsage = "your name, to record in the log"

// registerSignature adds the flags of cancel and give-up.
func registerSignature(cmd *cobra.Command, r *rulings.Ruling) {
	cmd.Flags().StringVar(&r.By, "by", "", byUsage)
	cmd.Flags().StringVar(&r.Why, "why", "", "your reason, to record in the log")
}

// cleanRuling is like [rulings.Ruling.Clean], but its error names the flag.
func cleanRuling(r rulings.Ruling) (rulings.Ruling, error) {
	if r.By == "" || r.Why == "" {
		return r, usageErrorf(`a decision needs a name and a reason: add --by ada --why "on the statement"`)
	}

	r, invalid := r.Clean()
	if invalid != nil {
		return r, usageErrorf("invalid --%s: %w", invalid.Field, invalid)
	}
	return r, nil
}

// selectNamed selects what the job, action or hold IDs stand for. It fails if the ruling can't land
// on one of them, so that nothing is applied halfway. Of several names, it only leaves out the
// contradictions, and the holds that may resolve automatically.
func selectNamed(ctx context.Context, t *tool, log store.WorkerStore, r rulings.Ruling, args []string) (*rulings.Selection, error) {
	s := &rulings.Selection{Ruling: r, IsBulk: len(args) > 1, NamesSeveral: len(args) > 1}
	for batch := range slices.Chunk(args, jobs.BatchSize) {
		names, err := rulings.ReadNames(ctx, log, batch...)
		if err != nil {
			return nil, withSearchAdvice(err)
		}

		for i, name := range names {
			err := addName(t, s, batch[i], name, len(args) == 1)
			if errors.Is(err, errDecidedBefore) && len(args) > 1 {
				return nil, fmt.Errorf("%w\nthis run saved nothing; if an earlier one was interrupted, remove the jobs that it has decided: "+
					"intentctl find --decided 24h --json lists the last day's decisions", err)
			}
			if err != nil {
				return nil, withResponseNote(err, r, name)
			}
		}
	}
	return s, nil
}

// withResponseNote adds to a refusal what has become of the ruling's response, if it has one.
func withResponseNote(err error, r rulings.Ruling, name rulings.Name) error {
	a := cmp.Or(name.Job.Action(name.Action), name.Job.Foremost())
	if !r.HasResponse() || a == nil || strings.Contains(err.Error(), r.ResponseNote(a)) {
		return err
	}
	return fmt.Errorf("%w\n%s", err, r.ResponseNote(a))
}

var errDecidedBefore = errors.New("already has a saved decision")

// addName adds one name to a selection. If verbose is true, it prints a decision that is already saved.
func addName(t *tool, s *rulings.Selection, arg string, name rulings.Name, verbose bool) error {
	job := name.Job
	if job.Err != nil {
		return withNextStep(job.Err, job)
	}

	points, earlier := name.Points(s.Verdict)
	switch {
	case earlier != nil && s.Verdict == jobs.Cancel:
		return fmt.Errorf("%q %w, so nothing was done. %s\nto cancel what is open now, name each action, as intentctl trace %s shows", arg, errDecidedBefore, earlier.Named(), job.ID)
	case earlier != nil && s.Verdict == history.Retry && jobs.IsStopped(job.Job.Action(earlier.Action)):
		return fmt.Errorf("%q was stopped, so nothing was done. %s\nto undo the stop and send the request again, use intentctl retry %s", arg, earlier.Named(), job.Job.Action(earlier.Action).HoldID)
	case earlier != nil && len(job.Holds()) == 0:
		return withNextStep(fmt.Errorf("%q %w, and is not on hold. %s", arg, errDecidedBefore, earlier.Named()), job)
	case earlier != nil:
		return fmt.Errorf("%q %w, so nothing was done. %s\nto decide what is on hold now, use the hold's ID from intentctl trace %s", arg, errDecidedBefore, earlier.Named(), job.ID)
	case len(points) == 0:
		return withNextStep(fmt.Errorf("job %q has no action", job.ID), job)
	}

	if a := name.Retried(); a != nil && s.Verdict == history.Reject {
		return fmt.Errorf("%q is still being retried, and may have taken effect since you looked, so nothing was done\n%s", arg, stopAdvice(a.ID))
	}

	for i, answer := range s.Add(job, points...) {
		d := answer.Decision
		switch answer.Result {
		case rulings.Lands, rulings.Busy, rulings.Contradictory, rulings.MayResolve:
		case rulings.Impossible:
			if err := whyImpossible(job, points[i], s.Verdict); err != nil {
				return err
			}
		default:
			// A withdrawal has done its job whoever made it, but a reference that wasn't saved is lost.
			isSaved := answer.Result == rulings.Yours && (s.Reference == "" || s.Reference == d.Reference)
			isWithdrawn := d != nil && s.Withdraws() && d.Is(s.Verdict)
			if answer.Resent {
				return fmt.Errorf("%q: %s\nnothing was done; %s", arg, answer.Explain(s.Ruling), stopAdvice(points[i].Action))
			}
			if !isSaved && !isWithdrawn {
				return fmt.Errorf("%q: %s\nnothing was done; review the job with intentctl trace %s", arg, answer.Explain(s.Ruling), job.ID)
			}
			if verbose {
				t.printf("%s\n", answer.Explain(s.Ruling))
			}
		}
	}
	return nil
}

// stopAdvice says how to reject an action that workers keep retrying.
func stopAdvice(action string) string {
	return "stop the retries with intentctl cancel " + action + ", look at the service again, and then confirm or reject " + action
}

// stopBatchAdvice is like stopAdvice, for many requests. A filter for holds can select more when it
// is passed to cancel.
const stopBatchAdvice = "to stop the retries, run intentctl cancel with a filter that has --reason, without which it also cancels queued requests\n" +
	"then look at the service again, and decide after a new dry run; stopped holds usually have --reason canceled"

// whyImpossible returns the error for a verdict that a point doesn't allow. It is nil if that needn't
// stop the command.
func whyImpossible(job *jobs.Timeline, p rulings.Point, verdict string) error {
	c := explain.CaseOf(job.Action(p.Action), false)
	switch {
	case verdict == jobs.Cancel: // The job's other requests are canceled anyway.
		return nil
	case verdict == jobs.GiveUp && job.Job.End.GivenUp:
		return nil // It has ended without success anyway.
	case verdict == jobs.GiveUp && job.Job.Finished:
		return fmt.Errorf("job %q has finished, so there is nothing to give up", job.ID)
	case verdict == jobs.GiveUp:
		return withNextStep(fmt.Errorf("can't give up %q: %w", job.ID, store.ErrJobOpen), job)
	case !c.Allows(history.Confirm):
		if nextStep(job) == "" {
			return fmt.Errorf("%q is not on hold, and its job has ended: see intentctl trace %s", cmp.Or(p.Action, job.ID), job.ID)
		}
		return withNextStep(fmt.Errorf("%q is not on hold, or waits behind another action", cmp.Or(p.Action, job.ID)), job)
	case verdict == explain.CheckNow: // The tally says that it needs a decision.
		return nil
	case verdict == history.Confirm: // Only its response can be in the way.
		return fmt.Errorf("%q was not confirmed; run the command again without --response", p.Action)
	}
	return withNextStep(fmt.Errorf("%q: %s", p.Action, cmp.Or(c.NoReject, c.NoRetry)), job)
}

// apply writes a selection's ruling, and shows the progress.
func apply(ctx context.Context, t *tool, log store.WorkerStore, s *rulings.Selection) *rulings.Tally {
	if delay := s.Delay(); delay != "" {
		printf(t.stderr, "%s\n", delay)
	}

	show, done := t.progress("of " + display.Number(s.Ready()))
	defer done()
	return s.Apply(ctx, rulings.NewWriter(ctx, log), show)
}

// printTally prints how many decisions were saved, even if the command was interrupted.
func printTally(ctx context.Context, t *tool, tally *rulings.Tally) error {
	if ctx.Err() != nil {
		t.printf("Interrupted: ")
	}
	t.printf("%s.\n", tally)
	for _, note := range tally.Notes() {
		t.printf("%s\n", note)
	}
	if skipped := tally.Skipped(); len(skipped) > rulings.MaxNamed {
		t.printf("Skipped:\n")
		for _, id := range skipped {
			t.printf("  %s\n", display.Plain(id))
		}
	}
	if tally.Resent() != nil {
		printf(t.stderr, "intentctl: %s\n", stopBatchAdvice)
	}
	if !tally.Complete() {
		return exitFailure
	}
	return nil
}
