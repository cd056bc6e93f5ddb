package history

import (
	"fmt"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Erased is the type of the event that says that all earlier events of its job have lost their data.
// Like an enqueued request, it needs no claim.
const Erased = "ERASED"

// ErasedReason replaces the reason of a decision, which must not be empty.
const ErasedReason = "(erased)"

// Erase returns the events that erase the data of a job: new versions of those that have any,
// followed by [Erased]. It returns nil if there is no data left. The job must have ended.
func Erase(h *store.History) ([]store.Event, error) {
	j, err := Read(h)
	if err != nil {
		return nil, err
	}
	if j.Index().State != store.Ended {
		return nil, fmt.Errorf("job %q: %w", h.Job, store.ErrJobOpen)
	}

	var events []store.Event
	for _, r := range h.Records {
		blank, err := withoutData(r.Event)
		if err != nil {
			return nil, fmt.Errorf("job %q, event %q: %w", h.Job, r.EventID, err)
		}
		if blank != r.Event {
			events = append(events, blank)
		}
	}
	if len(events) == 0 {
		return nil, nil
	}

	step := j.Events + 1
	return append(events, store.Event{
		JobID: j.ID, EventID: ids.Event(j.ID, j.Attempt, ids.Random(), step), Attempt: j.Attempt, Step: step, Type: Erased,
		EmittedAtMS: time.Now().UnixMilli(),
	}), nil
}

// ToStore returns a new event as it must be stored. Evidence about an erased action, such as a late
// webhook, loses its data, because it would bring back what was erased. An operator's decision about
// that evidence keeps its reason.
func (j *Job) ToStore(e store.Event) (store.Event, error) {
	if j.ErasedMS == 0 || e.Type == store.HoldResolved {
		return e, nil
	}
	if a := j.Action(e.ActionID); a == nil || !a.Erased {
		return e, nil
	}
	return withoutData(e)
}

// IsErasedCopy reports whether blank is what erasing makes of the event original.
func IsErasedCopy(blank, original store.Event) bool {
	erased, err := withoutData(original)
	return err == nil && erased == blank
}

// markErased applies [Erased].
func (j *Job) markErased(r *store.Record) error {
	if !j.Over() {
		return fmt.Errorf("%w: %s of a job that is open", ErrMalformed, Erased)
	}

	j.ErasedMS = r.CommitMS
	j.awaitsErased = false
	for i := range j.Actions {
		j.Actions[i].Erased = true
	}
	return nil
}

// withoutData removes an event's data, and keeps all that the job's state depends on. Keys that this
// version doesn't know are removed too.
func withoutData(e store.Event) (_ store.Event, err error) {
	if e.Detail == "" {
		return e, nil
	}

	switch e.Type {
	case store.ActionRequested:
		e.Detail, err = eraseRequest(e.ActionID, e.Detail)
	case store.ActionPending, store.ActionConfirmed, store.Reconciled:
		e.Detail, err = rewrite(e.Detail, func(doc *receiptDoc) {
			doc.Supplied = nil
			doc.erase()
		})
	case store.HoldUnknown, store.ActionRejected:
		e.Detail, err = rewrite(e.Detail, func(h *Hold) {
			h.Message = ""
			h.Where = ""
			h.erase()
		})
	case store.HoldResolved:
		e.Detail, err = rewrite(e.Detail, func(r *Resolution) {
			r.Reason = ErasedReason
			r.Response = nil
		})
	case store.ComputeFinished:
		// With a digest that still matches, older versions find the job too new, not damaged.
		e.PayloadDigest = intent.Digest(nil)
		e.Detail, err = rewrite(e.Detail, func(c *Computation) { c.Value = Value{} })
	case store.Completed:
		e.PayloadDigest = ""
		e.Detail, err = rewrite(e.Detail, func(end *End) {
			end.Value = Value{}
			end.Message = ""
		})
	}
	return e, err
}

// rewrite decodes a detail, changes it, and encodes it again.
func rewrite[T any](detail string, change func(*T)) (string, error) {
	var doc T
	if err := Decode(detail, &doc); err != nil {
		return "", err
	}
	change(&doc)
	return Encode(doc)
}

// erase removes the headers and the body. Losing only headers counts as an omission too, or an SDK
// would take a response without its Location for the complete one.
func (doc *ResponseDoc) erase() {
	hadData := doc.Omitted || len(doc.Header) > 0 || doc.Body != "" || doc.Base64 != ""
	*doc = ResponseDoc{Code: doc.Code, Indirect: doc.Indirect, Omitted: hadData}
}

func eraseRequest(action, detail string) (string, error) {
	r, err := ParseRequest(action, detail)
	if err != nil || r.Erased != nil {
		return detail, err
	}

	return Request{
		Action: action, Target: r.Target, Method: r.Method, Expires: r.Expires,
		Terms:  r.Terms,
		Erased: &Hashes{Head: headHash(r.Intent), Fingerprint: fingerprint(r.Intent)},
	}.Encode()
}
