package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

// dryRun ends the output of a command that was run without --yes.
const dryRun = "Nothing was done. To go ahead, add: --yes\n"

func registerYes(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVar(yes, "yes", false, "apply the changes; without this flag, the command does a dry run")
}

// eachJob calls fn for every open job, or for every job if all is true.
func eachJob(ctx context.Context, log store.WorkerStore, all bool, fn func(*explain.Timeline)) error {
	beats := explain.ReadHeartbeats(ctx, log)
	return log.Scan(ctx, all, func(h store.History) error {
		timeline := beats.Timeline(h)
		if timeline.State() == explain.Unread {
			return timeline.Err
		}
		fn(timeline)
		return nil
	})
}

func verifyCommand(t *tool) *cobra.Command {
	return &cobra.Command{
		Use:   "verify",
		Args:  cobra.NoArgs,
		Short: "Check every job in the log for damage, and count the jobs by state",
		Long:  "Check every job in the log for damage, and count the jobs by state.\nOn PostgreSQL, the command stops at the first missing event or bad checksum, so run it again after you have dealt with that job.",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			return t.withLog(ctx, readOnly, func(log store.WorkerStore) error { return verify(ctx, t, log) })
		}),
	}
}

func verify(ctx context.Context, t *tool, log store.WorkerStore) error {
	var unreadable []error
	events := 0
	jobs := map[explain.State]int{}
	err := eachJob(ctx, log, true, func(timeline *explain.Timeline) {
		events += len(timeline.Records)
		jobs[timeline.State()]++
		if timeline.Err != nil {
			unreadable = append(unreadable, withNextStep(timeline.Err, timeline))
		}
	})
	if file, ok := log.(*sqlitestore.Store); ok && err == nil {
		err = file.Verify(ctx)
	}
	if err != nil {
		// Don't print partial counts, which could be mistaken for those of the whole log.
		return errors.Join(append(unreadable, fmt.Errorf("stopped after %s: %w", explain.Count(events, "event", "events"), err))...)
	}

	damaged := jobs[explain.Damaged]
	delete(jobs, explain.Damaged)
	t.printf("%s read. Jobs: ", explain.Count(events, "event", "events"))
	for _, state := range slices.Sorted(maps.Keys(jobs)) {
		t.printf("%s %s, ", explain.Number(jobs[state]), strings.ToLower(string(state)))
	}
	t.printf("%s damaged.\n", explain.Number(damaged))
	return errors.Join(unreadable...)
}

func reindexCommand(t *tool) *cobra.Command {
	return &cobra.Command{
		Use:   "reindex",
		Args:  cobra.NoArgs,
		Short: "Rebuild the index of open jobs from the events",
		Long:  "Rebuild the index of open jobs from the events.\nWith a large SQLite log, stop the workers first, because they can't write in the meantime.\nOn Fluss, the command creates and fills the tables for SQL instead.",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			if t.log.isFluss() {
				return fillSQLTables(ctx, t)
			}
			return t.withLog(ctx, readWrite, func(log store.WorkerStore) error {
				reindex := storeadmin.Of(log).Reindex
				if reindex == nil {
					return errors.New("this kind of log has no index to rebuild")
				}
				return reindex(ctx, func(h store.History) (store.Index, error) { return history.IndexOf(&h) })
			})
		}),
	}
}

// fillSQLTables rebuilds the tables that Flink SQL queries. They are the only index that a log on
// Fluss stores.
func fillSQLTables(ctx context.Context, t *tool) error {
	log, err := t.log.openFluss(ctx, flussstore.Options{SQLTables: true})
	if err != nil {
		return err
	}
	n, err := log.FillSQLTables(ctx)
	if err == nil {
		t.printf("Jobs written to the tables events_by_id and jobs: %s.\n", n)
	}
	return errors.Join(err, log.Close())
}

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
remembers its idempotency keys.`,
		Example: "  intentctl expire --older 30d\n  intentctl expire --older 30d --yes",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			if time.Duration(older.age) < history.MinRetention {
				return usageErrorf("--older must be at least %v, because a delayed write could start a more recent job again", history.MinRetention)
			}

			return t.withLog(ctx, writeIf(yes), func(log store.WorkerStore) error {
				if !yes {
					return countOld(ctx, t, log, older.ago())
				}

				deleted, err := expireAll(ctx, log, time.Duration(older.age))
				t.printf("%s deleted.\n", explain.Count(deleted, "job was", "jobs were"))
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

// countOld prints how many jobs ended before the given time.
func countOld(ctx context.Context, t *tool, log store.WorkerStore, before time.Time) error {
	var ended, old int
	err := eachJob(ctx, log, true, func(timeline *explain.Timeline) {
		if timeline.Err != nil || timeline.Job.Index().State != store.Ended {
			return
		}
		ended++
		if timeline.Job.LastMS < before.UnixMilli() {
			old++
		}
	})
	if err != nil {
		return err
	}

	t.printf("%s of %s would be deleted.\n"+dryRun, explain.Number(old), explain.Count(ended, "ended job", "ended jobs"))
	return nil
}

func deleteCommand(t *tool) *cobra.Command {
	var damaged, yes bool
	cmd := &cobra.Command{
		Use:     "delete JOB...",
		Args:    cobra.MinimumNArgs(1),
		Short:   "Delete jobs that have ended, including their requests and receipts",
		Long:    "Delete jobs that have ended, including their requests and receipts.\nThis can't be undone. If the program submits a deleted job again, its requests are sent again.\nA job can be deleted about a minute after its last event.",
		Example: "  intentctl delete order-1700\n  intentctl delete order-1700 --yes\n  intentctl delete order-1701 --damaged --yes",
		RunE: t.run(func(ctx context.Context, jobs []string) error {
			return t.withLog(ctx, writeIf(yes), func(log store.WorkerStore) error { return deleteJobs(ctx, t, log, jobs, damaged, yes) })
		}),
	}
	cmd.Flags().BoolVar(&damaged, "damaged", false, "also delete damaged jobs, even though their requests may have taken effect")
	registerYes(cmd, &yes)
	return cmd
}

func deleteJobs(ctx context.Context, t *tool, log store.WorkerStore, jobs []string, damaged, yes bool) error {
	var timelines []*explain.Timeline
	for _, job := range jobs {
		switch timeline, err := explain.Find(ctx, log, job); {
		case errors.Is(err, explain.ErrNoJob):
			t.printf("%s  The job is not in the log.\n", job)
		case err != nil:
			return err
		case timeline.ID != job:
			return usageErrorf("%q is an action: name its job, %q, to delete all its actions", job, timeline.ID)
		case timeline.State() == explain.Damaged && !damaged:
			return fmt.Errorf("%w\njob %q is damaged, and its requests may have taken effect: to delete it anyway, add --damaged", timeline.Err, job)
		default:
			timelines = append(timelines, timeline)
		}
	}

	var errs []error
	for _, timeline := range timelines {
		if !yes {
			t.printf("%s  %s, %s.\n", timeline.ID, timeline.State(), explain.Count(len(timeline.Records), "event", "events"))
			if next := whyKept(timeline); next != "" {
				t.printf("  It can't be deleted yet: %s\n", next)
			}
			continue
		}

		err := deleteJob(ctx, log, timeline)
		switch {
		case err == nil:
			t.printf("%s  The job is no longer in the log.\n", timeline.ID)
		case errors.Is(err, engine.ErrTooRecent):
			errs = append(errs, err)
		case errors.Is(err, store.ErrJobOpen) && nextStep(timeline) == "":
			errs = append(errs, fmt.Errorf("job %q has ended, but its outcome is not yet delivered: make sure that the program "+
				"that handles outcomes is running, and check intentctl list for its errors", timeline.ID))
		case errors.Is(err, store.ErrJobOpen):
			errs = append(errs, withNextStep(fmt.Errorf("can't delete %q: %w", timeline.ID, store.ErrJobOpen), timeline))
		default:
			errs = append(errs, err)
		}
	}

	if !yes {
		t.printf(dryRun)
	}
	t.warnOfRemainingRows()
	return errors.Join(errs...)
}

// whyKept says why deleteJob would refuse a job. It returns an empty string if the job's events
// show no reason.
func whyKept(timeline *explain.Timeline) string {
	if timeline.State() == explain.Damaged {
		return ""
	}

	err := engine.CheckDeletable(&store.History{Job: timeline.ID, Records: timeline.Records, Now: timeline.Now})
	if next := nextStep(timeline); next != "" || err == nil {
		return next
	}
	return err.Error()
}

// deleteJob deletes a job that has ended, or one that is damaged and so can't end.
func deleteJob(ctx context.Context, log store.WorkerStore, timeline *explain.Timeline) error {
	if purger, ok := store.As[store.Purger](log); ok && timeline.State() == explain.Damaged {
		return purger.Purge(ctx, timeline.ID)
	}

	exists, err := engine.New(log, engine.Options{}).PrepareDelete(ctx, timeline.ID)
	if !exists {
		return err
	}
	return log.Delete(ctx, timeline.ID)
}

func backupCommand(t *tool) *cobra.Command {
	return &cobra.Command{
		Use:   "backup FILE",
		Args:  cobra.ExactArgs(1),
		Short: "Back up a SQLite log, even while it is in use",
		Long: `Back up a SQLite log, even while it is in use. Copying the file yourself would miss the latest
writes. Workers that continued from a backup could repeat effects, so they refuse the copy until
you have followed "intentctl help restored". To move a log instead, stop everything that uses it,
and copy its directory.`,
		Example: "  intentctl backup /backup/intents-2026-12-17.db",
		RunE: t.run(func(ctx context.Context, args []string) error {
			if !t.log.isFile() {
				return usageErrorf("backup only works with SQLite: for PostgreSQL or Fluss, use the server's own backup tools")
			}
			log, err := t.log.openFile(ctx, readOnly)
			if err != nil {
				return err
			}
			if err := errors.Join(log.Backup(ctx, args[0]), log.Close()); err != nil {
				return err
			}
			t.printf("%s is a complete copy.\n", args[0])
			return nil
		}),
	}
}

func restoredCommand(t *tool) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "restored",
		Args:  cobra.NoArgs,
		Short: "After a restore or a lossy failover, hold the requests that look unsent or in flight",
		Long: `After a restore or a lossy failover, hold the requests that look unsent or in flight.

A restored backup is missing the latest events, and so is a standby that was lagging when it was
promoted. Requests that look unsent may have been sent already, and a worker would repeat them.

 1. Stop all workers and recovery loops, and the queues that deliver jobs.
 2. With SQLite, delete the file next to the log whose name ends in -acked.
 3. Run this command with --yes. Workers then accept the log again.
 4. Check what the services did, resolve all holds, and report the results of pending requests.
    If an outcome makes the program enqueue requests, let it do so without sending, and repeat from step 3.
 5. Use "intentctl give-up" on each job that got further than the log shows. Step 3 prints those whose
    code hadn't finished, but check the others too, even if they look done. Giving up doesn't stop enqueuing, and
    can't protect a job that is missing from the log, so don't redeliver such work.
 6. Start the workers and loops again. If the program saves a bookmark of the log, discard that first.`,
		Example: "  intentctl restored\n  intentctl restored --yes",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			err := t.withLog(ctx, writeIf(yes), func(log store.WorkerStore) error { return holdRestored(ctx, t, log, yes) })
			if err != nil {
				return fmt.Errorf("%w\ndon't start a worker or a recovery loop until this command has succeeded", err)
			}
			return nil
		}),
	}
	registerYes(cmd, &yes)
	return cmd
}

// holdRestored puts every request that looks unsent or in flight on hold. Unless yes is set, it
// only counts them.
func holdRestored(ctx context.Context, t *tool, log store.WorkerStore, yes bool) error {
	var jobs, unfinished []string
	var unreadable []error
	var requests int
	err := eachJob(ctx, log, false, func(timeline *explain.Timeline) {
		// A job that can't be read here can't be held, and a newer worker might still send its
		// requests.
		if timeline.Err != nil {
			unreadable = append(unreadable, withNextStep(timeline.Err, timeline))
		}
		if n := len(timeline.Job.ToHoldAfterRestore()); n > 0 {
			jobs = append(jobs, timeline.ID)
			requests += n
		}
		if timeline.Job.Program && !timeline.Job.Finished {
			unfinished = append(unfinished, timeline.ID)
		}
	})
	if err := errors.Join(append(unreadable, err)...); err != nil {
		return err
	}

	// The command list would show some of these as running, while the log has recent heartbeats of
	// their workers.
	if len(unfinished) > 0 {
		slices.Sort(unfinished)
		t.printf("%s may have sent requests that the log has lost. Check with the services, and use intentctl give-up on each that has:\n",
			explain.Count(len(unfinished), "unfinished job", "unfinished jobs"))
		for _, job := range unfinished {
			t.printf("  %s\n", job)
		}
	}
	if !yes {
		t.printf("%s would be put on hold.\n"+dryRun, explain.Requests(requests))
		return nil
	}

	e := engine.New(log, engine.Options{})
	show, done := t.progress("of " + explain.Count(len(jobs), "job", "jobs"))
	for i := 0; i < len(jobs) && err == nil; i++ {
		show(i)
		err = e.HoldRestored(ctx, jobs[i])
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
	t.printf("%s put on hold. To see all holds: intentctl list\n", explain.Count(requests, "request was", "requests were"))
	return nil
}
