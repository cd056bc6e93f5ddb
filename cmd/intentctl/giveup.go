package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/store"
)

func giveUpCommand(t *tool) *cobra.Command {
	var who signature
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
			if err := who.check(); err != nil {
				return err
			}
			return t.withLog(ctx, readWrite, func(log store.WorkerStore) error {
				timeline, err := findJob(ctx, log, args[0])
				if err != nil {
					return err
				}
				if timeline.Err != nil {
					return withNextStep(timeline.Err, timeline)
				}

				if err := engine.New(log, engine.Options{}).GiveUp(ctx, args[0], who.by, who.why); err != nil {
					return explainRefusal(ctx, log, args[0], err)
				}
				t.printf("%s: %s\n", args[0], explain.GivenUp)
				return nil
			})
		}),
	}
	who.register(cmd)
	return cmd
}
