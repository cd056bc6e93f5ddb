package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/pgstore"
)

func eraseCommand(t *tool) *cobra.Command {
	var older retention
	var yes bool
	cmd := &cobra.Command{
		Use:   "erase JOB... | --older AGE",
		Short: "Remove the data of jobs that have ended, and keep their IDs and outcomes",
		Long: `Remove the data of jobs that have ended, and keep their IDs and outcomes.

The paths, headers, bodies, messages, reasons and computed values are removed, which can't be undone.
Each action keeps its ID, idempotency key, target, digest, outcome, reference and times, and who
decided it. If the program submits the job again, it gets the outcome, and nothing is sent.

On PostgreSQL, run VACUUM FULL ANALYZE afterward. Until then, the data remains in the table's files,
and in the planner's statistics.

A job can be erased about a minute after its last event. A log on Fluss can't be erased.`,
		Example: "  intentctl erase order-1700\n  intentctl erase order-1700 --yes\n  intentctl erase --older 90d --yes",
		RunE: t.run(func(ctx context.Context, jobs []string) error {
			switch {
			case (len(jobs) == 0) == (older.age == 0):
				return usageErrorf("either name the jobs to erase, or use --older")
			case t.log.isFluss():
				return errors.New("a log on Fluss can't be erased, because its rows can't be changed, and intentctl delete only hides them: " +
					"keep personal data out of the requests, or use SQLite or PostgreSQL")
			case len(jobs) > 0:
				return t.withLog(ctx, writeIf(yes), func(log store.WorkerStore) error { return eraseJobs(ctx, t, log, jobs, yes) })
			}

			if err := checkOlder(older); err != nil {
				return err
			}
			return t.withLog(ctx, writeIf(yes), func(log store.WorkerStore) error { return eraseOld(ctx, t, log, older.ago(), yes) })
		}),
	}
	cmd.Flags().Var(&older, "older", "erase all jobs that ended longer ago than this, such as 90d")
	registerYes(cmd, &yes)
	return cmd
}

func eraseJobs(ctx context.Context, t *tool, log store.WorkerStore, jobs []string, yes bool) error {
	timelines, err := findJobs(ctx, t, log, jobs)
	if err != nil {
		return err
	}
	for _, timeline := range timelines {
		if timeline.Err != nil {
			return withNextStep(timeline.Err, timeline)
		}
	}

	if !yes {
		for _, timeline := range timelines {
			describeRemoval(t, timeline, "erased")
		}
		t.printf(dryRun)
		return nil
	}

	var errs []error
	erased := false
	for _, timeline := range timelines {
		switch hadData, err := eraseJob(ctx, log, timeline.ID, time.Time{}); {
		case err != nil:
			errs = append(errs, removalError(err, timeline, "erase"))
		case hadData:
			erased = true
			t.printf("%s  The job's data is erased.\n", timeline.ID)
		default:
			t.printf("%s  The job has no data to erase.\n", timeline.ID)
		}
	}
	if erased {
		adviseVacuum(t)
	}
	return errors.Join(errs...)
}

// adviseVacuum says how to remove the copies that PostgreSQL keeps of erased data. Without ANALYZE,
// the view pg_stats would keep showing its samples of whole requests.
func adviseVacuum(t *tool) {
	if t.log.isPostgres() {
		table := pgx.Identifier{cmp.Or(t.log.schema, pgstore.DefaultSchema), "job_events"}.Sanitize()
		t.printf("The server still has copies. To remove them, run this as the table's owner; the log is blocked meanwhile:\n  VACUUM FULL ANALYZE %s;\n", table)
	}
}

// eraseOld erases the jobs that ended before the cutoff. A job that can't be erased doesn't keep
// the others from it, but is an error, because its data remains.
func eraseOld(ctx context.Context, t *tool, log store.WorkerStore, cutoff time.Time, yes bool) error {
	var jobs []string
	var errs []error
	err := log.Scan(ctx, true, func(h store.History) error {
		switch events, err := planErase(&h, cutoff); {
		case errors.Is(err, store.ErrJobOpen):
		case err != nil:
			errs = append(errs, withNextStep(err, explain.NewTimeline(h)))
		case len(events) > 0:
			jobs = append(jobs, h.Job)
		}
		return nil
	})
	if err != nil && !errors.Is(err, store.ErrCorrupt) {
		return err
	}
	if err != nil {
		errs = append(errs, fmt.Errorf("%w\nsome jobs weren't read, and keep their data: run intentctl verify", err))
	}

	if !yes {
		t.printf("%s would be erased: those that ended before %s, and still have their data.\n"+dryRun,
			explain.Count(len(jobs), "job", "jobs"), formatCutoff(cutoff))
		return errors.Join(errs...)
	}

	erased, err := eraseEach(ctx, t, log, jobs, cutoff)
	t.printf("%s erased.\n", explain.Count(erased, "job was", "jobs were"))
	if erased > 0 {
		adviseVacuum(t)
	}
	return errors.Join(append(errs, err)...)
}

// eraseEach erases jobs, and returns their number. It stops at an error that isn't about one job.
func eraseEach(ctx context.Context, t *tool, log store.WorkerStore, jobs []string, cutoff time.Time) (erased int, _ error) {
	show, done := t.progress("of " + explain.Count(len(jobs), "job", "jobs"))
	defer done()

	var errs []error
	for i, job := range jobs {
		show(i)
		switch hadData, err := eraseJob(ctx, log, job, cutoff); {
		case errors.Is(err, store.ErrJobOpen), errors.Is(err, store.ErrConflict):
			errs = append(errs, err)
		case err != nil:
			return erased, errors.Join(append(errs, err)...)
		case hadData:
			erased++
		}
	}
	return erased, errors.Join(errs...)
}

// eraseJob erases a job as [planErase] says, and reports whether it has removed any data.
func eraseJob(ctx context.Context, log store.WorkerStore, job string, cutoff time.Time) (bool, error) {
	h, err := log.Load(ctx, job)
	if err != nil {
		return false, err
	}
	events, err := planErase(&h, cutoff)
	if len(events) == 0 {
		return false, err
	}

	last := len(events) - 1
	err = storeadmin.Of(log).Erase(ctx, h.Head, events[:last], events[last])
	if errors.Is(err, store.ErrConflict) {
		err = fmt.Errorf("job %q has just changed; try again in a minute: %w", job, err)
	}
	return err == nil, err
}

// planErase is like [history.Erase], but refuses a job that couldn't be deleted. Unless cutoff is
// zero, it leaves a job alone whose last event isn't before that time.
func planErase(h *store.History, cutoff time.Time) ([]store.Event, error) {
	if n := len(h.Records); n == 0 || (!cutoff.IsZero() && h.Records[n-1].CommitMS >= cutoff.UnixMilli()) {
		return nil, nil
	}

	events, err := history.Erase(h)
	if len(events) == 0 {
		return nil, err
	}
	if err := engine.CheckDeletable(h); err != nil {
		return nil, err
	}
	return events, nil
}
