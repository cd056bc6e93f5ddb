// Package outcome defines the errors that report the outcome of an action. Package intentlog
// exports and documents them. They are defined here so that engine.Outcome.Err, the one function
// that creates them, can serve both a Worker and package recovery.
//
// An action may take several requests. What one request proves is evidence, for which package
// receipt has its own errors.
package outcome

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// The outcomes that callers test for with errors.Is.
var (
	ErrNoEffect  = errors.New("the action had no effect")
	ErrAbandoned = errors.New("abandoned; the request may have taken effect")
)

// Hold describes an action that is paused until a worker or an operator finds out what happened.
type Hold struct {
	receipt.Request
	ID           string         `json:"id,omitempty"`          // identifies the hold, for Worker.Resolve
	Reason       receipt.Reason `json:"reason"`                // why the action is held
	Message      string         `json:"message,omitempty"`     // the error that caused the hold; at most 256 bytes
	Since        time.Time      `json:"since,omitzero"`        // when the action was held
	LastChecked  time.Time      `json:"last_checked,omitzero"` // last lookup by this call; zero if there was none
	AutoResolves bool           `json:"auto_resolves"`         // whether recovery may resolve it without an operator

	// LaterActions lists the IDs of the job's actions that were recorded after this one, if the reason
	// is contradicted or duplicate_effect. They may have relied on the outcome that is now in
	// question: if one of them charged a second card, for example, it may need a refund.
	LaterActions []string `json:"later_actions,omitempty"`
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

// LogValue returns a group with the hold's ID, its action and its reason. It omits the payload and
// Message, in which the service may have quoted the payload.
func (h Hold) LogValue() slog.Value {
	return slog.GroupValue(
		slog.String("id", h.ID),
		slog.String("action", cmp.Or(h.Intent.Action, h.Job)),
		slog.String("reason", string(h.Reason)),
	)
}

// HeldError reports that an action is held.
type HeldError struct {
	Hold
	// Waiting is the ID of the requested action, if an earlier action of the job is the one that
	// is held. The waiting action was not sent.
	Waiting string `json:"waiting,omitempty"`

	cause error
}

// Held returns the error for a hold. cause, which may be nil, is why the call stopped working on
// the action.
func Held(h Hold, waiting string, cause error) *HeldError {
	return &HeldError{Hold: h, Waiting: waiting, cause: cause}
}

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
			"so check with the service whether any request took effect, and use Worker.Resolve or intentctl"
	}
	if e.cause != nil && !strings.Contains(text, e.cause.Error()) {
		text += "; " + e.cause.Error()
	}
	return text
}

// Unwrap returns why the call stopped working on the action, such as that the worker was closed.
// It is usually nil, and never the hold's Reason.
func (e *HeldError) Unwrap() error { return e.cause }

// LogValue returns the error's text without Message, in which the service may have quoted the payload.
func (e *HeldError) LogValue() slog.Value {
	short := *e
	short.Message = ""
	return slog.StringValue(short.Error())
}

// PendingError reports that the service has accepted an action's request, and sends the result later.
type PendingError struct {
	Action  string           `json:"action"`            // the ID of the pending action
	Receipt *receipt.Receipt `json:"receipt,omitempty"` // the service's response, with its Reference
	// Waiting is the ID of the requested action, if an earlier action of the job is the one that
	// is pending. The waiting action was not sent.
	Waiting string `json:"waiting,omitempty"`
}

func (e *PendingError) Error() string {
	if e.Waiting != "" {
		return fmt.Sprintf("action %q is waiting: %s is pending", e.Waiting, e.Action)
	}
	return fmt.Sprintf("action %q is pending", e.Action)
}

// Is reports whether target is [receipt.ErrPending], and the requested action is the pending one.
func (e *PendingError) Is(target error) bool { return target == receipt.ErrPending && e.Waiting == "" }

// RejectedError reports that an action had no effect and never will.
type RejectedError struct {
	Action   string           `json:"action"`            // the action's ID
	Reason   receipt.Reason   `json:"reason"`            // ReasonRejected, ReasonExpired or ReasonCanceled
	Message  string           `json:"message,omitempty"` // the service's message, or the operator's reason
	By       string           `json:"by,omitempty"`      // the operator who decided; empty if there is none
	Response receipt.Response `json:"response,omitzero"` // the service's last response, if any
}

func (e *RejectedError) Error() string {
	text := fmt.Sprintf("action %q %s", e.Action, cmp.Or(e.Reason, receipt.ReasonRejected))
	if e.By != "" {
		text += " by " + e.By
	}
	return strings.TrimSuffix(text+": "+e.Message, ": ")
}

// LogValue returns the error's text without Message, in which the service may have quoted the payload.
func (e *RejectedError) LogValue() slog.Value {
	short := *e
	short.Message = ""
	return slog.StringValue(short.Error())
}

// Is reports whether target is [ErrNoEffect].
func (e *RejectedError) Is(target error) bool { return target == ErrNoEffect }

// AbandonedError adds an action ID and a message to [ErrAbandoned].
type AbandonedError struct {
	Action  string `json:"action"`
	Message string `json:"message,omitempty"`
}

func (e *AbandonedError) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("action %q: %s: %s", e.Action, ErrAbandoned, e.Message), ": ")
}

// LogValue returns the error's text without Message, in which the service may have quoted the payload.
func (e *AbandonedError) LogValue() slog.Value {
	return slog.StringValue((&AbandonedError{Action: e.Action}).Error())
}

func (e *AbandonedError) Unwrap() error { return ErrAbandoned }
