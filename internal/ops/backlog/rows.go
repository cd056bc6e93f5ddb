package backlog

import (
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/store"
)

// RowsOf returns a row for each action of a job that the query selects. A job that is damaged, or
// between two actions, is a row itself.
func (q Query) RowsOf(l jobs.Listed) (rows []table.Row) {
	if l.Err != nil || (l.Job.Open() == nil && l.Job.Urgent() == nil) {
		isListed := l.Entry.Job != "" && q.matchesEntry(l.Entry) && q.Failure == "" && q.Action == "" && q.HasTime(l.Entry.Since)
		if isListed && (l.Err != nil || !l.Job.Over()) {
			return []table.Row{table.JobRow(l.Timeline)}
		}
		return nil
	}

	for _, a := range l.Actions() {
		if q.matchesAction(l, a) && (q.Failure == "" || q.matchesFailure(a.Failure())) {
			row := table.ActionRow(a)
			row.Next = l.NextCheck()
			rows = append(rows, row)
		}
	}
	return rows
}

// matchesAction is like matchesEntry for any action of a job, and also checks its name and its age.
func (q Query) matchesAction(l jobs.Listed, a *jobs.Action) bool {
	g := store.Group{State: store.Active, Target: a.Target()}
	switch hold := a.CurrentHold(); {
	case hold != nil:
		g = store.Group{State: store.Held, Target: g.Target, Reason: string(hold.Reason), Manual: l.IsManual(a)}
	case a.Status == history.Pending:
		g.State = store.Pending
	case !a.Status.Open():
		return false
	}
	return q.matches(g) && q.HasAction(a.ID) && q.HasTime(a.Recorded())
}
