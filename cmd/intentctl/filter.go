package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// filter holds the flags that select open jobs.
type filter struct {
	state, target, reason, failure, job string
	older                               age
}

func (f *filter) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.target, "target", "", "only this target or service (bank includes bank/tenant-17); end with * to match a prefix")
	flags.StringVar(&f.reason, "reason", "", "only requests that are held for this reason")
	flags.StringVar(&f.failure, "failure", "", "only holds whose requests failed in this way, as shown by list: a status such as 503, or a word such as timeout")
	flags.StringVar(&f.job, "job", "", "only jobs whose ID contains this text")
	flags.Var(&f.older, "older", "only requests older than this, such as 2h or 3d")
	complete(cmd, "reason", explain.HoldReasons()...)
	complete(cmd, "failure", explain.FailureWords()...)
}

// complete registers the values that shell completion offers for a flag.
func complete(cmd *cobra.Command, flag string, values ...string) {
	cobra.CheckErr(cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)))
}

// query returns the filter as a query, along with an overview of the whole log. An unknown target
// or reason is an error, because it would otherwise look like good news: nothing on hold.
func (f *filter) query(ctx context.Context, log store.WorkerStore) (explain.Query, *explain.Overview, error) {
	q := explain.Query{State: f.state, Target: f.target, Reason: f.reason, Failure: f.failure, Job: f.job, Before: f.older.ago()}
	if err := q.Check(); err != nil {
		return q, nil, usageError{err}
	}
	o, err := explain.ReadOverview(ctx, log)
	if err != nil {
		return q, nil, err
	}

	err = o.CheckTarget(ctx, log, q)
	if errors.Is(err, explain.ErrUnknownTarget) {
		err = usageError{err}
	}
	return q, o, err
}

// checkExclusive returns an error unless the command has either arguments or a filter.
func (f *filter) checkExclusive(args []string) error {
	if hasFilter := *f != (filter{}); hasFilter == (len(args) > 0) {
		return usageErrorf("either name jobs, or use --target, --reason, --failure, --job or --older")
	}
	return nil
}

// holds returns the holds to apply r to: those named in args, or those that match the filter, and
// did so at the approved time.
func (f *filter) holds(ctx context.Context, log store.WorkerStore, r history.Resolution, args []string, approved *approval) (*explain.Selection, error) {
	if err := f.checkExclusive(args); err != nil {
		return nil, err
	}
	if len(args) > 0 {
		return namedHolds(ctx, log, r, args)
	}

	q, _, err := f.query(ctx, log)
	if err != nil {
		return nil, err
	}
	if err := approved.pinHolds(ctx, log, &q, f.older); err != nil {
		return nil, err
	}
	s, err := q.Select(ctx, log, r.Decision)
	switch {
	case err != nil || len(s.Holds)+s.Skipped > 0:
		return s, err
	case approved.count > 0:
		return nil, errors.New("no hold from the dry run matches now: intentctl list shows what is on hold\n" + mayHaveRun)
	}
	return nil, errors.New("no held request matches: intentctl list shows what is on hold")
}

// namedHolds returns the holds with the given job, action or hold IDs. It fails if any of them
// isn't on hold or doesn't allow the decision, so that nothing is applied halfway.
func namedHolds(ctx context.Context, log store.WorkerStore, r history.Resolution, names []string) (*explain.Selection, error) {
	s := &explain.Selection{Decision: r.Decision}
	for batch := range slices.Chunk(names, 200) {
		// Most names are job IDs, which are much faster to read in batches.
		for i, t := range explain.ReadAll(ctx, log, batch...) {
			err := addNamedHold(ctx, log, s, r, batch[i], t)
			if errors.Is(err, errRepeated) && len(names) > 1 {
				return nil, fmt.Errorf("%w\nthis run saved nothing, but an earlier one may have decided other names too: "+
					"intentctl find --decided 24h --csv lists the last day's decisions\n"+
					"another --why would apply to all names, so first remove each one that you don't mean to decide again", err)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return s, nil
}

// addNamedHold adds a hold to s. t is the result of reading name as a job ID.
func addNamedHold(ctx context.Context, log store.WorkerStore, s *explain.Selection, r history.Resolution, name string, t *explain.Timeline) error {
	err := explain.ReadError([]*explain.Timeline{t})
	if errors.Is(t.Err, explain.ErrNoJob) {
		t, err = findJob(ctx, log, name) // It may be an action ID.
	}
	job, looksLikeHold := ids.Job(name)
	isHoldID := looksLikeHold && errors.Is(err, explain.ErrNoJob)
	if isHoldID {
		t, err = findJob(ctx, log, job)
	}
	if err != nil {
		return err
	}
	if t.Err != nil {
		return withNextStep(t.Err, t)
	}

	t.Focus(name)
	c := explain.CaseOf(t)
	switch {
	case isHoldID && (c == nil || c.ID != name):
		return fmt.Errorf("the hold of %q has changed: review it with intentctl trace %s", t.ID, t.ID)
	case c == nil && nextStep(t) == "":
		return fmt.Errorf("%q is not on hold, and its job has ended: see intentctl trace %s", name, t.ID)
	case c == nil || !slices.Contains([]string{t.ID, t.Subject().ID, c.ID}, name): // The hold may be on another action.
		return withNextStep(fmt.Errorf("%q is not on hold", name), t)
	case !c.Allows(s.Decision) && s.Decision != explain.CheckNow:
		return withNextStep(fmt.Errorf("%q: %s", name, cmp.Or(c.NoReject, c.NoRetry)), t)
	}

	// A command from the shell's history would decide a hold that the operator has never seen: the
	// job's next request, or the same request after its retry has failed too.
	if saved := t.SameDecision(name, r); !isHoldID && saved != nil {
		return repeatedError(name, t.ID, r, saved)
	}

	s.Add(t, c)
	return nil
}
