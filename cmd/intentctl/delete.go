package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/erase"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

func deleteCommand(t *tool) *cobra.Command {
	var damaged, yes bool
	cmd := &cobra.Command{
		Use:     "delete JOB...",
		Args:    cobra.MinimumNArgs(1),
		Short:   "Delete jobs that have ended, including their requests and receipts",
		Long:    "Delete jobs that have ended, including their requests and receipts.\nThis can't be undone. If the program submits a deleted job again, its requests are sent again.\nTo remove only its data, use \"intentctl erase\".\nA job can be deleted about a minute after its last event.",
		Example: "  intentctl delete order-1700\n  intentctl delete order-1700 --yes\n  intentctl delete order-1701 --damaged --yes",
		RunE: t.run(func(ctx context.Context, jobs []string) error {
			return t.withLog(ctx, writeIf(yes), func(log store.WorkerStore) error { return deleteJobs(ctx, t, log, jobs, damaged, yes) })
		}),
	}
	cmd.Flags().BoolVar(&damaged, "damaged", false, "also delete damaged jobs, even though their requests may have taken effect")
	registerYes(cmd, &yes)
	return cmd
}

func deleteJobs(ctx context.Context, t *tool, log store.WorkerStore, names []string, damaged, yes bool) error {
	var timelines []*jobs.Timeline
	for _, job := range names {
		switch timeline, err := findJobToRemove(ctx, log, job); {
		case errors.Is(err, jobs.ErrNoJob):
			t.printf("%s  The job is not in the log.\n", job)
		case err != nil:
			return err
		case timeline.State() == jobs.Damaged && !damaged:
			return fmt.Errorf("%w\njob %q is damaged, and its requests may have taken effect: to delete it anyway, add --damaged", timeline.Err, timeline.ID)
		default:
			timelines = append(timelines, timeline)
		}
	}
	defer t.warnOfRemainingRows()

	if !yes {
		return describeDeletion(ctx, t, log, timelines)
	}

	var errs []error
	for _, timeline := range timelines {
		if err := deleteJob(ctx, log, timeline); err != nil {
			errs = append(errs, deleteError(err, timeline))
		} else {
			t.printf("%s  The job is no longer in the log.\n", timeline.ID)
		}
	}
	return errors.Join(errs...)
}

// describeDeletion prints the dry run.
func describeDeletion(ctx context.Context, t *tool, log store.WorkerStore, timelines []*jobs.Timeline) error {
	undelivered, err := erase.Undelivered(ctx, log)
	if err != nil {
		return err
	}

	for _, timeline := range timelines {
		var refusal error
		switch {
		case timeline.State() == jobs.Damaged:
		case timeline.Err != nil:
			refusal = timeline.Err
		case undelivered[timeline.ID]:
			refusal = storeadmin.ErrUndelivered
		default:
			refusal = engine.CheckDeletable(&store.History{Job: timeline.ID, Records: timeline.Records, Now: timeline.Now})
		}
		describeRemoval(t, timeline, "deleted", refusal)
	}

	warnOfRedelivery(t)
	t.printf(dryRun)
	return nil
}

// deleteError adds the next step to the refusal of an open job.
func deleteError(err error, timeline *jobs.Timeline) error {
	switch {
	case errors.Is(err, engine.ErrTooRecent), !errors.Is(err, store.ErrJobOpen):
		return err
	case nextStep(timeline) == "":
		return fmt.Errorf("job %q has ended, but its outcome is not yet delivered: make sure that the program "+
			"that handles outcomes is running, and check intentctl list for its errors", timeline.ID)
	}
	return withNextStep(fmt.Errorf("can't delete %q: %w", timeline.ID, store.ErrJobOpen), timeline)
}

// deleteJob deletes a job that has ended, or one that is damaged and so can't end.
func deleteJob(ctx context.Context, log store.WorkerStore, timeline *jobs.Timeline) error {
	if purger, ok := store.As[store.Purger](log); ok && timeline.State() == jobs.Damaged {
		return purger.Purge(ctx, timeline.ID)
	}

	exists, err := engine.New(log, engine.Options{}).PrepareDelete(ctx, timeline.ID)
	if !exists {
		return err
	}
	return log.Delete(ctx, timeline.ID)
}
