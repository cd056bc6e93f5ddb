package intentlog

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/joblock"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// The errors of a call, for use with errors.Is. After any other error, such as a [HeldError]
// or that of a context, the request may have taken effect: call again with the same names, or
// let [Worker.Run] find out.
var (
	// ErrNoEffect reports that the action had no effect and never will. Every
	// [RejectedError] matches it, and so does an intent.ErrInvalid from a call.
	ErrNoEffect = errors.New("the action had no effect")
	// ErrAbandoned reports that the outcome can't be determined, and that the worker
	// sends nothing more. Only a target with [InDoubt] set returns it.
	ErrAbandoned = errors.New("abandoned; the request may have taken effect")
	// ErrMismatch reports that the log has a different request under this name. The
	// call sent nothing. [Worker.Receipt] returns the outcome of the recorded
	// request.
	ErrMismatch = engine.ErrMismatch
	// ErrActionReused reports that the name was already used for an effect in the
	// same run of a job, or in the same [Worker.Call]. Use a new name for each
	// effect.
	ErrActionReused = errors.New("action name already used in this run")
	// ErrCallIncomplete reports that the first requests of a [Worker.Call] took effect,
	// and that a further one was not sent. Only [Worker.Receipt] returns it.
	ErrCallIncomplete = errors.New("call is incomplete")
	// ErrJobDone reports that the job has finished. The call sent nothing.
	ErrJobDone = engine.ErrJobDone
	// ErrJobDeleted reports that the job was deleted during the call, or lost events
	// because an older copy of the log was restored.
	ErrJobDeleted = engine.ErrJobDeleted
	// ErrJobActive reports that a job can't be deleted because it is still open.
	ErrJobActive = store.ErrJobActive
	// ErrJobCycle reports a deadlock: the functions of two jobs call each other's
	// jobs.
	ErrJobCycle = joblock.ErrCycle

	// ErrNotHeld reports that the hold has already ended, or never existed.
	ErrNotHeld = engine.ErrNotHeld
	// ErrUnknownTarget reports that the worker has no target with this name. Nothing
	// was recorded.
	ErrUnknownTarget = errors.New("unknown target")
	// ErrClosed reports that the worker is closed.
	ErrClosed = errors.New("worker is closed")
)

// errMisplaced reports a call from a function that may not make it. The action's outcome
// may still be in the log.
var errMisplaced = errors.New("call not allowed here")

// Permanent reports whether calling again with the same arguments can't succeed. A queue
// consumer should then park the message instead of requesting redelivery.
func Permanent(err error) bool {
	if errors.As(err, new(*RejectedError)) {
		return true
	}
	for _, final := range []error{ErrNoEffect, intent.ErrInvalid, ErrAbandoned, ErrMismatch, ErrActionReused, ErrJobDone, ErrJobDeleted, ErrJobCycle, errMisplaced} {
		if errors.Is(err, final) {
			return true
		}
	}
	return false
}

// Hold is an action whose outcome is unknown, so that the worker sends nothing more.
type Hold struct {
	receipt.Request
	ID           string         // identifies the hold, for [Worker.Resolve]
	Reason       receipt.Reason // why the outcome is unknown
	Message      string         // the error that caused the hold; at most 256 bytes
	Since        time.Time      // when the action was held
	LastChecked  time.Time      // last lookup by this process; zero if there was none
	AutoResolves bool           // whether [Worker.Run] may resolve it without an operator
}

// String returns the action ID, the reason and the message.
func (h Hold) String() string {
	name := cmp.Or(h.Intent.Action, h.Job) // a corrupt job has no readable action
	if h.Message == "" {
		return fmt.Sprintf("%s is held (%s)", name, string(h.Reason))
	}
	return fmt.Sprintf("%s is held (%s): %s", name, string(h.Reason), h.Message)
}

// LogValue returns the text of String, without the payload.
func (h Hold) LogValue() slog.Value { return slog.StringValue(h.String()) }

// MarshalJSON encodes the text of String, without the payload.
func (h Hold) MarshalJSON() ([]byte, error) { return json.Marshal(h.String()) }

// GoString omits the payload from %#v.
func (h Hold) GoString() string { return "intentlog.Hold{" + h.String() + "}" }

// HeldError reports that the outcome is not known yet. [Worker.Run] keeps checking, and
// Options.OnHold alerts an operator. Don't retry under another name: the request could take
// effect twice.
type HeldError struct {
	Hold
	// Waiting is the ID of the requested action, if an earlier action of the job is
	// the one that is held. The request of the waiting action was not sent.
	Waiting string
}

func (e *HeldError) Error() string {
	if e.Waiting != "" {
		return fmt.Sprintf("action %q waits: %s", e.Waiting, e.Hold)
	}
	return "action " + e.Hold.String()
}

// LogValue returns the error's text.
func (e *HeldError) LogValue() slog.Value { return slog.StringValue(e.Error()) }

// MarshalJSON encodes the error's text.
func (e *HeldError) MarshalJSON() ([]byte, error) { return json.Marshal(e.Error()) }

// Unwrap returns the [receipt.Reason].
func (e *HeldError) Unwrap() error { return e.Reason }

// RejectedError reports that the service rejected the request permanently, without an
// effect. It matches [ErrNoEffect].
type RejectedError struct {
	Action   string           // the action's ID
	Message  string           // the service's message, or the operator's reason
	By       string           // the operator who rejected the action; empty if the service did
	Response receipt.Response // the service's last response, if any
}

func (e *RejectedError) Error() string {
	if e.By != "" {
		return fmt.Sprintf("action %q rejected by %s: %s", e.Action, e.By, e.Message)
	}
	return fmt.Sprintf("action %q rejected: %s", e.Action, e.Message)
}

// Is reports whether target is [ErrNoEffect].
func (e *RejectedError) Is(target error) bool { return target == ErrNoEffect }

// abandoned adds an action ID and a reason to [ErrAbandoned].
type abandoned struct{ action, message string }

func (e *abandoned) Error() string {
	return fmt.Sprintf("action %q: %s: %s", e.action, ErrAbandoned, e.message)
}
func (e *abandoned) Unwrap() error { return ErrAbandoned }

// noEffect makes an error match [ErrNoEffect] too.
type noEffect struct{ error }

func (e noEffect) Unwrap() error        { return e.error }
func (e noEffect) Is(target error) bool { return target == ErrNoEffect }

// notInLog reports that the log has no such action. It matches [receipt.ErrAbsent].
type notInLog struct{ action string }

func (e *notInLog) Error() string        { return fmt.Sprintf("action %q is not in the log", e.action) }
func (e *notInLog) Is(target error) bool { return target == receipt.ErrAbsent }
