package engine

import (
	"errors"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/limit"
)

// Place is a job's place in the scheduler of Worker.Run. Through it, the scheduler learns a
// target's limits, and which of its jobs are only waiting for them.
type Place interface {
	// Admit is called once for each action that needs its service, before anything is sent or
	// recorded for it. If it returns false, the recovery ends with [ErrNoRoom]. actionsLeft counts
	// this action and the job's later ones, and waited is the time since the job's last event.
	Admit(target string, window limit.Window, actionsLeft int, waited time.Duration) bool
	// SetWaiting is called before and after each wait for the target's limits.
	SetWaiting(isWaiting bool)
}

// ErrNoRoom reports that a [Place] has turned an action away. Nothing was done for it.
var ErrNoRoom = errors.New("the target has no room for the job")

// admit reports whether the scheduler lets the resolver take a step.
func (s *resolver) admit(next decide.Step) bool {
	// Allowing a resend gives the call a grant, and then it would be too late to turn back.
	needsService := next.Verb == decide.Send || next.Verb == decide.LookUp || next.Resolve == history.Retry
	if s.place == nil || s.isAdmitted || !needsService {
		return true
	}

	window := s.svc.Limiter.Window(next.Verb == decide.LookUp)
	waited := s.journal.clock.earliest().Sub(time.UnixMilli(s.journal.state.LastMS))
	s.isAdmitted = s.place.Admit(s.req.Target, window, s.journal.state.ActionsFrom(s.action), waited)
	return s.isAdmitted
}

func (s *resolver) setWaiting(isWaiting bool) {
	if s.place != nil {
		s.place.SetWaiting(isWaiting)
	}
}
