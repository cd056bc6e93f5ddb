package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// dryRun ends the output of a command that was run without --yes.
const dryRun = "Nothing was done. To go ahead, add: --yes\n"

func registerYes(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVar(yes, "yes", false, "apply the changes; without this flag, the command does a dry run")
}

// eachJob calls fn for every open job, or for every job if all is true.
func eachJob(ctx context.Context, log store.WorkerStore, all bool, fn func(*jobs.Timeline)) error {
	beats := jobs.ReadHeartbeats(ctx, log)
	return log.Scan(ctx, all, func(h store.History) error {
		timeline := beats.Timeline(h)
		if timeline.State() == jobs.Unread {
			return timeline.Err
		}
		if !timeline.IsPauses() {
			fn(timeline)
		}
		return nil
	})
}
