package explain

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// An operator approves a batch by its filter, the time at which they looked, and the number of
// requests that they were shown. This file finds that batch, first for the dry run or the form, and
// then for the decision. The two must find the same requests, however busy the log is.

// settling is how long after its commit time an event can still appear. See [store.Store.Append].
const settling = time.Second

// DryRun selects the requests that matched the query at q.Seen, which must be about now or earlier.
func (q Query) DryRun(ctx context.Context, log store.WorkerStore, r Ruling) (*Selection, error) {
	var busyAt time.Time // by the log's clock
	b := q.newBatch(r)
	err := q.eachJob(ctx, log, func(t *Timeline) error {
		if time.UnixMilli(t.Job.LastMS).After(q.Seen.Add(-2 * settling)) {
			busyAt = t.Now
			return errEnough
		}
		return b.visit(t)
	})
	if err != nil || busyAt.IsZero() {
		return b.Selection, err
	}

	// The requests are changing right now, so some that belong to the batch aren't visible yet, and
	// others no longer match. The decision would find them, and have more than was approved.
	if err := backoff.Sleep(ctx, min(q.Seen.Add(settling).Sub(busyAt), settling)); err != nil {
		return nil, err
	}
	b = q.newBatch(r)
	if err := q.eachJob(ctx, log, b.visit); err != nil {
		return nil, err
	}
	return b.Selection, b.visitOthers(ctx, log, func(e store.Entry) bool {
		wasTried := e.Reason != "" || e.Worker != ""
		return wasTried && ids.MatchesTarget(q.Target, e.Target)
	})
}

// Select selects the requests that matched the query at q.Seen. It looks among those that match
// now, and goes further only if it finds fewer than expected.
func (q Query) Select(ctx context.Context, log store.WorkerStore, r Ruling, expected int) (*Selection, error) {
	b := q.newBatch(r)
	if err := q.eachJob(ctx, log, b.visit); err != nil || b.Ready() >= expected {
		return b.Selection, err
	}

	// The others are being retried, have another reason now, or were decided.
	if err := b.visitOthers(ctx, log, func(store.Entry) bool { return true }); err != nil || b.Ready() >= expected {
		return b.Selection, err
	}
	return b.Selection, eachDecided(ctx, log, q.Seen, func(h store.History) error {
		if b.visited[h.Job] || !jobPattern(q.Job).matches(h.Job) {
			return nil
		}
		return b.visit(NewTimeline(h))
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
	return left == n || (s.Verdict == Cancel && left > 0 && left < n)
}

// missing returns how many of the batch's requests had ended before the selection was made.
func (s *Selection) missing() int {
	return max(s.approved-s.Ready()-s.Yours-s.Theirs()-s.Changed, len(s.ended))
}

// News says what has become of the approved requests on which the ruling doesn't land. It is
// shown in place of a [Tally], so for a cancellation it names them all, as that would.
func (s *Selection) News() []string {
	news := s.explain(s)
	if skipped := s.skippedWith(s.ended); s.Verdict == Cancel && len(skipped) > MaxNamed {
		news = append(news, "Skipped: "+Plain(strings.Join(skipped, ", "))+".")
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
	if s.visited == nil || (s.missing() == 0 && s.Verdict != Cancel) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxNamingTime)
	defer cancel()

	q := s.query
	b := q.newBatch(s.Ruling)
	err := ViewEach(ctx, log, true, func(h store.History) error {
		n := len(h.Records)
		if n == 0 || h.Records[n-1].CommitMS <= q.Seen.UnixMilli() || s.visited[h.Job] || !jobPattern(q.Job).matches(h.Job) {
			return nil
		}
		return b.visit(NewTimeline(h))
	})
	s.gaveUp = err != nil

	var missed []string // They were between two states when the selection was made.
	for _, r := range b.ready {
		missed = append(missed, r.id())
	}
	s.ended = b.skippedWith(missed)
}

// batch collects the requests that matched a query at the time when the operator looked.
type batch struct{ *Selection }

func (q Query) newBatch(r Ruling) *batch {
	s := q.newSelection(r)
	s.visited = map[string]bool{} // A job that moves on to its next action is listed again.
	return &batch{s}
}

// visitOthers visits the open jobs that don't match the query now, but are worth reading.
func (b *batch) visitOthers(ctx context.Context, log store.WorkerStore, isWorthReading func(store.Entry) bool) error {
	q := b.query
	wider := q
	wider.State = AnyState
	wider.Reason = ""
	wider.Failure = ""
	wider.Auto = nil
	wider.After = Cursor{}

	return wider.eachBatch(ctx, log, func(entries []store.Entry) error {
		entries = slices.DeleteFunc(entries, func(e store.Entry) bool { return b.visited[e.Job] || e.Events <= eventsOfRequest || !isWorthReading(e) })
		return eachRead(q.readEntries(ctx, log, entries), b.visit)
	})
}

// visit adds the requests of a job that matched.
func (b *batch) visit(t *Timeline) error {
	if b.visited[t.ID] {
		return nil
	}
	b.visited[strings.Clone(t.ID)] = true

	q := b.query
	if t.Err != nil {
		if q.rowsOf(t) != nil && b.Verdict != Cancel {
			b.Answers.add(t.ID, Answer{Result: Impossible})
		}
		return nil
	}

	then := t.upTo(t.eventsAt(q.Seen))
	var points []Point
	for _, row := range q.rowsOf(then) {
		a := row.subject
		switch {
		case a == nil:
		case b.leaves(a) && t.Job.Action(a.ID).Contradiction == nil:
			// A contradiction that was left out is no part of the batch, even once somebody has closed it.
		case q.resolving(then, a).LeftBy(b.Verdict) == 0:
			points = append(points, then.Current(a.ID))
		case t.Job.Action(a.ID).Status.Open():
			b.Answers.add(a.ID, Answer{Result: MayResolve})
		}
	}

	for i, answer := range b.Add(t, points...) {
		if answer.Result == Lands || answer.Result == Busy || answer.Result == Impossible {
			r := q.resolving(then, then.Job.Action(points[i].Action))
			b.Resolving.Holds += r.Holds
			b.Resolving.InDoubt += r.InDoubt
		}
	}

	if then != t && b.Verdict == Cancel {
		for _, row := range q.rowsOf(t) {
			if row.CanCancel() && !b.has[row.subject.ID] {
				b.Newer++
			}
		}
	}
	return nil
}
