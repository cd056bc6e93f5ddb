package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/store"
)

func recoverCommand(t *tool) *cobra.Command {
	var f filter
	var yes bool
	cmd := &cobra.Command{
		Use:   "recover [JOB...]",
		Short: "Ask a running worker to check held requests now",
		Long: `Ask a running worker to check held requests now, instead of at their next scheduled check.
The worker asks the service what happened, records any result, and retries where that is safe.
It never sends the request of a wrapped client: queue its message again, or see intentctl trace.
With a filter, the command does a dry run and shows how many requests match, unless you add --yes.

On Fluss the command fails, because it can't reach another process. Use the console of the process
that does the background work (the one that calls Run), or restart that process, which is the only
way for intentctl proxy.

It has no effect on a program that uses package recovery, which checks holds on each pass, but
waits up to 15 minutes between retries that keep failing. After renewing a token, skip that wait
with intentctl retry --failure 401.`,
		Example: "  intentctl recover order-1700\n  intentctl recover --target payments --yes",
		RunE: t.run(func(ctx context.Context, args []string) error {
			yes = yes || len(args) > 0
			return t.withLog(ctx, writeIf(yes), func(log store.WorkerStore) error {
				s, err := selectChecks(ctx, t, log, &f, args)
				if err != nil {
					return err
				}
				if !jobs.HasSchedule(log) {
					return errors.New("no check was requested\n" + explain.CheckElsewhere)
				}
				if !yes {
					t.printLines(s.Preview())
					t.printLines(s.LeftOut())
					t.printf("A worker would check %s%s.\n"+dryRun, display.Requests(s.Ready()), retries(s))
					return nil
				}
				return printTally(ctx, t, s.MakeDue(ctx, log, func(int) {}))
			})
		}),
	}
	f.register(cmd)
	registerYes(cmd, &yes)
	return cmd
}

// retries returns the end of a sentence about a check, if that can lead to a retry.
func retries(s *rulings.Selection) string {
	if s.IsAllWrapped() {
		return ""
	}
	return ", and retry where that is safe"
}

func selectChecks(ctx context.Context, t *tool, log store.WorkerStore, f *filter, args []string) (*rulings.Selection, error) {
	if err := f.checkExclusive(args); err != nil {
		return nil, err
	}

	check := rulings.Ruling{Verdict: explain.CheckNow}
	if len(args) > 0 {
		return selectNamed(ctx, t, log, check, args)
	}
	s, err := f.selectMatching(ctx, log, check, &approval{}) // A check is harmless, even for a new hold.
	if err == nil && s.Ready()+s.Impossible == 0 {
		return nil, errNoHold
	}
	return s, err
}
