// Package backlog lists and counts the open jobs, and warns of those that make no progress.
//
// An [Overview] comes from the store's index, so it stays fast on a large log, and counts jobs. A
// [Query] uses the index to find its rows.
package backlog

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/filters"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// AnyState is the State of a [Query] for all open actions.
const AnyState jobs.State = "any"

// Query selects the open actions of a log, and jobs that wait for their function. The zero Query
// selects all holds. Pass a query that an operator has typed through [Query.Clean] and then through
// [Overview.Complete].
type Query struct {
	filters.Filter // its period is that in which requests were recorded

	State  jobs.State // one that the index has, or [AnyState]; defaults to on hold
	Reason string     // one of [explain.HoldReasons]
	Auto   *bool      // whether the hold may resolve automatically; nil selects both
	After  Cursor     // the last row of the previous page

	// Failure selects the holds with exactly this [jobs.Action.Failure]. The index doesn't contain
	// failures, so every hold has to be read.
	Failure string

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

// Clean trims the query's texts, and accepts a state however it is spelled. It returns an error for an
// unknown state, reason or failure, and for a job that can't exist. Such a query would match
// nothing, which an operator could mistake for good news.
func (q Query) Clean() (_ Query, err error) {
	q.Reason = strings.ToLower(display.Trim(q.Reason))
	q.Failure = strings.ToLower(display.Trim(q.Failure))
	var jobErr error
	q.Filter, jobErr = q.Filter.Clean()

	typed := display.Trim(string(q.State))
	q.State, _ = jobs.ParseState(typed)
	switch _, isOpen := q.State.Indexed(); {
	case typed != "" && !isOpen:
		return q, fmt.Errorf("unknown state %.40q for an open job: use one of %s", typed, strings.Join(OpenStates(), ", "))
	case q.Reason != "" && !slices.Contains(explain.HoldReasons(), q.Reason):
		return q, fmt.Errorf("unknown reason %.40q for a hold: use one of %s", q.Reason, strings.Join(explain.HoldReasons(), ", "))
	case q.NeedsHolds() && !q.SelectsHolds():
		return q, fmt.Errorf("only holds have a reason and a failure, and wait for an operator or a worker: leave those out, or the state %q", q.state())
	case q.Action != "" && q.state() == store.Waiting:
		return q, errors.New("a waiting job has no open action: leave out the action, or the state")
	case q.Failure != "":
		err = jobs.CheckFailure(q.Failure)
	}
	return q, errors.Join(err, jobErr)
}

// NeedsHolds reports whether the query asks for something that only holds have.
func (q Query) NeedsHolds() bool { return q.Reason != "" || q.Failure != "" || q.Auto != nil }

// SelectsHolds reports whether the query selects held actions, and no others.
func (q Query) SelectsHolds() bool { return q.State != AnyState && q.state() == store.Held }

func (q Query) state() store.State {
	if indexed, isOpen := q.State.Indexed(); isOpen {
		return indexed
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
	return hasState && (q.Reason == "" || q.Reason == g.Reason) && q.HasTarget(g.Target)
}

func (q Query) matchesEntry(e store.Entry) bool {
	return q.matches(store.Group{State: e.State, Target: e.Target, Reason: e.Reason, Manual: e.Due.IsZero()})
}

// matchesFailure reports whether the query selects holds with the given failure. The parts of the
// query's failure may be in any order.
func (q Query) matchesFailure(failure string) bool {
	return q.Failure == "" || failure == history.JoinFailures(strings.Split(q.Failure, "+"))
}

// HasLiveMessages reports whether q asks for the calls that await their messages, however recent.
// A queue is probably about to deliver some of those again.
func (q Query) HasLiveMessages() bool {
	return q.Reason == string(receipt.ReasonAwaitingCall) && q.Until.IsZero()
}
