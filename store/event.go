package store

import (
	"errors"
	"fmt"
	"log/slog"
)

// The event types. In a typical history, a worker claims the job (Started), records a request
// before sending it (ActionRequested), and then records the outcome (ActionConfirmed,
// ActionRejected or HoldUnknown). A job run by Worker.Job ends with Completed. The guide to formats
// has the [details of each type].
//
// [details of each type]: https://github.com/intentlog/intentlog/blob/main/docs/formats.md#events
const (
	Started         = "STARTED"          // a caller has claimed or released the job
	ComputeStarted  = "COMPUTE_STARTED"  // a computation has started
	ComputeFinished = "COMPUTE_FINISHED" // the result of a computation
	ActionRequested = "ACTION_REQUESTED" // the complete request of an action, before it is sent
	ActionPending   = "ACTION_PENDING"   // the service has accepted the request; the result comes later
	ActionConfirmed = "ACTION_CONFIRMED" // the request took effect; contains the receipt
	Reconciled      = "RECONCILED"       // a lookup found the receipt
	ActionRejected  = "ACTION_REJECTED"  // rejected, expired or canceled: there is no effect, and never will be
	HoldUnknown     = "HOLD_UNKNOWN"     // the outcome is unknown; the action is held
	HoldResolved    = "HOLD_RESOLVED"    // a hold was resolved; contains the decision and its reason
	Completed       = "COMPLETED"        // the job has finished
)

// Limits on a single call to Append. Exceeding them returns [ErrTooLarge].
const (
	MaxDetail = 1536 << 10 // size of an event's Detail, in bytes
	MaxEvents = 64         // number of events
)

// Event is one entry in a job's history. Its fields are the nine columns of the log, in order. In
// every store, a column has the name of its field's JSON tag, and the last one is named detail.
//
// Detail may contain a payload, so it is omitted when an Event is formatted, logged or encoded as
// JSON.
type Event struct {
	JobID         string `json:"job_id"`
	EventID       string `json:"event_id"`       // unique within the log: JOB/ATTEMPT.CALL/STEP, where CALL identifies the writer
	Attempt       int32  `json:"attempt"`        // number of the claim that the event belongs to, from 1
	Step          int32  `json:"step"`           // position in the job's history, from 1
	Type          string `json:"event_type"`     // one of the event types, such as [Started]
	ActionID      string `json:"action_id"`      // JOB/NAME; empty if the event is not about an action
	PayloadDigest string `json:"payload_digest"` // SHA-256 of the payload in lower-case hex; empty if there is none
	EmittedAtMS   int64  `json:"emitted_at_ms"`  // by the writer's clock, in Unix milliseconds
	Detail        string `json:"-"`              // the complete request for ActionRequested, otherwise a small JSON document
}

// CheckAppend validates the arguments of [Store.Append]. It returns an error if the events belong
// to another job, aren't numbered consecutively from after, or are too large. Every implementation
// of Append must call it first.
func CheckAppend(job string, after Head, events []Event) error {
	if job == "" {
		return errors.New("job ID is empty")
	}
	if len(events) > MaxEvents {
		return fmt.Errorf("job %q: %w: %d events, and the limit is %d", job, ErrTooLarge, len(events), MaxEvents)
	}

	for i := range events {
		e := &events[i]
		switch {
		case e.JobID != job:
			return fmt.Errorf("job %q: event %q belongs to job %q", job, e.EventID, e.JobID)
		case e.Step != after.Events+int32(i)+1:
			return fmt.Errorf("job %q: event %q has step %d, want %d", job, e.EventID, e.Step, after.Events+int32(i)+1)
		case len(e.Detail) > MaxDetail:
			return fmt.Errorf("%w: event %q has a detail of %d bytes, and the limit is %d", ErrTooLarge, e.EventID, len(e.Detail), MaxDetail)
		}
	}
	return nil
}

// CheckComplete returns [ErrCorrupt] unless the records belong to the job and run without gaps from
// step 1 to the head. The library calls it before it decides anything from a history, so that a
// partial read is never mistaken for a complete one.
func (h *History) CheckComplete() error {
	if int(h.Events) != len(h.Records) {
		return fmt.Errorf("job %q: %w: read %d events, want %d", h.Job, ErrCorrupt, len(h.Records), h.Events)
	}
	if n := len(h.Records); n > 0 && h.Last != h.Records[n-1].EventID {
		return fmt.Errorf("job %q: %w: last event is %q, want %q", h.Job, ErrCorrupt, h.Records[n-1].EventID, h.Last)
	}

	for i := range h.Records {
		if e := &h.Records[i].Event; e.Step != int32(i)+1 || e.JobID != h.Job {
			return fmt.Errorf("job %q: %w: event %d is step %d of job %q", h.Job, ErrCorrupt, i+1, e.Step, e.JobID)
		}
	}
	return nil
}

// String describes the event without its detail, which may contain a payload.
func (e Event) String() string {
	return fmt.Sprintf("%q %q action=%q detail=%d bytes", e.EventID, e.Type, e.ActionID, len(e.Detail))
}

// GoString omits the detail from %#v.
func (e Event) GoString() string { return "store.Event{" + e.String() + "}" }

// LogValue returns the text of String, without the detail.
func (e Event) LogValue() slog.Value { return slog.StringValue(e.String()) }
