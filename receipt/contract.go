package receipt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/duration"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/pattern"
)

// A Lookup asks a service whether an action took effect, without causing an effect itself. The
// library calls it when a request may have arrived but its response was lost, and to poll a pending
// action. The [tutorial] shows one, and package receipttest checks yours against the real service.
//
// Every Lookup must follow two rules:
//
//   - Only the service's own "not found" is an absence: an empty list, or a 404 with its error
//     code. A gateway or a mistyped path gives a 404 too, and a missing list isn't an empty one.
//   - The object must belong to this request. Compare its key and a field that nobody edits, such
//     as the amount. If they differ, or several objects match, wrap [ReasonUnexpectedResponse],
//     which normally asks for a review. Don't return ErrRejected, which would say that this action
//     had no effect. Alternatively, set the receipt's Key and Digest from the object, and the
//     library compares each one that isn't empty.
//
// A Lookup returns one of the following:
//
//   - A receipt and nil, if the action took effect.
//   - [ErrAbsent], if the service has no record of it.
//   - [ErrInFlight], [ErrPending], [ErrConflict] or [ErrRejected], as those errors describe.
//   - [ReasonNoLookup], if this kind of request can't be looked up. The library then retries if the
//     contract allows that, and otherwise holds the action.
//   - An error that matches both ErrAbsent and ReasonNoLookup, if the lookup found nothing but may
//     be unable to see the effect. Where no retry is safe, the action waits until
//     [Contract.SettlesWithin] has passed. Otherwise this counts as ReasonNoLookup.
//   - Any other error, if the lookup failed. The library asks again later, and meanwhile holds the
//     action, unless it is pending or Repeatable. If the target's InDoubt is AtLeastOnce, that wait
//     has a limit.
//
// The receipt must carry the service's Reference for the effect, or the Key under which the service
// recorded it. If the contract has a ParseObject, return the service's object as the receipt's
// Body, and ParseObject decides what it means.
//
// A body with neither an ID nor a key ends no action, since it may be an empty list or the lookup's
// own error. It can still make the action pending, which rules out any retry, so don't let
// ParseObject default to that. If ParseObject calls it failed, the outcome stays unknown: a pending
// action is held for review, and any other may still be sent again if the contract or InDoubt
// allows that. For a service that assigns IDs only on success, write a Lookup that returns
// ErrRejected itself.
//
// For a long-running operation, return r.Pending.Reference again. The created resource's ID would
// look like a second effect, and be held as a duplicate.
//
// These mistakes make a Lookup unsafe:
//
//   - Returning a failed object, such as an expired charge, without a ParseObject that recognizes
//     it. Only common words for a failure, such as "declined", hold the action without one.
//   - Accepting an object that mentions the action's ID but that this request didn't create, such
//     as the refund of a charge.
//   - Trusting a text search, which can return a different object with similar words.
//   - Matching by amount and time, or by anything else that two actions can share. One object can
//     then confirm both, although one of them never took effect.
//   - Asking a different account than the request went to, such as the platform's instead of a
//     tenant's. Put the account's header in the intent, so that [Request.Get] sends it too, or give
//     each tenant a target.
//   - Returning ErrAbsent based on data that lags behind the service's writes, such as a search
//     index, or on a list that hides some objects, such as closed tickets.
//   - Returning ErrAbsent for a 404 after putting the default key in the URL's path. That key
//     contains a slash, and many routers answer 404 to it even if it is escaped. Put the key in the
//     query, or set HTTP.Key to [UUIDKey] and take any key in the body from [Contract.Key].
//
// If a Lookup passes the key to [Request.Get], but the request had that key neither in a header nor
// in its path or body, ErrAbsent proves nothing, and counts as ReasonNoLookup.
//
// A Lookup may be called any number of times, and must be safe for concurrent use.
//
// [tutorial]: https://github.com/intentlog/intentlog/blob/main/docs/tutorial.md#4-recover
type Lookup func(ctx context.Context, r Request) (*Receipt, error)

// Forever is the KeyTTL of a service that never forgets an idempotency key.
const Forever time.Duration = 1<<63 - 1

// A Contract declares what a service guarantees. The library uses it to decide whether a request
// that may have arrived can be sent again, and what a response proves. All fields are optional.
// Declare only what the service documents: a guarantee that it doesn't keep can cause a duplicate.
//
// Any one of three guarantees makes a retry safe:
//
//   - KeyTTL: the service deduplicates requests by their idempotency key.
//   - Repeatable: sending the request twice has the same effect as sending it once.
//   - SettlesWithin, with a Lookup: an effect that hasn't appeared by a certain time never will.
//
// Without one of them, a request whose response was lost is held for manual review, unless a Lookup
// finds its effect. A Lookup alone doesn't avoid holds, because a request that it doesn't find may
// still be on its way.
//
// Most contracts should also set Reference and HTTP.FinalStatuses. Without the latter, even a
// declined card is held, because nothing says that the error is final.
//
// The guarantees are recorded with each request. If you change the contract later, an open action
// gets only the guarantees that both versions declare. But it gets the new Lookup, which must still
// find the requests of earlier releases, or SettlesWithin would repeat them.
type Contract struct {
	// KeyTTL is how long the service remembers an idempotency key, counted from the first request
	// with that key that it processes. Set it if the service documents that a request with a known
	// key never creates a second object, even if the first object has failed. Use [Forever] if keys
	// don't expire.
	//
	// The library doesn't count from a request that is known to be unprocessed, as after a 429 or
	// [ErrUnprocessed]. So the service must remember the key for the whole KeyTTL after it processes
	// a request, even if it has turned the same key away before.
	//
	// Check whose keys the service remembers. If it keeps them for each device, session or API key,
	// a retry from another one takes effect again, so a new login must not change that identity.
	//
	// Until KeyTTL minus Margin has passed, the library retries with the same key and body. After
	// that, if a request may have arrived and nothing else makes a retry safe, it holds the action
	// with [ReasonKeyExpired]. The default, zero, means that the service doesn't deduplicate.
	KeyTTL time.Duration

	// Margin is how long before the end of KeyTTL the library stops retrying. It allows for clocks
	// that disagree, and for a slow request that arrives after the service has forgotten the key.
	// It must be less than KeyTTL, and defaults to a tenth of it.
	Margin time.Duration

	// Replays declares that the service stores its first response to each key, even an error, and
	// returns that response to every later request with the key.
	//
	// It matters when a response is lost and the retry is rejected, for example because the card
	// is declined. With Replays, that is also the answer to the first request, so the action is
	// rejected. Without it, the first request may have succeeded, so the action is held with
	// [ReasonRetryRejected], unless a Worker's Target.InDoubt abandons it.
	//
	// Replays requires KeyTTL. For HTTP it also requires HTTP.FromService, because an error from a
	// gateway isn't a replay. Set HTTP.Stored if the service stores only some of its errors.
	Replays bool

	// Repeatable declares that sending a request twice has the same effect as sending it once, with
	// or without a key. Examples are replacing a document, and creating one under an ID that the
	// caller chooses. The library then retries without a time limit, but only rarely if the
	// request keeps getting a 2xx that proves nothing, such as a web page.
	//
	// If the service refuses the repeat, as with 409 or 412 for an ID that exists, the action is
	// held for review. To avoid that, add a Lookup, or have HTTP.ParseResponse return a receipt for
	// that status if [Request.MayHaveArrived] is set. KeyTTL doesn't help, because it makes a 409
	// mean "still in progress".
	//
	// The HTTP method doesn't imply Repeatable. Consider whether a late duplicate could overwrite a
	// newer change, or trigger a second notification.
	Repeatable bool

	// SettlesWithin is the longest time that can pass between sending a request and its effect
	// becoming visible to Lookup, including any time spent in gateways, in queues, or in a process
	// that froze just before sending. If Lookup returns [ErrAbsent] after that time, the request is
	// known to have had no effect, and the library sends it again.
	//
	// The Lookup must find every kind of request that you send to the target, even after its object
	// was moved, merged, archived or deleted, or else return [ReasonNoLookup]. Otherwise a request
	// that took effect is repeated, or reported as having had none. As a safeguard, the library
	// stops trusting ErrAbsent once a resend gets a 2xx or 3xx that the contract doesn't describe.
	// The action is then held with [ReasonUnexpectedResponse], unless Target.InDoubt abandons it.
	//
	// SettlesWithin counts from the recorded end of the request. After a crash, that is when a
	// Worker takes the job over, or when a decision about it is first applied, even a HoldUnknown.
	//
	// If you would rather have a lost request fail than be sent again, give the intent an Expires
	// that passes before this wait ends. The action is held with [ReasonInFlight] during the wait,
	// and is then rejected if the lookup still finds nothing.
	//
	// It requires a Lookup. Few services document such a limit, and a guess risks a duplicate. The
	// default, zero, means that a request can take effect at any later time.
	SettlesWithin time.Duration

	// Endpoints limits the guarantees to certain requests, for a service that, for example, accepts
	// idempotency keys for payments but not for emails. The first Endpoint that matches a request
	// applies, and a request that matches none has no guarantees.
	//
	// If Endpoints is set, the five fields above must be zero. Otherwise they apply to all
	// requests.
	Endpoints []Endpoint

	// Lookup asks the service whether an action took effect. The library calls it before it retries
	// a request that may have arrived, and keeps calling it while the outcome is unknown or
	// pending. A retry that got a 429, 503 or 403 is usually repeated without another lookup, as
	// long as KeyTTL or Repeatable makes it safe.
	//
	// If Lookup is nil, the library retries where the contract allows that, and otherwise holds the
	// action.
	Lookup Lookup

	// Reference names the field of the service's JSON object that holds its ID for the effect, such
	// as "id". Dots separate nested fields and the indexes of arrays, as in "payment.id" or
	// "messages.0.id". The value, a string or a number, becomes the receipt's Reference. Operators
	// use it to find the effect at the service, and the library uses it to tell two objects apart.
	// An ID that has only zeros and hyphens counts as none.
	//
	// Without a ParseObject, a 2xx that [looks like a failure] is held. Reference makes that guess
	// better, because it also reads each object on the way to the ID, and takes errors beside the
	// ID for warnings.
	//
	// If it is empty, receipts have a reference only if one of the contract's functions sets it.
	//
	// [looks like a failure]: https://github.com/intentlog/intentlog/blob/main/docs/contracts.md#errors-with-status-200
	Reference string

	// ParseObject decides what the service's object for an action, such as a payment, means. Set
	// it if an object can exist and still have failed or be unfinished, as with a response of 200
	// that says "status": "processing". [ByField] builds the function for the common case.
	//
	// object is the body of a 2xx response, the Body of a receipt from Lookup, or the object passed
	// to recovery.Report or Worker.Report. The error is one of the following:
	//
	//   - nil: the request took effect.
	//   - [ErrPending]: the service has accepted the request, and the result comes later.
	//   - [ErrRejected]: the object has failed, and can't succeed without a new request.
	//   - [ReasonUnclearRefusal]: the object has stopped in a state that only an operator can
	//     judge, such as "blocked". A pending action is held at once.
	//   - Any other error: the outcome is unknown. A pending action stays pending, and a Worker
	//     logs that its polls fail.
	//
	// reference is the service's ID for the object. Return "" to use the field that Reference
	// names.
	//
	// One object may serve several actions, as a payment does when the customer tries a second
	// card. ParseObject must then return an error if the object's state belongs to a different
	// attempt. See [Request.Reported].
	//
	// If ParseObject is nil, an object counts as an effect unless it looks like a failure, as with
	// "status": "declined", which is held. Report can't be used then.
	ParseObject func(r Request, object []byte) (reference string, err error)

	// PendingLimit is how long an action may stay pending before it is held with [ReasonOverdue],
	// so that an operator notices. A result that arrives later still resolves it. Defaults to 7
	// days.
	PendingLimit time.Duration

	// PollInterval is the time between calls of Lookup for a pending action. By default it grows
	// with the action's age, from 5 seconds to an hour. Only a Worker uses it: recovery.Recover
	// polls every pending action on each call.
	PollInterval time.Duration

	// Where returns a hint for the operator who reviews a hold: a link to the request in the
	// service's dashboard, or a sentence that says where to look. The hint is recorded with each
	// hold, unless it is longer than 1000 bytes. It must not contain secrets, because the console
	// shows it even when payloads are hidden.
	//
	// If Where is nil, the operator is shown the idempotency key, provided that the log records
	// that it was sent.
	Where func(Request) string

	// HTTP describes the format of the service's requests and responses. The zero value suits most
	// services that accept an Idempotency-Key header.
	HTTP HTTP
}

// An Endpoint declares a service's guarantees for the requests that match one of its patterns. See
// [Contract.Endpoints].
//
// # Patterns
//
// A pattern consists of an optional method, a path relative to the target's Base, and optional
// headers, separated by spaces. A request matches if it has everything that the pattern names:
//
//	POST /v1/charges                      that method and path, with any query
//	POST /v1/charges/{id}/capture         {id} matches any one segment
//	POST /topics/{topic}:publish          or a part of one
//	PUT /{bucket}/{key...}                {key...} matches the rest of the path
//	POST /objects?uploads                 the query has that parameter
//	POST /?Action=Send                    the parameter has that value
//	POST / X-Amz-Target:AmazonSQS.{op}    the header has a matching value
//
// If a request repeats a parameter or a header, every value must match. A header value in a pattern
// can't contain a space; put a wildcard in its place.
//
// In the pattern of Worker.Call and in HTTP.NoEffect, ?name=value also matches a field of a
// URL-encoded form, which is how services such as Amazon SNS name the operation. Every value of
// that name must match, in both the query and the body, so a compressed form or one over 1 MiB
// never matches. A bare ?name, and any parameter in Endpoint.Patterns, looks only at the query.
type Endpoint struct {
	// Patterns selects the requests. It must not be empty.
	Patterns []string

	// These fields have the same meaning as in [Contract].
	KeyTTL        time.Duration
	Margin        time.Duration
	Replays       bool
	Repeatable    bool
	SettlesWithin time.Duration
}

// EndpointOf returns the guarantees that apply to a request: those of the first matching Endpoint,
// or else the contract's own fields.
func (c Contract) EndpointOf(in intent.Intent) Endpoint {
	for _, e := range c.Endpoints {
		if pattern.MatchAny(e.Patterns, pattern.Request{Method: in.Method, Path: in.Path, Header: in.Header}) {
			return e
		}
	}
	return c.everyEndpoint()
}

func (c Contract) everyEndpoint() Endpoint {
	return Endpoint{KeyTTL: c.KeyTTL, Margin: c.Margin, Replays: c.Replays, Repeatable: c.Repeatable, SettlesWithin: c.SettlesWithin}
}

// Key returns the idempotency key that is sent for an action ID of the form JOB/NAME, unless the
// intent has its own in a header. Use it to build the request for a service that expects the key in
// the body or in the path.
func (c Contract) Key(action string) string {
	if c.HTTP.Key == nil {
		return action
	}
	return c.HTTP.Key(action)
}

// Check returns an error if the contract's fields are invalid or contradict each other.
// worker.Open, recovery.Record and recovery.Recover call it for you. A duration is invalid if it is
// so short that its unit was probably forgotten: less than a second, or for PollInterval less than
// a millisecond. Zero is always valid.
//
// Check doesn't know whether a target uses HTTP, so it accepts Replays without HTTP.FromService,
// for example. Those three functions refuse that for a target with a base URL.
func (c Contract) Check() error {
	err := cmp.Or(duration.Check("PendingLimit", c.PendingLimit, time.Second), duration.Check("PollInterval", c.PollInterval, time.Millisecond))
	if err != nil {
		return fmt.Errorf("contract has an invalid duration: %w", err)
	}

	if strings.Contains(c.Reference, "[") {
		return fmt.Errorf(`contract has the Reference %s; write the index of an array between dots, as in "messages.0.id"`, ids.Quote(c.Reference))
	}

	general := c.everyEndpoint()
	if len(c.Endpoints) > 0 && general.hasGuarantee() {
		return errors.New("contract has both Endpoints and guarantees for all requests; " +
			"move KeyTTL, Margin, Replays, Repeatable and SettlesWithin into Endpoints")
	}
	if err := general.check(c); err != nil {
		return fmt.Errorf("contract %w", err)
	}

	for i, e := range c.Endpoints {
		if len(e.Patterns) == 0 {
			return fmt.Errorf(`Endpoints[%d] has no patterns; add one to Patterns, such as "POST /v1/charges"`, i)
		}
		if err := e.check(c); err != nil {
			return fmt.Errorf("endpoint %s %w", ids.Quote(e.Patterns[0]), err)
		}
		if err := checkPatterns(e.Patterns); err != nil {
			return fmt.Errorf("Endpoints[%d]: %w", i, err)
		}
	}

	return c.HTTP.check()
}

func (e Endpoint) hasGuarantee() bool {
	return max(e.KeyTTL, e.Margin, e.SettlesWithin) > 0 || e.Replays || e.Repeatable
}

func (e Endpoint) check(c Contract) error {
	err := cmp.Or(
		duration.Check("KeyTTL", e.KeyTTL, time.Second),
		duration.Check("Margin", e.Margin, time.Second),
		duration.Check("SettlesWithin", e.SettlesWithin, time.Second),
	)
	switch {
	case err != nil:
		return fmt.Errorf("has an invalid duration: %w", err)
	case e.KeyTTL > 0 && e.Margin >= e.KeyTTL:
		return fmt.Errorf("has a Margin of %s, which must be less than its KeyTTL of %s", e.Margin, e.KeyTTL)
	case e.SettlesWithin > 0 && c.Lookup == nil:
		return errors.New("has SettlesWithin, which requires a Lookup; set Contract.Lookup")
	case e.Replays && e.KeyTTL == 0:
		return errors.New("has Replays, which requires a KeyTTL; set it to how long the service keeps keys")
	case e.KeyTTL > 0 && slices.Contains(c.HTTP.FinalStatuses, http.StatusConflict):
		return errors.New("has a KeyTTL, so 409 can't be in HTTP.FinalStatuses: it may mean that the first request is in progress; " +
			"use HTTP.ParseResponse to recognize the conflicts that are final")
	}
	return nil
}

func checkPatterns(patterns []string) error {
	for _, text := range patterns {
		if _, err := pattern.Parse(text); err != nil {
			return err
		}
	}
	return nil
}

// ByField returns a [Contract.ParseObject] function that decides by one field of a JSON object,
// such as "status" or "payout.state". outcomes maps each value of the field to nil (the request
// took effect), [ErrPending], [ErrRejected] or [ReasonUnclearRefusal]:
//
//	receipt.ByField("status", map[string]error{
//		"paid":       nil,
//		"processing": receipt.ErrPending,
//		"failed":     receipt.ErrRejected,
//	})
//
// Write numbers and Booleans as they appear in JSON, such as "200" or "true". A value that isn't in
// the map leaves the outcome unknown.
//
// Choose a field that describes the object. Never map a general error flag, such as "ok": false, to
// ErrRejected. Services set that flag for internal errors too, and for a lookup that hits a rate
// limit, so an action that took effect could be reported as having had none. Pick out the final
// errors in HTTP.ParseResponse instead, which sees only the responses to the action's own requests.
func ByField(field string, outcomes map[string]error) func(Request, []byte) (string, error) {
	return func(_ Request, object []byte) (string, error) {
		value := httpbody.Scalar(object, field)
		outcome, known := outcomes[value]
		switch {
		case !known:
			return "", unlistedError(object, field, value)
		case outcome == nil:
			return "", nil
		}

		if text := httpbody.Message(object); text != "" {
			value += ": " + text
		}
		return "", withMessage(outcome, "%s is %.200s", field, value)
	}
}

// unlistedError explains why [ByField] can't decide. It must not suggest removing ParseObject,
// without which a declined payment would count as a success.
func unlistedError(object []byte, field, value string) error {
	switch text := string(httpbody.Value(object, field)); {
	case text == "" || text == "null":
		return withMessage(ReasonUnexpectedResponse, "the body has no %q, which the contract's ParseObject needs", field)
	case text[0] == '{' || text[0] == '[':
		return withMessage(ReasonUnexpectedResponse, "%s is an object or an array, but the contract's ParseObject needs a single value", field)
	}
	return withMessage(ReasonUnexpectedResponse, "%s is %.80q, which the contract's ParseObject doesn't list", field, value)
}
