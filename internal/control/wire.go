package control

import (
	"errors"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
)

// request holds the arguments of a call.
type request struct {
	Jobs      []string `json:"jobs,omitempty"`
	Holds     []string `json:"holds,omitempty"`
	Hold      string   `json:"hold,omitempty"`
	Reference string   `json:"reference,omitempty"`
	Decision  string   `json:"decision,omitempty"`
	By        string   `json:"by,omitempty"`
	Why       string   `json:"why,omitempty"`
}

// response holds the results of a call. After a partial failure it has both decisions
// and an error.
type response struct {
	Decisions []decision `json:"decisions,omitempty"`
	Resolved  []failure  `json:"resolved,omitempty"` // for each hold
	failure
}

// failure is an encoded error. The zero value is nil.
type failure struct {
	Error   string `json:"error,omitempty"`
	NotHeld bool   `json:"not_held,omitempty"` // the error matches engine.ErrNotHeld
}

// decision is a recovery.Decision without its request, except for the job ID.
type decision struct {
	Job     string         `json:"job"`
	Kind    recovery.Kind  `json:"kind"`
	Reason  receipt.Reason `json:"reason,omitempty"`
	Message string         `json:"message,omitempty"`
	Error   string         `json:"error,omitempty"`
}

func (a *response) add(all []recovery.Decision) {
	for _, d := range all {
		out := decision{Job: d.Job, Kind: d.Kind, Reason: d.Reason, Message: d.Message}
		if d.Err != nil {
			out.Error = d.Err.Error()
		}
		a.Decisions = append(a.Decisions, out)
	}
}

func (a *response) decisions() (all []recovery.Decision) {
	for _, d := range a.Decisions {
		out := recovery.Decision{Kind: d.Kind, Reason: d.Reason, Message: d.Message}
		out.Job = d.Job
		if d.Error != "" {
			out.Err = errors.New(d.Error)
		}
		all = append(all, out)
	}
	return all
}

func failureOf(err error) failure {
	if err == nil {
		return failure{}
	}
	return failure{err.Error(), errors.Is(err, engine.ErrNotHeld)}
}

func (f failure) err() error {
	switch {
	case f.NotHeld:
		return notHeld(f.Error)
	case f.Error != "":
		return errors.New(f.Error)
	}
	return nil
}

// notHeld is engine.ErrNotHeld with the worker's message.
type notHeld string

func (e notHeld) Error() string { return string(e) }
func (e notHeld) Unwrap() error { return engine.ErrNotHeld }
