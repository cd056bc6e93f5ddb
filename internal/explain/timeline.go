package explain

import (
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// State is the status of a job or an action, as shown to an operator.
type State string

// The states.
const (
	InProgress State = "In progress"
	OnHold     State = "On hold"
	Waiting    State = "Waiting"
	Done       State = "Done"
	Refused    State = "Refused"
	Canceled   State = "Canceled"
	Abandoned  State = "Abandoned"
	Damaged    State = "Damaged"
	Unread     State = "Not read"
)

func stateOf(a *history.Action) State {
	if a.Conflict != "" {
		return OnHold
	}
	switch a.Status {
	case history.Held:
		return OnHold
	case history.Confirmed:
		return Done
	case history.Abandoned:
		return Abandoned
	case history.Rejected:
		if a.By != "" {
			return Canceled
		}
		return Refused
	}
	return InProgress
}

// Timeline is the interpreted history of a job.
type Timeline struct {
	store.History
	Facts *history.Job // derived from the valid events
	Err   error        // why the remaining events can't be read

	unread  bool            // Err is from the store, and says nothing about the job
	about   *history.Action // the action that a search has found; nil for the whole job
	decided *Decision       // the decision that it has found
}

// Open returns the action that is open or has contradictory evidence, or nil if
// there is none.
func (s *Timeline) Open() *history.Action {
	if a := s.Facts.Conflicted(); a != nil {
		return a
	}
	return s.Facts.Open()
}

// Last returns the action that the timeline is about: the one that a search has found, the
// open one, or else the last one.
func (s *Timeline) Last() *history.Action {
	if s.about != nil {
		return s.about
	}
	if a := s.Open(); a != nil || len(s.Facts.Actions) == 0 {
		return a
	}
	return &s.Facts.Actions[len(s.Facts.Actions)-1]
}

// State returns the job's state.
func (s *Timeline) State() State {
	a := s.Last()
	switch {
	case s.unread:
		return Unread
	case s.Err != nil:
		return Damaged
	case a != nil && (a.Status.Open() || a.Conflict != "" || s.about != nil || !s.Facts.Program):
		return stateOf(a)
	case s.Facts.Finished && s.Facts.Action(s.Facts.End.Action) != nil:
		return stateOf(s.Facts.Action(s.Facts.End.Action))
	case s.Facts.Finished:
		return Done
	case s.Facts.Claim.Worker == "":
		return Waiting
	}
	return InProgress
}

// Age formats the time since [Timeline.Last] was requested. It returns an empty string
// if the job can't be read.
func (s *Timeline) Age() string {
	ms := s.Facts.FirstMS
	if a := s.Last(); a != nil {
		ms = a.EmittedMS
	}
	if ms == 0 {
		return ""
	}
	return Age(time.Since(time.UnixMilli(ms)))
}

// JobsOf returns the job IDs of the entries.
func JobsOf(entries []store.Entry) []string {
	jobs := make([]string, len(entries))
	for i, e := range entries {
		jobs[i] = e.Job
	}
	return jobs
}
