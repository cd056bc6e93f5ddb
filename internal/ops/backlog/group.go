package backlog

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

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
func (g *Group) Name() string { return display.ServiceName(g.service) }

// Targets returns the name of the group's target, or the number of targets if there are several. It
// returns an empty string if that would only repeat the name of the service.
func (g *Group) Targets() string {
	for target := range g.targets {
		if len(g.targets) > 1 {
			return display.Number(len(g.targets)) + " targets"
		}
		if target != g.service {
			return display.Plain(target)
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
		return explain.DescribeGroup(g.Reason, g.service, g.Auto)
	case g.state == store.Pending:
		return g.Name() + " has accepted these requests and will report the results later.", "They are only put on hold if a result is overdue."
	}
	return "", ""
}

// Narrow returns a query for the group's jobs. Pass the query that produced the group, because that
// may have selected only some of the service's targets.
func (g *Group) Narrow(q Query) Query {
	if len(q.Target) <= len(g.service) || ids.Service(q.Target) != g.service {
		q.Target = g.service
	}
	q.Reason = string(g.Reason)
	q.State = jobs.ShownAs(g.state)
	if g.state == store.Held {
		q.State = "" // the default
		q.Auto = &g.Auto
	}
	return q
}

// First reads the group's n oldest jobs. q is as for [Group.Narrow].
func (g *Group) First(ctx context.Context, log store.WorkerStore, q Query, n int) ([]jobs.Listed, error) {
	entries, err := g.entries(ctx, log, q, n)
	return jobs.ReadEntries(ctx, log, entries, nil), err
}

// entries returns the index entries of the group's n oldest jobs. It narrows the search as far as
// it can, so that a small group doesn't cost a pass over the whole index.
func (g *Group) entries(ctx context.Context, log store.WorkerStore, q Query, n int) ([]store.Entry, error) {
	q = g.Narrow(q)
	q.mixed = false // A group has a job only for the hold in its entry.
	q.After.since = g.Oldest.Add(-time.Millisecond)
	if len(g.targets) == 1 {
		q.onlyTarget = slices.Collect(maps.Keys(g.targets))[0]
	}
	return q.Entries(ctx, log, min(g.Jobs, n))
}
