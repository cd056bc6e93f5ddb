package intentlog

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Records calls fn for each event of a job, in order, until fn returns an error. It returns
// that error. docs/formats.md describes the events. For a summary, use [Worker.Actions].
func (w *Worker) Records(ctx context.Context, job string, fn func(*store.Record) error) error {
	leave, err := w.enter()
	if err != nil {
		return err
	}
	defer leave()
	h, err := w.log.Load(ctx, job)
	if err != nil {
		return err
	}
	for i := range h.Records {
		if err := fn(&h.Records[i]); err != nil {
			return err
		}
	}
	return nil
}

// Receipt returns an action's recorded outcome, in the form of [Worker.Do]. It sends no
// requests. If the action is not in the log, the error matches [receipt.ErrAbsent].
//
// If a [Worker.Call] made several requests, Receipt returns the last one's receipt only if all
// of them took effect. If one could not be recorded, the error matches [ErrCallIncomplete].
// The log knows nothing of requests that an SDK had not made yet when its process died. It may
// also lack those that were still waiting for their turn when the Call failed. Repeat the
// Call, or run it in a [Worker.Job], which stays unfinished until then.
func (w *Worker) Receipt(ctx context.Context, job, name string) (r *receipt.Receipt, err error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	outs, omitted, err := w.actions(ctx, job)
	if err != nil {
		return nil, err
	}
	some := false // one of the requests may have taken effect
	for _, out := range outs {
		if call, _ := ids.Whole(out.Request.Name); (out.Request.Name == name || call == name) && !isLogin(out) {
			if got, failed := ending(out, nil); err == nil || failed != nil {
				r, err = got, failed
			}
			some = some || out.Action.Status != history.Rejected
		}
	}
	for _, part := range omitted {
		if call, _ := ids.Whole(part); call == name && r != nil {
			return nil, fmt.Errorf("action %q was not sent: %w", ids.Action(job, part), ErrCallIncomplete)
		}
	}
	switch {
	case some:
		return r, whole(err)
	case err == nil:
		return nil, &notInLog{ids.Action(job, name)}
	}
	return nil, err
}

// Action is one action of a job, with its recorded outcome.
type Action struct {
	receipt.Request
	Since   time.Time        // when the request was recorded
	Receipt *receipt.Receipt // non-nil if the request took effect
	Err     error            // as from [Worker.Do]
}

// GoString omits the payload from %#v.
func (a Action) GoString() string { return "intentlog.Action{" + a.String() + "}" }

// Actions returns the actions of a job, in the order in which they were recorded. For an
// unknown job it returns none.
func (w *Worker) Actions(ctx context.Context, job string) ([]Action, error) {
	leave, err := w.enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	outs, _, err := w.actions(ctx, job)
	if err != nil {
		return nil, err
	}
	all := make([]Action, len(outs))
	for i, out := range outs {
		all[i] = Action{Request: out.Request, Since: time.UnixMilli(out.Action.RequestedMS)}
		all[i].Receipt, all[i].Err = ending(out, nil)
	}
	return all, nil
}

// actions returns the actions of a job, and the names of those that SDK calls omitted. It
// includes everything that was acknowledged before the call.
func (w *Worker) actions(ctx context.Context, job string) (all []engine.Outcome, omitted []string, err error) {
	h, err := w.log.Load(ctx, job)
	if err != nil {
		return nil, nil, err
	}
	j, err := history.Read(&h)
	if err != nil {
		return nil, nil, err
	}
	all = make([]engine.Outcome, len(j.Actions))
	for i := range all {
		if all[i], err = engine.Recorded(j, &j.Actions[i]); err != nil {
			return nil, nil, err
		}
	}
	return all, slices.DeleteFunc(j.Omitted, func(name string) bool { return j.Action(ids.Action(job, name)) != nil }), nil
}

// held returns the job's action with contradictory evidence and its held action, if it has them.
func (w *Worker) held(ctx context.Context, job string) (all []Hold, err error) {
	h, err := w.log.View(ctx, job)
	if err != nil {
		return nil, err
	}
	j, err := history.Read(&h)
	if err != nil {
		return nil, err
	}
	for _, a := range []*history.Action{j.Conflicted(), j.Open()} {
		if a != nil && a.Status != history.Requested {
			out, err := engine.Recorded(j, a)
			if err != nil {
				return nil, err
			}
			all = append(all, holdOf(out))
		}
	}
	return all, nil
}

// Stats counts the open jobs of a log.
type Stats struct {
	Held    int // jobs with a held action
	Active  int // jobs with an action in progress or waiting for a worker
	Waiting int // jobs to continue with [Worker.Job]

	Holds  []HeldStats // held actions, by target and reason
	Oldest time.Time   // when the oldest open request was recorded; zero if there is none
}

// HeldStats counts the held actions of one target and one reason.
type HeldStats struct {
	Target       string
	Reason       receipt.Reason
	AutoResolves bool // whether [Worker.Run] may resolve them without an operator
	Held         int
}

// Stats counts the open jobs of the log. The counts include the jobs of all workers, so
// export them from one worker only, or take the maximum.
func (w *Worker) Stats(ctx context.Context) (s Stats, err error) {
	groups, err := w.log.Count(ctx, store.Filter{})
	for _, g := range groups {
		switch g.State {
		case store.Held:
			auto := detail.Hold{Reason: g.Reason, Manual: g.Manual}.AutoResolves()
			s.Held += g.Jobs
			s.Holds = append(s.Holds, HeldStats{g.Target, receipt.Reason(g.Reason), auto, g.Jobs})
		case store.Waiting:
			s.Waiting += g.Jobs
			continue
		default:
			s.Active += g.Jobs
		}
		if s.Oldest.IsZero() || g.Oldest.Before(s.Oldest) {
			s.Oldest = g.Oldest
		}
	}
	return s, err
}
