package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
)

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
	counts := map[jobs.State]int{}
	err := eachJob(ctx, log, true, func(timeline *jobs.Timeline) {
		events += len(timeline.Records)
		counts[timeline.State()]++
		if timeline.Err != nil {
			unreadable = append(unreadable, withNextStep(timeline.Err, timeline))
		}
	})
	if file, ok := log.(*sqlitestore.Store); ok && err == nil {
		err = file.Verify(ctx)
	}
	if err != nil {
		// Don't print partial counts, which could be mistaken for those of the whole log.
		return errors.Join(append(unreadable, fmt.Errorf("stopped after %s: %w", display.Count(events, "event", "events"), err))...)
	}

	damaged := counts[jobs.Damaged]
	delete(counts, jobs.Damaged)
	t.printf("%s read. Jobs: ", display.Count(events, "event", "events"))
	for _, state := range slices.Sorted(maps.Keys(counts)) {
		t.printf("%s %s, ", display.Number(counts[state]), strings.ToLower(string(state)))
	}
	t.printf("%s damaged.\n", display.Number(damaged))
	return errors.Join(unreadable...)
}
