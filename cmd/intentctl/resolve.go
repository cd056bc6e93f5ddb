package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/store"
)

// resolver implements the confirm, reject and retry commands.
type resolver struct {
	*tool
	filter
	approval
	ruling rulings.Ruling
}

func resolveCommands(t *tool) (commands []*cobra.Command) {
	for _, d := range []struct{ decision, short, effect string }{
		{history.Confirm, "Record that held requests took effect", "Nothing is sent, and the jobs continue.\n" + responseHelp},
		{history.Reject, "Record that held requests didn't take effect and shouldn't be sent", "Nothing is sent, and the jobs continue without them.\n" +
			"If workers are still retrying a request, stop it with \"intentctl cancel\" before you look at the service."},
		{history.Retry, "Record that held requests didn't take effect, and send them again", "A worker sends each request once more. If the service doesn't detect duplicates, the request may take effect twice.\n" +
			"No worker sends the request of a wrapped client, so queue its message again afterward.\n" +
			"A request that \"intentctl cancel\" has stopped is sent only if you name its hold by ID, or use --reason canceled."},
	} {
		r := &resolver{tool: t, ruling: rulings.Ruling{Verdict: d.decision}}
		cmd := &cobra.Command{
			Use:   d.decision + " [HOLD|JOB...]",
			Short: d.short,
			Long: d.short + ".\n" + d.effect + "\n" + explain.IfWrong(d.decision, "the service") + `

Decisions are final. Each is recorded with your name and reason.

Name a hold by the ID that "intentctl trace" prints. The decision is saved only if nobody has decided
that request since, and nothing more can have taken effect. A job or action ID means its current
hold, unless an operator has already resolved one under that name.

Or select the holds with a filter such as --target. The command then does a dry run, which counts the
requests by action, and the later ones that their jobs will send. To apply the decision, run it again
with the --count and --until that it prints. Newer holds are left alone. The dry run also shows
whether the requests failed in different ways, such as with a 503 or a broken connection. Use
--failure to decide only those that failed in one way.

A filter leaves the holds that could resolve automatically at the time of the dry run, and names them.
To decide those, select them with --auto. Several names leave them too, and make the command exit
with status 1, unless you add --auto. A retry leaves only those whose requests may have arrived.

With a filter or several names, a hold with the reason duplicate_effect or contradicted is left as it
is, and named. Decide it by itself, or select it with --reason.`,
			Example: "  intentctl " + d.decision + ` invoice-20817 --by ada --why "the statement of 17 December"` + "\n  intentctl " + d.decision + " --target mail --reason no_lookup",
		}
		cmd.RunE = t.run(func(ctx context.Context, args []string) error {
			if err := checkResponse(cmd, r.ruling); err != nil {
				return err
			}
			return t.withLog(ctx, writeIf(len(args) > 0 || r.count > 0), func(log store.WorkerStore) error { return r.resolve(ctx, log, args) })
		})

		r.filter.register(cmd)
		r.approval.register(cmd, "apply the decision only if the filter matches exactly this many requests")
		cmd.Flags().StringVar(&r.ruling.By, "by", "", byUsage)
		cmd.Flags().StringVar(&r.ruling.Why, "why", "", "the evidence for your decision, to record in the log")
		if d.decision == history.Confirm {
			cmd.Flags().StringVar(&r.ruling.Reference, "reference", "", "the service's ID for the effect, such as ch_1; the program receives it in the receipt")
			registerResponse(cmd, &r.ruling)
		}
		commands = append(commands, cmd)
	}
	return commands
}

func (r *resolver) resolve(ctx context.Context, log store.WorkerStore, args []string) (err error) {
	if r.ruling.Reference != "" && len(args) != 1 {
		return usageErrorf("--reference applies to a single request: name exactly one hold, or omit --reference")
	}
	if r.ruling.HasResponse() && len(args) != 1 {
		return usageErrorf("--response applies to a single request: name exactly one hold, or omit --response")
	}

	r.ruling.TakesResolving = r.auto != nil && *r.auto
	if r.ruling.TakesResolving && len(args) > 0 {
		r.auto = nil // With names, the flag only gives consent, and is no filter.
	}
	if err := errors.Join(r.checkExclusive(args), r.approval.check(args)); err != nil {
		return err
	}

	isDryRun := len(args) == 0 && r.count == 0
	if !isDryRun {
		r.ruling, err = cleanRuling(r.ruling)
		if err != nil {
			return err
		}
	}

	var s *rulings.Selection
	if len(args) > 0 {
		s, err = selectNamed(ctx, r.tool, log, r.ruling, args)
	} else {
		s, err = r.selectMatching(ctx, log, r.ruling, &r.approval)
	}
	if err != nil {
		return err
	}
	if err := r.checkCount(ctx, log, s); err != nil {
		return err
	}

	r.printWarnings(s)
	if isDryRun {
		r.printDryRun(r.tool, s)
		return nil
	}

	err = printTally(ctx, r.tool, apply(ctx, r.tool, log, s))
	if len(args) > 0 && s.Contradictory+len(s.Spared()) > 0 { // Unlike a dry run's count, the names included them.
		return exitFailure
	}
	return err
}

// checkCount returns an error unless the selection has what the operator has approved, or a dry run
// has anything to approve.
func (r *resolver) checkCount(ctx context.Context, log store.WorkerStore, s *rulings.Selection) error {
	switch {
	case r.count > 0:
		return r.approve(ctx, log, s)
	case r.filter != (filter{}) && s.Ready() == 0 && s.LeftOut() != nil:
		return fmt.Errorf("none of the matching holds allows this decision: intentctl trace JOB shows what is possible\n%s", strings.Join(s.LeftOut(), "\n"))
	case r.filter != (filter{}) && s.Ready() == 0:
		return errNoHold
	}
	return nil
}

func (r *resolver) printWarnings(s *rulings.Selection) {
	if meaning := s.Meaning(); meaning != "" {
		r.printf("%s\n", meaning)
	}
	for _, risk := range explain.SortRisks(slices.Collect(maps.Keys(s.Risks))) {
		r.printf("%s %s\n", risk.Lead(s.Risks[risk]), risk.Text)
	}
	if s.Mix.IsMixed() {
		r.printf("These requests failed in different ways, and may need different decisions:\n")
		printMix(r.tool, s.Mix)
	}
}
