package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/explain"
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

func deleteJobs(ctx context.Context, t *tool, log store.WorkerStore, jobs []string, damaged, yes bool) error {
	timelines, err := findJobs(ctx, t, log, jobs)
	if err != nil {
		return err
	}
	for _, timeline := range timelines {
		if timeline.State() == explain.Damaged && !damaged {
			return fmt.Errorf("%w\njob %q is damaged, and its requests may have taken effect: to delete it anyway, add --damaged", timeline.Err, timeline.ID)
		}
	}

	var errs []error
	for _, timeline := range timelines {
		if !yes {
			describeRemoval(t, timeline, "deleted")
		} else if err := deleteJob(ctx, log, timeline); err != nil {
			errs = append(errs, removalError(err, timeline, "delete"))
		} else {
			t.printf("%s  The job is no longer in the log.\n", timeline.ID)
		}
	}

	if !yes {
		warnOfRedelivery(t)
		t.printf(dryRun)
	}
	t.warnOfRemainingRows()
	return errors.Join(errs...)
}

// deleteJob deletes a job that has ended, or one that is damaged and so can't end.
func deleteJob(ctx context.Context, log store.WorkerStore, timeline *explain.Timeline) error {
	if purger, ok := store.As[store.Purger](log); ok && timeline.State() == explain.Damaged {
		return purger.Purge(ctx, timeline.ID)
	}

	exists, err := engine.New(log, engine.Options{}).PrepareDelete(ctx, timeline.ID)
	if !exists {
		return err
	}
	return log.Delete(ctx, timeline.ID)
}
