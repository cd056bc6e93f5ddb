package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// canceler implements the cancel command.
type canceler struct {
	*tool
	filter
	approval
	ruling explain.Ruling
}

func cancelCommand(t *tool) *cobra.Command {
	c := &canceler{tool: t, ruling: explain.Ruling{Verdict: explain.Cancel}}
	cmd := &cobra.Command{
		Use:   "cancel [JOB [ACTION]]",
		Args:  cobra.MaximumNArgs(2),
		Short: "Cancel requests that haven't reached their service",
		Long: `Cancel one action, or all open actions of a job, so that they are never sent. This can't be undone.
The command fails if a request may already have reached the service. Once an operator has decided
or canceled something in a job, name the action too, because the job may have recorded a refund since.

To withdraw a batch, select its requests with a filter such as --target. The command first does a dry
run and shows how many match. To cancel them, run it again with the --count and --until that it
prints. Newer requests are left alone. Workers keep sending meanwhile, so the command says how many
it was too late to cancel. If more than --count match, it cancels nothing.

A job continues with its actions that don't match, and the dry run says how many of those follow.`,
		Example: `  intentctl cancel invoice-20817 payout --by ada --why "the customer changed their mind"` + "\n  intentctl cancel --target mail --job newsletter-12/",
		RunE:    t.run(c.cancel),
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
	name := explain.Name{Job: job}
	if id != job.ID {
		name.Action = id
	}

	s := &explain.Selection{Ruling: c.ruling}
	if err := addName(c.tool, s, id, name, true); err != nil {
		return err
	}

	// Whether a request in flight can be canceled is known only later, and the command shouldn't
	// cancel just the rest of its job.
	points, _ := name.Points(explain.Cancel)
	if first := job.Job.Action(points[0].Action); len(points) > 1 && first.MayHaveArrived() {
		return tooLateError(job, first.ID, len(points))
	}

	tally := apply(ctx, c.tool, log, s)
	if tally.Changed > 0 {
		return explainTooLate(ctx, log, job.ID, points)
	}
	if !tally.Complete() {
		return printTally(ctx, c.tool, tally)
	}
	for _, p := range slices.Backward(points) {
		if err := printAction(ctx, c.tool, log, p.Action); err != nil {
			return err
		}
	}
	return nil
}

// explainTooLate returns the error for the first of the points that a worker has reached before the
// cancellation.
func explainTooLate(ctx context.Context, log store.WorkerStore, id string, points []explain.Point) error {
	job, err := explain.Find(ctx, log, id)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(points, func(p explain.Point) bool {
		a := job.Job.Action(p.Action)
		return a != nil && a.Status != history.Rejected
	})
	return tooLateError(job, points[max(i, 0)].Action, 1)
}

// cancelMatching cancels the requests that match the filter, or does a dry run.
func (c *canceler) cancelMatching(ctx context.Context, log store.WorkerStore) error {
	s, err := c.selectMatching(ctx, log, c.ruling, &c.approval)
	if err != nil {
		return err
	}

	// Unlike a decision about holds, this can't insist on the exact count: a batch that is being
	// sent shrinks every second.
	switch n := s.Ready(); {
	case c.count == 0 && n == 0:
		return errors.New("no matching request can be canceled: all have ended, or may have reached their service")
	case c.count == 0:
		c.printf("%s, such as %s.\n", explain.Requests(n), s.Example())
		if s.Impossible > 0 {
			c.printf("It is too late for %s more, which may have reached the service.\n", explain.Number(s.Impossible))
		}
		printLater(c.tool, s.Later)
		c.printDryRun(c.tool, n)
		return nil
	case n > c.count:
		return fmt.Errorf("%s now, not %s: repeat the dry run, and copy its --count and --until", explain.Count(n, "request matches", "requests match"), explain.Number(c.count))
	}

	tally := apply(ctx, c.tool, log, s)
	tally.Missing = max(s.Unaccounted(c.count), 0)
	err = printTally(ctx, c.tool, tally)
	if s.Newer > 0 {
		c.printf("To cancel more, do a new dry run without --count and --until.\n")
	}
	if tally.Saved+tally.Yours < c.count {
		return exitFailure
	}
	return err
}
