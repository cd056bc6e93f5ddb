package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// canceler implements the cancel command.
type canceler struct {
	*tool
	filter
	signature
	approval
}

func cancelCommand(t *tool) *cobra.Command {
	c := &canceler{tool: t}
	cmd := &cobra.Command{
		Use:   "cancel [JOB [ACTION]]",
		Args:  cobra.MaximumNArgs(2),
		Short: "Cancel requests that haven't reached their service",
		Long: `Cancel one action, or all open actions of a job, so that they are never sent. This can't be undone.
The command fails if a request may already have reached the service, or if it repeats an earlier
cancellation word for word although the job has recorded an action since.

To withdraw a batch, select its requests with a filter such as --target. The command first does a dry
run and shows how many match. To cancel them, run it again with the --count and --until that it
prints. Newer requests are left alone. Workers keep sending meanwhile, so the command says how many
it was too late to cancel. If more than --count match, it cancels nothing.

A job continues with its actions that don't match, and the dry run says how many of those follow.`,
		Example: `  intentctl cancel invoice-20817 payout --by ada --why "the customer changed their mind"` + "\n  intentctl cancel --target mail --job newsletter-12/",
		RunE:    t.run(c.cancel),
	}

	c.filter.register(cmd)
	c.signature.register(cmd)
	c.approval.register(cmd, "cancel only if the filter matches at most this many requests")
	return cmd
}

func (c *canceler) cancel(ctx context.Context, args []string) error {
	if err := cmp.Or(c.filter.checkExclusive(args), c.approval.check(args)); err != nil {
		return err
	}
	if c.count > 0 && len(args) > 0 {
		return usageErrorf("--count takes the number from a dry run, and needs a filter such as --target")
	}

	isDryRun := len(args) == 0 && c.count == 0
	if err := c.signature.check(); err != nil && !isDryRun {
		return err
	}

	return c.withLog(ctx, writeIf(!isDryRun), func(log store.WorkerStore) error {
		if len(args) == 0 {
			return c.cancelMatching(ctx, log)
		}
		if err := c.cancelNamed(ctx, log, args); err != nil {
			return explainRefusal(ctx, log, args[0], err)
		}
		return nil
	})
}

// cancelNamed cancels the actions that the arguments JOB [ACTION] name.
func (c *canceler) cancelNamed(ctx context.Context, log store.WorkerStore, args []string) error {
	all, err := namedActions(ctx, log, args)
	if err != nil {
		return err
	}

	// If nothing is open, try the last action, so that the error says how it ended.
	var actions []*history.Action
	for i := range all {
		if all[i].Status.Open() {
			actions = append(actions, &all[i])
		}
	}
	if actions == nil {
		actions = append(actions, &all[len(all)-1])
	}

	// Check all actions first, so that the command doesn't cancel only some of them.
	if i := slices.IndexFunc(actions, (*history.Action).MayHaveArrived); i >= 0 && len(actions) > 1 {
		return fmt.Errorf("action %q: %w: to cancel another action of the job, name it: intentctl cancel JOB ACTION", actions[i].ID, intentlog.ErrTooLate)
	}

	// A command from the shell's history would cancel what the program has recorded since, such as
	// a refund. One that has failed halfway can still be run again.
	command := history.Resolution{Decision: explain.Cancel, By: c.by, Reason: c.why}
	newest := actions[len(actions)-1]
	for i := range all {
		d := explain.Cancellation(&all[i])
		if d.SameAs(command) && newest.Status.Open() && newest.RequestedMS > d.At.UnixMilli() {
			return repeatedError(args[0], args[0], command, d)
		}
	}

	// Start with the last action. Canceling the first would let a worker send the second.
	e := engine.New(log, engine.Options{})
	for _, a := range slices.Backward(actions) {
		job, name := ids.Split(a.ID)
		if _, err := e.Cancel(ctx, job, name, c.by, c.why); err != nil {
			return err
		}
		if err := printAction(ctx, c.tool, log, a.ID); err != nil {
			return err
		}
	}
	return nil
}

// cancelMatching cancels the requests that match the filter, or does a dry run.
func (c *canceler) cancelMatching(ctx context.Context, log store.WorkerStore) error {
	unsent, err := c.selectUnsent(ctx, log)
	if err != nil {
		return err
	}

	// Unlike a decision about holds, this can't insist on the exact count: a batch that is being
	// sent shrinks every second.
	switch n := unsent.Requests; {
	case n == 0 && unsent.Newer > 0:
		c.printNewer(unsent)
		return errors.New("no request from the dry run can be canceled: all have ended, or may have reached their service")
	case n == 0:
		return errors.New("no matching request can be canceled: all have ended, or may have reached their service")
	case c.count == 0:
		c.printf("%s, such as %s.\n", explain.Requests(n), unsent.Jobs[0][0])
		if unsent.TooLate > 0 {
			c.printf("It is too late for %s more, which may have reached the service.\n", explain.Number(unsent.TooLate))
		}
		printLater(c.tool, unsent.Later)
		if c.until.IsZero() {
			c.until.Time = time.UnixMilli(unsent.NewestMS)
		}
		c.printDryRun(c.tool, n)
		return nil
	case n > c.count:
		return fmt.Errorf("%s now, not %s: repeat the dry run, and copy its --count and --until", explain.Count(n, "request matches", "requests match"), explain.Number(c.count))
	}

	err = c.printCanceled(ctx, unsent.Requests, c.cancelAll(ctx, log, unsent))
	c.printNewer(unsent)
	return err
}

// printNewer warns that the batch has grown since the dry run, so that it isn't withdrawn yet.
func (c *canceler) printNewer(unsent *explain.Unsent) {
	if unsent.Newer > 0 {
		c.printf("%s too, and will still be sent. To cancel more, do a new dry run without --count and --until.\n",
			explain.Count(unsent.Newer, "newer request matches", "newer requests match"))
	}
}

// selectUnsent returns the requests that match the filter and --until.
func (c *canceler) selectUnsent(ctx context.Context, log store.WorkerStore) (*explain.Unsent, error) {
	q, _, err := c.query(ctx, log)
	if err != nil {
		return nil, err
	}

	q.Seen = c.until.Time
	if c.reason != "" || c.failure != "" {
		if err := c.pinHolds(ctx, log, &q, c.older); err != nil {
			return nil, err
		}
	}
	return q.Unsent(ctx, log)
}

// cancellations counts the results of cancelAll.
type cancellations struct {
	canceled, tooLate, failed int
	err                       error // of the last failure
}

// cancelAll cancels the requests of many jobs at once, and so overtakes the workers. If ctx ends,
// it finishes the jobs that it has begun.
func (c *canceler) cancelAll(ctx context.Context, log store.WorkerStore, unsent *explain.Unsent) (n cancellations) {
	show, done := c.progress("of " + explain.Number(unsent.Requests))
	defer done()

	var mu sync.Mutex
	count := func(err error) {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err == nil:
			n.canceled++
		case errors.Is(err, intentlog.ErrTooLate):
			n.tooLate++
		default:
			n.failed++
			n.err = err
		}
		show(n.canceled + n.tooLate + n.failed)
	}

	// Shutting the engine down ends its waits for workers, but not its writes, which could then not
	// be counted.
	e := engine.New(log, engine.Options{Lifetime: engine.Lifetime{Open: ctx}})
	var jobs errgroup.Group
	jobs.SetLimit(256) // stores commit concurrent appends together
	for i := 0; i < len(unsent.Jobs) && ctx.Err() == nil; i++ {
		jobs.Go(func() error {
			for _, action := range slices.Backward(unsent.Jobs[i]) { // as in cancelNamed
				job, name := ids.Split(action)
				_, err := e.Cancel(context.WithoutCancel(ctx), job, name, c.by, c.why)
				count(err)
			}
			return nil
		})
	}
	_ = jobs.Wait() // The errors are counted.
	return n
}

// printCanceled prints the result for the requests that have matched, even if the command was
// interrupted.
func (c *canceler) printCanceled(ctx context.Context, matched int, n cancellations) error {
	if ctx.Err() != nil {
		c.printf("Interrupted: ")
	}
	c.printf("%s canceled.\n", explain.Requests(n.canceled))

	if gone := c.count - matched + n.tooLate; gone > 0 {
		c.printf("It was too late for %s: since the dry run, they have ended or may have reached the service.\n", explain.Number(gone))
	}
	if n.failed > 0 {
		c.printf("%s failed, and may still be sent, so run the command again. The error was: %s.\n", explain.Number(n.failed), explain.Line(n.err.Error(), 300))
	}

	if n.canceled < c.count {
		return exitFailure
	}
	return nil
}
