package explain

import (
	"context"
	"errors"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Name is what a job ID, an action ID or a hold ID on a command line stands for.
type Name struct {
	Job    *Timeline
	Action string // empty for a job ID
	hold   string // set for a hold ID
}

// ReadNames reads the jobs that the names refer to. It returns [ErrNoJob] if one doesn't exist.
func ReadNames(ctx context.Context, log store.WorkerStore, names ...string) ([]Name, error) {
	all := make([]Name, len(names))
	for i, t := range ReadAll(ctx, log, names...) { // Most are job IDs, which are much faster to read in batches.
		err := ReadError([]*Timeline{t})
		if errors.Is(t.Err, ErrNoJob) {
			t, err = Find(ctx, log, names[i])
		}

		if job, mayBeHold := ids.Job(names[i]); mayBeHold && errors.Is(err, ErrNoJob) {
			t, err = Find(ctx, log, job)
			all[i].hold = names[i]
		}
		if err != nil {
			return nil, err
		}

		all[i].Job = t
		if all[i].hold != "" {
			all[i].Action = t.PointAt(names[i]).Action
		} else if t.ID != names[i] && t.Job.Action(names[i]) != nil {
			all[i].Action = names[i]
		}
	}
	return all, nil
}

// Points returns what a verdict on the name applies to.
//
// A hold ID names its own point. Any other name means the job as it is now. But if an operator has
// already resolved a hold under that name, Points returns that decision instead, because a command
// that runs twice would otherwise decide a hold that nobody has seen. Cancellations count too for a
// job that is to be canceled, since it may have recorded a refund in the meantime.
func (n Name) Points(verdict string) ([]Point, *Decision) {
	t := n.Job
	switch {
	case verdict == GiveUp:
		return []Point{t.Current("")}, nil
	case n.hold != "":
		return []Point{t.PointAt(n.hold)}, nil
	case n.Action != "" && (verdict == Cancel || verdict == CheckNow):
		return []Point{t.Current(n.Action)}, nil
	}

	var points []Point
	for i := range t.Job.Actions {
		if a := &t.Job.Actions[i]; n.means(a, verdict) {
			points = append(points, t.Current(a.ID))
		}
	}
	if verdict == Cancel && len(points) == 0 && t.Subject() != nil { // The answer then says how the job has ended.
		return []Point{t.Current(t.Subject().ID)}, nil
	}

	earlier := t.lastDecision(func(d *Decision) bool {
		return (n.Action == "" || d.Action == n.Action) && (d.endsHold || (d.Verdict == Cancel && verdict == Cancel))
	})
	if earlier != nil && verdict != CheckNow {
		return nil, earlier
	}
	return points, nil
}

// means reports whether a name other than a hold ID stands for an action.
func (n Name) means(a *history.Action, verdict string) bool {
	switch {
	case n.Action != "":
		return a.ID == n.Action
	case verdict == Cancel:
		return a.Status.Open()
	}
	return a == n.Job.Subject()
}
