package store

import (
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// Outcome describes how an action ended, and why. The SQLite and PostgreSQL stores pass it to their
// Options.OnOutcome callback.
type Outcome struct {
	Job, Name string // the action's ID is JOB/NAME
	State     OutcomeState

	// Reason is ReasonRejected, ReasonExpired or ReasonCanceled for a rejected action, and the
	// reason of the last hold for an abandoned one. It is empty for a confirmed action.
	Reason receipt.Reason
	// StatusCode is the HTTP status of the receipt, the rejection or the last hold, or 0 if there
	// is none.
	StatusCode int
	// Message describes the rejection or the last hold in at most 256 bytes. It may quote the
	// service, so treat it as carefully as a payload.
	Message string

	// By is the operator who decided the outcome or canceled the action, and Why is the reason they
	// gave. Both are empty if no operator was involved.
	By, Why string

	// Receipt is nil unless State is [OutcomeConfirmed]. Because a store doesn't know the target's
	// contract, the receipt's Key is always the action's ID, even if another key was sent.
	Receipt *receipt.Receipt
}

// OutcomeState says whether a request took effect.
type OutcomeState string

// The states of an outcome.
const (
	OutcomeConfirmed OutcomeState = "confirmed" // the request took effect
	OutcomeRejected  OutcomeState = "rejected"  // it had no effect, and is not sent again
	OutcomeAbandoned OutcomeState = "abandoned" // it may have taken effect, and Target.InDoubt ended its recovery
)

// UndeliveredOutcome is a recorded outcome for which OnOutcome has not yet succeeded.
type UndeliveredOutcome struct {
	Job, Name string    // the action's ID is JOB/NAME
	Since     time.Time // commit time of the outcome
	Failures  int       // number of failed calls to OnOutcome
	LastError string    // error of the latest failed call, cut to 256 bytes
}
