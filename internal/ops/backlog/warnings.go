package backlog

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// maxWarnings limits the number of warnings of one kind.
const maxWarnings = 10

// late is how far a worker may fall behind before an operator is warned.
const late = 5 * time.Minute

// Warnings describes work that isn't making progress although it needs no decision: a log that has
// lost events, forgotten pauses, open circuit breakers, requests that no worker is processing, and
// undelivered outcomes. Pending requests never cause a warning.
//
// target filters the warnings as in a [Query]. Undelivered outcomes and unfinished jobs are only
// included if it is empty. If hide is true, the errors of OnOutcome are left out, because they may
// quote a response.
func (o *Overview) Warnings(ctx context.Context, log store.WorkerStore, target string, hide bool) ([]string, error) {
	q := Query{Target: target}
	breakers, err := openBreakers(ctx, log, q)
	warnings := slices.Concat(LossWarning(ctx, log), o.pauseWarnings(target), o.describeBreakers(breakers))
	if err != nil {
		// The rest of the overview doesn't depend on heartbeats, so it is still worth showing.
		warnings = append(warnings, "The workers' heartbeats could not be read, so open circuit breakers are not shown, and running jobs may count as waiting: "+display.Line(err.Error(), 256))
	}

	active := o.Groups(Query{State: jobs.InProgress, Target: target})
	autoResolving := o.Groups(Query{Target: target, Auto: new(true)})
	for _, g := range slices.Concat(active, autoResolving) {
		stalled, err := o.stalledJobs(ctx, log, g, q, breakers)
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, stalled...)
	}

	if target != "" {
		return warnings, nil
	}

	forgotten, err := o.forgottenJobs(ctx, log)
	warnings = append(warnings, forgotten...)
	if lister, ok := store.As[store.UndeliveredLister](log); ok && err == nil {
		undelivered, err := undeliveredOutcomes(ctx, lister, hide)
		return append(warnings, undelivered...), err
	}
	return warnings, err
}

// forgottenAfter is how long a job may wait for the program to run its function again, and how long
// a pause without an end may last.
const forgottenAfter = time.Hour

// forgottenJobs returns a warning if a job's function has failed, and nobody has called it since.
func (o *Overview) forgottenJobs(ctx context.Context, log store.WorkerStore) ([]string, error) {
	q := Query{State: jobs.Waiting, Until: time.Now().Add(-forgottenAfter)}
	if groups := o.Groups(q); len(groups) == 0 || groups[0].Oldest.After(q.Until) {
		return nil, nil
	}

	l, err := q.List(ctx, log, o, 1, false, nil)
	if err != nil || len(l.Rows) == 0 {
		return nil, err
	}
	example := display.Plain(l.Rows[0].Timeline.ID)
	return []string{display.Count(l.Matches, "job has", "jobs have") + " waited for over an hour for the program to finish its code, such as " + example +
		". Run it again, or give it up if it will never finish."}, nil
}

// stalledJobs returns the warnings for a group that workers should be processing. To stay fast, it
// reads only the group's oldest few jobs.
func (o *Overview) stalledJobs(ctx context.Context, log store.WorkerStore, g *Group, q Query, breakers []limit.Breaker) ([]string, error) {
	var warnings []string

	// A worker holds the first few requests to an unknown target and skips the rest.
	if n := o.behindUnknownTargets(g.Narrow(q)); n > 0 {
		warnings = append(warnings, display.Jobs(n)+" for "+g.Name()+" cannot continue: the program's target is missing, or needs a change.")
	}
	if time.Since(g.Oldest) <= late {
		return warnings, nil
	}

	entries, err := g.entries(ctx, log, q, 10)
	if err != nil {
		return nil, err
	}

	// A pause or an open breaker already explains a delay.
	isLate := func(e store.Entry) bool {
		return !e.Due.IsZero() && time.Since(e.Due) > late && !hasBreaker(breakers, e.Target) && o.pauses.Of(e.Target) == nil
	}
	if i := slices.IndexFunc(entries, isLate); i >= 0 && g.Reason != receipt.ReasonAwaitingCall { // No worker would end that wait.
		// Heartbeats can't settle this, because a Worker sends them even if it never calls Run.
		behind := "processing is " + display.Age(time.Since(entries[i].Due)) + " behind. "
		if g.state == store.Held && !jobs.HasSchedule(log) {
			behind += "It may only seem so, because Fluss doesn't record a check that finds nothing new. "
		}

		// None of these waits is recorded, so the log can't tell the causes apart.
		warnings = append(warnings, display.Jobs(g.Jobs)+" for "+g.Name()+": "+behind+
			"The target's limits may be pacing a large batch. If not, is a worker or a recovery loop running? "+
			"A loop also waits while its health check or its retries keep failing.")
	}

	// A worker can't record a hold in a job that it can't read, so only the events reveal such a
	// job.
	timelines := jobs.ReadEntries(ctx, log, entries, nil)
	if err := jobs.ReadError(timelines); err != nil {
		return nil, err
	}
	awaitsCall := func(l jobs.Listed) bool {
		return isLate(l.Entry) && l.State() == jobs.InProgress && l.Foremost() != nil && l.Foremost().AwaitsCall()
	}
	if i := slices.IndexFunc(timelines, awaitsCall); i >= 0 {
		warnings = append(warnings, "The request of job "+display.Plain(timelines[i].ID)+" is from a wrapped client. "+explain.AwaitsCall)
	}
	if i := slices.IndexFunc(timelines, func(l jobs.Listed) bool { return l.State() == jobs.Damaged }); i >= 0 {
		warnings = append(warnings, "Job "+display.Plain(timelines[i].ID)+" cannot be read, so nothing is sent for it. Run intentctl verify.")
	}
	if i := slices.IndexFunc(timelines, func(l jobs.Listed) bool { return l.State() == jobs.Newer }); i >= 0 {
		warnings = append(warnings, "Job "+display.Plain(timelines[i].ID)+" was written by a newer version of intentlog. Only a worker of that version can continue it.")
	}
	return warnings, nil
}

// behindUnknownTargets counts the active jobs that match q and can't be sent, because a worker has
// found that their target isn't configured.
func (o *Overview) behindUnknownTargets(q Query) (n int) {
	unknown := map[string]bool{}
	for _, g := range o.counts {
		read := o.sandboxes[g.Target]
		isKnown := read.left > 0 && read.other == 0
		unknown[g.Target] = unknown[g.Target] || (keyOf(g).Reason == receipt.ReasonUnknownTarget && !isKnown)
	}
	for _, g := range o.counts {
		if g.State == store.Active && unknown[g.Target] && q.matches(g) {
			n += g.Jobs
		}
	}
	return n
}

// undeliveredOutcomes describes the oldest outcomes for which OnOutcome keeps failing or hasn't
// been called.
func undeliveredOutcomes(ctx context.Context, log store.UndeliveredLister, hide bool) ([]string, error) {
	const maxRead = 1000
	all, err := log.Undelivered(ctx, maxRead)

	var warnings []string
	for _, o := range all {
		if o.Failures < sqlstore.Persistent && time.Since(o.Since) <= late {
			continue
		}
		if len(warnings) == maxWarnings {
			return append(warnings, "More outcomes have not reached the program. The log's table of undelivered outcomes lists them all."), err
		}

		cause := "Is the program that handles outcomes running?"
		if o.Failures > 0 {
			cause = "The program's outcome handler failed " + display.Count(o.Failures, "time", "times") + "."
		}
		if o.Failures > 0 && !hide {
			cause = strings.TrimSuffix(cause, ".") + ": " + display.Line(o.LastError, 256)
		}
		warnings = append(warnings, "The outcome of "+display.Plain(o.Job+"/"+o.Name)+" has not reached the program for "+display.Age(time.Since(o.Since))+". "+cause)
	}
	return warnings, err
}
