package rulings

import (
	"context"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// An operator approves a batch by its filter, the time at which they looked, and the number of
// requests that they were shown. This file finds that batch, first for the dry run or the form, and
// then for the decision. The two must find the same requests, however busy the log is.

// Batch is the requests that matched a query when an operator saw them.
type Batch struct {
	backlog.Query
	Seen time.Time // of the dry run or the list, by the log's clock; zero means now
}

// settling is how long after its commit time an event can still appear. See [store.Store.Append].
const settling = time.Second

// DryRun selects the requests that matched the query at b.Seen, which must be about now or earlier.
func (b Batch) DryRun(ctx context.Context, log store.WorkerStore, r Ruling) (*Selection, error) {
	var busyAt time.Time // by the log's clock
	c := b.newCollector(r)
	err := b.EachJob(ctx, log, func(t jobs.Listed) error {
		if time.UnixMilli(t.Job.LastMS).After(b.Seen.Add(-2 * settling)) {
			busyAt = t.Now
			return jobs.ErrEnough
		}
		return c.visit(t)
	})
	if err != nil || busyAt.IsZero() {
		return c.Selection, err
	}

	// The requests are changing right now, so some that belong to the batch aren't visible yet, and
	// others no longer match. The decision would find them, and have more than was approved.
	if err := backoff.Sleep(ctx, min(b.Seen.Add(settling).Sub(busyAt), settling)); err != nil {
		return nil, err
	}
	c = b.newCollector(r)
	if err := b.EachJob(ctx, log, c.visit); err != nil {
		return nil, err
	}
	return c.Selection, b.EachOther(ctx, log, func(e store.Entry) bool {
		wasTried := e.Reason != "" || e.Worker != ""
		return !c.visited[e.Job] && wasTried && b.HasTarget(e.Target)
	}, c.visit)
}

// Select selects the requests that matched the query at b.Seen. It looks among those that match
// now, and goes further only if it finds fewer than expected.
func (b Batch) Select(ctx context.Context, log store.WorkerStore, r Ruling, expected int) (*Selection, error) {
	c := b.newCollector(r)
	if err := b.EachJob(ctx, log, c.visit); err != nil || c.Ready() >= expected {
		return c.Selection, err
	}

	// The others are being retried, have another reason now, or were decided.
	if err := b.EachOther(ctx, log, func(e store.Entry) bool { return !c.visited[e.Job] }, c.visit); err != nil || c.Ready() >= expected {
		return c.Selection, err
	}
	return c.Selection, jobs.EachDecided(ctx, log, b.Seen, func(h store.History) error {
		if c.visited[h.Job] || !b.HasJob(h.Job) {
			return nil
		}
		return c.visit(jobs.Listed{Timeline: jobs.NewTimeline(h)})
	})
}

// collector collects the requests that matched a query at the time when the operator looked.
type collector struct{ *Selection }

func (b Batch) newCollector(r Ruling) *collector {
	s := b.newSelection(r)
	s.visited = map[string]bool{} // A job that moves on to its next action is listed again.
	return &collector{s}
}

// visit adds the requests of a job that matched.
func (c *collector) visit(t jobs.Listed) error {
	if c.visited[t.ID] {
		return nil
	}
	c.visited[strings.Clone(t.ID)] = true

	b := c.batch
	if t.Err != nil {
		if b.RowsOf(t) != nil && c.Verdict != jobs.Cancel {
			c.Answers.add(t.ID, Answer{Result: Impossible})
		}
		return nil
	}

	then := t.At(b.Seen)
	var points []Point
	for _, row := range b.RowsOf(then) {
		a := row.Action
		switch {
		case a == nil:
		case c.leaves(a) && t.Job.Action(a.ID).Contradiction == nil:
			// A contradiction that was left out is no part of the batch, even once somebody has closed it.
		case !c.spares(then, a):
			points = append(points, Current(then.Timeline, a.ID))
		case t.Job.Action(a.ID).Status.Open():
			c.Answers.add(a.ID, spared(a))
		}
	}

	for i, answer := range c.Add(t.Timeline, points...) {
		if answer.Result == Lands || answer.Result == Busy || answer.Result == Impossible {
			r := resolvingOf(then, then.Action(points[i].Action))
			c.Resolving.Holds += r.Holds
			c.Resolving.InDoubt += r.InDoubt
		}
	}

	if then.Timeline != t.Timeline && c.Verdict == jobs.Cancel {
		for _, row := range b.RowsOf(t) {
			if row.Action.CanCancel() && !c.has[row.Action.ID] {
				c.Newer++
			}
		}
	}
	return nil
}
