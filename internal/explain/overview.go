package explain

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/internal/sqlstore"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Overview holds the counts of a log's open jobs, by state, target and reason. It knows nothing
// about individual jobs, so its methods ignore the Job, Before and Failure fields of a [Query].
type Overview struct {
	counts  []store.Group
	running int // jobs that counts has as waiting, but whose functions are running
}

// ReadOverview counts the open jobs. Apart from the index, it reads only the jobs whose functions
// may be running.
func ReadOverview(ctx context.Context, log store.WorkerStore) (*Overview, error) {
	return countJobs(ctx, log, store.Filter{})
}

// countJobs returns an overview of the jobs that match f.
func countJobs(ctx context.Context, log store.WorkerStore, f store.Filter) (*Overview, error) {
	counts, err := log.Count(ctx, f)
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
			g = &Group{groupKey: key, Oldest: count.Oldest, targets: map[string]bool{}}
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
			services = append(services, serviceOf(g.Target))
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

// ErrUnknownTarget reports that a query names a target that doesn't appear in the log.
var ErrUnknownTarget = errors.New("unknown target")

// CheckTarget returns [ErrUnknownTarget] if q names a target that appears neither in an open job
// nor in the first 2,000 jobs of the log. Without this check, a misspelled name would look like a
// target that has no holds.
func (o *Overview) CheckTarget(ctx context.Context, log store.WorkerStore, q Query) error {
	if q.Target == "" || slices.ContainsFunc(o.counts, func(g store.Group) bool { return q.matchesTarget(g.Target) }) {
		return nil
	}

	services := o.Services()
	found := false
	remaining := 2000
	err := viewEach(ctx, log, true, func(h store.History) error {
		for _, a := range NewTimeline(h).Job.Actions {
			services = append(services, serviceOf(a.Target()))
			found = found || q.matchesTarget(a.Target())
		}
		remaining--
		if found || remaining == 0 {
			return errEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
		return err
	}
	if found {
		return nil
	}

	slices.Sort(services)
	known := fmt.Sprint(slices.Compact(services))
	return fmt.Errorf("%w %.80q: the services are %.300s; to match a prefix, end it with *", ErrUnknownTarget, q.Target, known)
}

// maxWarnings limits the number of warnings of one kind.
const maxWarnings = 10

// late is how far a worker may fall behind before an operator is warned.
const late = 5 * time.Minute

// Warnings describes work that isn't making progress although it needs no decision: a log that has
// lost events, open circuit breakers, requests that no worker is processing, and undelivered
// outcomes. Pending requests never cause a warning.
//
// target filters the warnings as in a [Query]. Undelivered outcomes are only included if it is
// empty.
func (o *Overview) Warnings(ctx context.Context, log store.WorkerStore, target string) ([]string, error) {
	breakers, err := openBreakers(ctx, log, Query{Target: target})
	warnings := append(LossWarning(ctx, log), o.describeBreakers(breakers)...)
	if err != nil {
		// The rest of the overview doesn't depend on heartbeats, so it is still worth showing.
		warnings = append(warnings, "The workers' heartbeats could not be read, so open circuit breakers are not shown, and running jobs may count as waiting: "+Line(err.Error(), 256))
	}

	active := o.Groups(Query{State: store.Active.String(), Target: target})
	autoResolving := o.Groups(Query{Target: target, Auto: new(true)})
	for _, g := range slices.Concat(active, autoResolving) {
		stalled, err := o.stalledJobs(ctx, log, g, target, breakers)
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, stalled...)
	}

	if lister, ok := store.As[store.UndeliveredLister](log); ok && target == "" {
		undelivered, err := undeliveredOutcomes(ctx, lister)
		return append(warnings, undelivered...), err
	}
	return warnings, nil
}

// stalledJobs returns the warnings for a group that workers should be processing. To stay fast, it
// reads only the group's oldest few jobs.
func (o *Overview) stalledJobs(ctx context.Context, log store.WorkerStore, g *Group, target string, breakers []limit.Breaker) ([]string, error) {
	var warnings []string

	// A worker holds the first few requests to an unknown target and skips the rest.
	if n := o.behindUnknownTargets(g.Query(target)); n > 0 {
		warnings = append(warnings, Requests(n)+" to "+g.Name()+" cannot be sent: the program's target is missing, or needs a change.")
	}
	if time.Since(g.Oldest) <= late {
		return warnings, nil
	}

	entries, err := g.entries(ctx, log, target, 10)
	if err != nil {
		return nil, err
	}

	// An open breaker already explains a delay, and shows that a worker is running.
	isLate := func(e store.Entry) bool {
		return !e.Due.IsZero() && time.Since(e.Due) > late && !hasBreaker(breakers, e.Target)
	}
	if i := slices.IndexFunc(entries, isLate); i >= 0 {
		// Heartbeats can't settle this, because a Worker sends them even if it never calls Run.
		behind := "processing is " + Age(time.Since(entries[i].Due)) + " behind. "
		if g.state == store.Held && !HasSchedule(log) {
			behind += "It may only seem so, because Fluss doesn't record a check that finds nothing new. "
		}

		// None of these waits is recorded, so the log can't tell the causes apart.
		warnings = append(warnings, Requests(g.Jobs)+" to "+g.Name()+": "+behind+
			"The target's limits may be pacing a large batch. If not, is a worker or a recovery loop running? "+
			"A loop also waits while its health check or its retries keep failing.")
	}

	// A worker can't record a hold in a job that it can't read, so only the events reveal such a
	// job.
	timelines := ReadEntries(ctx, log, entries)
	if err := ReadError(timelines); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(timelines, func(t *Timeline) bool { return t.State() == Damaged }); i >= 0 {
		warnings = append(warnings, "Job "+Plain(timelines[i].ID)+" cannot be read, so nothing is sent for it. Run intentctl verify.")
	}
	if i := slices.IndexFunc(timelines, func(t *Timeline) bool { return t.State() == Newer }); i >= 0 {
		warnings = append(warnings, "Job "+Plain(timelines[i].ID)+" was written by a newer version of intentlog. Only a worker of that version can continue it.")
	}
	return warnings, nil
}

// behindUnknownTargets counts the active jobs that match q and can't be sent, because a worker has
// found that their target isn't configured.
func (o *Overview) behindUnknownTargets(q Query) (n int) {
	unknown := map[string]bool{}
	for _, g := range o.counts {
		unknown[g.Target] = unknown[g.Target] || keyOf(g).Reason == receipt.ReasonUnknownTarget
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
func undeliveredOutcomes(ctx context.Context, log store.UndeliveredLister) ([]string, error) {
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
			cause = "The program's outcome handler failed " + Count(o.Failures, "time", "times") + ": " + Line(o.LastError, 256)
		}
		warnings = append(warnings, "The outcome of "+Plain(o.Job+"/"+o.Name)+" has not reached the program for "+Age(time.Since(o.Since))+". "+cause)
	}
	return warnings, err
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
	return groupKey{g.State, serviceOf(g.Target), reason, decide.AutoResolves(reason, g.Manual)}
}

// Group is a set of open jobs with the same state, service and reason.
type Group struct {
	groupKey
	Jobs    int
	Oldest  time.Time // when the oldest request was recorded
	targets map[string]bool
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
	switch g.state {
	case store.Held:
		return describeHold(g.Reason, g.service, g.Auto)
	case store.Pending:
		return g.Name() + " has accepted these requests and will report the results later.", "They are only put on hold if a result is overdue."
	}
	return "", ""
}

// Query returns a query that selects the group's jobs. Pass the target of the query that produced
// the group, because that query may have selected only some of the service's targets.
func (g *Group) Query(target string) Query {
	q := Query{State: g.state.String(), Target: g.service, Reason: string(g.Reason)}
	if len(target) > len(g.service) && serviceOf(target) == g.service {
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
	q.After.Since = g.Oldest.Add(-time.Millisecond)
	if len(g.targets) == 1 {
		q.onlyTarget = slices.Collect(maps.Keys(g.targets))[0]
	}
	return q.Entries(ctx, log, min(g.Jobs, n))
}
