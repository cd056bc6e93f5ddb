// Package recovery decides what to do about the open actions of a log after a crash.
//
//	decisions, err := recovery.Recover(ctx, log, lookup, nil)
//
// [Recover] reads a snapshot of the log and calls the lookup for each open action. Its decision
// is [Retry], [Reconcile] or [HoldUnknown]. Recover sends no requests and records nothing, so
// it can run at any time, even while workers use the log. To carry out the decisions, use the
// Recover or Run method of an intentlog.Worker.
//
// An error never leads to a Retry. If a lookup fails, or returns a receipt that doesn't match the
// request, the decision is HoldUnknown, unless the request was never sent or is always safe to
// repeat. If the log can't be read completely, Recover returns an error.
package recovery

import (
	"encoding/json"
	"fmt"
	"log/slog"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/receipt"
)

// Kind is the type of a decision. The zero Kind is HoldUnknown.
type Kind uint8

// The kinds of decisions.
const (
	HoldUnknown = Kind(decide.HoldUnknown) // the outcome is unknown: send nothing
	Retry       = Kind(decide.Retry)       // send the recorded request, with the same idempotency key
	Reconcile   = Kind(decide.Reconcile)   // the request took effect: record the receipt
)

func (k Kind) String() string { return decide.Decision(k).String() }

// Decision is the decision about one action.
type Decision struct {
	receipt.Request
	Kind    Kind
	Receipt *receipt.Receipt // for Reconcile
	Reason  receipt.Reason   // for HoldUnknown: why the outcome is unknown
	Message string           // for HoldUnknown: details of the reason; at most 256 bytes
	// Err is the action's outcome, as from Worker.Do. Nil means that the request took
	// effect. Only Worker.Recover sets it.
	Err error
}

// String returns the action ID, the kind and the reason.
func (d Decision) String() string {
	s := fmt.Sprintf("%s: %s", d.Intent.Action, d.Kind)
	if d.Reason != "" {
		s += " (" + string(d.Reason) + ")"
	}
	return s
}

// LogValue returns the text of String, without the payload.
func (d Decision) LogValue() slog.Value { return slog.StringValue(d.String()) }

// MarshalJSON encodes the text of String, without the payload.
func (d Decision) MarshalJSON() ([]byte, error) { return json.Marshal(d.String()) }

// GoString omits the payload from %#v.
func (d Decision) GoString() string { return "recovery.Decision{" + d.String() + "}" }
