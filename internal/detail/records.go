package detail

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// This file has the details of all events except ACTION_REQUESTED. They are JSON documents.

// Claim is the detail of STARTED.
type Claim struct {
	// Worker and Incarnation identify the worker that processes the job. They are empty if the
	// event releases the job, as after an operator's decision.
	Worker      string `json:"worker,omitempty"`
	Incarnation string `json:"incarnation,omitempty"`
	// Program reports whether the claim is that of a Worker.Job, which ends with COMPLETED.
	Program bool `json:"program,omitempty"`
	// Unsent reports whether the call continues its own previous claim under a new ID, and has
	// sent no request under that claim.
	Unsent bool `json:"unsent,omitempty"`
	// Terms are the service's guarantees for the job's open action, if Enqueue recorded
	// the action without them. See history.Action.Bare.
	Terms *Terms `json:"terms,omitempty"`
	// Omitted is the action name of a request that an SDK's call made, and that was neither
	// recorded nor sent. The call is incomplete until the job has that action.
	Omitted string `json:"omitted,omitempty"`
}

// Computation is the detail of COMPUTE_STARTED and COMPUTE_FINISHED.
type Computation struct {
	Name   string `json:"name"`
	Result string `json:"result,omitempty"` // the result, if it is text
	Base64 string `json:"base64,omitempty"` // the result, otherwise
}

// Hold is the detail of HOLD_UNKNOWN and of ACTION_REJECTED.
type Hold struct {
	Reason  string `json:"reason"`            // a receipt.Reason
	Message string `json:"message,omitempty"` // at most 256 bytes
	From    string `json:"from,omitempty"`    // "lookup" if the message is from a lookup; empty if it is from a request
	// Unsent reports whether no request was sent under this claim. Its permission to send one
	// then passes to the claim that ends the hold.
	Unsent bool `json:"unsent,omitempty"`
	// Manual reports whether the hold needs an operator's decision.
	Manual bool `json:"manual,omitempty"`
	// Doubt reports whether a request before the last one may have taken effect, although the
	// recorded response is an error.
	Doubt bool `json:"doubt,omitempty"`
	// Where is the result of [receipt.Contract].Where. KeyHeader is the request header with the
	// idempotency key; empty if there is none.
	Where     string `json:"where,omitempty"`
	KeyHeader string `json:"key_header,omitempty"`
	ResponseDoc
}

// NewHold returns the detail of a hold or a rejection. It includes the response, for callers
// that repeat the request later.
func NewHold(reason receipt.Reason, message string, resp receipt.Response) Hold {
	const maxBody = 64 << 10
	if len(resp.Body) > maxBody {
		resp = Digested(resp)
	}
	return Hold{Reason: string(reason), Message: message, ResponseDoc: docOf(resp)}
}

// AutoResolves reports whether the hold is likely to end without an operator.
func (h Hold) AutoResolves() bool {
	switch receipt.Reason(h.Reason) {
	case receipt.ReasonTransport, receipt.ReasonThrottled, receipt.ReasonUnreachable, receipt.ReasonInFlight:
		return !h.Manual
	}
	return false
}

// Outlasts reports whether the hold says more than a later one with the given reason would. A
// missing lookup matters only if the hold was expected to end.
func (h Hold) Outlasts(later receipt.Reason) bool {
	return later == receipt.ReasonNoLookup && !h.AutoResolves() && h.Reason != string(receipt.ReasonUnknownTarget)
}

// End is the detail of COMPLETED; it may be empty.
type End struct {
	Action string `json:"action,omitempty"` // the rejected or abandoned action that the job's function ended with
}

// Resolution is the detail of HOLD_RESOLVED.
type Resolution struct {
	Decision string `json:"decision"`
	By       string `json:"by"`     // an operator's name, [ByLookup] or [BySetting]
	Reason   string `json:"reason"` // in words
	Hold     string `json:"hold"`   // event ID of the hold
	// Reference is the service's ID for the effect, if an operator gave one with [Confirm].
	Reference string `json:"reference,omitempty"`
}

// Check returns an error if an operator may not record the resolution.
func (r Resolution) Check() error {
	if r.By == "" || r.By == ByLookup || r.By == BySetting || strings.TrimSpace(r.Reason) == "" {
		return errors.New("a resolution requires an operator's name and a reason")
	}
	if !IsReference(r.Reference) {
		return errors.New("a reference must be one line of at most 256 bytes")
	}
	return nil
}

// IsReference reports whether s is valid as a Resolution.Reference.
func IsReference(s string) bool {
	return len(s) <= 256 && utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

// The values of Resolution.Decision.
const (
	Retry   = "retry"   // the next attempt may send the same request once more
	Confirm = "confirm" // the request took effect
	Reject  = "reject"  // the request did not take effect, and must not be sent again
	GiveUp  = "give_up" // the outcome stays unknown, and no more requests are sent
)

// The values of Resolution.By that are not operators.
const (
	ByLookup  = "lookup"  // new evidence of a worker
	BySetting = "setting" // the target's InDoubt
)

// NewComputation returns the detail for a finished computation.
func NewComputation(name string, result []byte) Computation {
	if readable(result) {
		c := Computation{Name: name, Result: string(result)}
		// Escaped text may be longer than base64.
		if text, err := Encode(c); err == nil && len(text) <= store.MaxDetail {
			return c
		}
	}
	return Computation{Name: name, Base64: base64.StdEncoding.EncodeToString(result)}
}

// Bytes returns the decoded result.
func (c Computation) Bytes() ([]byte, error) {
	switch {
	case c.Base64 == "":
		return []byte(c.Result), nil
	case c.Result != "":
		return nil, fmt.Errorf("%w: computation %q has both result and base64", ErrMalformed, c.Name)
	}
	return base64.StdEncoding.Strict().DecodeString(c.Base64)
}

// Encode encodes a record as the detail of an event. It doesn't escape HTML characters.
func Encode(record any) (string, error) {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(record); err != nil {
		return "", fmt.Errorf("encode detail: %w", err)
	}
	return strings.TrimSuffix(b.String(), "\n"), nil
}

// Decode decodes the detail of an event.
func Decode(detail string, record any) error {
	if !strings.HasPrefix(detail, "{") { // Unmarshal would accept null
		return fmt.Errorf("%w: the detail is not a JSON object", ErrMalformed)
	}
	if err := json.Unmarshal([]byte(detail), record); err != nil {
		return fmt.Errorf("%w: detail: %w", ErrMalformed, err)
	}
	return nil
}

// ParseClaim decodes the detail of STARTED.
func ParseClaim(detail string) (c Claim, err error) {
	if err := Decode(detail, &c); err != nil {
		return c, err
	}
	if c.Worker == "" {
		return c, nil
	}
	if err := ids.Check("worker", c.Worker, ids.Max); err != nil {
		return c, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return c, nil
}

// ParseHold decodes the detail of HOLD_UNKNOWN.
func ParseHold(detail string) (h Hold, err error) {
	err = Decode(detail, &h)
	return h, err
}
