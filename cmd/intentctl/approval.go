package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/store"
)

// approval holds the flags with which an operator repeats what a dry run has shown.
//
// The count alone doesn't identify the requests. If ten of them end after the dry run, and ten new
// ones match the same filter, the count is still right. So the dry run also prints a time, and
// whatever didn't match at that time is left alone.
type approval struct {
	count int
	until instant
}

func (a *approval) register(cmd *cobra.Command, countUsage string) {
	cmd.Flags().IntVar(&a.count, "count", 0, countUsage)
	cmd.Flags().Var(&a.until, "until", "leave out whatever is newer than this time, which the dry run prints")
}

// check returns an error unless the flags fit the command's arguments, which are empty if it has a
// filter.
func (a *approval) check(args []string) error {
	switch {
	case a.count < 0:
		return usageErrorf("--count takes the number from a dry run")
	case len(args) > 0 && !a.until.IsZero():
		return usageErrorf("--until needs a filter such as --target")
	case len(args) == 0 && a.count > 0 && a.until.IsZero():
		return usageErrorf("--count needs --until, so that newer requests are left alone: run the command without --count, and copy both from its dry run")
	}
	return nil
}

// pin limits a query to what matched at the time of the dry run, which is now unless --until is set.
// An old request can be put on hold at any moment, so the requests' own times won't do.
func (a *approval) pin(ctx context.Context, log store.WorkerStore, q *explain.Query, older age) error {
	h, err := log.View(ctx, "intentctl") // Any job will do, because only the log's time is needed.
	if err != nil {
		return err
	}
	if a.until.IsZero() || a.until.After(h.Now) {
		a.until.Time = h.Now.Truncate(time.Millisecond)
	}

	q.Seen = a.until.Time
	if older > 0 { // Otherwise more requests would be old enough with every second.
		q.Before = q.Seen.Add(-time.Duration(older))
	}
	return nil
}

// printDryRun ends a dry run.
func (a *approval) printDryRun(t *tool, count int) {
	t.printf("Nothing was done. To go ahead, add: --count %s --until %s\n", count, a.until.String())
}

// printLater warns that jobs continue after their selected requests have been withdrawn.
func printLater(t *tool, later explain.Later) {
	if later.Requests > 0 {
		t.printf("%s\n", later)
	}
}

// instant is a flag for a time on the log's clock, which counts milliseconds.
type instant struct{ time.Time }

func (i *instant) Type() string { return "time" }

func (i *instant) String() string {
	if i.IsZero() {
		return ""
	}
	return i.UTC().Format("2006-01-02T15:04:05.000Z07:00")
}

func (i *instant) Set(s string) error {
	if err := i.UnmarshalText([]byte(s)); err != nil {
		return errors.New("want the time from a dry run, such as 2026-12-17T09:30:00.250Z")
	}
	return nil
}
