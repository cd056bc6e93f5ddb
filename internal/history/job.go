package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/store"
)

// Job is the state of a job after its events. The zero Job has no events. Job is not safe for
// concurrent use.
type Job struct {
	ID string
	store.Head

	// The current claim: the last STARTED event. Later events belong to it.
	Attempt int32  // number of the claim; 0 if there is none
	Call    string // ID of the call that made it, as in event IDs
	Claim   detail.Claim

	Actions   []Action
	Omitted   []string             // see [detail.Claim]
	Results   []detail.Computation // finished computations, in order
	Computing string               // name of the computation in progress under this claim; may be empty

	Program  bool       // the job belongs to Worker.Job, and is open until Finished
	Finished bool       // COMPLETED is recorded
	End      detail.End // detail of COMPLETED

	FirstMS, LastMS int64 // commit times of the first and the last event
	Size            int   // approximate memory size of the events, in bytes

	settled  int            // number of leading actions that have an outcome
	conflict string         // the ID of an action with a Conflict
	byID     map[string]int // index in Actions, of all but the last
}

// NotYet is the commit time of an event that is applied before it is stored. See [Job.Took].
const NotYet = -1

// Took sets the commit time of the events that were applied with [NotYet].
func (j *Job) Took(ms int64) {
	times := append(make([]*int64, 0, 32), &j.FirstMS, &j.LastMS)
	for _, i := range [...]int{j.settled - 1, j.settled, len(j.Actions) - 1} {
		if i >= 0 && i < len(j.Actions) {
			a := &j.Actions[i]
			times = append(times, &a.RequestedMS, &a.SendableMS, &a.QuietMS, &a.HeldMS, &a.SettledMS)
		}
	}
	for _, at := range times {
		if *at == NotYet {
			*at = ms
		}
	}
}

// Read returns the state of a job after its complete history.
func Read(h *store.History) (*Job, error) {
	j := &Job{ID: h.Job}
	for i := range h.Records {
		if err := j.Apply(&h.Records[i]); err != nil {
			return j, err
		}
	}
	return j, nil
}

// Open returns the first action without an outcome, or nil. No other action of the job may be
// sent before it has one.
func (j *Job) Open() *Action {
	for ; j.settled < len(j.Actions); j.settled++ { // outcomes are final
		if a := &j.Actions[j.settled]; a.Status.Open() {
			return a
		}
	}
	return nil
}

// Action returns the action with the given ID, or nil.
func (j *Job) Action(id string) *Action {
	if n := len(j.Actions); n > 0 && j.Actions[n-1].ID == id {
		return &j.Actions[n-1]
	}
	if i, ok := j.byID[id]; ok {
		return &j.Actions[i]
	}
	return nil
}

// Idle reports whether the history shows that no call is processing the job.
func (j *Job) Idle() bool {
	if a := j.Open(); a != nil {
		return j.Claim.Worker == "" || a.Status == Held || a.Unclaimed()
	}
	return j.Claim.Worker == "" || !j.Claim.Program || j.Finished
}

// SetBack reports whether now, by the store's clock, is more than a second before the last event.
func (j *Job) SetBack(now time.Time) bool { return now.UnixMilli() < j.LastMS-1000 }

// Over reports whether the job has ended.
func (j *Job) Over() bool {
	return j.Open() == nil && (j.Finished || !j.Program && j.Events > 0 && len(j.Actions) > 0)
}

// Conflicted returns an action with contradictory evidence, or nil. See Action.Conflict.
func (j *Job) Conflicted() *Action { return j.Action(j.conflict) }

// Result returns the recorded result of a computation, and whether there is one.
func (j *Job) Result(name string) (result []byte, known bool, err error) {
	i := slices.IndexFunc(j.Results, func(c detail.Computation) bool { return c.Name == name })
	if i < 0 {
		return nil, false, nil
	}
	result, err = j.Results[i].Bytes()
	return result, err == nil, err
}

// String describes the job, its claim and its actions, without payloads.
func (j Job) String() string {
	return fmt.Sprintf("job %q, %d events, attempt %d of %q, finished %t, actions %v", j.ID, j.Events, j.Attempt, j.Claim.Worker, j.Finished, j.Actions)
}

// GoString omits payloads from %#v.
func (j Job) GoString() string { return "history.Job{" + j.String() + "}" }
