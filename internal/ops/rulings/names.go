package rulings

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// Name is what a job ID, an action ID or a hold ID on a command line stands for.
type Name struct {
	Job    *jobs.Timeline
	Action string // empty for a job ID
	hold   string // set for a hold ID
}

// ReadNames reads the jobs that the names refer to. It returns [jobs.ErrNoJob] if one doesn't exist.
func ReadNames(ctx context.Context, log store.WorkerStore, names ...string) ([]Name, error) {
	all := make([]Name, len(names))
	for i, t := range jobs.ReadAll(ctx, log, names...) { // Most are job IDs, which are much faster to read in batches.
		err := jobs.ReadError([]*jobs.Timeline{t})
		if errors.Is(t.Err, jobs.ErrNoJob) {
			t, err = jobs.Find(ctx, log, names[i])
		}

		if job, mayBeHold := ids.Job(names[i]); mayBeHold && errors.Is(err, jobs.ErrNoJob) {
			t, err = jobs.Find(ctx, log, job)
			all[i].hold = names[i]
		}
		if err != nil {
			return nil, err
		}

		all[i].Job = t
		if all[i].hold != "" {
			all[i].Action = PointAt(t, names[i]).Action
		} else if t.ID != names[i] && t.Job.Action(names[i]) != nil {
			all[i].Action = names[i]
		}
	}
	return all, nil
}

// Points returns what a verdict on the name applies to.
//
// A hold ID names its own point. Any other name means the job as it is now. But if an operator has
// already decided something under that name, Points may return that decision instead, because a
// command that runs twice would otherwise decide a request that nobody has seen.
func (n Name) Points(verdict string) ([]Point, *jobs.Decision) {
	t := n.Job
	switch {
	case verdict == jobs.GiveUp:
		return []Point{Current(t, "")}, nil
	case n.hold != "":
		return []Point{PointAt(t, n.hold)}, nil
	case n.Action != "" && (verdict == jobs.Cancel || verdict == explain.CheckNow):
		return []Point{Current(t, n.Action)}, nil
	}

	var points []Point
	for _, a := range t.Actions() {
		if n.means(a, verdict) {
			points = append(points, Current(t, a.ID))
		}
	}
	if verdict == jobs.Cancel && len(points) == 0 && t.Foremost() != nil { // The answer then says how the job has ended.
		return []Point{Current(t, t.Foremost().ID)}, nil
	}

	if earlier := t.LastDecision(func(d *jobs.Decision) bool { return n.isUsedBy(d, verdict) }); earlier != nil {
		return nil, earlier
	}
	return points, nil
}

// Retried returns the action that the name stands for, if workers keep sending it although it is on
// hold. Otherwise it returns nil, as it does for a hold ID. Only that ID says which of the requests an
// operator knew about when they looked at the service, and a later one may have taken effect.
func (n Name) Retried() *jobs.Action {
	t := n.Job
	a := cmp.Or(t.Action(n.Action), t.Foremost())
	if n.hold != "" || a == nil || a.Status != history.Held || a.CancelVerdict() != history.Stop || !decide.AutoResolves(a.Hold.Reason, a.Hold.Manual) {
		return nil
	}

	if a.WasResent() {
		return a
	}
	return nil
}

// isUsedBy reports whether an earlier decision keeps the name from being used for a verdict.
func (n Name) isUsedBy(d *jobs.Decision, verdict string) bool {
	t := n.Job
	switch {
	case verdict == explain.CheckNow, n.Action != "" && d.Action != n.Action:
		return false
	case verdict == jobs.Cancel:
		// The job may have recorded a refund since, or a retry may have undone the stop. A command
		// that was only interrupted can be repeated.
		return (d.EndsHold || d.Is(jobs.Cancel)) && slices.ContainsFunc(t.Records[PointAt(t, d.ID).Events-1:], func(r store.Record) bool {
			isNews := r.Type == store.ActionRequested || (r.EventID == d.ID && d.Verdict == history.Retry)
			return isNews && t.Action(r.ActionID).CanCancel()
		})
	case verdict != history.Retry && jobs.IsStopped(t.Job.Action(d.Action)):
		return false // A stop leaves the outcome to be decided. Only undoing it takes the hold's ID.
	}
	return d.EndsHold
}

// means reports whether a name other than a hold ID stands for an action.
func (n Name) means(a *jobs.Action, verdict string) bool {
	switch {
	case n.Action != "":
		return a.ID == n.Action
	case verdict == jobs.Cancel:
		return a.Status.Open()
	}
	return a.IsForemost()
}
