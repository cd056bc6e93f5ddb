package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ready"
	"github.com/intentlog/intentlog/receipt"
)

// Kind says what a [Decision] is. [Retry], [Reconcile] and [HoldUnknown] are the main decisions
// about an action whose response was lost. The zero Kind is HoldUnknown.
//
// If the lookup finds an unfinished or a declined request, the decision is [Pending] or [Rejected].
// Those only record what is known, as Reconcile does, but still need [Decision.Apply]. They are
// separate kinds so that they can't be mistaken for a success.
type Kind uint8

// The constants are declared one by one, because go doc lists only the first of a group. Their
// values are those of decide.Verb.

// HoldUnknown means that nothing may be sent now. Usually the outcome is unknown and a retry isn't
// safe, but the service may also have asked you to wait.
const HoldUnknown Kind = 0

// Retry means that the recorded request may be sent with the same key, because that is safe or an
// operator has asked for it.
const Retry Kind = 1

// Reconcile means that the request took effect. Record its receipt.
const Reconcile Kind = 2

// Pending means that the service has accepted the request, and that the result comes later.
const Pending Kind = 3

// Rejected means that the action has failed or expired, and will never take effect.
const Rejected Kind = 4

// String returns the name of the constant, such as "Retry".
func (k Kind) String() string {
	if k > Rejected {
		return fmt.Sprintf("Kind(%d)", uint8(k))
	}
	return decide.Verb(k).String()
}

// MarshalText encodes the kind as its name.
func (k Kind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText decodes the name that MarshalText returns.
func (k *Kind) UnmarshalText(text []byte) error {
	for _, kind := range []Kind{HoldUnknown, Retry, Reconcile, Pending, Rejected} {
		if kind.String() == string(text) {
			*k = kind
			return nil
		}
	}
	return fmt.Errorf("unknown kind of decision %s", ids.Quote(string(text)))
}

// A Decision is what [Recover] has decided about one action. Nothing changes until you call
// [Decision.Apply].
type Decision struct {
	// Request is the action's recorded request. For a damaged job it has only Job and
	// MayHaveArrived, and for a pause only Job and Recorded.
	receipt.Request

	// Kind says what to do.
	Kind Kind `json:"kind"`

	// Receipt is what the lookup found, for Reconcile and Pending. It is nil if the log already
	// records the action as pending.
	Receipt *receipt.Receipt `json:"receipt,omitempty"`

	// Reason says why the decision is HoldUnknown or Rejected. Message adds details for a person to
	// read, in at most 256 bytes. For HoldUnknown and Pending, it also shows a lookup that has
	// failed or found no record. It may quote the payload.
	Reason  receipt.Reason `json:"reason,omitempty"`
	Message string         `json:"message,omitempty"`

	plan *engine.Plan
}

func decisionOf(p *engine.Plan) Decision {
	return Decision{Request: p.Request, Kind: Kind(p.Decision), Receipt: p.Receipt, Reason: p.Reason, Message: p.Message, plan: p}
}

// Apply records the decision in the log, if there is anything to record. For [Retry] it returns a
// claim, and you must then send the request. Otherwise the error is the action's outcome: nil for
// [Reconcile], an [intentlog.HeldError] for [HoldUnknown], and so on. A confirmed action stays
// confirmed despite a hold.
//
// Test the claim, not the Kind, to know whether to send. Apply returns an error for a Retry if the
// idempotency key or the intent has since expired, or if Worker.Call left the request's credentials
// out of the log, in which case a Worker must send it.
//
// If the decision is out of date or already applied, the error matches [store.ErrConflict]; call
// Recover again. So if two processes recover at once, only one gets a claim. A receipt that the
// lookup found is recorded even if the job has changed.
//
// If ctx ends while a Retry is being recorded, Apply records that the request wasn't sent and
// returns the context's error. A later Recover offers the request again. But if the log takes more
// than a few seconds, the request may count as sent.
func (d Decision) Apply(ctx context.Context) (*Claim, error) {
	if d.plan == nil {
		return nil, errors.New("this Decision didn't come from recovery.Recover, so it can't be applied; call Recover again")
	}

	claim, err := d.plan.Apply(ctx)
	return claimOf(claim), err
}

// String returns the action ID, the kind and the reason. It also says if the target's Ready or
// the lookup has failed, and describes a pause. It never quotes the payload or the service.
func (d Decision) String() string {
	s := fmt.Sprintf("%s: %s", cmp.Or(d.Intent.Action, d.Job), d.Kind)
	if d.Reason != "" {
		s += " (" + string(d.Reason) + ")"
	}
	if ready.IsFailure(d.Reason, d.Message) {
		s += ": " + ready.Failed
	}
	if d.Reason == receipt.ReasonPaused {
		s += ": " + d.Message
	}
	if d.plan != nil && d.plan.LookupFailure != "" {
		s += "; lookup failed: " + d.plan.LookupFailure
	}
	return s
}

// LogValue implements [slog.LogValuer]. It returns the same text as String.
func (d Decision) LogValue() slog.Value { return slog.StringValue(d.String()) }

// GoString implements [fmt.GoStringer], so that %#v omits the payload too.
func (d Decision) GoString() string { return "recovery.Decision{" + d.String() + "}" }
