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
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/store"
)

// canceler implements the cancel command.
type canceler struct {
	*tool
	filter
	approval
	ruling rulings.Ruling
}

func cancelCommand(t *tool) *cobra.Command {
	c := &canceler{tool: t, ruling: rulings.Ruling{Verdict: jobs.Cancel}}
	cmd := &cobra.Command{
		Use:   "cancel [JOB [ACTION]]",
		Args:  cobra.MaximumNArgs(2),
		Short: "Make sure that requests aren't sent, or not sent again",
		Long: `Cancel one action, or all open actions of a job, so that they are never sent. This can't be undone.

A request that may already have reached its service is stopped instead. It isn't sent again, and
stays on hold until a lookup, "intentctl confirm" or "intentctl reject" decides it. To undo a stop,
retry the hold by its ID. If you name a request that is stopped, or that the service has accepted or
performed, the command cancels the others that you name, and exits with status 1.

A request that was claimed before the stop may still go out, if its process freezes or the log
acknowledges the claim late.

A request that a worker is sending is waited for, which takes a minute if that worker was killed.
If a job has recorded an action since an operator's decision, name the action, since it may be a refund.

To withdraw a batch, select its requests with a filter such as --action and --since. The command
first does a dry run, and counts them by action. To cancel them, run it again with the --count and
--until that it prints. Newer requests are left alone. Workers keep sending meanwhile, unless you use
"intentctl pause" first, so the command names those for which it came too late. In a very large log
it gives up looking for them, and says so. If more than --count match, it cancels nothing.

--reason awaiting_call needs --older, with more than your queue's redelivery time. Younger calls
are probably just waiting for their next delivery, which would then fail for good.

A job continues with its actions that don't match, and the dry run says which of those follow.`,
		Example: `  intentctl cancel invoice-20817 payout --by ada --why "the customer changed their mind"
  intentctl cancel --target mail --job 'newsletter-12/*'
  intentctl cancel --action invoice --since "2026-12-28 14:05" --older "2026-12-28 14:40"`,
		RunE: t.run(c.cancel),
	}

	c.filter.register(cmd)
	registerSignature(cmd, &c.ruling)
	c.approval.register(cmd, "cancel only if the filter matches at most this many requests")
	return cmd
}

func (c *canceler) cancel(ctx context.Context, args []string) (err error) {
	if err := cmp.Or(c.checkExclusive(args), c.approval.check(args)); err != nil {
		return err
	}
	if c.count > 0 && len(args) > 0 {
		return usageErrorf("--count takes the number from a dry run, and needs a filter such as --target")
	}

	isDryRun := len(args) == 0 && c.count == 0
	if !isDryRun {
		c.ruling, err = cleanRuling(c.ruling)
		if err != nil {
			return err
		}
	}

	return c.withLog(ctx, writeIf(!isDryRun), func(log store.WorkerStore) error {
		if len(args) == 0 {
			return c.cancelMatching(ctx, log)
		}
		return c.cancelNamed(ctx, log, args)
	})
}

// cancelNamed cancels the actions that the arguments JOB [ACTION] name.
func (c *canceler) cancelNamed(ctx context.Context, log store.WorkerStore, args []string) error {
	job, id, err := findAction(ctx, log, args)
	if err != nil {
		return err
	}
	name := rulings.Name{Job: job}
	if id != job.ID {
		name.Action = id
	}

	s := &rulings.Selection{Ruling: c.ruling}
	if err := addName(c.tool, s, id, name, true); err != nil {
		return err
	}

	tally := apply(ctx, c.tool, log, s)
	if tally.IsUnfinished() {
		return printTally(ctx, c.tool, tally)
	}
	if s.Later.Requests > 0 {
		c.printf("The job continues, and will still send: %s.\n", s.Later.Names)
	}
	points, _ := name.Points(jobs.Cancel)
	return c.printOutcomes(ctx, log, job.ID, points)
}

// printOutcomes prints what has become of the actions that a command has named. It returns an error
// if one of them may have taken effect, so that a script doesn't go on to replace it.
func (c *canceler) printOutcomes(ctx context.Context, log store.WorkerStore, id string, points []rulings.Point) (tooLate error) {
	h, err := log.Load(ctx, id) // A view may not have the cancellations yet.
	if err != nil {
		return err
	}

	job := jobs.NewTimeline(h)
	for _, p := range slices.Backward(points) {
		a := job.Job.Action(p.Action)
		switch {
		case a == nil:
			return fmt.Errorf("action %q is no longer in the log", p.Action)
		case jobs.IsStopped(a):
			c.printf("%s: Stopped\n", a.ID)
		default:
			c.printf("%s: %s\n", a.ID, jobs.StateOf(a))
		}

		if a.Status != history.Rejected || a.Disputed() {
			tooLate = tooLateError(job, a)
		}
	}
	return tooLate
}

// cancelMatching cancels the requests that match the filter, or does a dry run.
func (c *canceler) cancelMatching(ctx context.Context, log store.WorkerStore) error {
	s, err := c.selectMatching(ctx, log, c.ruling, &c.approval)
	if err != nil {
		return err
	}

	switch {
	case c.count == 0 && s.Ready() == 0:
		return errors.New(strings.Join(append([]string{"no matching request can be canceled or stopped"}, s.LeftOut()...), "\n"))
	case c.count == 0:
		c.printDryRun(c.tool, s)
		return nil
	}
	if err := c.approve(ctx, log, s); err != nil {
		return err
	}

	err = printTally(ctx, c.tool, apply(ctx, c.tool, log, s))
	if s.Newer > 0 {
		c.printf("To cancel more, do a new dry run without --count and --until.\n")
	}
	return err
}
