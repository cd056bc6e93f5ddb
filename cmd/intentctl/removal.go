package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// This file contains what delete, expire and erase share.

// findJobs reads the named jobs, and prints the names that aren't in the log. It accepts only a job's
// own ID. A name that can't be one is an error, because "not in the log" would suggest that the data
// is gone.
func findJobs(ctx context.Context, t *tool, log store.WorkerStore, jobs []string) ([]*explain.Timeline, error) {
	var timelines []*explain.Timeline
	for _, job := range jobs {
		timeline, err := explain.Find(ctx, log, job)
		switch {
		case err == nil && timeline.Job.Action(job) != nil:
			return nil, usageErrorf("%q is an action: name its job, %q, to include all its actions", job, timeline.ID)
		case err == nil && timeline.ID != job:
			return nil, usageErrorf("%q is not a job's ID: if you mean the job %q, use that ID", job, timeline.ID)
		case err != nil && ids.Check("job ID", job, ids.Max) != nil: // A damaged job may have any ID.
			return nil, usageErrorf("%+.250q can't be a job's ID, which has 1 to %d ASCII letters, digits and . _ : / -: look the job up with intentctl find", job, ids.Max)
		case errors.Is(err, explain.ErrNoJob):
			t.printf("%s  The job is not in the log.\n", job)
		case err != nil:
			return nil, err
		default:
			timelines = append(timelines, timeline)
		}
	}
	return timelines, nil
}

// describeRemoval prints a job's part of a dry run. participle is "deleted" or "erased".
func describeRemoval(t *tool, timeline *explain.Timeline, participle string) {
	t.printf("%s  %s, %s", timeline.ID, timeline.State(), explain.Count(len(timeline.Records), "event", "events"))
	if timeline.Err == nil {
		t.printf(", the last at %s", formatCutoff(time.UnixMilli(timeline.Job.LastMS)))
	}
	t.printf(".\n")

	if next := whyKept(timeline); next != "" {
		t.printf("  It can't be %s yet: %s\n", participle, next)
	}
}

// whyKept says why a job can't be deleted or erased. It returns an empty string if the job's events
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

// removalError adds the next step to the refusal of an open job. verb is "delete" or "erase".
func removalError(err error, timeline *explain.Timeline, verb string) error {
	switch {
	case errors.Is(err, engine.ErrTooRecent), !errors.Is(err, store.ErrJobOpen):
		return err
	case nextStep(timeline) == "":
		return fmt.Errorf("job %q has ended, but its outcome is not yet delivered: make sure that the program "+
			"that handles outcomes is running, and check intentctl list for its errors", timeline.ID)
	}
	return withNextStep(fmt.Errorf("can't %s %q: %w", verb, timeline.ID, store.ErrJobOpen), timeline)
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
