// Package jobs reads jobs for operators, and says what state they are in.
//
// A [Timeline] is a whole job, and an [Action] is one of its requests. A [Listed] is a job with its
// entry in the index. Nothing here writes to the log.
package jobs

import (
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Timeline is a whole job: its events, and the state that is derived from them.
type Timeline struct {
	ID      string
	Records []store.Record
	Now     time.Time    // time of the read, by the store's clock
	Job     *history.Job // derived from the valid events
	Err     error        // why the remaining events can't be read

	Decisions []*Decision // by operators, in order

	unread     bool          // Err is from the store, and says nothing about the job
	sent       []sentRequest // of all actions, in order
	heartbeats Heartbeats    // nil if they are unknown
}

// sentRequest is a request that may have arrived, with the event that ended it.
type sentRequest struct {
	action string
	end    *store.Record
}

// NewTimeline derives a job's state from its history.
func NewTimeline(h store.History) *Timeline {
	t := &Timeline{ID: h.Job, Records: h.Records, Now: h.Now, Job: &history.Job{ID: h.Job}}
	for i := 0; i < len(h.Records) && t.Err == nil; i++ {
		t.Err = t.apply(&h.Records[i])
	}
	t.Decisions = t.decisions()
	return t
}

// apply applies the job's next event, and notes if it ends a request that may have arrived.
func (t *Timeline) apply(r *store.Record) error {
	open := t.Job.Open()
	if open == nil {
		return t.Job.Apply(r)
	}

	action := open.ID
	sentBefore := open.Sent
	err := t.Job.Apply(r)
	if err == nil && t.Job.Action(action).Sent > sentBefore {
		t.sent = append(t.sent, sentRequest{action, r})
	}
	return err
}

// CanGiveUp reports whether to offer giving up the job: it has no open action, but its code
// hasn't finished.
func (t *Timeline) CanGiveUp() bool {
	return t.Err == nil && t.Job.Open() == nil && !t.Job.Over() && !t.IsPauses()
}

// EventsAt returns how many of the job's events were committed by a time. The zero time means now.
func (t *Timeline) EventsAt(seen time.Time) int32 {
	newer := slices.IndexFunc(t.Records, func(r store.Record) bool { return r.CommitMS > seen.UnixMilli() })
	if seen.IsZero() || newer < 0 {
		return int32(len(t.Records))
	}
	return int32(newer)
}

// UpTo returns the job as it was after its first events.
func (t *Timeline) UpTo(events int32) *Timeline {
	if int(events) >= len(t.Records) {
		return t
	}
	return NewTimeline(store.History{Job: t.ID, Records: t.Records[:events], Now: t.Now})
}

// IsClaimed reports whether a worker may be sending one of the job's requests.
func (t *Timeline) IsClaimed() bool {
	return !t.Job.Idle() && t.Now.Sub(time.UnixMilli(t.Job.LastMS)) < t.Job.Claim.Lease()
}

// IsPauses reports whether the timeline is that of the log's pauses, and not of a program's job.
func (t *Timeline) IsPauses() bool {
	return t.ID == ids.Pauses && t.Err == nil && len(t.Job.Actions) == 0
}
