package explain

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// Unsent is a set of requests to cancel.
type Unsent struct {
	Jobs     [][]string // for each job, the IDs of its actions in order; the job with the oldest request comes first
	Requests int        // the number of those actions
	TooLate  int        // open requests that match too, but may have reached their service
	Newer    int        // requests that are left out only because of Query.Seen
	Later    Later      // what the jobs will still send
	NewestMS int64      // when the newest of the requests was recorded
}

// Unsent returns the requests that match the query, and that may still be canceled. That includes
// one that a worker has claimed, because it may yet be turned away. Unlike the other methods of a
// Query, it selects actions in any state, even if they wait behind an action for another target.
func (q Query) Unsent(ctx context.Context, log store.WorkerStore) (*Unsent, error) {
	found := &Unsent{}
	seen := map[string]bool{} // A job that moves on to its next action is listed again.

	f := store.Filter{States: []store.State{store.Active, store.Held, store.Pending}, Contains: q.Job, Reason: q.Reason}
	err := eachPage(ctx, log, f, func(page []store.Entry) error {
		var entries []store.Entry
		for _, e := range page {
			hasOneAction := e.Events <= 2 // The backlog of another target needn't be read.
			if !seen[e.Job] && (q.matchesTarget(e.Target) || !hasOneAction) {
				entries = append(entries, e)
			}
			seen[e.Job] = true
		}

		for batch := range slices.Chunk(entries, batchSize) {
			for _, t := range ReadEntries(ctx, log, batch) {
				if t.unread && !errors.Is(t.Err, ErrNoJob) {
					return t.Err
				}
				if t.Err == nil { // Nothing is sent for a job that is damaged.
					found.add(q, t)
				}
			}
		}
		return nil
	})
	return found, err
}

func (u *Unsent) add(q Query, t *Timeline) {
	anyTime := q
	anyTime.Seen = time.Time{}

	var actions []string
	for i := range t.Job.Actions {
		a := &t.Job.Actions[i]
		isTooLate := a.Sent > 0 || a.Accepted != "" || a.Disputed()
		switch {
		case !a.Status.Open() || !q.matchesAction(t, a):
			if len(actions) > 0 {
				u.Later.add(a)
			}
			if a.Status.Open() && !isTooLate && anyTime.matchesAction(t, a) {
				u.Newer++
			}
		case isTooLate:
			u.TooLate++
		default:
			actions = append(actions, strings.Clone(a.ID)) // The ID must not keep the job's events in memory.
			u.NewestMS = max(u.NewestMS, a.RequestedMS)
		}
	}

	if len(actions) > 0 {
		u.Jobs = append(u.Jobs, actions)
		u.Requests += len(actions)
	}
}

// matchesAction reports whether the query's target, age, reason and failure select an action of a
// job.
func (q Query) matchesAction(t *Timeline, a *history.Action) bool {
	if !q.matchesTarget(a.Target()) || (!q.Before.IsZero() && a.RequestedMS > q.Before.UnixMilli()) {
		return false
	}
	if q.Reason == "" && q.Failure == "" {
		return q.Seen.IsZero() || a.RequestedMS <= q.Seen.UnixMilli()
	}

	isHeld := a.Status == history.Held && a == t.Subject()
	return isHeld && (q.Reason == "" || q.Reason == string(a.Hold.Reason)) && q.matchesFailure(t.Failure()) && q.WasSeen(t)
}
