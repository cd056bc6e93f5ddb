package backlog

import (
	"context"

	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// Remainder is the requests that match a filter in one state.
type Remainder struct {
	Query
	Requests int
}

// SpansStates reports whether the query's filter also describes a batch in the other states. A filter
// for holds would have to lose a part there, and one with nothing but the state would select the
// whole log. Either would invite the operator to cancel requests that were never in the batch.
func (q Query) SpansStates() bool {
	return !q.NeedsHolds() && (q.Target != "" || q.Job != "" || !q.Until.IsZero() || q.SelectsActions())
}

// StillOpen counts the requests that match the query's filter in every state, or only in its own
// unless it [Query.SpansStates]. It omits the states that have none. o is an overview of the log.
func (q Query) StillOpen(ctx context.Context, log store.WorkerStore, o *Overview) (all []Remainder, _ error) {
	states := []jobs.State{q.State}
	if q.SpansStates() {
		states = []jobs.State{jobs.InProgress, jobs.OnHold, jobs.Pending}
	}

	q = o.Prepare(q)
	q.After = Cursor{}
	for _, state := range states {
		q.State = state
		l, err := q.List(ctx, log, o, 1, false, func(int) {})
		if err != nil {
			return nil, err
		}
		if l.Matches > 0 {
			all = append(all, Remainder{q, l.Matches})
		}
	}
	return all, nil
}
