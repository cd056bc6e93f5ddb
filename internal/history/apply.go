package history

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// Apply updates the job with its next event. After an error the Job must not be used.
func (j *Job) Apply(r *store.Record) error { return j.add(r, false, nil) }

// ApplyOwn is like [Job.Apply], but for an event that this process has just created. It skips
// the checks of the event's content. decoded is the value of its detail, or nil.
func (j *Job) ApplyOwn(r *store.Record, decoded any) error { return j.add(r, true, decoded) }

func (j *Job) add(r *store.Record, own bool, decoded any) error {
	if err := j.apply(r, own, decoded); err != nil {
		return fmt.Errorf("job %q, event %q: %w", r.JobID, r.EventID, err)
	}
	j.Events, j.Last, j.LastMS = r.Step, r.EventID, r.CommitMS
	j.Size += 64 + len(r.Detail)
	j.FirstMS = cmp.Or(j.FirstMS, r.CommitMS)
	// Only the first open action may be sent. If it was recorded by Enqueue, it needs a new
	// claim first: the call with the current claim doesn't know of it.
	if a := j.Open(); a != nil && a.Unclaimed() && j.Claim.Worker != "" && (!a.queued || r.Type == store.Started) {
		a.next, a.queued, a.Free, a.SendableMS = false, false, true, cmp.Or(a.SendableMS, r.CommitMS)
	}
	return nil
}

func (j *Job) apply(r *store.Record, own bool, decoded any) error {
	e := &r.Event
	call, err := j.checkPosition(e)
	if err != nil {
		return err
	}
	switch e.Type {
	case store.Started:
		c, ok := decoded.(detail.Claim)
		if !ok {
			c, err = detail.ParseClaim(e.Detail)
		}
		j.claim(r, call, c)
		return err
	case store.ActionRequested:
		return j.request(r, call, own)
	case store.ComputeStarted, store.ComputeFinished:
		return j.compute(e)
	case store.Completed:
		if a := j.Open(); a != nil {
			return fmt.Errorf("%w: COMPLETED while action %q is %s", detail.ErrMalformed, a.ID, a.Status)
		}
		j.Finished = true
		if e.Detail != "" {
			return detail.Decode(e.Detail, &j.End)
		}
		return nil
	}
	a := j.Action(e.ActionID)
	switch {
	case a == nil:
		return fmt.Errorf("%w: %s of action %q without ACTION_REQUESTED", detail.ErrMalformed, e.Type, e.ActionID)
	case a.Digest != e.PayloadDigest:
		return fmt.Errorf("%w: %s has payload digest %q, but the request has %q", detail.ErrMalformed, e.Type, e.PayloadDigest, a.Digest)
	case e.Type == store.ActionConfirmed || e.Type == store.Reconciled:
		if !own && !detail.IsReceiptOf(e.Detail, a.ID, a.Digest) {
			return fmt.Errorf("%w: the receipt is not for action %q", detail.ErrMalformed, a.ID)
		}
		if a.confirm(r); a.Conflict != "" {
			j.conflict = a.ID
		}
		return nil
	case !a.Status.Open():
		return fmt.Errorf("%w: %s of action %q, which is %s", detail.ErrMalformed, e.Type, a.ID, a.Status)
	}
	switch e.Type {
	case store.ActionRejected:
		a.Status, a.SettledMS, a.Reason = Rejected, r.CommitMS, detail.Hold{}
		return detail.Decode(e.Detail, &a.Reason)
	case store.HoldUnknown:
		a.Status, a.Hold, a.HeldMS, a.Reason, a.Holds = Held, e.EventID, r.CommitMS, detail.Hold{}, a.Holds+1
		if err := detail.Decode(e.Detail, &a.Reason); err != nil {
			return err
		}
		switch {
		case !a.Reason.Unsent:
			a.Sent, a.Free, a.next, a.QuietMS = true, false, false, r.CommitMS
		case !a.Sent:
			a.SendableMS = 0
		}
		return nil
	}
	return a.resolve(r)
}

// checkPosition checks that an event can follow the events before it, and returns the call in its ID.
func (j *Job) checkPosition(e *store.Event) (call string, err error) {
	j.ID = cmp.Or(j.ID, e.JobID)
	call, ok := ids.Owner(e.EventID, e.JobID, e.Attempt, e.Step)
	switch {
	case !known(e.Type):
		return "", fmt.Errorf("%w: type %q", detail.ErrUnsupported, e.Type)
	case e.JobID != j.ID || !ok || ids.Check("job ID", e.JobID, ids.Max) != nil:
		return "", fmt.Errorf("%w: the event ID does not match job %q, attempt %d, step %d", detail.ErrMalformed, j.ID, e.Attempt, e.Step)
	case e.Step != j.Events+1:
		return "", fmt.Errorf("%w: step %d, want %d", detail.ErrMalformed, e.Step, j.Events+1)
	case e.Type == store.Started && e.Attempt != j.Attempt+1:
		return "", fmt.Errorf("%w: attempt %d, want %d", detail.ErrMalformed, e.Attempt, j.Attempt+1)
	case e.Type != store.Started && (e.Attempt != j.Attempt || call != j.Call && e.Type != store.ActionRequested):
		return "", fmt.Errorf("%w: %s by a call without a claim", detail.ErrMalformed, e.Type)
	case !utf8.ValidString(e.Detail):
		return "", fmt.Errorf("%w: the detail is not UTF-8", detail.ErrMalformed)
	}
	return call, nil
}

func known(typ string) bool {
	switch typ {
	case store.Started, store.ComputeStarted, store.ComputeFinished, store.ActionRequested, store.ActionConfirmed,
		store.Reconciled, store.ActionRejected, store.HoldUnknown, store.HoldResolved, store.Completed:
		return true
	}
	return false
}

// claim applies STARTED. If the previous call may have sent a request, the outcome of that
// request is unknown from then on.
func (j *Job) claim(r *store.Record, call string, c detail.Claim) {
	if a := j.Open(); a != nil && a.Status == Requested && j.Claim.Worker != "" && !a.next && !c.Unsent {
		a.Sent, a.Free, a.QuietMS = true, false, r.CommitMS
	}
	if a := j.Open(); a != nil && a.bare && c.Terms != nil {
		a.bare, a.terms = false, c.Terms
	}
	j.Attempt, j.Call, j.Claim, j.Computing = r.Attempt, call, c, ""
	if c.Omitted != "" {
		j.Omitted = append(j.Omitted, c.Omitted)
	}
	j.Program = j.Program || c.Program
}

// request applies ACTION_REQUESTED. The event belongs to the call with the claim, or to an
// Enqueue, which claims nothing.
func (j *Job) request(r *store.Record, call string, own bool) error {
	e, queued := &r.Event, call != j.Call || j.Claim.Worker == ""
	name, ok := ids.Name(j.ID, e.ActionID)
	switch {
	case !ok || ids.CheckName(name) != nil:
		return fmt.Errorf("%w: action ID %q, want JOB/NAME", detail.ErrMalformed, e.ActionID)
	case j.Finished && !queued:
		return fmt.Errorf("%w: action %q requested after COMPLETED", detail.ErrMalformed, e.ActionID)
	case j.Action(e.ActionID) != nil:
		return fmt.Errorf("%w: action %q is already recorded", detail.ErrMalformed, e.ActionID)
	}
	if !own {
		body, err := detail.Body(e.Detail)
		if err != nil {
			return fmt.Errorf("%w: request: %w", detail.ErrMalformed, err)
		}
		if intent.Digest([]byte(body)) != e.PayloadDigest {
			return fmt.Errorf("%w: the payload does not match its digest", detail.ErrMalformed)
		}
	}
	j.Actions = append(j.Actions, Action{
		ID: e.ActionID, Status: Requested, Digest: e.PayloadDigest, Detail: e.Detail, RequestedMS: r.CommitMS, EmittedMS: e.EmittedAtMS,
		next: true, queued: queued, bare: queued,
	})
	if n := len(j.Actions) - 2; n == 0 {
		j.byID = map[string]int{j.Actions[0].ID: 0}
	} else if n > 0 {
		j.byID[j.Actions[n].ID] = n
	}
	return nil
}

func (j *Job) compute(e *store.Event) error {
	var c detail.Computation
	if err := detail.Decode(e.Detail, &c); err != nil {
		return err
	}
	if e.Type == store.ComputeStarted {
		j.Computing = c.Name
		return nil
	}
	result, err := c.Bytes()
	_, before, _ := j.Result(c.Name)
	switch {
	case err != nil:
		return fmt.Errorf("%w: result of %q: %w", detail.ErrMalformed, c.Name, err)
	case intent.Digest(result) != e.PayloadDigest:
		return fmt.Errorf("%w: the result of %q does not match its digest", detail.ErrMalformed, c.Name)
	case before || c.Name == "":
		return fmt.Errorf("%w: computation %q has no name, or already has a result", detail.ErrMalformed, c.Name)
	}
	j.Computing = ""
	j.Results = append(j.Results, c)
	return nil
}

// confirm applies a receipt. A second receipt may be for the same effect, as with RECONCILED
// and ACTION_CONFIRMED, or for another one, which is a conflict.
func (a *Action) confirm(r *store.Record) {
	switch {
	case a.Receipt == "":
		a.Receipt = r.Detail
	case a.Receipt != r.Detail:
		one, two := detail.Reference(a.Receipt), detail.Reference(r.Detail)
		if one != "" && two != "" && one != two {
			a.Conflict = fmt.Sprintf("two effects: the receipts have references %.80q and %.80q", one, two)
		} else if one == "" {
			a.Receipt = r.Detail // the second receipt has a reference
		}
	}
	if a.Status == Rejected {
		a.Conflict = "the action was rejected, but a receipt shows that it took effect"
	}
	if a.Status != Confirmed {
		a.Status, a.SettledMS, a.By, a.Why = Confirmed, r.CommitMS, "", ""
	}
}

// resolve applies HOLD_RESOLVED. The event has the ID of its hold, so that it can't end another
// one.
func (a *Action) resolve(r *store.Record) error {
	var d detail.Resolution
	if err := detail.Decode(r.Detail, &d); err != nil {
		return err
	}
	switch {
	case a.Status != Held || d.Hold != a.Hold:
		return fmt.Errorf("%w: HOLD_RESOLVED of hold %q, but the action is %s and its last hold is %q", detail.ErrMalformed, d.Hold, a.Status, a.Hold)
	case d.By == "" || strings.TrimSpace(d.Reason) == "":
		return fmt.Errorf("%w: HOLD_RESOLVED without a name or a reason", detail.ErrMalformed)
	}
	switch d.Decision {
	case detail.Retry:
		a.Status = Requested
		switch d.By {
		case detail.ByLookup: // keeps an unused permission to send
			a.SendableMS = cmp.Or(a.SendableMS, r.CommitMS)
		case detail.BySetting:
			a.Free, a.Settings = true, a.Settings+1
		default:
			a.Free, a.next, a.Decisions = false, true, a.Decisions+1
		}
		return nil
	case detail.Confirm:
		a.Status, a.Reference = Confirmed, d.Reference
	case detail.Reject:
		a.Status = Rejected
	case detail.GiveUp:
		a.Status = Abandoned
	default:
		return fmt.Errorf("%w: decision %q", detail.ErrUnsupported, d.Decision)
	}
	a.SettledMS, a.By, a.Why = r.CommitMS, d.By, d.Reason
	return nil
}
