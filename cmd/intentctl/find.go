package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/search"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/store"
)

// finder implements the find command.
type finder struct {
	*tool
	exportFlags
	form                    search.Form
	open, expired, canceled bool
}

func findCommand(t *tool) *cobra.Command {
	f := &finder{tool: t}
	cmd := &cobra.Command{
		Use:   "find [TEXT]",
		Short: "Search for requests by customer, amount, operator or any other text",
		Long: `Search IDs, requests, responses and operators' decisions for TEXT. A request is found if one
of its values has the text, or if each word is in one of them. Case, accents, spaces and punctuation
don't matter, but a short number isn't found inside a longer one. An amount finds the same number in
any spelling, and a word may be the name of the field that has another, as in "invoice 41007".

A number with a currency sign or two decimals is an amount. The same digits, such as 21500 for
€215.00, are only a near miss, unless they are in a field for an amount, a total or a price.

Holds come first, then whole values. Last come matches of only some digits of a number, or of digits
that are grouped otherwise. Up to ten near misses follow, which aren't counted or exported. They
include requests that have a number under another label, as for INV-20818, or an amount in cents.

Unlike list, this command includes jobs that have ended. It prints one row for each request, and then
counts them by state. It exits with status 1 if it runs out of time.

--since, --until and --decided take a date or a time in UTC, such as "2026-12-28 14:05", or an age
such as 12h or 7d. If --until is a date, that day is included. With --decided, the other two mean the
time of the decision, and --since replaces its period.`,
		Example: "  intentctl find nordwind\n  intentctl find --target bank --since 7d\n  intentctl find --job payroll-12/ --state refused\n  intentctl find --decided 12h",
		RunE:    t.run(f.find),
	}

	f.exportFlags.register(cmd)
	flags := cmd.Flags()
	flags.Var(&once{text: &f.form.Target}, "target", targetUsage)
	flags.Var(&once{text: &f.form.Job}, "job", jobUsage)
	flags.Var(&once{text: &f.form.Action}, "action", actionUsage)
	flags.StringVar(&f.form.State, "state", "", `only requests in this state, such as done or "on hold"`)
	flags.StringVar(&f.form.Since, "since", "", sinceUsage)
	flags.StringVar(&f.form.Until, "until", "", "only requests that were recorded until then")
	flags.StringVar(&f.form.Decided, "decided", "", "list the decisions, cancellations and reports of operators since then")
	flags.BoolVar(&f.expired, "expired", false, "short for --state expired")
	flags.BoolVar(&f.canceled, "canceled", false, "short for --state canceled")
	flags.BoolVar(&f.open, "open", false, "only open jobs, which is faster")
	cmd.MarkFlagsMutuallyExclusive("state", "expired", "canceled")
	complete(cmd, "state", jobs.States()...)
	return cmd
}

func (f *finder) find(ctx context.Context, args []string) error {
	f.form.Text = strings.Join(args, " ")
	switch {
	case f.expired:
		f.form.State = string(jobs.Expired)
	case f.canceled:
		f.form.State = string(jobs.Canceled)
	}

	s, err := f.form.Search(time.Now())
	if err != nil {
		return usageError{err}
	}
	s.OpenOnly = f.open
	if s == (search.Search{}) {
		return usageErrorf("nothing to search for: add a search term, or a filter such as --target, --since or --decided")
	}
	s.Hide = f.hide

	return f.withLog(ctx, readOnly, func(log store.WorkerStore) error {
		s, err := s.Complete(ctx, log)
		switch {
		case err != nil:
			return nameError(err)
		case f.csv || f.json:
			return table.Export(f.stdout, f.format(), f.hide, func(fn func(table.Row) error) error { return s.Each(ctx, log, fn) })
		}
		return f.print(ctx, log, s)
	})
}

// print runs a search and prints its results. If it fails partway, it prints what it has found.
func (f *finder) print(ctx context.Context, log store.WorkerStore, s search.Search) error {
	show, done := f.progress("jobs searched")
	found, err := s.Run(ctx, log, maxRows, func(n int, _ []table.Row) { show(n) })
	done()
	if err != nil && (found.Searched == 0 || errors.Is(err, context.Canceled)) {
		return err
	}

	printRows(f.tool, found.Rows)
	for _, b := range found.Bulk {
		f.printf("%s: %s\n", display.Requests(b.N), b.Decision)
	}
	f.printf("%s\n", found.Summary())
	if found.Matches > 0 {
		f.printf("%s.\n", found.Counts())
	}
	if len(found.Near) > 0 {
		f.printf("\nNear misses, which aren't counted or exported:\n")
		printRows(f.tool, found.Near)
	}

	switch {
	case err != nil:
		return fmt.Errorf("search is incomplete: %w", err)
	case !found.Complete:
		return errors.New("search ran out of time; add --csv or --json, which have no time limit")
	}
	return nil
}
