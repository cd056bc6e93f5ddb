package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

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

	tally := apply(ctx, c.tool, log, s)
	if tally.IsUnfinished() {
		return printTally(ctx, c.tool, tally)
	}
	points, _ := name.Points(explain.Cancel)
	return c.printOutcomes(ctx, log, job.ID, points)
}

// printOutcomes prints what has become of the actions that a command has named. It returns an error
// if one of them may have taken effect, so that a script doesn't go on to replace it.
func (c *canceler) printOutcomes(ctx context.Context, log store.WorkerStore, id string, points []explain.Point) (tooLate error) {
	h, err := log.Load(ctx, id) // A view may not have the cancellations yet.
	if err != nil {
		return err
	}

	job := explain.NewTimeline(h)
	for _, p := range slices.Backward(points) {
		a := job.Job.Action(p.Action)
		switch {
		case a == nil:
			return fmt.Errorf("action %q is no longer in the log", p.Action)
		case explain.IsStopped(a):
			c.printf("%s: Stopped\n", a.ID)
		default:
			c.printf("%s: %s\n", a.ID, explain.StateOf(a))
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

	// Unlike a decision about holds, this can't insist on the exact count: a batch that is being
	// sent shrinks every second.
	switch n := s.Ready(); {
	case c.count == 0 && n == 0:
		return errors.New(strings.Join(append([]string{"no matching request can be canceled or stopped"}, s.LeftOut()...), "\n"))
	case c.count == 0:
		c.printf("%s, such as %s.\n", explain.Requests(n), s.Example())
		if s.Stops > 0 {
			c.printf("%s of them may have reached the service, and would only be stopped.\n", explain.Number(s.Stops))
		}
		c.printLines(s.LeftOut())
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
