package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/filters"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/rulings"
	"github.com/intentlog/intentlog/store"
)

// filter holds the flags that select open jobs.
type filter struct {
	state, target, reason, failure, job, action string
	since, older                                moment
	auto                                        *bool // nil unless the flag is given
}

const (
	targetUsage = "only this target or service (bank includes bank/tenant-17); end with * to match a prefix"
	jobUsage    = "only jobs whose ID contains this text; end with * to match a prefix, as in '42/*'"
	actionUsage = "only actions with this name, such as payout; end with * to match a prefix"
	sinceUsage  = `only requests that were recorded since this age or time in UTC, such as 2h or "2026-12-28 14:05"`
)

func (f *filter) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Var(&once{text: &f.target}, "target", targetUsage)
	flags.Var(&once{text: &f.reason}, "reason", "only requests that are held for this reason")
	flags.Var(&once{text: &f.failure}, "failure", "only holds whose requests failed in this way, as shown by list: a status such as 503, or a word such as timeout")
	flags.BoolFunc("auto", "only holds that may resolve automatically, or with --auto=false, only those that need a decision; with names, --auto also decides such holds", f.setAuto)
	flags.Var(&once{text: &f.job}, "job", jobUsage)
	flags.Var(&once{text: &f.action}, "action", actionUsage)
	flags.Var(&f.since, "since", sinceUsage)
	flags.Var(&f.older, "older", "only requests that were recorded before this age or time, which is written as for --since")
	complete(cmd, "reason", explain.HoldReasons()...)
	complete(cmd, "failure", history.FailureWords()...)
}

func (f *filter) setAuto(text string) error {
	auto, err := strconv.ParseBool(text)
	if err != nil {
		return errors.New("use --auto or --auto=false")
	}
	f.auto = &auto
	return nil
}

// once is a flag for a filter. A second value would silently replace the first, although the
// operator means both.
type once struct{ text *string }

func (o *once) Type() string { return "string" }

func (o *once) String() string { return *o.text }

func (o *once) Set(s string) error {
	if *o.text != "" {
		return errors.New("the flag takes one value, so run the command once for each")
	}
	*o.text = s
	return nil
}

// complete registers the values that shell completion offers for a flag.
func complete(cmd *cobra.Command, flag string, values ...string) {
	cobra.CheckErr(cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)))
}

// query returns the filter as a query, along with an overview of the whole log. Ages count from
// now. An unknown name is an error, because it would otherwise look like good news: nothing on hold.
func (f *filter) query(ctx context.Context, log store.WorkerStore, now time.Time) (backlog.Query, *backlog.Overview, error) {
	q, err := backlog.Query{State: jobs.State(f.state), Target: f.target, Reason: f.reason, Failure: f.failure, Auto: f.auto, Job: f.job, Action: f.action}.Clean()
	if err == nil {
		q.Filter, err = q.Within(filters.Period{Since: string(f.since), Older: string(f.older)}, now)
	}
	if err != nil {
		return q, nil, usageError{err}
	}
	o, err := backlog.ReadOverview(ctx, log)
	if err != nil {
		return q, nil, err
	}

	q, err = o.Complete(ctx, log, q)
	return q, o, nameError(err)
}

// nameError makes a misspelled target or action a usage error.
func nameError(err error) error {
	if filters.IsMisspelled(err) {
		return usageError{err}
	}
	return err
}

// checkExclusive returns an error unless the command has either arguments or a filter.
func (f *filter) checkExclusive(args []string) error {
	hasFilter := f.auto != nil || f.since+f.older != "" || f.target+f.reason+f.failure+f.job+f.action != ""
	if hasFilter == (len(args) > 0) {
		return usageErrorf("either name jobs, or use --target, --reason, --failure, --auto, --job, --action, --since or --older")
	}
	return nil
}

var errNoHold = errors.New("no held request matches: intentctl list shows what is on hold")

// selectMatching selects the requests that matched the filter at the time of the dry run, which is
// now unless the operator has approved one.
func (f *filter) selectMatching(ctx context.Context, log store.WorkerStore, r rulings.Ruling, approved *approval) (*rulings.Selection, error) {
	seen, err := approved.pin(ctx, log)
	if err != nil {
		return nil, err
	}
	q, _, err := f.query(ctx, log, seen) // Otherwise other requests would have the right age with every second.
	if err != nil {
		return nil, err
	}
	if r.Verdict == jobs.Cancel && q.HasLiveMessages() {
		return nil, usageErrorf("--reason awaiting_call needs --older, with more than your queue's redelivery time, as in --older 24h: %s", explain.CancelNeedsAge)
	}

	// Unlike a verdict on a hold, a cancellation also applies to requests that are only queued.
	if r.Verdict == jobs.Cancel && !q.NeedsHolds() {
		q.State = backlog.AnyState
	}
	b := rulings.Batch{Query: q, Seen: seen}
	if approved.count == 0 && r.Verdict != explain.CheckNow { // A check needs no approval.
		return b.DryRun(ctx, log, r)
	}
	return b.Select(ctx, log, r, approved.count)
}
