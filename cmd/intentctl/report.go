package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

func reportCommand(t *tool) *cobra.Command {
	var by, reference, message string
	typed := rulings.Ruling{Verdict: history.Confirm} // only for its response
	cmd := &cobra.Command{
		Use:       "report succeeded|failed|pending JOB [ACTION]",
		Args:      cobra.RangeArgs(2, 3),
		ValidArgs: []string{"succeeded", "failed", "pending"},
		Short:     "Record a result that a service has reported",
		Long: `Record a result that a service has reported, for example because its webhook was lost. The request
doesn't have to be on hold. If the job has several actions, name one. This can't be undone.

  succeeded  the request took effect
  failed     it had no effect, and never will
  pending    the service accepted it and will report the result later; it won't be sent again

` + responseHelp + `
With "report succeeded", you can also add or correct the response of a request that is already done.`,
		Example: "  intentctl report succeeded invoice-20817 --by ada --reference po_1\n" + `  intentctl report failed invoice-20817 payout --by ada --message "account closed"`,
	}
	cmd.RunE = t.run(func(ctx context.Context, args []string) error {
		by = display.Trim(by)
		reference = display.Trim(reference)
		message = strings.Join(strings.Fields(display.Trim(message)), " ") // The log would store a line break as "?".
		result := strings.ToLower(args[0])
		failure := decide.Mark(errors.New(cmp.Or(message, "failed")), receipt.ErrRejected)
		outcome, known := map[string]error{"succeeded": nil, "failed": failure, "pending": receipt.ErrPending}[result]
		switch err := errors.Join(history.CheckOperator(by), history.CheckReference(reference)); {
		case err != nil:
			return usageError{err}
		case !known:
			return usageErrorf("unknown result %.40q: use succeeded, failed or pending", args[0])
		case result == "pending" && reference == "":
			return usageErrorf("a pending request needs the service's ID: add --reference")
		case result != "failed" && message != "":
			return usageErrorf("--message can only be used with intentctl report failed")
		case result != "succeeded" && typed.HasResponse():
			return usageErrorf("--response and --status can only be used with intentctl report succeeded")
		}
		if err := checkResponse(cmd, typed); err != nil {
			return err
		}

		response, _ := typed.Supplied() // It has just been checked.
		return t.withLog(ctx, readWrite, func(log store.WorkerStore) error {
			return report(ctx, t, log, args[1:], outcome, response, reference, by)
		})
	})

	cmd.Flags().StringVar(&by, "by", "", byUsage)
	cmd.Flags().StringVar(&reference, "reference", "", "the service's ID for the request, such as po_1")
	cmd.Flags().StringVar(&message, "message", "", "why the request failed, in the service's words")
	registerResponse(cmd, &typed)
	cobra.CheckErr(cmd.MarkFlagRequired("by"))
	return cmd
}

// report records a result. response is nil unless the operator has supplied one with a success.
func report(ctx context.Context, t *tool, log store.WorkerStore, args []string, outcome error, response *history.ResponseDoc, reference, by string) error {
	a, err := reportedAction(ctx, log, args)
	if err != nil {
		return err
	}

	// An unfamiliar reference is probably a typo, and the engine would record it as a second
	// object.
	if a.IsOther(reference) && !a.Knows(reference) && !a.HasFailed(a.Reference) {
		return fmt.Errorf("action %q has the reference %q, not %q: correct --reference, or leave it out", a.ID, a.Reference, reference)
	}

	e := engine.New(log, engine.Options{})
	job, name := ids.Split(a.ID)
	if response != nil {
		_, err = e.ReportResponse(ctx, job, name, response, reference, by)
	} else {
		_, err = e.ReportAs(ctx, job, name, outcome, reference, by)
	}
	if errors.Is(err, intentlog.ErrContradicted) {
		return fmt.Errorf("%w\nnothing was recorded; compare the report with intentctl trace %s", err, job)
	}
	if err != nil {
		return err
	}

	if response != nil {
		t.printf("%s\n", explain.ResponseSaved)
	}
	return printAction(ctx, t, log, a.ID)
}

// reportedAction returns the action that the arguments JOB [ACTION] name. It doesn't default to the
// open action, because that would be the next one if the command were repeated.
func reportedAction(ctx context.Context, log store.WorkerStore, args []string) (*history.Action, error) {
	t, id, err := findAction(ctx, log, args)
	switch {
	case err != nil:
		return nil, err
	case id != t.ID:
		return t.Job.Action(id), nil
	case len(t.Job.Actions) == 1:
		return &t.Job.Actions[0], nil
	}

	var names []string
	for _, a := range t.Job.Actions {
		names = append(names, a.ID)
	}
	return nil, fmt.Errorf("the job has %d actions, so name one of them: %.300s", len(names), strings.Join(names, ", "))
}
