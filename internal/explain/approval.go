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
		if b.visited[h.Job] || !strings.Contains(h.Job, q.Job) {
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

// missing returns how many of the approved requests had ended before the selection was made.
func (s *Selection) missing() int {
	return max(s.approved-s.Ready()-s.Yours-s.Theirs()-s.Changed, 0)
}

// News says what has become of the approved requests on which the ruling doesn't land.
func (s *Selection) News() []string { return s.explain(s.missing(), s.ended) }

// NameEnded looks for the approved requests whose jobs had ended before the selection was made, so
// that [Selection.News] can name them. No index has such jobs, so it gives up in a very large log.
func (s *Selection) NameEnded(ctx context.Context, log store.WorkerStore) {
	if s.visited == nil || s.missing() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	q := s.query
	b := q.newBatch(s.Ruling)
	_ = ViewEach(ctx, log, true, func(h store.History) error { // Those that aren't found are still counted.
		n := len(h.Records)
		if n == 0 || h.Records[n-1].CommitMS <= q.Seen.UnixMilli() || s.visited[h.Job] || !strings.Contains(h.Job, q.Job) {
			return nil
		}
		if err := b.visit(NewTimeline(h)); err != nil || b.Changed < s.missing() {
			return err
		}
		return errEnough
	})
	s.ended = b.named(Changed, "")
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
	wider := Query{State: AnyState, Target: q.Target, Job: q.Job, Action: q.Action, Since: q.Since, Before: q.Before}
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
		// A contradiction that was left out is no part of the batch, even once somebody has closed it.
		if a := row.subject; a != nil && (!b.leaves(a) || t.Job.Action(a.ID).Contradiction != nil) {
			points = append(points, then.Current(row.subject.ID))
		}
	}
	b.Add(t, points...)

	if then != t && b.Verdict == Cancel {
		for _, row := range q.rowsOf(t) {
			if row.CanCancel() && !b.has[row.subject.ID] {
				b.Newer++
			}
		}
	}
	return nil
}
