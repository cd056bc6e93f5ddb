package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/erase"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

func expireCommand(t *tool) *cobra.Command {
	var older retention
	var yes bool
	cmd := &cobra.Command{
		Use:   "expire",
		Args:  cobra.NoArgs,
		Short: "Delete jobs that ended long ago",
		Long: `Delete jobs that ended long ago. A worker does this automatically if it has a retention period.

Once a job is deleted, intentlog no longer recognizes its ID and would send its requests again.
Keep jobs for longer than your queues can redeliver a message, and longer than any service
remembers its idempotency keys. To remove only their data, use "intentctl erase".`,
		Example: "  intentctl expire --older 30d\n  intentctl expire --older 30d --yes",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			if err := checkOlder(older); err != nil {
				return err
			}

			return t.withLog(ctx, writeIf(yes), func(log store.WorkerStore) error {
				if !yes {
					return countOld(ctx, t, log, older.ago())
				}

				deleted, err := expireAll(ctx, log, time.Duration(older.age))
				t.printf("%s deleted.\n", display.Count(deleted, "job was", "jobs were"))
				t.warnOfRemainingRows()
				return err
			})
		}),
	}
	cmd.Flags().Var(&older, "older", "delete jobs that ended longer ago than this, such as 30d")
	cobra.CheckErr(cmd.MarkFlagRequired("older"))
	registerYes(cmd, &yes)
	return cmd
}

// expireAll deletes the jobs that ended more than age ago, one batch at a time, and returns their
// number.
func expireAll(ctx context.Context, log store.WorkerStore, age time.Duration) (deleted int, err error) {
	for {
		n, err := log.Expire(ctx, age)
		deleted += n
		if n == 0 || err != nil {
			return deleted, err
		}
	}
}

// countOld prints how many jobs ended before the given time, and can be deleted.
func countOld(ctx context.Context, t *tool, log store.WorkerStore, before time.Time) error {
	undelivered, err := erase.Undelivered(ctx, log)
	if err != nil {
		return err
	}

	var ended, old int
	err = eachJob(ctx, log, true, func(timeline *jobs.Timeline) {
		if timeline.Err != nil || timeline.Job.Index().State != store.Ended {
			return
		}
		ended++
		if timeline.Job.LastMS < before.UnixMilli() && !undelivered[timeline.ID] {
			old++
		}
	})
	if err != nil {
		return err
	}

	t.printf("%s of %s would be deleted. The cutoff is %s.\n", display.Number(old), display.Count(ended, "ended job", "ended jobs"), formatCutoff(before))
	warnOfRedelivery(t)
	t.printf(dryRun)
	return nil
}
