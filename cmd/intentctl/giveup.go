package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/store"
)

func giveUpCommand(t *tool) *cobra.Command {
	ruling := rulings.Ruling{Verdict: jobs.GiveUp}
	cmd := &cobra.Command{
		Use:   "give-up JOB",
		Args:  cobra.ExactArgs(1),
		Short: "End a job whose code will never finish",
		Long: "End a job whose code will never finish. This can't be undone.\n" + explain.GiveUpEffect + `

After a restore, use this on any job that got further than the log shows, even if it looks done.
The job then refuses new actions, except those that the program enqueues.

If the job has an open action, cancel it or resolve its hold first.
To see which jobs are waiting for their code to run, use "intentctl list --state waiting".`,
		Example: `  intentctl give-up agent-run-17 --by ada --why "it fails at the same step every time"`,
		RunE: t.run(func(ctx context.Context, args []string) error {
			ruling, err := cleanRuling(ruling)
			if err != nil {
				return err
			}
			return t.withLog(ctx, readWrite, func(log store.WorkerStore) error { return giveUp(ctx, t, log, ruling, args) })
		}),
	}
	registerSignature(cmd, &ruling)
	return cmd
}

func giveUp(ctx context.Context, t *tool, log store.WorkerStore, r rulings.Ruling, args []string) error {
	if args[0] == ids.Pauses {
		return ids.CheckJob(args[0])
	}

	job, id, err := findAction(ctx, log, args)
	if err != nil {
		return err
	}
	if id != job.ID {
		return usageErrorf("%q is an action: name its job, %q", id, job.ID)
	}

	s := &rulings.Selection{Ruling: r}
	if err := addName(t, s, id, rulings.Name{Job: job}, true); err != nil {
		return err
	}
	if tally := apply(ctx, t, log, s); !tally.Complete() {
		return printTally(ctx, t, tally)
	}
	t.printf("%s: %s\n", id, jobs.GivenUp)
	return nil
}
