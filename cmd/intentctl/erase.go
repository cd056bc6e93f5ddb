package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/erase"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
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

A name that ends in /* stands for every job below it: 'acme/ann/*' matches acme/ann/order-1, but not
acme/ann itself. The command erases all the jobs that it can, and exits with 1 if a name matches
nothing or a job keeps its data. With --older, it lists the old jobs that it has to leave, such as
open ones, and then exits with 3.

On PostgreSQL, run VACUUM FULL ANALYZE afterward. Until then, the data remains in the table's files,
and in the planner's statistics.

A job can be erased about a minute after its last event. A log on Fluss can't be erased.`,
		Example: "  intentctl erase order-1700\n  intentctl erase 'acme/ann/*' --yes\n  intentctl erase --older 90d --yes",
		RunE: t.run(func(ctx context.Context, names []string) error {
			switch {
			case (len(names) == 0) == (older.age == 0):
				return usageErrorf("either name the jobs to erase, or use --older")
			case t.log.isFluss():
				return errors.New("a log on Fluss can't be erased, because its rows can't be changed, and intentctl delete only hides them: " +
					"keep personal data out of the requests, or use SQLite or PostgreSQL")
			case len(names) > 0:
				return t.withLog(ctx, writeIf(yes), func(log store.WorkerStore) error { return eraseNamed(ctx, t, log, names, yes) })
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

// eraseNamed erases the jobs that the names match. It checks all names before it erases anything,
// but one that just matches nothing doesn't keep the others' jobs from being erased.
func eraseNamed(ctx context.Context, t *tool, log store.WorkerStore, names []string, yes bool) error {
	var jobs []string
	var errs []error
	for _, name := range names {
		matched, err := matchJobs(ctx, log, name)
		if err != nil && !errors.Is(err, intentlog.ErrNotRecorded) {
			return err
		}
		jobs = append(jobs, matched...)
		errs = append(errs, err)
	}
	if len(jobs) == 0 {
		return errors.Join(errs...)
	}

	slices.Sort(jobs)
	report, err := eraseJobs(ctx, t, log, slices.Compact(jobs), erase.Options{DryRun: !yes})
	for _, job := range report.Skipped {
		t.printf("%s  The job has no data to erase.\n", job)
	}
	if yes {
		for _, job := range report.Erased {
			t.printf("%s  The job's data is erased.\n", job)
		}
	} else if err := cmp.Or(err, describeErasable(ctx, t, log, report.Erased)); err != nil {
		return err
	}

	for _, r := range report.Refused {
		timeline := readJob(ctx, log, r.Job)
		if !yes && errors.Is(r.Err, store.ErrJobOpen) { // It may end before the real run.
			describeRemoval(t, timeline, "erased", r.Err)
		} else {
			errs = append(errs, withNextStep(r.Err, timeline))
		}
	}

	printErased(t, len(report.Erased), yes)
	return errors.Join(append(errs, err)...)
}

// matchJobs is like [erase.Match], but says what is wrong with a name that an operator may have
// copied from another command, such as an action's ID.
func matchJobs(ctx context.Context, log store.WorkerStore, name string) ([]string, error) {
	if !strings.Contains(name, "*") {
		switch _, err := findJobToRemove(ctx, log, name); {
		case err == nil:
			return []string{name}, nil
		case !errors.Is(err, jobs.ErrNoJob):
			return nil, err
		}
	}

	jobs, err := erase.Match(ctx, log, name)
	if errors.Is(err, intent.ErrInvalid) {
		err = usageError{err}
	}
	return jobs, err
}

// eraseOld erases the jobs that ended before the cutoff, and lists those that it has to leave.
func eraseOld(ctx context.Context, t *tool, log store.WorkerStore, cutoff time.Time, yes bool) error {
	jobs, damage := erase.Old(ctx, log, cutoff)
	if damage != nil && !errors.Is(damage, store.ErrCorrupt) {
		return damage
	}
	if damage != nil {
		damage = fmt.Errorf("%w\nsome jobs weren't read, and keep their data: run intentctl verify", damage)
	}

	report, err := eraseJobs(ctx, t, log, jobs, erase.Options{DryRun: !yes, Cutoff: cutoff})
	t.printf("The cutoff is %s.\n", formatCutoff(cutoff))
	for _, r := range report.Refused {
		describeRemoval(t, readJob(ctx, log, r.Job), "erased", r.Err)
	}
	if n := len(report.Refused); n > 0 {
		t.printf("%s. Once a job has ended, erase it by name, because --older counts from its last event.\n",
			display.Count(n, "old job keeps its data", "old jobs keep their data"))
	}
	printErased(t, len(report.Erased), yes)

	if damage == nil && err == nil && len(report.Refused) > 0 {
		return exitAttention
	}
	return errors.Join(damage, err)
}

// eraseJobs is like [erase.Jobs], and shows its progress.
func eraseJobs(ctx context.Context, t *tool, log store.WorkerStore, jobs []string, opts erase.Options) (erase.Report, error) {
	show, done := t.progress("of " + display.Jobs(len(jobs)))
	defer done()

	opts.Progress = show
	report, err := erase.Jobs(ctx, log, jobs, opts)
	if err != nil {
		err = fmt.Errorf("%w\nthe command didn't get to %s: run it again", err, display.Jobs(len(report.Unreached)))
	}
	return report, err
}

// describeErasable prints the jobs that a real run would erase.
func describeErasable(ctx context.Context, t *tool, log store.WorkerStore, erasable []string) error {
	for batch := range slices.Chunk(erasable, jobs.BatchSize) {
		timelines := jobs.ReadAll(ctx, log, batch...)
		if err := jobs.ReadError(timelines); err != nil {
			return err
		}
		for _, timeline := range timelines {
			describeRemoval(t, timeline, "erased", nil)
		}
	}
	return nil
}

// readJob reads a job in order to describe it. If that fails, the timeline's Err is set.
func readJob(ctx context.Context, log store.WorkerStore, job string) *jobs.Timeline {
	return jobs.ReadAll(ctx, log, job)[0]
}

// printErased prints how many jobs were erased, or would be.
func printErased(t *tool, n int, yes bool) {
	if !yes {
		t.printf("%s would be erased.\n"+dryRun, display.Jobs(n))
		return
	}

	t.printf("%s erased.\n", display.Count(n, "job was", "jobs were"))
	if n > 0 {
		adviseVacuum(t)
	}
}

// adviseVacuum says how to remove the copies that PostgreSQL keeps of erased data. Without ANALYZE,
// the view pg_stats would keep showing its samples of whole requests.
func adviseVacuum(t *tool) {
	if t.log.isPostgres() {
		table := pgx.Identifier{cmp.Or(t.log.schema, pgstore.DefaultSchema), "job_events"}.Sanitize()
		t.printf("The server still has copies. To remove them, run this as the table's owner; the log is blocked meanwhile:\n  VACUUM FULL ANALYZE %s;\n", table)
	}
}
