package intentlog

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ready"
	"github.com/intentlog/intentlog/receipt"
)

// Hold describes an action that is on hold, because it isn't safe or possible to continue, or
// because the evidence about it is contradictory. The [manual] says what to do for each
// Reason.
//
// The action's ID is in Intent.Action, and MayHaveArrived reports whether the service may have
// processed one of its requests. ID may be empty if there is no hold in the log to resolve, as in a
// [HeldError] for a request that is still being sent.
//
// Formatting a Hold, logging it or encoding it as JSON omits the payload.
//
// [manual]: https://github.com/intentlog/intentlog/blob/main/docs/holds.md
type Hold struct {
	receipt.Request
	ID           string         `json:"id,omitempty"`      // identifies the hold, for Resolve
	Reason       receipt.Reason `json:"reason"`            // why the action is held
	Message      string         `json:"message,omitempty"` // the error that caused the hold; at most 256 bytes
	Since        time.Time      `json:"since,omitzero"`    // when this hold began; a retry resets it, but not Recorded
	AutoResolves bool           `json:"auto_resolves"`     // whether recovery may resolve it without an operator

	// LaterActions lists the IDs of the job's actions that were recorded after this one, if the
	// reason is contradicted or duplicate_effect. They may have relied on the outcome that is now
	// in question: if one of them charged a second card, for example, it may need a refund.
	LaterActions []string `json:"later_actions,omitempty"`

	// Failure says how the action's requests have ended, as "intentctl list" does: with an HTTP
	// status, a word such as timeout or disconnected, or several of those joined with "+". It helps
	// to sort holds, but proves nothing. Unlike Message, it never quotes the service.
	Failure string `json:"failure,omitempty"`
}

// String returns the action ID, the reason and the message.
func (h Hold) String() string {
	text := fmt.Sprintf("%s is held (%s)", cmp.Or(h.Intent.Action, h.Job), h.Reason) // a corrupt job has no readable action
	if h.Message != "" {
		text += ": " + h.Message
	}
	return text
}

// GoString omits the payload from %#v.
func (h Hold) GoString() string { return "intentlog.Hold{" + h.String() + "}" }

// LogValue returns a group with the hold's ID, its action, its reason and its failure. It omits the
// payload and Message, in which the service may have quoted the payload. If [Target.Ready] has
// failed, the group also has a cause that says so.
func (h Hold) LogValue() slog.Value {
	attrs := []slog.Attr{
		slog.String("id", h.ID),
		slog.String("action", cmp.Or(h.Intent.Action, h.Job)),
		slog.String("reason", string(h.Reason)),
	}
	if h.Failure != "" {
		attrs = append(attrs, slog.String("failure", h.Failure))
	}
	if ready.IsFailure(h.Reason, h.Message) {
		attrs = append(attrs, slog.String("cause", ready.Failed))
	}
	return slog.GroupValue(attrs...)
}

// HeldError reports that the action has no outcome yet, and is on hold. If Decision.Apply returns
// one whose AutoResolves is false, ask an operator for a decision. Any other hold whose Recorded is
// long ago has stalled, and needs its cause fixed instead. A Worker reports both through its
// OnHold.
//
// Decision.Apply also returns a HeldError for a confirmed action that has a duplicate.
//
// Don't retry under another name, because the request could then take effect twice. That is true
// even if MayHaveArrived is false: no request has been processed so far, but recovery will send one
// unless you withdraw it with recovery.Cancel or Worker.Cancel. Recovery never sends a write of
// Worker.Wrap, so keep its message and call again.
//
// Use [errors.AsType] to get at the fields. To test for a reason, compare the Reason field;
// errors.Is doesn't match it.
type HeldError struct {
	Hold

	// Waiting is the ID of the requested action, if this call didn't send it because an earlier
	// action of the job is held, or another caller is busy with a different step of the job. This
	// call didn't record it either, so call again later. Waiting is empty if another caller is
	// sending the requested action itself. In an error from Worker.Job, Worker.Call or
	// worker.Compute, it can be empty even though the remaining work isn't recorded.
	Waiting string `json:"waiting,omitempty"`

	// Response is the response that caused the hold, such as a 500 or a 422. It is zero if there
	// was none, or if a later check has replaced the hold. If Waiting is set, it belongs to the
	// earlier action.
	Response receipt.Response `json:"response,omitzero"`

	// Cause is why the call stopped working on the action, such as a canceled context. It is
	// usually nil, and never the hold's Reason.
	Cause error `json:"-"`
}

// Error describes the hold, including its Message, which may quote the payload.
func (e *HeldError) Error() string {
	var text string
	switch {
	case e.Waiting != "":
		text = fmt.Sprintf("action %q is waiting: %s", e.Waiting, e.Hold)
	case e.Intent.Action == "":
		text = "job " + e.Hold.String()
	default:
		text = "action " + e.Hold.String()
	}

	if e.Reason == receipt.ReasonUnclearRefusal {
		text += "; the contract doesn't declare this response final (for a 4xx status, see HTTP.FinalStatuses), " +
			"so check with the service whether any request took effect, and record the answer with Resolve or intentctl"
	}
	switch {
	case e.Reason != receipt.ReasonAwaitingCall:
	case e.MayHaveArrived: // It can't be canceled.
		text += "; no worker will send it, so make the same call again, or check with the service, and confirm or reject the action"
	default:
		text += "; no worker will send it, so make the same call again, or cancel the action"
	}
	if e.Cause != nil && !strings.Contains(text, e.Cause.Error()) {
		text += "; " + e.Cause.Error()
	}
	return text
}

// Unwrap returns Cause.
func (e *HeldError) Unwrap() error { return e.Cause }

// LogValue returns the error's text without Message, in which the service may have quoted the
// payload. It shows the status code of Response instead, or else the hold's Failure, or says that
// [Target.Ready] has failed. The Message of a pause is the operator's, and stays.
func (e *HeldError) LogValue() slog.Value {
	short := *e
	switch {
	case e.Reason == receipt.ReasonPaused:
	case ready.IsFailure(e.Reason, e.Message):
		short.Message = ready.Failed
	case e.Response.StatusCode != 0:
		short.Message = fmt.Sprint("status ", e.Response.StatusCode)
	default:
		short.Message = e.Failure
	}
	return slog.StringValue(short.Error())
}

// PendingError reports that the service has accepted the request and will report the result later.
// The request is never sent again. Recovery polls the contract's Lookup for the result, and you
// can pass a webhook to recovery.Report or Worker.Report.
//
// It matches [receipt.ErrPending] unless Waiting is set.
type PendingError struct {
	Action  string           `json:"action"`            // the ID of the pending action
	Receipt *receipt.Receipt `json:"receipt,omitempty"` // the service's response, with its Reference
	// Waiting is the ID of the requested action, if an earlier action of the job is the one that
	// is pending. The waiting action was not sent.
	Waiting string `json:"waiting,omitempty"`
}

// Error names the pending action, and the waiting one if there is one.
func (e *PendingError) Error() string {
	if e.Waiting != "" {
		return fmt.Sprintf("action %q is waiting: %s is pending", e.Waiting, e.Action)
	}
	return fmt.Sprintf("action %q is pending", e.Action)
}

// Is reports whether target is [receipt.ErrPending], and the requested action is the pending one.
func (e *PendingError) Is(target error) bool { return target == receipt.ErrPending && e.Waiting == "" }

// RejectedError reports that the action had no effect and never will: the service or an operator
// rejected it, it expired, or it was canceled. It matches [ErrNoEffect].
type RejectedError struct {
	Action   string           `json:"action"`            // the action's ID
	Reason   receipt.Reason   `json:"reason"`            // ReasonRejected, ReasonExpired or ReasonCanceled
	Message  string           `json:"message,omitempty"` // the service's message, or the operator's reason
	By       string           `json:"by,omitempty"`      // the operator who decided; empty if there is none
	Response receipt.Response `json:"response,omitzero"` // the service's last response, if any
}

// Error describes the rejection, including its Message, which may quote the payload.
func (e *RejectedError) Error() string {
	text := fmt.Sprintf("action %q %s", e.Action, cmp.Or(e.Reason, receipt.ReasonRejected))
	if e.By != "" {
		text += " by " + e.By
	}
	return strings.TrimSuffix(text+": "+e.Message, ": ")
}

// LogValue returns the error's text without Message, in which the service may have quoted the
// payload.
func (e *RejectedError) LogValue() slog.Value {
	short := *e
	short.Message = ""
	return slog.StringValue(short.Error())
}

// Is reports whether target is [ErrNoEffect].
func (e *RejectedError) Is(target error) bool { return target == ErrNoEffect }

// Verdict is an operator's conclusion about a held action.
type Verdict string

// These are the verdicts that recovery.Resolve and Worker.Resolve accept. Their values appear in
// the log and in error messages.
const (
	Confirm Verdict = "confirm" // the request took effect; the job continues
	Reject  Verdict = "reject"  // the request did not take effect; it is never sent again
	Resend  Verdict = "retry"   // send the same request once more, unless a lookup finds its effect
)

// Resolution is an operator's decision about a hold. Decisions are final. Each is recorded with the
// operator's name and reason.
type Resolution struct {
	Verdict Verdict
	By      string // the operator's name; required, printable, at most 256 bytes
	Why     string // the reason for the decision, in free text; required
	// Reference is the service's ID for the effect, such as ch_1, and is stored in the action's
	// receipt. It is optional, allowed only with [Confirm], and must be one printable line of at
	// most 256 bytes.
	Reference string
	// Response stands in for the service's response, if that was lost. A repeated call through
	// Worker.Wrap or Worker.Call then gets it instead of [receipt.ErrNoBody]. It is optional and
	// allowed only with [Confirm], and is refused if the service's own response is recorded. Its
	// status must be a 2xx, and defaults to 200. Without a Content-Type, its body must be JSON.
	Response *receipt.Response
}

// Cancellation says who cancels an action, gives up a job or pauses a target, and why. All fields are
// optional, and By and Why are recorded in the log.
type Cancellation struct {
	By  string // a person's or a program's name; printable, at most 256 bytes
	Why string // becomes the Message of the action's [RejectedError]

	// Stop makes Cancel keep a request that may have arrived from being sent again. Cancel still
	// returns [ErrTooLate], and the action is on hold, as if its intent had expired: a lookup may
	// confirm or disprove it, and otherwise it needs a review. A [Resend] undoes the stop.
	//
	// A request that was claimed before the stop may still go out, if its process freezes or the
	// log acknowledges the claim late.
	Stop bool
}
