package jobs

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/match"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// State is the status of a job or an action, as shown to an operator.
type State string

// The states that operators see.
const (
	InProgress State = "In progress"
	OnHold     State = "On hold"
	Pending    State = "Pending"
	Waiting    State = "Waiting"
	Done       State = "Done"
	PartlyDone State = "Partly done" // some of the job's actions took effect, and others didn't
	Refused    State = "Refused"     // by the service
	Rejected   State = "Rejected"    // by an operator's decision about a hold
	Canceled   State = "Canceled"
	Expired    State = "Expired"
	Abandoned  State = "Abandoned"
	GivenUp    State = "Given up" // the job's code didn't succeed, and won't run again
	Damaged    State = "Damaged"
	Newer      State = "Newer version" // a newer version of the library wrote the job
	Unread     State = "Not read"
)

// States returns the states by which a search can filter, in lower case.
func States() (names []string) {
	for _, s := range searchable {
		names = append(names, strings.ToLower(string(s)))
	}
	return names
}

var searchable = []State{InProgress, OnHold, Pending, Done, Refused, Rejected, Canceled, Expired, Abandoned, Waiting, PartlyDone, GivenUp, Damaged, Newer}

// shownAs has the state that operators see for each state of the index.
var shownAs = [store.Ended]State{store.Active: InProgress, store.Held: OnHold, store.Pending: Pending, store.Waiting: Waiting}

// ShownAs returns the state that operators see for that of an open job in the index.
func ShownAs(indexed store.State) State { return shownAs[indexed] }

// Indexed is the inverse of [ShownAs]. It reports false for a state that the index doesn't have.
func (s State) Indexed() (_ store.State, isOpen bool) {
	if i := slices.Index(shownAs[:], s); i >= 0 {
		return store.State(i), true
	}
	return store.Ended, false
}

// IsOfJobs reports whether no action is ever in the state.
func (s State) IsOfJobs() bool { return s == Waiting || s == PartlyDone || s == GivenUp }

// ParseState returns the state with a name, however that is spelled. It also accepts the names that
// the index uses, such as held. An empty name gives an empty state.
func ParseState(name string) (State, error) {
	// British English doubles the l of canceled.
	plain := func(s string) string { return strings.ReplaceAll(match.Fold(s), "ll", "l") }
	for indexed, shown := range shownAs {
		if plain(name) == store.State(indexed).String() {
			return shown, nil
		}
	}

	if i := slices.IndexFunc(searchable, func(s State) bool { return plain(string(s)) == plain(name) }); i >= 0 {
		return searchable[i], nil
	}
	if display.Trim(name) == "" {
		return "", nil
	}
	return "", fmt.Errorf("unknown state %.40q: use one of %s", name, strings.Join(States(), ", "))
}

// StateOf returns the state of an action.
func StateOf(a *history.Action) State {
	switch {
	case a.CurrentHold() != nil:
		return OnHold
	case a.Status == history.Pending:
		return Pending
	case a.Status == history.Confirmed:
		return Done
	case a.Status == history.Abandoned:
		return Abandoned
	case a.Status != history.Rejected:
		return InProgress
	case a.Why != "":
		return Rejected
	}
	return cmp.Or(unrefused[a.Hold.Reason], Refused)
}

// unrefused has the states of the actions that were rejected, but not by their service.
var unrefused = map[receipt.Reason]State{receipt.ReasonCanceled: Canceled, receipt.ReasonExpired: Expired}

// State returns the state of the action or, if its job can't be read to the end, that of the job.
func (a *Action) State() State {
	if a.Timeline.Err != nil {
		return a.Timeline.State()
	}
	return StateOf(a.Action)
}

// State sums up all actions of the job, and what has become of its function.
func (t *Timeline) State() State {
	switch j := t.Job; {
	case t.unread:
		return Unread
	case errors.Is(t.Err, history.ErrUnsupported):
		return Newer
	case t.Err != nil:
		return Damaged
	case t.IsPauses() && len(j.Pauses.At(t.Now)) > 0:
		return InProgress
	case t.IsPauses():
		return Done
	case j.Urgent() != nil:
		return OnHold
	case j.Open() != nil:
		return StateOf(j.Open())
	case j.End.GivenUp:
		return GivenUp
	case j.Over():
		return SumUp(j.Actions)
	case j.Idle(), t.heartbeats != nil && !t.hasHeartbeat():
		return Waiting
	}
	return InProgress
}

// SumUp returns the state of a job whose actions have all ended.
func SumUp(actions []history.Action) State {
	done := 0
	var failed State // of the last action without success, unless another may have had an effect
	for i := range actions {
		switch state := StateOf(&actions[i]); {
		case state == Done:
			done++
		case failed != Abandoned:
			failed = state
		}
	}

	switch done {
	case len(actions):
		return Done
	case 0:
		return failed
	}
	return PartlyDone
}
