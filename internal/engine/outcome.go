package engine

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/receipt"
)

// Outcome is the state of an action at the end of a call. The zero Outcome has no action.
type Outcome struct {
	Request receipt.Request
	Status  history.Status
	Receipt *receipt.Receipt // if the action is confirmed or pending
	Trace   string           // traceparent of the call that recorded the action
	sandbox history.Sandbox
	failure string // see [history.Action.Failure]

	// Why the action is held, rejected or abandoned. A confirmed action has the reason
	// duplicate_effect, and a HoldID, while a second object awaits review.
	Reason   receipt.Reason
	Message  string
	By       string           // the operator or the setting that decided
	Response receipt.Response // the service's last response, unless it was a receipt
	// OthersMayHaveArrived reports that a request other than the one that Response answers may have
	// arrived.
	OthersMayHaveArrived bool

	Wrapped  bool              // only a call through Worker.Wrap sends the action
	Answer   history.Answer    // see [history.Action]
	Earlier  *receipt.Response // for a confirmed action; see [history.Action.EarlierResponse]
	Supplied *receipt.Response // an operator's stand-in for a lost response, or nil

	HoldID          string    // empty unless an operator can decide
	LaterActions    []string  // for a contradiction: the IDs of the job's actions that follow this one
	AutoResolves    bool      // whether the hold is expected to end without manual review
	OperatorRetries int       // how many retries operators have forced
	Requested       time.Time // when the request was committed, by the log's clock
	Since           time.Time // when the action got its status
	ReasonSince     time.Time // for a hold: when the first of the successive holds with this reason began

	// Lookup is the result of the call's last lookup, or nil if there was none.
	Lookup *decide.Result
	// NoTarget is why the call couldn't use the action's target, or nil.
	NoTarget error
	// Decision is what the call did, or would do: Send, Confirm, Pend, Reject or Hold.
	Decision decide.Verb
	// Postponed is the refusal of the target's limits, if that kept the action waiting and nothing
	// was recorded. Otherwise it is nil.
	Postponed *limit.DelayError
	// Pause is what keeps the action from being sent, or nil. A scheduler should then leave the job
	// alone for ParkedFor, or until that pause ends.
	Pause     *history.Pause
	ParkedFor time.Duration
	// IsFirstSend reports that a [Recovery] found the action waiting for its first request, as
	// after Enqueue.
	IsFirstSend bool
	// IsPlaceholder is the result of [history.Action.IsPlaceholder].
	IsPlaceholder bool
	// IsOtherRequest reports that the outcome is that of a request which the call is still to replace.
	IsOtherRequest bool
	// WasTried reports that the call has sent a request, or has failed to.
	WasTried bool
	// IsOwnResponse reports that the outcome comes from the response to this call's last request.
	IsOwnResponse bool
	// Waiting is the ID of the action that the caller asked for, if it wasn't sent because this
	// action or another worker blocks the job.
	Waiting string
	// Cause is why the call stopped working on an action that is still open, such as that the
	// worker was closed. The action's HeldError wraps it. It may be nil.
	Cause error
}

// Recorded returns the outcome of an action according to the log.
func Recorded(j *history.Job, a *history.Action) Outcome {
	req, _ := a.Request() // history.Read has validated all details.
	return recordedWith(j, a, req, nil)
}

// recordedWith is like [Recorded] for a caller that already has the action's request, and perhaps
// the receipt that confirmed it, so that they aren't decoded again. own may be nil.
func recordedWith(j *history.Job, a *history.Action, req history.Request, own *receipt.Receipt) Outcome {
	out := Outcome{
		Request: requestOf(req), Status: a.Status, Trace: req.Trace, By: a.By, OperatorRetries: a.OperatorRetries,
		Requested: time.UnixMilli(a.RequestedMS), Since: time.UnixMilli(cmp.Or(a.SettledMS, a.RequestedMS)), IsPlaceholder: a.IsPlaceholder(),
		sandbox: a.Sandbox, failure: a.Failure(), Wrapped: a.Wrapped, Answer: a.Answer, Supplied: a.SuppliedResponse(),
	}

	r := &out.Request
	r.Recorded = a.Recorded()
	r.Attempt = j.Attempt
	r.MayHaveArrived = a.MayHaveArrived()
	if a.Accepted != "" {
		r.Pending, _ = history.ParseReceipt(a.Accepted, r.Key)
	}
	if kept := a.KnownTerms().Kept(); kept > 0 && kept != receipt.Forever && a.FirstSendMS > 0 {
		r.Deadline = time.UnixMilli(a.FirstSendMS).Add(kept)
	}

	switch a.Status {
	case history.Requested:
		out.Reason = receipt.ReasonInFlight
		out.Message = "no outcome is recorded yet"
		out.AutoResolves = true
	case history.Pending:
		out.Decision = decide.Pend
		out.Receipt = r.Pending
		out.Since = time.UnixMilli(a.AcceptedMS)
	case history.Confirmed:
		out.Decision = decide.Confirm
		out.Earlier = a.EarlierResponse()
		out.Receipt = own
		if own == nil {
			out.Receipt = a.Confirmation(r.Key)
		}
	default:
		out.explain(a)
	}

	if a.Contradiction != nil {
		out.explainContradiction(j, a)
	}
	return out
}

// explainContradiction adds the hold for evidence that contradicts the log. A confirmed action
// stays confirmed. Any other outcome is in question now, so callers see only the hold.
func (out *Outcome) explainContradiction(j *history.Job, a *history.Action) {
	out.Decision = decide.Hold
	out.Reason = a.Contradiction.Reason
	out.Message = a.Contradiction.Message
	out.HoldID = a.HoldID
	out.Since = time.UnixMilli(a.HeldMS)
	for _, later := range j.After(a) {
		out.LaterActions = append(out.LaterActions, later.ID)
	}

	if a.Disputed() {
		out.Status = history.Held
		out.By = ""
		out.Response = receipt.Response{} // An SDK must receive neither the rejection nor the success.
	}
}

// explain adds why an action is held, rejected or abandoned.
func (out *Outcome) explain(a *history.Action) {
	h := a.Hold
	out.Reason = h.Reason
	out.Message = h.Message
	out.Response, _ = h.Response()
	switch a.Status {
	case history.Held:
		out.HoldID = a.HoldID
		out.Since = time.UnixMilli(a.HeldMS)
		out.ReasonSince = time.UnixMilli(a.ReasonMS)
		out.AutoResolves = decide.AutoResolves(h.Reason, h.Manual)
	case history.Rejected:
		out.Decision = decide.Reject
		if a.Why != "" {
			out.Reason = receipt.ReasonRejected
			out.Message = a.Why
		}
		return
	}

	out.Message = withSource(h.From, h.Message)
	out.OthersMayHaveArrived = a.Sent > 1 || (h.Unsent && a.Sent > 0)
}

// holdMessage returns the message of a hold, brought up to date by the call's own lookup. The hold
// itself may not show that lookup, because repeated checks and throttled lookups aren't recorded.
// lookup may be nil.
func holdMessage(h history.Hold, lookup *decide.Result) string {
	latest := lookup.Message()
	if lookup.Failed() {
		latest = cmp.Or(latest, string(lookup.Reason))
	}
	latest = withSource(history.FromLookup, latest)

	switch {
	case history.IsContradiction(h.Reason):
		return h.Message
	case decide.IsMessageOutdated(h, lookup), h.From == history.FromLookup && latest != "":
		return latest
	case !lookup.Failed():
		return withSource(h.From, h.Message)
	case h.Message == "":
		return latest
	}

	const maxBytes = 180 // That leaves room for the start of the lookup's message.
	return decide.Clip(strings.ToValidUTF8(h.Message[:min(len(h.Message), maxBytes)], "") + "; " + latest)
}

// withSource labels a hold's message if it comes from a lookup. Otherwise a message such as
// "status 503" would look like the response to the request.
func withSource(from, message string) string {
	if from == history.FromLookup && message != "" {
		return decide.Clip("lookup: " + message)
	}
	return message
}

// blocked returns the outcome of a call that gave up waiting for another worker.
func (j *journal) blocked(wanted string) Outcome {
	out := Outcome{Status: history.Requested, AutoResolves: true}
	out.Request.Job, out.Request.Name = ids.Split(wanted)
	if a := j.state.Open(); a != nil {
		out = Recorded(j.state, a)
	}
	out.Reason = receipt.ReasonInFlight
	out.Message = j.claimant() + " is processing the job"
	return out.blocking(wanted)
}

// blocking sets Waiting, unless the outcome is that of the wanted action.
func (out Outcome) blocking(wanted string) Outcome {
	if out.Request.Intent.Action != wanted {
		out.Waiting = wanted
	}
	return out
}

// Err returns the outcome as the error that the caller sees, or nil if the request took effect.
// Every entry point of a Worker and of package recovery uses it, so that they all report the same
// outcome in the same way.
func (out Outcome) Err() error {
	action := out.Request.Intent.Action
	switch out.Status {
	case history.Confirmed:
		return nil
	case history.Pending:
		return &intentlog.PendingError{Action: action, Receipt: out.Receipt, Waiting: out.Waiting}
	case history.Rejected:
		return &intentlog.RejectedError{Action: action, Reason: out.Reason, Message: out.Message, By: out.By, Response: out.Response}
	case history.Abandoned:
		return &AbandonedError{Action: action, Message: out.Message}
	}
	return out.heldError()
}

func (out Outcome) heldError() error {
	return &intentlog.HeldError{Hold: out.Hold(), Waiting: out.Waiting, Response: out.Response, Cause: out.Cause}
}

// Hold converts the outcome to the public description of a hold.
func (out Outcome) Hold() intentlog.Hold {
	return intentlog.Hold{
		Request: out.Request, ID: out.HoldID, Reason: out.Reason, Message: out.Message,
		Since: out.Since, AutoResolves: out.AutoResolves, LaterActions: out.LaterActions, Failure: out.failure,
	}
}

// AbandonedError adds an action ID and a message to [intentlog.ErrAbandoned].
type AbandonedError struct {
	Action  string `json:"action"`
	Message string `json:"message,omitempty"`
}

func (e *AbandonedError) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("action %q: %s: %s", e.Action, intentlog.ErrAbandoned, e.Message), ": ")
}

// LogValue returns the error's text without Message, in which the service may have quoted the
// payload.
func (e *AbandonedError) LogValue() slog.Value {
	return slog.StringValue((&AbandonedError{Action: e.Action}).Error())
}

func (e *AbandonedError) Unwrap() error { return intentlog.ErrAbandoned }
