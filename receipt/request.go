package receipt

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/intentlog/intentlog/intent"
)

// A Request is an action's recorded request, together with what the log knows about it. The library
// passes it to a [Lookup], to a Target's Send and to the functions of a [Contract], which must not
// modify its Intent.
//
// Printing a Request, logging it or encoding it as JSON omits the payload.
type Request struct {
	// Job and Name identify the action. Its ID is JOB/NAME.
	Job  string `json:"job"`
	Name string `json:"name"`

	// Key is the idempotency key, which is the same for every attempt. See [HTTP.Key].
	Key string `json:"key"`

	// Intent is the request to send.
	Intent intent.Intent `json:"intent"`

	// Recorded is when the action was first written to the log. Retries don't change it, and no
	// request was sent before it. So a [Lookup] that reads a list needs to go back only this far,
	// plus a margin for the service's clock. It is the earlier of the times by the log's clock and
	// by the writer's. On Fluss, the process that wrote the action may see a time up to a second
	// earlier than other processes do.
	//
	// It is zero in [HTTP.Check], and if the action isn't recorded or its job's events are damaged.
	Recorded time.Time `json:"recorded,omitzero"`

	// Attempt increases each time the job is claimed. It isn't the number of requests sent.
	Attempt int32 `json:"attempt"`

	// MayHaveArrived reports whether the service may have processed a request of this action. It is
	// false only if the log proves otherwise. While a request is being sent or judged, it refers to
	// the earlier requests, including any that a wrapped program may have sent under its own key
	// before it used the log.
	MayHaveArrived bool `json:"may_have_arrived"`

	// Pending is the receipt with which the service accepted the request, if the action is or was
	// pending, and otherwise nil. A Lookup can use its Reference to fetch the object, but must
	// check for an empty one, because a service can accept a request without naming an ID. After
	// that object has failed, Pending is nil in calls of a Lookup.
	Pending *Receipt `json:"pending,omitempty"`

	// Reported is true while Contract.ParseObject judges an object that was passed to
	// Report. Unlike a response, such an object may belong to a different request, and
	// unlike the result of a lookup, it may be out of date. ParseObject should return an error if
	// it can't attribute the object to this request.
	Reported bool `json:"reported,omitempty"`

	// Deadline is when the idempotency key stops making a retry safe: the time of the first request
	// that may have been processed, plus KeyTTL, minus Margin. A request that is known to be
	// unprocessed, as after a 429, doesn't count. Deadline is zero if KeyTTL is zero or [Forever].
	Deadline time.Time `json:"deadline,omitzero"`

	// Get sends a GET request to the action's service, with the target's credentials and the
	// action's recorded headers, except the idempotency key, Content-*, If-* and those that
	// override the method. It is set only in a [Lookup]. path must be escaped, and is relative to
	// the target's Base.
	//
	// For a status other than 2xx, Get returns both the response and an error, so check the status
	// first if you expect a 404. If the response is incomplete or fails HTTP.FromService, Get
	// returns a zero Response and an error. For a 429, and for a 403 that names a nonzero wait in
	// Retry-After or as the X-RateLimit-Reset of an exhausted limit, the error matches
	// [ReasonThrottled].
	Get func(ctx context.Context, path string) (Response, error) `json:"-"`
}

// String describes the request without its payload.
func (r Request) String() string { return fmt.Sprintf("%s, attempt %d", r.Intent, r.Attempt) }

// GoString implements [fmt.GoStringer], so that %#v omits the payload too.
func (r Request) GoString() string { return "receipt.Request{" + r.String() + "}" }

// LogValue implements [slog.LogValuer]. It returns the same text as String.
func (r Request) LogValue() slog.Value { return slog.StringValue(r.String()) }
