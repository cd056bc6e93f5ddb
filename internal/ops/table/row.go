// Package table has the rows of lists and searches, and exports them.
package table

import (
	"cmp"

	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/match"
)

// Row is one line of a list, a search or an export. It is about a job, an action or a decision, and
// shows only what belongs to that.
type Row struct {
	Timeline *jobs.Timeline
	Action   *jobs.Action   // nil if the row is about the whole job
	Decision *jobs.Decision // nil if there is none

	Next    jobs.Check     // set by a list, which has the index
	Finding *match.Finding // set by a search

	request *jobs.Action // the one whose values the row shows, or nil

	// isSuperseded reports that another decision has followed Decision. The action's message and
	// reference may then be the later operator's.
	isSuperseded bool
}

// JobRow returns the row for a whole job. One that can't be read has no other rows, so it shows what
// is known of its foremost request.
func JobRow(t *jobs.Timeline) Row {
	if a := t.Foremost(); t.Err != nil && a != nil {
		return Row{Timeline: t, Decision: a.Decision(), request: a}
	}
	return Row{Timeline: t, Decision: t.DecisionOn("")}
}

// ActionRow returns the row for an action, with its latest decision.
func ActionRow(a *jobs.Action) Row {
	return Row{Timeline: a.Timeline, Action: a, Decision: a.Decision(), request: a}
}

// DecisionRow returns the row for one of a job's decisions.
func DecisionRow(t *jobs.Timeline, d *jobs.Decision) Row {
	a := t.Action(d.Action)
	return Row{Timeline: t, Action: a, Decision: d, request: a, isSuperseded: d != t.DecisionOn(d.Action)}
}

// RowsOf returns a row for each action of a job. One that has none, or is damaged, is a row itself.
func RowsOf(t *jobs.Timeline, next jobs.Check) (rows []Row) {
	if t.Err != nil || len(t.Job.Actions) == 0 {
		return []Row{JobRow(t)}
	}
	for _, a := range t.Actions() {
		row := ActionRow(a)
		row.Next = next
		rows = append(rows, row)
	}
	return rows
}

// State returns the state of the row's action, or else of its job.
func (r Row) State() jobs.State {
	if r.Action != nil {
		return r.Action.State()
	}
	return r.Timeline.State()
}

// Failure returns the [jobs.Action.Failure] of the row's action, or "".
func (r Row) Failure() string {
	if r.Action == nil {
		return ""
	}
	return r.Action.Failure()
}

// reference returns the service's ID for the effect or the object of the row's request, or "".
func (r Row) reference() string {
	switch a := r.request; {
	case a == nil:
		return ""
	case r.isSuperseded:
		return r.Decision.Reference
	default:
		return cmp.Or(a.OperatorReference, a.Reference, a.Hold.Reference)
	}
}

// MixOf returns the mix of those rows that are on hold.
func MixOf(rows []Row) (m explain.Mix) {
	for _, r := range rows {
		m.Add(r.Failure(), r.Timeline.ID)
	}
	return m
}
