package explain

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// AnyState is the State of a [Query] for all open actions.
const AnyState = "any"

// Query selects the open actions of a log, and jobs that wait for their function. The zero Query
// selects all holds. Pass a query that an operator has typed through [Query.Clean] and then through
// [Overview.Complete].
type Query struct {
	State string // one of [OpenStates], or [AnyState]; defaults to held

	// Target is a target's name or its leading parts: "bank" selects bank and bank/tenant-17, but
	// not banking. A trailing * matches any prefix, so "bank*" selects all three.
	Target string

	Reason string    // one of [HoldReasons]
	Auto   *bool     // whether the hold may resolve automatically; nil selects both
	Job    string    // a part of the job ID, or its start if it ends in *
	Action string    // the name of an action; a trailing * matches any rest
	Since  time.Time // if set, only requests recorded at or after this time
	Before time.Time // if set, only requests recorded at or before this time
	After  Cursor    // the last row of the previous page

	// Failure selects the holds with exactly this [Timeline.Failure]. The index doesn't contain
	// failures, so every hold has to be read.
	Failure string

	// Seen is the time of a dry run or a list, by the log's clock, for [Query.DryRun] and
	// [Query.Select].
	Seen time.Time

	onlyTarget string // if set, the one target that Target is known to select, so that the store can filter by it
	mixed      bool   // the log has jobs that may have several holds; see [Query.mayHide]
}

// OpenStates returns the names of the states that an open job can be in, indexed by [store.State].
func OpenStates() (names []string) {
	for state := range store.Ended {
		names = append(names, state.String())
	}
	return names
}

// shownAs has the state that operators see for each state of the index.
var shownAs = map[store.State]State{store.Active: InProgress, store.Held: OnHold, store.Pending: Pending, store.Waiting: Waiting}

// Clean trims the query's texts, and accepts a state as it is displayed. It returns an error for an
// unknown state, reason or failure, and for a job that can't exist. Such a query would match
// nothing, which an operator could mistake for good news.
func (q Query) Clean() (_ Query, err error) {
	for _, text := range []*string{&q.State, &q.Target, &q.Reason, &q.Job, &q.Action, &q.Failure} {
		*text = Trim(*text)
	}
	q.Reason = strings.ToLower(q.Reason)
	q.Failure = strings.ToLower(q.Failure)

	shown, _ := ParseState(q.State)
	for state, as := range shownAs {
		if as == shown {
			q.State = state.String()
		}
	}

	switch {
	case q.State != "" && !slices.Contains(OpenStates(), q.State):
		return q, fmt.Errorf("unknown state %.40q for an open job: use one of %s", q.State, strings.Join(OpenStates(), ", "))
	case q.Reason != "" && !slices.Contains(HoldReasons(), q.Reason):
		return q, fmt.Errorf("unknown reason %.40q for a hold: use one of %s", q.Reason, strings.Join(HoldReasons(), ", "))
	case q.NeedsHolds() && !q.SelectsHolds():
		return q, fmt.Errorf("only holds have a reason and a failure, and wait for an operator or a worker: leave those out, or the state %q", q.State)
	case q.Action != "" && q.state() == store.Waiting:
		return q, errors.New("a waiting job has no open action: leave out the action, or the state")
	case q.Failure != "":
		err = checkFailure(q.Failure)
	}
	return q, errors.Join(err, jobPattern(q.Job).check())
}

// NeedsHolds reports whether the query asks for something that only holds have.
func (q Query) NeedsHolds() bool { return q.Reason != "" || q.Failure != "" || q.Auto != nil }

// SelectsHolds reports whether the query selects held actions, and no others.
func (q Query) SelectsHolds() bool { return q.State != AnyState && q.state() == store.Held }

func (q Query) state() store.State {
	if i := slices.Index(OpenStates(), q.State); i >= 0 {
		return store.State(i)
	}
	return store.Held
}

// matchesFunction reports whether the query selects jobs without an open action that count as being
// in the given state: active if their function is running, and waiting if it isn't.
func (q Query) matchesFunction(state store.State) bool {
	return q.State != AnyState && q.matches(store.Group{State: state, Manual: true})
}

// matches reports whether the query selects jobs or actions with these properties.
func (q Query) matches(g store.Group) bool {
	if q.Auto != nil && *q.Auto != decide.AutoResolves(receipt.Reason(g.Reason), g.Manual) {
		return false
	}
	hasState := g.State == q.state() || q.State == AnyState
	return hasState && (q.Reason == "" || q.Reason == g.Reason) && ids.MatchesTarget(q.Target, g.Target)
}

func (q Query) matchesEntry(e store.Entry) bool {
	return q.matches(store.Group{State: e.State, Target: e.Target, Reason: e.Reason, Manual: e.Due.IsZero()})
}

// matchesFailure reports whether the query selects holds with the given failure. The parts of the
// query's failure may be in any order.
func (q Query) matchesFailure(failure string) bool {
	return q.Failure == "" || failure == joinFailures(strings.Split(q.Failure, "+"))
}

// rowsOf returns a timeline for each action of a job that the query selects. A job that is damaged,
// or between two actions, is a row itself.
func (q Query) rowsOf(t *Timeline) (rows []*Timeline) {
	if t.Err != nil || (t.Job.Open() == nil && t.Job.Urgent() == nil) {
		isListed := t.entry.Job != "" && q.matchesEntry(t.entry) && q.Failure == "" && q.Action == "" && q.isInPeriod(t.entry.Since)
		if isListed && (t.Err != nil || !t.Job.Over()) {
			return []*Timeline{t}
		}
		return nil
	}

	for i := range t.Job.Actions {
		a := &t.Job.Actions[i]
		if !q.matchesAction(t, a) {
			continue
		}
		if row := t.For(a); q.Failure == "" || q.matchesFailure(row.Failure()) {
			rows = append(rows, row)
		}
	}
	return rows
}

// matchesAction is like matchesEntry for any action of a job, and also checks its name and its age.
func (q Query) matchesAction(t *Timeline, a *history.Action) bool {
	g := store.Group{State: store.Active, Target: a.Target()}
	switch hold := a.CurrentHold(); {
	case hold != nil:
		g = store.Group{State: store.Held, Target: g.Target, Reason: string(hold.Reason), Manual: t.isManual(a)}
	case a.Status == history.Pending:
		g.State = store.Pending
	case !a.Status.Open():
		return false
	}
	return q.matches(g) && matchesName(q.Action, a.ID) && q.isInPeriod(a.Recorded())
}

// isManual reports whether workers have stopped checking a held action.
func (t *Timeline) isManual(a *history.Action) bool {
	if t.entry.State == store.Held && t.entry.Events == t.Job.Events && a == t.Subject() { // A worker can stop checking without an event.
		return t.entry.Due.IsZero()
	}
	return a.CurrentHold().Manual
}

func (q Query) isInPeriod(recorded time.Time) bool {
	return !recorded.Before(q.Since) && (q.Before.IsZero() || !recorded.After(q.Before))
}

// SelectsActions reports whether the query asks for something that the index doesn't know about each
// of a job's actions.
func (q Query) SelectsActions() bool { return q.Action != "" || !q.Since.IsZero() }
