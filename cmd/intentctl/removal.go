package main

import (
	"cmp"
	"context"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// This file contains what delete, expire and erase share.

// findJobToRemove reads a job by its own ID, or returns [jobs.ErrNoJob]. A name that can't be an
// ID is a usage error, because "not in the log" would suggest that the data is gone.
func findJobToRemove(ctx context.Context, log store.WorkerStore, job string) (*jobs.Timeline, error) {
	timeline, err := jobs.Find(ctx, log, job)
	switch {
	case err == nil && timeline.Job.Action(job) != nil:
		return nil, usageErrorf("%q is an action: name its job, %q, to include all its actions", job, timeline.ID)
	case err == nil && timeline.ID != job:
		return nil, usageErrorf("%q is not a job's ID: if you mean the job %q, use that ID", job, timeline.ID)
	case err != nil && ids.Check("job ID", job, ids.Max) != nil: // A damaged job may have any ID.
		return nil, usageErrorf("%+.250q can't be a job's ID, which has 1 to %d ASCII letters, digits and . _ : / -: look the job up with intentctl find", job, ids.Max)
	}
	return timeline, err
}

// describeRemoval prints a job's state, and what to do about refusal, unless that is nil.
// participle is "deleted" or "erased".
func describeRemoval(t *tool, timeline *jobs.Timeline, participle string, refusal error) {
	t.printf("%s  %s, %s", timeline.ID, timeline.State(), display.Count(len(timeline.Records), "event", "events"))
	if timeline.Err == nil {
		t.printf(", the last at %s", formatCutoff(time.UnixMilli(timeline.Job.LastMS)))
	}
	t.printf(".\n")

	if refusal != nil {
		t.printf("  It can't be %s yet: %s\n", participle, cmp.Or(nextStep(timeline), refusal.Error()))
	}
}

// warnOfRedelivery prints what a dry run must say before jobs are deleted.
func warnOfRedelivery(t *tool) {
	t.printf("If a deleted job is delivered again, its requests will be sent again.\n")
	if !t.log.isFluss() {
		t.printf("To remove its data and still recognize a redelivery, use intentctl erase instead.\n")
	}
}

func checkOlder(older retention) error {
	if time.Duration(older.age) < history.MinRetention {
		return usageErrorf("--older must be at least %v, because a delayed write could still change a more recent job, or start it again", history.MinRetention)
	}
	return nil
}

func formatCutoff(at time.Time) string { return at.UTC().Format(time.DateTime) + " UTC" }
