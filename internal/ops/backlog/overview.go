package backlog

import (
	"context"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/filters"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// Overview holds the counts of a log's open jobs, by state, target and reason. It knows nothing
// about individual jobs, so its methods ignore the Job, Action, Since, Until and Failure fields
// of a [Query].
type Overview struct {
	counts  []store.Group
	running int // jobs that counts has as waiting, but whose functions are running

	pauses    history.Pauses // those that last
	pausesErr error          // why their job is unreadable
	now       time.Time      // when they were read, by the log's clock

	sandboxes map[string]sandboxCount // by target
}

// ReadOverview counts the open jobs. Apart from the index, it reads only the pauses, the jobs
// whose functions may be running, and some of those that are held as unknown_target.
func ReadOverview(ctx context.Context, log store.WorkerStore) (*Overview, error) {
	o, err := countJobs(ctx, log, store.Filter{})
	if err != nil {
		return o, err
	}
	if err := o.readSandboxes(ctx, log); err != nil {
		return o, err
	}
	return o, o.readPauses(ctx, log)
}

// countJobs returns an overview of the jobs that match f.
func countJobs(ctx context.Context, log store.WorkerStore, f store.Filter) (*Overview, error) {
	counts, err := jobs.ReadCounts(ctx, log, f)
	slices.SortFunc(counts, func(a, b store.Group) int { return a.Oldest.Compare(b.Oldest) })
	o := &Overview{counts: counts}

	waiting := o.Jobs(Query{State: jobs.Waiting})
	if err != nil || waiting == 0 {
		return o, err
	}
	running, err := jobs.Running(ctx, log, f)
	o.running = min(len(running), waiting) // More may have started since the count.
	return o, err
}

// Jobs returns the number of jobs that match q. A job whose function is running counts as active.
func (o *Overview) Jobs(q Query) (n int) {
	for _, g := range o.counts {
		if q.matches(g) {
			n += g.Jobs
		}
	}

	switch {
	case q.matchesFunction(store.Active):
		n += o.running
	case q.matchesFunction(store.Waiting):
		n -= o.running
	}
	return n
}

// Groups returns the groups of the jobs that match q, ordered by their oldest request.
func (o *Overview) Groups(q Query) (groups []*Group) {
	byKey := map[groupKey]*Group{}
	for _, count := range o.counts {
		if !q.matches(count) {
			continue
		}

		key := keyOf(count)
		g := byKey[key]
		if g == nil {
			g = &Group{groupKey: key, Oldest: count.Oldest, targets: map[string]bool{}, sandboxes: o.sandboxes}
			byKey[key] = g
			groups = append(groups, g)
		}
		g.Jobs += count.Jobs
		g.targets[count.Target] = true
	}
	return groups
}

// Services returns the services of all open jobs, sorted.
func (o *Overview) Services() (services []string) {
	for _, g := range o.counts {
		if g.Target != "" {
			services = append(services, ids.Service(g.Target))
		}
	}
	slices.Sort(services)
	return slices.Compact(services)
}

// Unheld returns a sentence that counts the open jobs that aren't on hold. target filters them as
// in a [Query].
func (o *Overview) Unheld(target string) string {
	count := func(state jobs.State) int { return o.Jobs(Query{State: state, Target: target}) }
	text := display.Count(count(jobs.InProgress), "job is", "jobs are") + " in progress"
	if n := count(jobs.Pending); n > 0 {
		text += ", " + display.Count(n, "is", "are") + " pending"
	}
	if n := count(jobs.Waiting); n > 0 {
		text += ", " + display.Count(n, "is", "are") + " waiting to be run again"
	}
	return text + "."
}

// Prepare returns a query with what it needs to know about the log.
func (o *Overview) Prepare(q Query) Query {
	q.mixed = slices.ContainsFunc(o.counts, func(g store.Group) bool { return g.State == store.Held && hasSeveralHolds(g.Reason) })
	return q
}

// Complete is like [Overview.Prepare] for a query that an operator has typed. It fails if the log
// doesn't know its target or its action; see [filters.IsMisspelled].
func (o *Overview) Complete(ctx context.Context, log store.WorkerStore, q Query) (_ Query, err error) {
	q.Target, err = filters.FindTarget(ctx, log, o.counts, q.Target)
	if err == nil {
		err = q.CheckAction(ctx, log)
	}
	return o.Prepare(q), err
}
