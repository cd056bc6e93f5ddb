package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

func restoredCommand(t *tool) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "restored",
		Args:  cobra.NoArgs,
		Short: "After a restore or a lossy failover, hold the requests that look unsent or in flight",
		Long: `After a restore or a lossy failover, hold the requests that look unsent or in flight.

A restored backup is missing the latest events, and so is a standby that was lagging when it was
promoted. Requests that look unsent may have been sent already, and a worker would repeat them.
Jobs that began after the last surviving event are missing altogether. The command prints the time
of that event, which on Fluss is that of the bucket that ends first.

 1. Stop all workers and recovery loops, and the queues that deliver jobs.
 2. With SQLite, delete the file next to the log whose name ends in -acked.
 3. Run this command with --yes. Workers then accept the log again.
 4. Check what the services did, resolve all holds, and report the results of pending requests.
    If an outcome makes the program enqueue requests, let it do so without sending, and repeat from step 3.
 5. Use "intentctl give-up" on each job that got further than the log shows. Step 3 prints those whose
    code hadn't finished, but check the others too, even if they look done. Giving up doesn't stop enqueuing, and
    can't protect a job that is missing from the log, so don't redeliver such work.
 6. Start the workers and loops again. If the program saves a bookmark of the log, discard that first.
 7. Repeat each erasure since the backup was made, with "intentctl erase", because the data is back.`,
		Example: "  intentctl restored\n  intentctl restored --yes",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			err := t.withLog(ctx, restoreIf(yes), func(log store.WorkerStore) error { return holdRestored(ctx, t, log, yes) })
			if err == nil || errors.Is(err, storeadmin.ErrBeyondRepair) {
				return err
			}
			return fmt.Errorf("%w\ndon't start a worker or a recovery loop until this command has succeeded", err)
		}),
	}
	registerYes(cmd, &yes)
	return cmd
}

// holdRestored puts every request that looks unsent or in flight on hold. Unless yes is set, it
// only counts them, and writes nothing.
func holdRestored(ctx context.Context, t *tool, log store.WorkerStore, yes bool) error {
	scan := log.Scan
	if !yes { // On Fluss, Scan appends to every bucket.
		scan = func(ctx context.Context, all bool, fn func(store.History) error) error {
			return jobs.ViewEach(ctx, log, all, fn)
		}
	}

	var toHold, unfinished []string
	var unreadable []error
	var requests int
	err := scan(ctx, false, func(h store.History) error {
		timeline := jobs.NewTimeline(h)

		// A job that can't be read here can't be held, and a newer worker might still send its
		// requests.
		if timeline.Err != nil {
			unreadable = append(unreadable, withNextStep(timeline.Err, timeline))
		}
		if n := len(timeline.Job.ToHoldAfterRestore()); n > 0 {
			toHold = append(toHold, timeline.ID)
			requests += n
		}
		if timeline.Job.Program && !timeline.Job.Finished {
			unfinished = append(unfinished, timeline.ID)
		}
		return nil
	})
	if err := errors.Join(append(unreadable, err)...); err != nil {
		return err
	}

	// The command list would show some of these as running, while the log has recent heartbeats of
	// their workers.
	if len(unfinished) > 0 {
		slices.Sort(unfinished)
		t.printf("%s may have sent requests that the log has lost. Check with the services, and use intentctl give-up on each that has:\n",
			display.Count(len(unfinished), "unfinished job", "unfinished jobs"))
		for _, job := range unfinished {
			t.printf("  %s\n", job)
		}
	}

	for _, line := range backlog.MissingJobs(ctx, log) {
		t.printf("%s\n", t.log.redact(line))
	}
	if err := printRestoredPauses(ctx, t, log); err != nil {
		return err
	}
	if !yes {
		t.printf("%s would be put on hold.\n"+dryRun, display.Requests(requests))
		return nil
	}

	e := engine.New(log, engine.Options{})
	show, done := t.progress("of " + display.Count(len(toHold), "job", "jobs"))
	for i := 0; i < len(toHold) && err == nil; i++ {
		show(i)
		err = e.HoldRestored(ctx, toHold[i])
	}
	done()
	if err != nil {
		return err
	}

	// Workers may use the log again only now that the holds are in place.
	if acceptLoss := storeadmin.Of(log).AcceptLoss; acceptLoss != nil {
		if err := acceptLoss(ctx); err != nil {
			return err
		}
	}
	t.printf("%s put on hold. To see all holds: intentctl list\n", display.Count(requests, "request was", "requests were"))
	return nil
}

// printRestoredPauses prints the pauses that the log has now, which may not be those that it had.
func printRestoredPauses(ctx context.Context, t *tool, log store.WorkerStore) error {
	o, err := backlog.ReadOverview(ctx, log)
	if err != nil {
		return err
	}

	printPauses(t, o.Pauses(""))
	t.printf("The log has %s. A later pause, resume or cancellation is lost, so repeat it before you start a worker.\n", display.Count(len(o.Pauses("")), "pause", "pauses"))
	return nil
}
