package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

const (
	maxRows      = 50 // the most jobs that a table shows; exports have no limit
	minGroupRows = 3  // the jobs to show of each group, even if that exceeds maxRows in total
)

// exportFlags holds the flags that replace a table with a complete export.
type exportFlags struct{ csv, json bool }

func (e *exportFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&e.csv, "csv", false, "export all matches as CSV, including amounts and names")
	cmd.Flags().BoolVar(&e.json, "json", false, "export all matches as JSON, including amounts and names")
	cmd.MarkFlagsMutuallyExclusive("csv", "json")
}

// lister implements the list command.
type lister struct {
	*tool
	filter
	exportFlags
	largest bool
}

func listCommand(t *tool) *cobra.Command {
	l := &lister{tool: t}
	cmd := &cobra.Command{
		Use:   "list",
		Args:  cobra.NoArgs,
		Short: "Show what is on hold, and why",
		Long: `Show the requests that are on hold, grouped by service and reason. The service is the part of a
target's name before the first / or :, so the targets bank/acme and bank/zenith share a group.

Each row ends with the hold's failure, by which --failure selects: an HTTP status, or one of
` + strings.Join(explain.FailureWords(), ", ") + `. If a request was sent several times and failed
in different ways, they are joined, as in 503+timeout.

To support monitoring, the command exits with status 3 if:
  - a request is on hold, or has been waiting too long for a worker,
  - a circuit breaker is open because a service keeps failing,
  - outcomes aren't reaching the program's outcome handler, or
  - a worker has found that a PostgreSQL log lost events.

Pending requests, which a service has accepted but not completed, don't affect the status.`,
		Example: "  intentctl list\n  intentctl list --target bank --csv > bank.csv\n  intentctl list --target mail --failure 503\n  intentctl list --state pending",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			return t.withLog(ctx, readOnly, func(log store.WorkerStore) error { return l.list(ctx, log) })
		}),
	}

	l.filter.register(cmd)
	l.exportFlags.register(cmd)
	cmd.Flags().StringVar(&l.state, "state", "", "held (the default), pending, active or waiting; for jobs that have ended, use intentctl find")
	cmd.Flags().BoolVar(&l.largest, "largest", false, "show the largest amounts first; slower, because it reads every match")
	cmd.MarkFlagsMutuallyExclusive("largest", "csv", "json")
	complete(cmd, "state", explain.OpenStates()...)
	return cmd
}

func (l *lister) list(ctx context.Context, log store.WorkerStore) error {
	q, o, err := l.query(ctx, log)
	if err != nil {
		return err
	}

	var matches int
	warningsOut := l.stdout
	switch {
	case l.csv || l.json:
		warningsOut = l.stderr
		matches, err = l.export(ctx, log, q)
	case l.largest || q.Failure != "":
		matches, err = l.printListing(ctx, log, o, q)
	case q.SelectsHolds() && q.Job == "" && q.Before.IsZero(): // The overview can't filter by job ID or age.
		matches = o.Jobs(q)
		err = l.printGroups(ctx, log, o, q)
	default:
		matches, err = l.printOldest(ctx, log, o, q)
	}

	// The index doesn't mark damaged jobs, so --reason corrupt_history relies on the warnings.
	var warnings []string
	wantsWarnings := q.Job == "" && (q.Reason == "" || q.Reason == string(receipt.ReasonCorruptHistory))
	if err == nil && wantsWarnings {
		warnings, err = o.Warnings(ctx, log, q.Target)
	} else {
		warnings = explain.LossWarning(ctx, log)
	}
	for _, warning := range warnings {
		printf(warningsOut, "%s\n", warning)
	}

	hasHolds := q.SelectsHolds() && matches > 0
	if err == nil && (hasHolds || len(warnings) > 0) {
		return exitAttention
	}
	return err
}

// export prints all jobs that match q as CSV or JSON, and returns their number.
func (l *lister) export(ctx context.Context, log store.WorkerStore, q explain.Query) (matches int, err error) {
	err = explain.Export(l.stdout, l.json, l.hide, func(write func(*explain.Timeline) error) error {
		return q.Each(ctx, log, func(t *explain.Timeline) error {
			matches++
			return write(t)
		})
	})
	return matches, err
}

// printGroups prints the holds by service and reason, followed by their totals.
func (l *lister) printGroups(ctx context.Context, log store.WorkerStore, o *explain.Overview, q explain.Query) error {
	groups := o.Groups(q)
	total := o.Jobs(q)

	rows := maxRows
	if total > maxRows {
		rows = max(maxRows/len(groups), minGroupRows)
	}

	auto := 0
	for _, g := range groups {
		if g.Auto {
			auto += g.Jobs
		}

		name := strings.TrimSuffix(g.Name()+", "+g.Targets(), ", ")
		l.printf("%s (%s): %s, the oldest for %s\n", name, g.Reason, explain.Requests(g.Jobs), explain.Age(time.Since(g.Oldest)))
		l.printf("  %s %s\n", g.Title(), g.Next())

		timelines, err := g.First(ctx, log, q.Target, rows)
		if err != nil {
			return err
		}
		printRows(l.tool, timelines)

		var flags string
		if len(groups) > 1 {
			flags = flagsOf(g.Query(q.Target))
		}
		l.printRest(rows, g.Jobs, flags)
		l.printMixOf(timelines)
	}

	manual := explain.Count(total-auto, "request needs", "requests need")
	l.printf("%s a decision, %s may resolve automatically. %s\n", manual, explain.Number(auto), o.Unheld(q.Target))
	if others := o.Jobs(explain.Query{}) - total; others > 0 {
		l.printf("%s on hold outside this filter.\n", explain.Count(others, "request is", "requests are"))
	}
	return nil
}

// printOldest prints the oldest jobs that match q, and returns the number of matches.
func (l *lister) printOldest(ctx context.Context, log store.WorkerStore, o *explain.Overview, q explain.Query) (int, error) {
	matches, err := q.Count(ctx, log)
	if err != nil {
		return 0, err
	}
	if matches == 0 {
		l.printNoMatch(o)
		return 0, nil
	}

	entries, err := q.Entries(ctx, log, min(matches, maxRows))
	if err != nil {
		return 0, err
	}
	timelines := explain.ReadEntries(ctx, log, entries)
	printRows(l.tool, timelines)
	l.printRest(maxRows, matches, "")
	l.printMixOf(timelines)
	return matches, nil
}

// printListing is like printOldest, for the flags that need every job to be read.
func (l *lister) printListing(ctx context.Context, log store.WorkerStore, o *explain.Overview, q explain.Query) (int, error) {
	show, done := l.progress("jobs read")
	listing, err := q.List(ctx, log, maxRows, l.largest, show)
	done()
	if err != nil {
		return 0, err
	}

	if listing.Matches == 0 {
		l.printNoMatch(o)
		printMix(l.tool, listing.Mix)
		return 0, nil
	}
	printRows(l.tool, listing.Jobs)
	l.printRest(maxRows, listing.Matches, "")
	l.printMixOf(listing.Jobs)
	return listing.Matches, nil
}

func (l *lister) printNoMatch(o *explain.Overview) {
	l.printf("No job matches. In the whole log, %s on hold.\n", explain.Count(o.Jobs(explain.Query{}), "request is", "requests are"))
}

// printMixOf points out if the holds in a table have different failures.
func (l *lister) printMixOf(timelines []*explain.Timeline) {
	if mix := explain.MixOf(timelines); mix.IsMixed() {
		l.printf("  The %s shown failed in different ways:\n", explain.Requests(len(timelines)))
		printMix(l.tool, mix)
	}
}

// printMix prints the number of holds with each failure, next to the flag that selects them.
func printMix(t *tool, mix explain.Mix) {
	w := tabwriter.NewWriter(t.stdout, 0, 4, 2, ' ', 0)
	defer w.Flush()

	for _, share := range mix.Shares() {
		printf(w, "    --failure %s\t%s, such as %s\n", share.Failure, explain.Number(share.Holds), share.Example)
	}
}

// printRest says how to see the jobs that a table has left out, if there are any. flags would give
// the table more room, and may be empty.
func (l *lister) printRest(shown, matches int, flags string) {
	if matches <= shown {
		return
	}

	l.printf("  Showing %s of %s. ", shown, explain.Number(matches))
	if flags != "" {
		l.printf("To see more, use %s. ", flags)
	}
	l.printf("Use --csv or --json to export all of them.\n")
}

// flagsOf returns the flags that select the target and the reason of q.
func flagsOf(q explain.Query) string {
	if q.Target == "" {
		return "--reason " + q.Reason
	}
	return "--target " + q.Target + " --reason " + q.Reason
}

// printRows prints a table of jobs.
func printRows(t *tool, timelines []*explain.Timeline) {
	w := tabwriter.NewWriter(t.stdout, 0, 4, 2, ' ', 0)
	defer w.Flush()

	for _, timeline := range timelines {
		row := explain.RowOf(timeline, t.hide)
		printf(w, "  %s\t%s\t%s\t%s\t%s\t%s", row.Job, row.State, row.Age, row.Target, row.Route, row.Title)
		if row.Failure != "" {
			printf(w, "\t%s", row.Failure)
		}
		if row.Message != "" {
			printf(w, " (%s)", row.Message)
		}
		printf(w, "\n")

		if len(row.Schedule) > 0 {
			printf(w, "  \t%s\n", explain.JoinFields(row.Schedule))
		}
		if row.Decision != nil {
			printf(w, "  \t%s\n", row.Decision)
		}
	}
}

func findCommand(t *tool) *cobra.Command {
	var export exportFlags
	var decided age
	var open, expired, canceled bool
	cmd := &cobra.Command{
		Use:   "find [TEXT]",
		Short: "Search for jobs by customer, amount, operator or any other text",
		Long: `Search job IDs, requests, responses and operators' decisions for TEXT, ignoring case.
Unlike list, this command includes jobs that have ended.`,
		Example: "  intentctl find nordwind\n  intentctl find --decided 12h\n  intentctl find --expired",
		RunE: t.run(func(ctx context.Context, args []string) error {
			s := explain.Search{Text: strings.TrimSpace(strings.Join(args, " ")), Hide: t.hide, OpenOnly: open, Decided: decided.ago()}
			switch {
			case expired:
				s.Rejected = receipt.ReasonExpired
			case canceled:
				s.Rejected = receipt.ReasonCanceled
			case s.Text == "" && decided == 0:
				return usageErrorf("nothing to search for: add a search term, or use --decided, --expired or --canceled")
			}

			return t.withLog(ctx, readOnly, func(log store.WorkerStore) error {
				if export.csv || export.json {
					return explain.Export(t.stdout, export.json, t.hide, func(fn func(*explain.Timeline) error) error { return s.Each(ctx, log, fn) })
				}
				return search(ctx, t, log, s)
			})
		}),
	}

	export.register(cmd)
	cmd.Flags().Var(&decided, "decided", "only holds that an operator resolved within this period, such as 12h")
	cmd.Flags().BoolVar(&expired, "expired", false, "only requests that expired without taking effect")
	cmd.Flags().BoolVar(&canceled, "canceled", false, "only requests that were canceled")
	cmd.Flags().BoolVar(&open, "open", false, "only open jobs, which is faster")
	cmd.MarkFlagsMutuallyExclusive("decided", "expired", "canceled")
	return cmd
}

// search runs a search and prints its results. If it fails partway, it prints what it has found.
func search(ctx context.Context, t *tool, log store.WorkerStore, s explain.Search) error {
	show, done := t.progress("jobs searched")
	found, err := s.Run(ctx, log, maxRows, func(n int, _ []*explain.Timeline) { show(n) })
	done()
	if err != nil && (found.Searched == 0 || errors.Is(err, context.Canceled)) {
		return err
	}

	printRows(t, found.Jobs)
	for _, b := range found.Bulk {
		t.printf("%s: %s\n", explain.Requests(b.N), b.Decision)
	}
	t.printf("%s\n", found.Summary())

	if err != nil {
		return fmt.Errorf("search is incomplete: %w", err)
	}
	return nil
}
