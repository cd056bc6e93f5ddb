package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// The commands in this file write to the log through an engine that has no targets, so they never
// send a request themselves. Running workers pick up the new events.

const byUsage = "your name, to record in the log"

// resolver implements the confirm, reject and retry commands.
type resolver struct {
	*tool
	filter
	approval
	resolution history.Resolution
}

func resolveCommands(t *tool) (commands []*cobra.Command) {
	for _, d := range []struct{ decision, short, effect string }{
		{history.Confirm, "Record that held requests took effect", "Nothing is sent, and the jobs continue."},
		{history.Reject, "Record that held requests didn't take effect and shouldn't be sent", "Nothing is sent, and the jobs continue without them."},
		{history.Retry, "Record that held requests didn't take effect, and send them again", "A worker sends each request once more. If the service doesn't detect duplicates, the request may take effect twice."},
	} {
		r := &resolver{tool: t, resolution: history.Resolution{Decision: d.decision}}
		cmd := &cobra.Command{
			Use:   d.decision + " [JOB...]",
			Short: d.short,
			Long: d.short + ".\n" + d.effect + "\n" + explain.IfWrong(d.decision, "the service") + `

Decisions are final. Each is recorded with your name and reason.

Name the jobs, or select them with a filter such as --target. With a filter, the command first does
a dry run and shows how many requests match. To apply the decision, run it again with the --count and
--until that it prints. Newer holds are left alone, as are jobs that have had a decision since. The
dry run also shows whether the requests failed in different ways, such as with a 503 or a broken
connection. Use --failure to decide only those that failed in one way.

You can also name an action, or a hold ID from "intentctl trace". If you use a hold ID, nothing is
recorded if the hold has changed since you looked at it. Without one, the command refuses to repeat
an earlier decision on that job or action with the same --by and --why.`,
			Example: "  intentctl " + d.decision + ` invoice-20817 --by ada --why "the statement of 17 December"` + "\n  intentctl " + d.decision + " --target mail --reason no_lookup",
			RunE: t.run(func(ctx context.Context, args []string) error {
				return t.withLog(ctx, writeIf(len(args) > 0 || r.count > 0), func(log store.WorkerStore) error { return r.resolve(ctx, log, args) })
			}),
		}

		r.filter.register(cmd)
		r.approval.register(cmd, "apply the decision only if the filter matches exactly this many requests")
		cmd.Flags().StringVar(&r.resolution.By, "by", "", byUsage)
		cmd.Flags().StringVar(&r.resolution.Reason, "why", "", "the evidence for your decision, to record in the log")
		if d.decision == history.Confirm {
			cmd.Flags().StringVar(&r.resolution.Reference, "reference", "", "the service's ID for the effect, such as ch_1; the program receives it in the receipt")
		}
		commands = append(commands, cmd)
	}
	return commands
}

func (r *resolver) resolve(ctx context.Context, log store.WorkerStore, args []string) error {
	if r.resolution.Reference != "" && len(args) != 1 {
		return usageErrorf("--reference applies to a single request: name exactly one job, or omit --reference")
	}
	if err := r.approval.check(args); err != nil {
		return err
	}
	s, err := r.holds(ctx, log, r.resolution, args, &r.approval)
	if err != nil {
		return err
	}

	if r.resolution.Decision == history.Retry {
		for _, risk := range slices.Sorted(maps.Keys(s.Risks)) {
			r.printf("%s may take effect twice. %s\n", explain.Requests(s.Risks[risk]), risk)
		}
	}

	if s.Mix.IsMixed() {
		r.printf("These requests failed in different ways, and may need different decisions:\n")
		printMix(r.tool, s.Mix)
	}

	// With a filter, the operator must repeat the count to confirm that it selects the right holds.
	switch n := len(s.Holds); {
	case n == 0:
		return errors.New("none of the matching holds allows this decision: intentctl trace JOB shows what is possible")
	case len(args) == 0 && r.count == 0:
		r.printf("%s, such as %s.\n", explain.Requests(n), s.Holds[0].Job)
		if s.Skipped > 0 {
			r.printf("This decision is not possible for %s more.\n", explain.Number(s.Skipped))
		}
		if r.resolution.Decision == history.Reject {
			printLater(r.tool, s.Later)
		}
		r.printDryRun(r.tool, n)
		return nil
	case r.count != 0 && r.count != n:
		return fmt.Errorf("%s now, not %s: review the holds with intentctl list, and repeat the dry run\n%s",
			explain.Count(n, "request matches", "requests match"), explain.Number(r.count), mayHaveRun)
	case r.resolution.By == "" || r.resolution.Reason == "":
		return usageErrorf(`a decision needs a name and a reason: add --by ada --why "on the statement"`)
	}
	if err := r.resolution.Check(); err != nil {
		return usageError{err}
	}

	show, done := r.progress("of " + explain.Number(len(s.Holds)))
	tally := s.Resolve(ctx, engine.New(log, engine.Options{}).Resolve, r.resolution, show)
	done()
	return printTally(ctx, r.tool, s, tally)
}

// printTally prints how many decisions were saved, even if the command was interrupted.
func printTally(ctx context.Context, t *tool, s *explain.Selection, tally *explain.Tally) error {
	if ctx.Err() != nil {
		t.printf("Interrupted: ")
	}
	t.printf("%s.\n", tally)
	for _, note := range tally.Notes() {
		t.printf("%s\n", note)
	}
	if tally.Saved < len(s.Holds) {
		return exitFailure
	}
	return nil
}

func recoverCommand(t *tool) *cobra.Command {
	var f filter
	var yes bool
	cmd := &cobra.Command{
		Use:   "recover [JOB...]",
		Short: "Ask a running worker to check held requests now",
		Long: `Ask a running worker to check held requests now, instead of at their next scheduled check.
The worker asks the service what happened, records any result, and retries where that is safe.
With a filter, the command does a dry run and shows how many requests match, unless you add --yes.

On Fluss the command fails, because it can't reach another process. Use the console of the process
that does the background work (the one that calls Run), or restart that process, which is the only
way for intentctl proxy.

It has no effect on a program with its own recovery loop. Such a loop checks holds on each pass, but
waits up to 15 minutes between retries that keep failing. After renewing a token, skip that wait
with intentctl retry --failure 401.`,
		Example: "  intentctl recover order-1700\n  intentctl recover --target payments --yes",
		RunE: t.run(func(ctx context.Context, args []string) error {
			yes = yes || len(args) > 0
			return t.withLog(ctx, writeIf(yes), func(log store.WorkerStore) error {
				s, err := f.holds(ctx, log, history.Resolution{Decision: explain.CheckNow}, args, &approval{}) // A check is harmless, even for a new hold.
				if err != nil {
					return err
				}
				if !explain.HasSchedule(log) {
					return errors.New("no check was requested\n" + explain.CheckElsewhere)
				}
				if !yes {
					t.printf("A worker would check %s, and retry where that is safe.\n"+dryRun, explain.Requests(len(s.Holds)))
					return nil
				}
				return printTally(ctx, t, s, s.MakeDue(ctx, log, func(int) {}))
			})
		}),
	}
	f.register(cmd)
	registerYes(cmd, &yes)
	return cmd
}

var errNoAction = errors.New("action not found")

// namedActions returns the action named by the arguments JOB [ACTION], or all of the job's actions
// if ACTION is omitted. JOB may also be an action ID.
func namedActions(ctx context.Context, log store.WorkerStore, args []string) ([]history.Action, error) {
	timeline, err := findJob(ctx, log, args[0])
	if err != nil {
		return nil, err
	}

	job := timeline.Job
	id := strings.Join(args, "/")
	switch {
	case timeline.Err != nil:
		return nil, withNextStep(timeline.Err, timeline)
	case job.Action(id) != nil:
		return []history.Action{*job.Action(id)}, nil
	case len(args) > 1 || len(job.Actions) == 0:
		return nil, fmt.Errorf("%w: %q; intentctl trace %s lists the job's actions", errNoAction, id, timeline.ID)
	}
	return job.Actions, nil
}

// printAction prints the current state of an action.
func printAction(ctx context.Context, t *tool, log store.WorkerStore, id string) error {
	name, _ := ids.Split(id)
	h, err := log.View(ctx, name)
	if err != nil {
		return err
	}

	job, err := history.Read(&h)
	if err == nil && job.Action(id) != nil {
		t.printf("%s: %s\n", id, explain.StateOf(job.Action(id)))
	}
	return err
}

// signature holds the --by and --why flags of cancel and give-up.
type signature struct{ by, why string }

func (s *signature) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.by, "by", "", byUsage)
	cmd.Flags().StringVar(&s.why, "why", "", "your reason, to record in the log")
}

func (s *signature) check() error {
	if s.by == "" || s.why == "" {
		return usageErrorf(`the log needs a name and a reason: add --by ada --why "it was a mistake"`)
	}
	if err := history.CheckOperator(s.by); err != nil {
		return usageError{err}
	}
	if strings.TrimSpace(s.why) == "" || decide.Clip(s.why) != s.why { // The log would alter such a reason.
		return usageErrorf("invalid reason: --why must be one line of printable text, at most 256 bytes long")
	}
	return nil
}

func reportCommand(t *tool) *cobra.Command {
	var by, reference, message string
	cmd := &cobra.Command{
		Use:       "report succeeded|failed|pending JOB [ACTION]",
		Args:      cobra.RangeArgs(2, 3),
		ValidArgs: []string{"succeeded", "failed", "pending"},
		Short:     "Record a result that a service has reported",
		Long: `Record a result that a service has reported, for example because its webhook was lost. The request
doesn't have to be on hold. If the job has several actions, name one. This can't be undone.

  succeeded  the request took effect
  failed     it had no effect, and never will
  pending    the service accepted it and will report the result later; it won't be sent again`,
		Example: "  intentctl report succeeded invoice-20817 --by ada --reference po_1\n" + `  intentctl report failed invoice-20817 payout --by ada --message "account closed"`,
		RunE: t.run(func(ctx context.Context, args []string) error {
			failure := decide.Mark(errors.New(cmp.Or(message, "failed")), receipt.ErrRejected)
			outcome, known := map[string]error{"succeeded": nil, "failed": failure, "pending": receipt.ErrPending}[args[0]]
			switch err := errors.Join(history.CheckOperator(by), history.CheckReference(reference)); {
			case err != nil:
				return usageError{err}
			case !known:
				return usageErrorf("unknown result %.40q: use succeeded, failed or pending", args[0])
			case args[0] == "pending" && reference == "":
				return usageErrorf("a pending request needs the service's ID: add --reference")
			case args[0] != "failed" && message != "":
				return usageErrorf("--message can only be used with intentctl report failed")
			}
			return t.withLog(ctx, readWrite, func(log store.WorkerStore) error { return report(ctx, t, log, args[1:], outcome, reference, by) })
		}),
	}
	cmd.Flags().StringVar(&by, "by", "", byUsage)
	cmd.Flags().StringVar(&reference, "reference", "", "the service's ID for the request, such as po_1")
	cmd.Flags().StringVar(&message, "message", "", "why the request failed, in the service's words")
	cobra.CheckErr(cmd.MarkFlagRequired("by"))
	return cmd
}

func report(ctx context.Context, t *tool, log store.WorkerStore, args []string, outcome error, reference, by string) error {
	actions, err := namedActions(ctx, log, args)
	if err != nil {
		return err
	}

	// Don't default to the open action. If the command is repeated, that would be the next one.
	if len(actions) > 1 {
		var names []string
		for _, a := range actions {
			names = append(names, a.ID)
		}
		return fmt.Errorf("the job has %d actions, so name one of them: %.300s", len(actions), strings.Join(names, ", "))
	}
	a := actions[0]

	// An unfamiliar reference is probably a typo, and the engine would record it as a second
	// object.
	if a.IsOther(reference) && !a.Knows(reference) && !a.HasFailed(a.Reference) {
		return fmt.Errorf("action %q has the reference %q, not %q: correct --reference, or leave it out", a.ID, a.Reference, reference)
	}

	e := engine.New(log, engine.Options{})
	job, name := ids.Split(a.ID)
	_, err = e.ReportAs(ctx, job, name, outcome, reference, by)
	if errors.Is(err, intentlog.ErrContradicted) {
		return fmt.Errorf("%w\nnothing was recorded; compare the report with intentctl trace %s", err, job)
	}
	if err != nil {
		return err
	}
	return printAction(ctx, t, log, a.ID)
}
