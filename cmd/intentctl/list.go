package main

import (
	"cmp"
	"context"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/payload"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

const (
	maxRows      = 50 // the most rows that a table shows; exports have no limit
	minGroupRows = 3  // the rows to show of each group, even if that exceeds maxRows in total
)

// exportFlags holds the flags that replace a table with a complete export.
type exportFlags struct{ csv, json bool }

func (e *exportFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&e.csv, "csv", false, "export all matches as CSV, including amounts and names")
	cmd.Flags().BoolVar(&e.json, "json", false, "export all matches as JSON, including amounts and names")
	cmd.MarkFlagsMutuallyExclusive("csv", "json")
}

func (e *exportFlags) format() table.Format {
	if e.json {
		return table.JSON
	}
	return table.CSV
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

Each row ends with the hold's reason and its failure. The failure is an HTTP status, or one of
` + strings.Join(history.FailureWords(), ", ") + `. If a request was sent several times and failed
in different ways, they are joined, as in 503+timeout.

To support monitoring, the command exits with status 3 if:
  - a request is on hold, or has been waiting too long for a worker,
  - a pause without --until has lasted for an hour,
  - a circuit breaker is open because a service keeps failing,
  - a job has waited for an hour for the program to finish its code,
  - outcomes aren't reaching the program's outcome handler, or
  - the log is marked as having lost events.

Pending requests, which a service has accepted but not completed, don't affect the status.`,
		Example: "  intentctl list\n  intentctl list --target bank --csv > bank.csv\n  intentctl list --target mail --failure 503\n  intentctl list --state pending",
		RunE: t.run(func(ctx context.Context, _ []string) error {
			return t.withLog(ctx, readOnly, func(log store.WorkerStore) error { return l.list(ctx, log) })
		}),
	}

	l.filter.register(cmd)
	l.exportFlags.register(cmd)
	cmd.Flags().StringVar(&l.state, "state", "", "held (the default), pending, active (which includes queued requests) or waiting; for jobs that have ended, use intentctl find")
	cmd.Flags().BoolVar(&l.largest, "largest", false, "show the largest amounts first; slower, because it reads every match")
	cmd.MarkFlagsMutuallyExclusive("largest", "csv", "json")
	complete(cmd, "state", backlog.OpenStates()...)
	return cmd
}

func (l *lister) list(ctx context.Context, log store.WorkerStore) error {
	q, o, err := l.query(ctx, log, time.Now())
	if err != nil {
		return err
	}

	notes := *l.tool
	if l.csv || l.json {
		notes.stdout = l.stderr
	}
	printPauses(&notes, o.Pauses(q.Target))

	var matches int
	switch {
	case l.csv || l.json:
		matches, err = l.export(ctx, log, q)
	case !isCounted(q) || l.largest:
		matches, err = l.printTable(ctx, log, o, q)
	case q.Indexed() || (q.Target == "" && !q.NeedsHolds()):
		matches = o.Jobs(q)
		err = l.printGroups(ctx, log, o, q)
	default: // A group has only the most urgent hold of each job, and the filter may select another.
		matches, err = l.printTable(ctx, log, o, q)
		l.printTotals(o, q)
	}

	// An empty list looks like the end of a batch, although a part of it may be in another state.
	hasTotals := isCounted(q) && !l.largest && !l.csv && !l.json
	if err == nil && matches == 0 && q.SpansStates() && !hasTotals {
		err = printStillOpen(ctx, &notes, log, o, q)
	}
	if err == nil && l.state == "" && q.SelectsActions() {
		notes.printf("This covers only holds. Add --state active for the requests that wait to be sent, or use intentctl find for all.\n")
	}

	// The index doesn't mark damaged jobs, so --reason corrupt_history relies on the warnings.
	var warnings []string
	wantsWarnings := q.Job == "" && (q.Reason == "" || q.Reason == string(receipt.ReasonCorruptHistory))
	if err == nil && wantsWarnings {
		warnings, err = o.Warnings(ctx, log, q.Target, l.hide)
	} else {
		warnings = backlog.LossWarning(ctx, log)
	}
	for _, warning := range warnings {
		notes.printf("%s\n", warning)
	}

	hasHolds := q.SelectsHolds() && matches > 0
	if err == nil && (hasHolds || len(warnings) > 0) {
		return exitAttention
	}
	return err
}

// isCounted reports whether an overview counts the holds of a query. It knows nothing about job IDs,
// actions, ages and failures.
func isCounted(q backlog.Query) bool {
	return q.SelectsHolds() && q.Job == "" && q.Until.IsZero() && q.Failure == "" && !q.SelectsActions()
}

// export prints all rows that match q as CSV or JSON, and returns their number.
func (l *lister) export(ctx context.Context, log store.WorkerStore, q backlog.Query) (matches int, err error) {
	err = table.Export(l.stdout, l.format(), l.hide, func(write func(table.Row) error) error {
		return q.Each(ctx, log, func(row table.Row) error {
			matches++
			return write(row)
		})
	})
	return matches, err
}

// printGroups prints the holds by service and reason, followed by their totals.
func (l *lister) printGroups(ctx context.Context, log store.WorkerStore, o *backlog.Overview, q backlog.Query) error {
	groups := o.Groups(q)
	total := o.Jobs(q)

	rows := maxRows
	if total > maxRows {
		rows = max(maxRows/len(groups), minGroupRows)
	}

	for _, g := range groups {
		name := strings.TrimSuffix(g.Name()+", "+g.Targets(), ", ")
		l.printf("%s (%s): %s, the oldest for %s\n", name, g.Reason, display.Jobs(g.Jobs), display.Age(time.Since(g.Oldest)))
		l.printf("  %s %s\n", g.Title(), g.Next())

		first, err := g.First(ctx, log, q, rows)
		if err != nil {
			return err
		}
		held := q.Rows(first)
		shown := held[:min(len(held), maxRows)]
		printRows(l.tool, shown)

		var flags string
		if len(groups) > 1 {
			flags = flagsOf(g.Narrow(q))
		}
		if len(shown) < len(held) {
			l.printRest(len(shown), len(held), "requests of these jobs", flags)
		} else {
			l.printRest(len(first), g.Jobs, "jobs", flags)
		}
		l.printMixOf(shown)
	}

	l.printTotals(o, q)
	return nil
}

// printTotals counts the jobs whose most urgent hold matches q, and those outside it.
func (l *lister) printTotals(o *backlog.Overview, q backlog.Query) {
	total := o.Jobs(q)
	auto := 0
	if q.Auto == nil || *q.Auto {
		q.Auto = new(true)
		auto = o.Jobs(q)
	}

	manual := display.Count(total-auto, "job needs", "jobs need")
	l.printf("%s a decision, %s may resolve automatically. %s\n", manual, display.Number(auto), o.Unheld(q.Target))
	q.Reason = cmp.Or(q.Reason, string(receipt.ReasonAwaitingCall))
	if calls := o.Jobs(q); auto > 0 && calls > 0 && q.Reason == string(receipt.ReasonAwaitingCall) {
		l.printf("Of those, %s delivered again. %s\n", display.Count(calls, "wrapped call waits for its message to be", "wrapped calls wait for their messages to be"), explain.ExportNeeds)
	}
	if others := o.Jobs(backlog.Query{}) - total; others > 0 {
		l.printf("%s on hold outside this filter.\n", display.Count(others, "job is", "jobs are"))
	}
}

// printTable prints the first rows that match q, and returns the number of matches.
func (l *lister) printTable(ctx context.Context, log store.WorkerStore, o *backlog.Overview, q backlog.Query) (int, error) {
	show, done := l.progress("jobs read")
	listing, err := q.List(ctx, log, o, maxRows, l.largest, show)
	done()
	if err != nil {
		return 0, err
	}

	if listing.Matches == 0 {
		l.printf("No request matches. In the whole log, %s on hold.\n", display.Count(o.Jobs(backlog.Query{}), "job is", "jobs are"))
		printMix(l.tool, listing.Mix)
		return 0, nil
	}
	printRows(l.tool, listing.Rows)
	l.printRest(maxRows, listing.Matches, "requests", "")
	l.printMixOf(listing.Rows)
	return listing.Matches, nil
}

// printStillOpen counts what the filter of q matches in each state, next to the flag that lists it.
func printStillOpen(ctx context.Context, t *tool, log store.WorkerStore, o *backlog.Overview, q backlog.Query) error {
	open, err := q.StillOpen(ctx, log, o)
	if err != nil {
		return err
	}

	var counts []string
	for _, r := range open {
		state, _ := r.State.Indexed()
		counts = append(counts, display.Requests(r.Requests)+" "+strings.ToLower(string(r.State))+" (--state "+state.String()+")")
	}
	t.printf("Still open with this filter: %s.\n", cmp.Or(strings.Join(counts, ", "), "nothing"))
	return nil
}

// printMixOf points out if the holds in a table have different failures.
func (l *lister) printMixOf(rows []table.Row) {
	if mix := table.MixOf(rows); mix.IsMixed() {
		l.printf("  The %s shown failed in different ways:\n", display.Requests(len(rows)))
		printMix(l.tool, mix)
	}
}

// printMix prints the number of holds with each failure, next to the flag that selects them.
func printMix(t *tool, mix explain.Mix) {
	w := tabwriter.NewWriter(t.stdout, 0, 4, 2, ' ', 0)
	defer w.Flush()

	for _, share := range mix.Shares() {
		printf(w, "    --failure %s\t%s, such as %s\n", share.Failure, display.Number(share.Holds), share.Example)
	}
}

// printRest says how to see what a table has left out, if anything. flags would give
// the table more room, and may be empty.
func (l *lister) printRest(shown, matches int, unit, flags string) {
	if matches <= shown {
		return
	}

	l.printf("  Showing %s of %s %s. ", shown, display.Number(matches), unit)
	if flags != "" {
		l.printf("To see more, use %s. ", flags)
	}
	l.printf("Use --csv or --json to export all of them.\n")
}

// flagsOf returns the flags that select the target and the reason of q.
func flagsOf(q backlog.Query) string {
	if q.Target == "" {
		return "--reason " + q.Reason
	}
	return "--target " + q.Target + " --reason " + q.Reason
}

// printRows prints a table of actions.
func printRows(t *tool, rows []table.Row) {
	w := tabwriter.NewWriter(t.stdout, 0, 4, 2, ' ', 0)
	defer w.Flush()

	for _, r := range rows {
		row := r.Summary(t.hide)
		printf(w, "  %s\t%s\t%s\t%s\t%s\t%s\t%s", row.Job, row.Name, row.State, row.Age, row.Target, row.Route, row.Title)
		if row.Reason != "" {
			printf(w, "\t%s", row.Reason)
		}
		if row.Failure != "" {
			printf(w, "\t%s", row.Failure)
		}
		if row.Message != "" {
			printf(w, " (%s)", row.Message)
		}
		printf(w, "\n")

		if len(row.Found) > 0 {
			printf(w, "  \t%s\n", payload.JoinFields(row.Found))
		}
		if len(row.Schedule) > 0 {
			printf(w, "  \t%s\n", payload.JoinFields(row.Schedule))
		}
		if row.Decided != "" {
			printf(w, "  \t%s\n", row.Decided)
		}
	}
}
