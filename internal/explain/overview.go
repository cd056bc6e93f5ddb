package explain

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Overview holds the counts of a log's open jobs, by state, target and reason. It knows nothing
// about individual jobs, so its methods ignore the Job, Action, Since, Before and Failure fields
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
	counts, err := log.Count(ctx, f)
	counts = slices.DeleteFunc(counts, func(g store.Group) bool { return history.IsPauseEntry(g.State, g.Reason) })
	slices.SortFunc(counts, func(a, b store.Group) int { return a.Oldest.Compare(b.Oldest) })
	o := &Overview{counts: counts}

	waiting := o.Jobs(Query{State: store.Waiting.String()})
	if err != nil || waiting == 0 {
		return o, err
	}
	running, err := runningJobs(ctx, log, f)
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
	jobs := func(state store.State) int { return o.Jobs(Query{State: state.String(), Target: target}) }
	text := Count(jobs(store.Active), "job is", "jobs are") + " in progress"
	if n := jobs(store.Pending); n > 0 {
		text += ", " + Count(n, "is", "are") + " pending"
	}
	if n := jobs(store.Waiting); n > 0 {
		text += ", " + Count(n, "is", "are") + " waiting to be run again"
	}
	return text + "."
}

// groupKey is what the jobs of a [Group] have in common.
type groupKey struct {
	state   store.State
	service string
	Reason  receipt.Reason
	Auto    bool // whether the holds may resolve automatically
}

func keyOf(g store.Group) groupKey {
	var reason receipt.Reason
	if g.State == store.Held { // A job that waits for a retry still has the reason of its last hold.
		reason = receipt.Reason(g.Reason)
	}
	return groupKey{g.State, ids.Service(g.Target), reason, decide.AutoResolves(reason, g.Manual)}
}

// Group is a set of open jobs with the same state, service and reason.
type Group struct {
	groupKey
	Jobs    int
	Oldest  time.Time // when the oldest request was recorded
	targets map[string]bool

	sandboxes map[string]sandboxCount // of the overview
}

// Has reports whether an index entry belongs to the group.
func (g *Group) Has(e store.Entry) bool {
	return g.groupKey == keyOf(store.Group{State: e.State, Target: e.Target, Reason: e.Reason, Manual: e.Due.IsZero()})
}

// Name returns the display name of the service.
func (g *Group) Name() string { return ServiceName(g.service) }

// Targets returns the name of the group's target, or the number of targets if there are several. It
// returns an empty string if that would only repeat the name of the service.
func (g *Group) Targets() string {
	for target := range g.targets {
		if len(g.targets) > 1 {
			return Number(len(g.targets)) + " targets"
		}
		if target != g.service {
			return Plain(target)
		}
	}
	return ""
}

// Title says why the group's jobs are held or pending. It is empty for other states.
func (g *Group) Title() string {
	title, _ := g.describe()
	return title
}

// Next says what happens next, or what the operator should do.
func (g *Group) Next() string {
	_, next := g.describe()
	return next
}

func (g *Group) describe() (title, next string) {
	switch {
	case g.Reason == receipt.ReasonUnknownTarget:
		return g.describeUnknownTarget()
	case g.state == store.Held:
		return describeHold(g.Reason, g.service, g.Auto)
	case g.state == store.Pending:
		return g.Name() + " has accepted these requests and will report the results later.", "They are only put on hold if a result is overdue."
	}
	return "", ""
}

// Query returns a query that selects the group's jobs. Pass the target of the query that produced
// the group, because that query may have selected only some of the service's targets.
func (g *Group) Query(target string) Query {
	q := Query{State: g.state.String(), Target: g.service, Reason: string(g.Reason)}
	if len(target) > len(g.service) && ids.Service(target) == g.service {
		q.Target = target
	}
	if g.state == store.Held {
		q.State = "" // the default
		q.Auto = &g.Auto
	}
	return q
}

// First reads the group's n oldest jobs. target is as for [Group.Query].
func (g *Group) First(ctx context.Context, log store.WorkerStore, target string, n int) ([]*Timeline, error) {
	entries, err := g.entries(ctx, log, target, n)
	return ReadEntries(ctx, log, entries), err
}

// entries returns the index entries of the group's n oldest jobs. It narrows the search as far as
// it can, so that a small group doesn't cost a pass over the whole index.
func (g *Group) entries(ctx context.Context, log store.WorkerStore, target string, n int) ([]store.Entry, error) {
	q := g.Query(target)
	q.After.since = g.Oldest.Add(-time.Millisecond)
	if len(g.targets) == 1 {
		q.onlyTarget = slices.Collect(maps.Keys(g.targets))[0]
	}
	return q.Entries(ctx, log, min(g.Jobs, n))
}
