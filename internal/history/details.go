package history

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// This file defines the event details that are stored as small JSON documents.

// DefaultLease is the lease of a claim that doesn't specify one. It is part of the log's format:
// writers leave it out of their claims, so changing it would change what the recorded ones mean.
const DefaultLease = time.Minute

// Claim is the detail of STARTED.
type Claim struct {
	// Worker is the ID of the worker that processes the job. It is empty if the claim only releases
	// the job, or precedes an event such as an operator's decision or a webhook. No request is sent
	// under such a claim.
	Worker string `json:"worker,omitempty"`
	// Incarnation identifies the worker's process. It is empty for a program without a
	// heartbeat, whose claim others respect for its lease.
	Incarnation string `json:"incarnation,omitempty"`
	// LeaseMS is the time after the claim's last event at which others check on the job. Zero
	// means DefaultLease.
	LeaseMS int64 `json:"lease_ms,omitempty"`
	// Program reports whether the claim is that of a Worker.Job, which ends with COMPLETED.
	Program bool `json:"program,omitempty"`
	// Unsent reports that the same call made the previous claim, and that no request under
	// that claim was processed.
	Unsent bool `json:"unsent,omitempty"`
	// Absent reports that a lookup has proved that the earlier requests of the job's open action
	// had no effect, and never will.
	Absent bool `json:"absent,omitempty"`
	// Terms are the service's promises for the job's open action, if Enqueue recorded the
	// action without them.
	Terms *Terms `json:"terms,omitempty"`
	// Sends says how the requests of a wrapped call relate to the record, if an earlier claim made
	// that: [SendsRecorded], [SendsSigned], or empty for other headers of its own.
	Sends string `json:"sends,omitempty"`
	// Pause is set only in the job [ids.Pauses].
	Pause *PauseChange `json:"pause,omitempty"`
}

// The values of Claim.Sends.
const (
	SendsRecorded = "recorded" // the recorded headers
	SendsSigned   = "signed"   // other headers, which a signature may cover
)

// Lease returns LeaseMS, or its default.
func (c Claim) Lease() time.Duration { return cmp.Or(millis(c.LeaseMS), DefaultLease) }

// millis converts a duration from the log. It keeps a damaged value from overflowing.
func millis(ms int64) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	return time.Duration(min(max(ms, 0), century.Milliseconds())) * time.Millisecond
}

// Computation is the detail of COMPUTE_STARTED and COMPUTE_FINISHED.
type Computation struct {
	Name string `json:"name"`
	Value
}

// Value is the result of a computation or a job. It is payload.
type Value struct {
	Result string `json:"result,omitempty"` // the result, if it is text
	Base64 string `json:"base64,omitempty"` // the result, otherwise
}

// Hold is the detail of HOLD_UNKNOWN and of ACTION_REJECTED.
type Hold struct {
	Reason  receipt.Reason `json:"reason"`
	Message string         `json:"message,omitempty"` // at most 256 bytes
	From    string         `json:"from,omitempty"`    // [FromLookup] or [FromReport]; empty if the message is about a request
	// Unsent reports that no request under this claim was processed.
	Unsent bool `json:"unsent,omitempty"`
	// Unclaimed reports that a program may have sent one more request than it had claims for.
	Unclaimed bool `json:"unclaimed,omitempty"`
	// MayHaveArrived is a copy of [Action.MayHaveArrived] after this event, for those who read
	// the log with SQL. This package derives the value from the events.
	MayHaveArrived bool `json:"may_have_arrived,omitempty"`

	// Manual reports whether the hold needs an operator's decision. Otherwise a worker checks
	// it again after WaitMS.
	Manual bool  `json:"manual,omitempty"`
	WaitMS int64 `json:"wait_ms,omitempty"`
	// RetryAfterMS is the wait that the service asked for, counted from this event.
	RetryAfterMS int64 `json:"retry_after_ms,omitempty"`
	// Terms are the terms that the worker applied, if its contract was weaker than the recorded
	// one. Readers without a contract use them. Their KeyHeader differs from the recorded one only
	// if the transport has replaced the key: see [Terms.WithoutKey].
	Terms *Terms `json:"terms,omitempty"`
	// LeftSandbox reports that the hold is for a request whose target has lost a word of
	// Terms.TestHost. An operator's retry lifts that condition for good.
	LeftSandbox bool `json:"left_sandbox,omitempty"`
	// Where is the result of [receipt.Contract].Where. KeyHeader is the request header with the
	// idempotency key; empty if there is none.
	Where     string `json:"where,omitempty"`
	KeyHeader string `json:"key_header,omitempty"`

	By string `json:"by,omitempty"` // who canceled the action, or reported the evidence
	// Reference is the service's ID for the object that the event is about. For a contradiction,
	// that object has succeeded, unless Pending is set.
	Reference string `json:"reference,omitempty"`
	Pending   bool   `json:"pending,omitempty"`
	// Unjudged is the digest of a report about an erased action that the contract couldn't judge.
	// Nothing is known about its object then.
	Unjudged string `json:"unjudged,omitempty"`
	Objects
	ResponseDoc
	// Repeated reports that the response's body was omitted because it is like an earlier one. In
	// [Action.Hold], that earlier body takes its place.
	Repeated bool `json:"repeated,omitempty"`
}

// Objects is what a hold, a rejection or ACTION_PENDING adds about the action's objects.
type Objects struct {
	Failed []string `json:"failed,omitempty"` // the references of those that have failed
	Judged bool     `json:"judged,omitempty"` // a ParseObject found one pending or failed
}

// IsContradiction reports whether a hold with this reason records evidence that contradicts the
// log. See Action.Contradiction.
func IsContradiction(reason receipt.Reason) bool {
	return reason == receipt.ReasonDuplicateEffect || reason == receipt.ReasonContradicted
}

// The values of Hold.From.
const (
	FromLookup = "lookup"
	FromReport = "report"
)

// RetryAfter returns RetryAfterMS as a duration.
func (h *Hold) RetryAfter() time.Duration { return millis(h.RetryAfterMS) }

// SetResponse stores the service's response, so that a later call for the action can return it.
func (h *Hold) SetResponse(resp receipt.Response) {
	const maxBody = 64 << 10
	if len(resp.Body) > maxBody {
		resp.Body = nil
		resp.BodyOmitted = true
	}
	h.ResponseDoc = docOf(resp)
}

// End is the detail of COMPLETED; it may be empty.
type End struct {
	Action string `json:"action,omitempty"` // the rejected or abandoned action that the job's function ended with
	Value         // the function's result, as JSON; empty if it has none

	// GivenUp reports that the job was ended before its function had succeeded. Message is then
	// the reason that By gave. If By is empty, it may be the text of the function's error, and so
	// counts as payload.
	GivenUp bool   `json:"given_up,omitempty"`
	By      string `json:"by,omitempty"`
	Message string `json:"message,omitempty"` // at most 256 bytes
}

// Resolution is the detail of HOLD_RESOLVED.
type Resolution struct {
	Decision string `json:"decision"`
	By       string `json:"by"`     // an operator's name, [ByLookup] or [BySetting]
	Reason   string `json:"reason"` // in words
	Hold     string `json:"hold"`   // event ID of the hold
	// Reference is the service's ID for the effect, if an operator gave one with [Confirm].
	Reference string `json:"reference,omitempty"`
	// Response is what that operator gave in place of the service's response, or nil. See [Supply].
	Response *ResponseDoc `json:"response,omitempty"`
}

// Check returns an error if an operator may not record the resolution.
func (r Resolution) Check() error {
	if !slices.Contains([]string{Confirm, Reject, Retry}, r.Decision) {
		return fmt.Errorf("unknown decision %.40q: use %q, %q or %q", r.Decision, Confirm, Reject, Retry)
	}
	if strings.TrimSpace(r.Reason) == "" {
		return errors.New("a decision requires a reason")
	}
	if r.Reference != "" && r.Decision != Confirm {
		return fmt.Errorf("only the decision %q takes a reference", Confirm)
	}
	if r.Response != nil && r.Decision != Confirm {
		return fmt.Errorf("only the decision %q takes a response", Confirm)
	}
	return cmp.Or(CheckOperator(r.By), CheckReference(r.Reference))
}

// CheckOperator returns an error unless name is valid as the name of an operator. The name must
// be visible, so that readers of the log can see who decided.
func CheckOperator(name string) error {
	isVisible := func(c rune) bool {
		return unicode.In(c, unicode.Letter, unicode.Digit) && !unicode.Is(unicode.Other_Default_Ignorable_Code_Point, c)
	}
	switch trimmed := strings.TrimSpace(name); {
	case !isLine(name) || !strings.ContainsFunc(name, isVisible):
		return fmt.Errorf("operator's name %.40q must contain a letter or a digit, and be printable and at most 256 bytes long", name)
	case trimmed == ByLookup || trimmed == BySetting:
		return fmt.Errorf("operator's name %q is reserved; use another name", name)
	}
	return nil
}

// CheckReference returns an error unless an operator may give s as the service's ID for an effect.
func CheckReference(s string) error {
	if !isLine(s) {
		return errors.New("a reference must be one printable line of at most 256 bytes")
	}
	return nil
}

func isLine(s string) bool {
	return len(s) <= 256 && utf8.ValidString(s) && !strings.ContainsFunc(s, func(c rune) bool { return !IsPrintable(c) })
}

// IsPrintable reports whether a character may be part of a name or a message. That includes spaces
// of any width, and the zero-width joiner and non-joiner, without which Persian is misspelled.
func IsPrintable(c rune) bool { return unicode.IsGraphic(c) || c == '\u200c' || c == '\u200d' }

// The values of Resolution.Decision.
const (
	Retry   = "retry"   // the next attempt may send the same request once more
	Confirm = "confirm" // the request took effect
	Reject  = "reject"  // the request did not take effect, and must not be sent again
	GiveUp  = "give_up" // the outcome stays unknown, and no more requests are sent
	Stop    = "stop"    // no more requests are sent, and the action stays on hold until its outcome is known
)

// The values of Resolution.By that are not operators.
const (
	ByLookup  = "lookup"  // a worker found that a retry is safe
	BySetting = "setting" // the target's InDoubt
)

// ByProgram is the Resolution.By of a stop for which the program gave no name.
const ByProgram = "program"

// NewComputation returns the detail for a finished computation.
func NewComputation(name string, result []byte) Computation {
	return Computation{Name: name, Value: newValue(result, Computation{Name: name, Result: string(result)})}
}

// EndWith returns the detail for a job whose function has returned a result.
func EndWith(result []byte) End {
	return End{Value: newValue(result, End{Result: string(result)})}
}

// newValue stores a result as text if it can. asText is the detail that it would then be part of,
// which must fit in an event: escaped text may be longer than base64.
func newValue(result []byte, asText any) Value {
	if readable(result) {
		if text, err := Encode(asText); err == nil && len(text) <= store.MaxDetail {
			return Value{Result: string(result)}
		}
	}
	return Value{Base64: base64.StdEncoding.EncodeToString(result)}
}

// Bytes returns the decoded result.
func (v Value) Bytes() ([]byte, error) {
	switch {
	case v.Base64 == "":
		return []byte(v.Result), nil
	case v.Result != "":
		return nil, fmt.Errorf("%w: the detail has both result and base64", ErrMalformed)
	}
	return base64.StdEncoding.Strict().DecodeString(v.Base64)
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
