package history

import (
	"fmt"

	"github.com/intentlog/intentlog/internal/detail"
)

// Status is the state of an action. The zero Status is Unrequested.
type Status uint8

// The states of an action.
const (
	Unrequested Status = iota
	Requested          // the request is recorded, its outcome is not
	Held               // the outcome is unknown
	Confirmed          // the request took effect
	Rejected           // rejected permanently, without an effect
	Abandoned          // the outcome is unknown, and no more requests are sent
)

var statusNames = [...]string{"unrequested", "requested", "held", "confirmed", "rejected", "abandoned"}

func (s Status) String() string { return statusNames[s] }

// Open reports whether the action still needs an outcome.
func (s Status) Open() bool { return s == Requested || s == Held }

// Action is the state of one action.
type Action struct {
	ID     string
	Status Status
	Digest string
	Detail string // of ACTION_REQUESTED, as encoded by [detail.Request.Encode]

	RequestedMS int64 // commit time of the request
	EmittedMS   int64 // time of the request by its writer's clock
	SettledMS   int64 // commit time of the outcome

	// Sent reports whether a request may have been sent under an earlier claim, or before the
	// last hold. SendableMS is the earliest time at which a request may have been sent; 0 if
	// none was.
	Sent       bool
	SendableMS int64
	// QuietMS is the latest time at which such a request may have been sent.
	QuietMS int64
	// Free reports whether the current claim may send one request without further evidence:
	// the first one, or one that an operator allowed. While the action is held, the
	// permission passes to the claim that ends the hold.
	Free bool
	next bool // only the next claim has that permission

	queued bool          // recorded by Enqueue; no worker has claimed it
	bare   bool          // recorded by Enqueue; no claim has recorded its terms
	terms  *detail.Terms // recorded by a claim; nil if the request has its own

	Hold      string      // event ID of the last hold
	HeldMS    int64       // commit time of the last hold
	Reason    detail.Hold // of the last hold, or of the rejection
	Holds     int         // number of holds
	Settings  int         // retries that the target's InDoubt allowed
	Decisions int         // retries that an operator allowed

	Receipt   string // detail of the first confirmation
	By        string // the operator or setting that decided the outcome; empty if the service did
	Why       string // the reason for that decision
	Reference string // the service's ID for the effect, as the operator gave it

	// Conflict describes contradictory evidence: a second receipt with another reference, or a
	// receipt for a rejected action. The request may have taken effect twice, or despite the
	// rejection.
	Conflict string
}

// FreeNext reports whether the next claim may send one request without further evidence.
func (a *Action) FreeNext() bool { return a.next || a.Status == Held && a.Free }

// Unclaimed reports whether the action needs a new claim before a request can be sent.
func (a *Action) Unclaimed() bool { return a.next && a.Status == Requested }

// Bare reports whether the log doesn't have the action's [Terms] yet. The first claim must
// record them before a request is sent.
func (a *Action) Bare() bool { return a.bare }

// Request returns the recorded request. If a claim has recorded the terms, it includes them.
func (a *Action) Request() (detail.Request, error) {
	r, err := detail.ParseRequest(a.ID, a.Detail)
	if a.terms != nil {
		r.Terms = *a.terms
	}
	return r, err
}

// String returns the action's ID and status, without the payload or the receipt.
func (a Action) String() string {
	return fmt.Sprintf("%s %s (request %d bytes, receipt %d bytes)", a.ID, a.Status, len(a.Detail), len(a.Receipt))
}

// GoString omits the payload from %#v.
func (a Action) GoString() string { return "history.Action{" + a.String() + "}" }

// Target returns the target of the recorded request.
func (a *Action) Target() string { return detail.Target(a.Detail) }
