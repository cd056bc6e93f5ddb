package rulings

import (
	"context"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/ops/backlog"
	"github.com/intentlog/intentlog/internal/ops/display"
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

// Approve reports whether the selection is still the batch of n requests that an operator has
// approved. What they have saved before counts too, so that they can finish after an interruption.
//
// A verdict on holds needs all of them as the operator saw them. A cancellation takes what it can
// still get, because a batch that is being sent shrinks every second.
func (s *Selection) Approve(n int) bool {
	s.approved = n
	left := s.Ready() + s.Yours
	return left == n || (s.Verdict == jobs.Cancel && left > 0 && left < n)
}

// missing returns how many of the batch's requests had ended before the selection was made.
func (s *Selection) missing() int {
	return max(s.approved-s.Ready()-s.Yours-s.Theirs()-s.Changed, len(s.ended))
}

// News says what has become of the approved requests on which the ruling doesn't land. It is
// shown in place of a [Tally], so for a cancellation it names them all, as that would.
func (s *Selection) News() []string {
	news := s.explain(s)
	if skipped := s.skippedWith(s.ended); s.Verdict == jobs.Cancel && len(skipped) > MaxNamed {
		news = append(news, "Skipped: "+display.Plain(strings.Join(skipped, ", "))+".")
	}
	return news
}

// maxNamingTime is the time after which [Selection.NameEnded] gives up.
const maxNamingTime = 10 * time.Second

// NameEnded looks for the batch's requests whose jobs had ended before the selection was made, so
// that [Selection.News] can name them. No index has such jobs, so it gives up in a very large log.
//
// The approved number doesn't say how many there are. A dry run misses the requests that a worker
// completes while it is counting, and whoever cancels a batch must learn of those too.
func (s *Selection) NameEnded(ctx context.Context, log store.WorkerStore) {
	if s.visited == nil || (s.missing() == 0 && s.Verdict != jobs.Cancel) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxNamingTime)
	defer cancel()

	b := s.batch
	c := b.newCollector(s.Ruling)
	err := jobs.ViewEach(ctx, log, true, func(h store.History) error {
		n := len(h.Records)
		if n == 0 || h.Records[n-1].CommitMS <= b.Seen.UnixMilli() || s.visited[h.Job] || !b.HasJob(h.Job) {
			return nil
		}
		return c.visit(jobs.Listed{Timeline: jobs.NewTimeline(h)})
	})
	s.gaveUp = err != nil

	var missed []string // They were between two states when the selection was made.
	for _, r := range c.ready {
		missed = append(missed, r.id())
	}
	s.ended = c.skippedWith(missed)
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
