package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/filters"
	"github.com/intentlog/intentlog/internal/ops/rulings"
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

// pin returns the time of the dry run, which is now unless --until is set. A batch is what matched
// then. An old request can be put on hold at any moment, so the requests' own times won't do.
func (a *approval) pin(ctx context.Context, log store.WorkerStore) (time.Time, error) {
	h, err := log.View(ctx, "intentctl") // Any job will do, because only the log's time is needed.
	if err == nil && (a.until.IsZero() || a.until.After(h.Now)) {
		a.until.Time = h.Now.Truncate(time.Millisecond)
	}
	return a.until.Time, err
}

// approve returns an error unless the selection is the batch of the dry run.
func (a *approval) approve(ctx context.Context, log store.WorkerStore, s *rulings.Selection) error {
	if s.Approve(a.count) {
		return nil
	}
	s.NameEnded(ctx, log)

	next := "repeat the dry run, and copy its --count and --until"
	if s.Resent() != nil {
		next = stopBatchAdvice
	}
	return fmt.Errorf("%s now, not %s, so this run saved nothing\n%s", display.Count(s.Ready()+s.Yours, "request matches", "requests match"),
		display.Number(a.count), strings.Join(slices.Concat(s.News(), s.LeftOut(), []string{next}), "\n"))
}

// printDryRun says what a ruling would do, and how to go ahead.
func (a *approval) printDryRun(t *tool, s *rulings.Selection) {
	t.printLines(s.Preview())
	t.printLines(s.LeftOut())
	t.printf("Nothing was done. To go ahead, add: --count %s --until %s\n", s.Ready(), a.until.String())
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
	at, ok := filters.ParseInstant(s)
	if !ok {
		return errors.New("want the time from a dry run, such as 2026-12-17T09:30:00.250Z; to end a span of time, use --older")
	}
	i.Time = at
	return nil
}
