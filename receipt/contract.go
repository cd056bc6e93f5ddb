package receipt

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/intentlog/intentlog/intent"
)

// Lookup asks the service whether an action took effect. If it did, Lookup returns a
// receipt and a nil error. Otherwise it returns [ErrAbsent], [ErrInFlight], [ErrConflict] or
// [ErrRejected]. Any other error, or (nil, nil), means that the outcome is unknown.
//
// The receipt must have the service's Reference for the effect, or the Key under which the
// service recorded it, because a status 200 alone may mean "no results". A Lookup must not
// return ErrAbsent if its data can lag behind the service's writes.
//
// If a particular action can't be looked up, the Lookup returns [ReasonNoLookup] as its
// error. The worker then repeats the request where the contract allows that, and otherwise
// holds the action for an operator. It keeps asking, in case the effect appears later.
//
// A Lookup must be safe for concurrent use. The worker may call it any number of times.
type Lookup func(ctx context.Context, r Request) (*Receipt, error)

// Forever is the KeyTTL of a service that keeps idempotency keys forever.
const Forever = time.Duration(1<<63 - 1)

// Contract declares what a service guarantees. Declare only what the service documents. The
// zero Contract declares no guarantees: the worker then never repeats a request that may have
// arrived.
//
// KeyTTL, Repeatable and SettlesWithin each allow the worker to repeat a request. One of them
// is enough.
type Contract struct {
	// KeyTTL is how long the service deduplicates requests by idempotency key, counted
	// from the first request. Defaults to zero: the service doesn't deduplicate.
	KeyTTL time.Duration
	// Margin is subtracted from KeyTTL, to allow for clock differences and slow requests.
	// Defaults to a tenth of KeyTTL.
	Margin time.Duration
	// Replays declares that a repeated request gets the response of the first one, even if
	// that was an error. Without it, the rejection of a repeated request doesn't prove that
	// the first one had no effect.
	Replays bool

	// Repeatable reports whether a request can be repeated without a second effect, such as
	// one that replaces a document, or that creates one under an ID chosen by the caller. It
	// must always return the same result for the same intent.
	Repeatable func(intent.Intent) bool
	// SettlesWithin is the longest time between sending a request and its effect. If Lookup
	// returns ErrAbsent after that time, the request had no effect and never will, and the
	// worker repeats it. Defaults to zero: there is no such limit.
	SettlesWithin time.Duration

	// Lookup asks the service whether an action took effect. If nil, the worker finds out by
	// repeating the request where the contract allows that, and otherwise holds the action.
	Lookup Lookup

	// Where tells an operator where to find a request in the service: a URL of its
	// dashboard, or a sentence. The worker records the text with each hold. Defaults to the
	// idempotency key, if the service received one. The text must not contain secrets: the
	// console shows it even where payloads are hidden.
	Where func(Request) string

	// HTTP describes the service's requests and responses. The zero value suits most
	// services that accept an Idempotency-Key header.
	HTTP HTTP
}

// Check returns an error if the contract is inconsistent.
func (c Contract) Check() error {
	switch {
	case c.KeyTTL < 0 || c.SettlesWithin < 0 || c.Margin < 0:
		return errors.New("contract has a negative duration")
	case c.KeyTTL > 0 && c.Margin >= c.KeyTTL:
		return fmt.Errorf("contract has a Margin of %s, which must be less than its KeyTTL of %s", c.Margin, c.KeyTTL)
	case c.SettlesWithin > 0 && c.Lookup == nil:
		return errors.New("contract has SettlesWithin, which requires a Lookup")
	case c.Replays && c.KeyTTL == 0:
		return errors.New("contract has Replays, which requires a KeyTTL")
	}
	return c.HTTP.check(c.KeyTTL > 0)
}
