package jobs

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Action is one request, together with its job.
type Action struct {
	*history.Action
	Timeline *Timeline
}

// wrap returns nil if a is nil.
func (t *Timeline) wrap(a *history.Action) *Action {
	if a == nil {
		return nil
	}
	return &Action{a, t}
}

// Action returns the action with an ID, or nil.
func (t *Timeline) Action(id string) *Action { return t.wrap(t.Job.Action(id)) }

// Actions returns the job's actions, in order.
func (t *Timeline) Actions() []*Action {
	all := make([]*Action, len(t.Job.Actions))
	for i := range all {
		all[i] = t.wrap(&t.Job.Actions[i])
	}
	return all
}

// Foremost returns the action to look at first. In order of preference, that is one with
// contradictory evidence, the open one, the one that has ended the job, or the last one. It returns
// nil if the job has no actions.
func (t *Timeline) Foremost() *Action {
	j := t.Job
	if len(j.Actions) == 0 {
		return nil
	}
	return t.wrap(cmp.Or(j.Urgent(), j.Open(), j.Action(j.End.Action), &j.Actions[len(j.Actions)-1]))
}

// Holds returns the actions whose holds an operator can decide now. A job can have several, because
// an earlier action can be contradicted while a later one is held.
func (t *Timeline) Holds() []*Action {
	return slices.DeleteFunc(t.Actions(), func(a *Action) bool { return !a.IsDecidable() })
}

// IsDecidable reports whether the action has a hold that an operator can decide now.
func (a *Action) IsDecidable() bool {
	return a.Timeline.Err == nil && a.Timeline.Job.HeldBy(a.HoldID) == a.Action
}

// IsForemost reports whether the action is its job's [Timeline.Foremost].
func (a *Action) IsForemost() bool { return a.Action == a.Timeline.Foremost().Action }

// Name returns the name of the action within its job.
func (a *Action) Name() string {
	_, name := ids.Split(a.ID)
	return name
}

// Mark returns the ID of the action's latest event, with which a form can name what it shows. For a
// held action, that is the hold's ID.
func (a *Action) Mark() string { return lastEvent(a.Timeline.Records, a.ID).EventID }

// Facts returns the input for package decide, as far as the log alone provides it.
func (a *Action) Facts() decide.Facts {
	t := a.Timeline
	f := decide.Facts{Action: a.Action, Expires: RequestOf(a.Action).Expires, Terms: a.KnownTerms(), CanJudge: true, Now: t.Now}
	if t.Job.SetBack(t.Now) {
		f.Now = time.UnixMilli(t.Job.LastMS)
		f.LocalNow = time.Now()
	}
	return f
}

// WasResent reports whether a request may have arrived after the action was first put on hold. The
// action must have had a hold.
func (a *Action) WasResent() bool {
	t := a.Timeline
	firstHold := slices.IndexFunc(t.Records, func(r store.Record) bool { return r.ActionID == a.ID && r.Type == store.HoldUnknown })
	return slices.ContainsFunc(t.sent, func(r sentRequest) bool { return r.action == a.ID && r.end.Step > t.Records[firstHold].Step })
}

// RequestOf returns the recorded request of an action.
func RequestOf(a *history.Action) history.Request {
	req, _ := a.Request() // validated when the history was read
	return req
}

// cancellation returns what [decide.Cancel] makes of an operator's cancellation, which stops a
// request that may have arrived.
func cancellation(a *history.Action) (decide.Step, error) {
	return decide.Cancel(decide.Facts{Action: a}, intentlog.Cancellation{Stop: true})
}

// CancelVerdict returns the decision that canceling the action would record: [Cancel],
// [history.Stop], or "" if there is nothing to withdraw, or it is too late for both. a may be nil.
func (a *Action) CancelVerdict() string {
	if a == nil || a.Timeline.Err != nil {
		return ""
	}

	switch step, err := cancellation(a.Action); {
	case err != nil, step.Verb == decide.Done:
		return ""
	case step.Resolve == history.Stop:
		return history.Stop
	}
	return Cancel
}

// CanCancel reports whether the action can be canceled or stopped. a may be nil.
func (a *Action) CanCancel() bool { return a.CancelVerdict() != "" }

// WillBeSent reports whether workers may send the action's request without anybody's decision.
func (a *Action) WillBeSent() bool { return !a.Wrapped && a.needsNoDecision() }

// AwaitsCall is like WillBeSent for an action of a wrapped client, which only its program sends.
func (a *Action) AwaitsCall() bool { return a.Wrapped && a.needsNoDecision() }

func (a *Action) needsNoDecision() bool {
	needsDecision := a.Status == history.Held && a.Hold.Manual
	return !needsDecision && a.CanCancel()
}

// IsStopped reports whether an action is stopped, and its outcome is still unknown. a may be nil.
func IsStopped(a *history.Action) bool {
	if a == nil {
		return false
	}
	_, err := cancellation(a)
	return errors.Is(err, decide.ErrStopped)
}

// StoppedBy returns the decision that has stopped the action, or nil unless it [IsStopped]. a may be
// nil.
func (a *Action) StoppedBy() *Decision {
	if a == nil || !IsStopped(a.Action) {
		return nil
	}
	return a.Timeline.LastDecision(func(d *Decision) bool { return d.Action == a.ID && d.Verdict == history.Stop })
}
