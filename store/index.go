package store

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Index is the summary of an open job that lets a store list the job without reading its events. It
// is derived from the history and can be rebuilt. Workers use it only to find jobs, never as
// evidence of what happened to an action.
type Index struct {
	State  State
	Worker string // ID of the worker that is processing the job; empty if there is none
	Target string // target of the open action; empty if there is none
	Reason string // why the open action is held, or was held before the retry that it is waiting for; otherwise empty

	// Since is when the open action's request was committed or, for a [Waiting] job, its last event.
	// If it is zero, Append uses the current commit time.
	Since time.Time
	// Wait is how long until a worker should process the job. [Never] means that the job is waiting
	// for an operator's decision or for a call to Worker.Job.
	Wait time.Duration
}

// Never is the [Index].Wait of a job that no worker can continue on its own.
const Never time.Duration = 1<<63 - 1

// State is the state of a job in the index. The zero State is Active.
type State uint8

// The states of a job.
const (
	Active  State = iota // an action is in progress, or waits for a worker
	Held                 // an action is held, perhaps for a contradiction after its outcome
	Waiting              // the next call of Worker.Job must continue the job
	Pending              // the service has accepted an action, and its result comes later
	Ended                // the job has ended; the store removes it from the index
)

var stateNames = [...]string{"active", "held", "waiting", "pending", "ended"}

// String returns the state's name in lower case, as stored in the SQL tables.
func (s State) String() string {
	if int(s) < len(stateNames) {
		return stateNames[s]
	}
	return "unknown"
}

// Queue is one of the three queues in which open jobs wait for a worker. A Worker serves them side
// by side, so that a backlog in one doesn't delay the others.
type Queue uint8

// The queues. The indexes of the SQL stores contain these values.
const (
	Enqueued Queue = 0 // actions that no worker has tried yet
	Retries  Queue = 1 // holds, retries that an operator has allowed, and claims, which are due when their lease ends
	Polls    Queue = 2 // pending actions
)

// Queue returns the queue in which the job waits.
func (x Index) Queue() Queue {
	switch {
	case x.State == Pending:
		return Polls
	case x.State == Active && x.Worker == "" && x.Reason == "":
		return Enqueued
	}
	return Retries
}

// Entry is an open job in the index. Its Wait is the time that was left until Due when the store
// returned the entry, so it is zero for a job that is due. A Wait of [Never] stays Never.
type Entry struct {
	Job    string
	Events int32 // number of events
	Index
	Due time.Time // when a worker should process the job, by the store's clock; zero for [Never]
}

// Filter selects index entries. An entry must match every field that is set.
type Filter struct {
	States                 []State // any of these states
	Target, Reason, Worker string
	Manual                 bool      // whether to select only jobs whose Wait is [Never]
	Contains               string    // a substring of the job ID
	Until                  time.Time // selects entries whose Since is at or before this time

	After Entry // the last entry of the previous page; zero for the first page
	Limit int   // maximum number of entries; defaults to 100
}

// Match reports whether f selects e.
func (f *Filter) Match(e *Entry) bool {
	return (len(f.States) == 0 || slices.Contains(f.States, e.State)) &&
		(f.Target == "" || f.Target == e.Target) &&
		(f.Reason == "" || f.Reason == e.Reason) &&
		(f.Worker == "" || f.Worker == e.Worker) &&
		(!f.Manual || e.Due.IsZero()) &&
		strings.Contains(e.Job, f.Contains) &&
		(f.Until.IsZero() || !e.Since.After(f.Until)) &&
		cmp.Or(e.Since.Compare(f.After.Since), strings.Compare(e.Job, f.After.Job)) > 0
}

// Group counts the open jobs that share a state, target, reason and value of Manual.
type Group struct {
	State          State
	Target, Reason string
	Manual         bool      // whether the jobs' Wait is [Never]
	Jobs           int       // number of jobs
	Oldest         time.Time // earliest Since of the jobs
}
