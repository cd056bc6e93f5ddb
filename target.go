package intentlog

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/httpreq"
	"github.com/intentlog/intentlog/internal/protect"
	"github.com/intentlog/intentlog/receipt"
)

// Targets maps the target names that intents use to services. The log records only these names, not
// URLs, so someone who can write to the log can't make your program send its credentials to another
// host.
type Targets map[string]Target

// Target describes one service. Pass the same value to recovery.Send and recovery.Run, or give it
// to a Worker. Only a Worker uses the last six fields.
type Target struct {
	// Contract declares what the service guarantees. With the zero Contract, it is never considered
	// safe to retry a request that may have arrived, but a 2xx still counts as a success unless it
	// looks like a failure, and a 401, 407 or 429 as "not processed". See
	// https://github.com/intentlog/intentlog/blob/main/docs/contracts.md.
	Contract receipt.Contract
	// Base is the URL that the paths of intents are appended to, such as https://api.example.com.
	// Defaults to the contract's HTTP.Base. Unless Send is set, recovery.Send, Claim.Send,
	// Request.Get and a Worker require one of the two.
	//
	// If an intent's Path is empty, Base is used as given, as for a webhook. Base isn't recorded,
	// but a response that quotes it may be. As in net/http, user:password@ becomes basic
	// authentication unless the request has an Authorization header.
	Base string
	// Auth adds credentials to each request and lookup just before it is sent, so that they are
	// never recorded. It must return when the request's context ends. Claim.Do doesn't call it, so
	// add the credentials to that request yourself. Defaults to no credentials.
	//
	// Auth must not choose the account from the caller's context, because a retry or a lookup by
	// Run doesn't have that context, and could reach another account. Put the account in a header
	// of the intent, or give each account its own target. Or keep that choice in your own client
	// and use Worker.Wrap, whose writes are sent only by your calls.
	//
	// If Auth changes the idempotency key, or the value of a header in the intent other than
	// Content-Type, the action is held without being sent. After a 401, a Worker calls Auth again
	// and retries once.
	//
	// A request through Worker.Wrap keeps its own credentials, and Auth serves only its lookups.
	//
	// With Worker.Call, give the SDK and Auth the same credential, or reads and writes can reach
	// different accounts. See
	// https://github.com/intentlog/intentlog/blob/main/docs/clients.md#credentials.
	Auth func(*http.Request) error
	// Ready is called before each request of an action, and an error keeps that request from being
	// sent. It isn't called for lookups or an SDK's unrecorded requests. Without Ready, every
	// request that gets a gateway's 502 during an outage may have arrived, and can need manual
	// review. Use [HealthCheck] or your own function. Defaults to no check.
	//
	// After a panic or any error, even [receipt.ErrRejected], the action is held as
	// [receipt.ReasonUnreachable] until it is sent, and the hold's Message records the error's
	// text. That uses up neither an operator's retry nor a resend of [AtLeastOnce].
	//
	// Ready must be safe for concurrent use, and gets at most 10 seconds. If the process crashes or
	// the log goes down meanwhile, the request may count as sent, unless the check is that of
	// recovery.Send or recovery.Record. With Claim.Finish, call it yourself before you send.
	//
	// See https://github.com/intentlog/intentlog/blob/main/docs/outages.md#check-that-the-service-is-up.
	Ready func(context.Context) error
	// Transport sends the HTTP requests. It must not retry them or change their idempotency keys;
	// see https://github.com/intentlog/intentlog/blob/main/docs/http-clients.md.
	// Defaults to http.DefaultTransport, which is read for each request. Claim.Do uses your client
	// instead.
	//
	// Like Auth, Transport must not choose the account from the caller's context. It takes the
	// place of the transport passed to Worker.Wrap, for recorded writes and lookups.
	//
	// http.DefaultTransport keeps only two idle connections to a host. Once it has discarded one,
	// that host's requests go through a clone that keeps up to 128, but only for half a second,
	// because a connection that has died while idle can cost a manual review. The clone is replaced
	// every two seconds, so that a server with few threads gets to serve every connection. That
	// lasts until 100 seconds pass without three requests at once. Meanwhile even a lone caller
	// reconnects after each idle period. A transport that you set here, or whose connection limits you
	// have changed, is never cloned.
	Transport http.RoundTripper
	// Timeout is how long a request waits without receiving any data from the service. For the Send
	// function, it limits the whole call. Defaults to 30 seconds, or to 10 minutes for an SDK's
	// requests in Worker.Call. Claim.Do uses the timeouts of your client and request instead.
	//
	// With package recovery, raise Options.Lease if a request can take longer than Timeout, as a
	// streamed one can. Otherwise recovery may ask for a review of a request that is still running.
	//
	// A Worker gives a whole lookup 10 seconds, or up to Timeout if you set a longer one. Lookups
	// that hang then delay Worker.Do and the target's other retries.
	Timeout time.Duration
	// MaxDuration limits a whole request, including a streamed response. Defaults to 1 hour. It
	// doesn't apply to Claim.Do.
	MaxDuration time.Duration
	// Send performs the target's actions in place of an HTTP request, for protocols such as SMTP or
	// gRPC. A nil error means that the action took effect; the receipt may be nil. To report
	// another outcome, return one of the errors of package receipt, such as [receipt.ErrRejected].
	// Any other error leaves the outcome unknown.
	//
	// Send must make only one attempt, so turn off your client's own retries, such as a gRPC retry
	// policy or interceptor. Otherwise the request can take effect twice, or the refusal of a
	// second attempt can be reported as [ErrNoEffect] although the first one succeeded.
	//
	// If Send is set, Base, Auth, Transport, MaxDuration and MaxResponse are ignored, and a Lookup
	// can't use Request.Get. Create the target's intents with a literal, such as
	// intent.Intent{Target: "mail", Payload: message}.
	Send func(context.Context, receipt.Request) (*receipt.Receipt, error)
	// Equivalent reports whether a request means the same as the one recorded under its name,
	// although their bytes differ, which would otherwise cause [ErrMismatch]. Use [Ignoring] for
	// fields that vary, or that a release has added. It is the recorded bytes that are sent, unless
	// a call through Worker.Wrap replaces a request that had no effect. Defaults to requiring equal
	// requests.
	//
	// Your own function is also called if the targets or the headers differ, so compare the targets
	// and any header that names an account. If it accepts another tenant's request, the call returns
	// that tenant's outcome, and its own request is never sent.
	Equivalent func(saved, now intent.Intent) bool

	// InDoubt (Worker only) says what to do with an action whose outcome can't be determined.
	// Defaults to holding the action until an operator decides.
	InDoubt InDoubt
	// MaxSends (Worker only) limits how many times Worker.Do sends an action's request before it
	// leaves the retries to Worker.Run. In Worker.Call, it applies to each of the SDK's attempts.
	// Redirects, the retry after a 401 and failures to connect don't count. Defaults to 3.
	MaxSends int
	// Parallel (Worker only) limits the number of concurrent requests to the target, across all
	// workers of the log, although each worker may always send one. Defaults to 64 for each worker,
	// and to no limit for the calls of Worker.Wrap. Worker.Run may send fewer at once, however high
	// the limit is.
	Parallel int
	// PerSecond (Worker only) limits the rate of requests to the target, across all workers of the
	// log. Lookups have a separate limit of the same size, so if the service counts lookups too,
	// use half of its limit. Defaults to no limit.
	//
	// Requests are evenly spaced. A call that would have to wait long leaves its request to
	// Worker.Run, or with Worker.Wrap, to your next call. To send thousands, see
	// https://github.com/intentlog/intentlog/blob/main/docs/rate-limits.md#sending-a-large-batch.
	PerSecond float64
	// BreakerThreshold (Worker only) is the number of consecutive failures that open the circuit
	// breaker of an endpoint. While it is open, the worker sends an occasional probe, and most
	// other requests wait. A request that ends with [receipt.ErrInFlight] isn't a failure. Defaults
	// to 5. A negative value turns the breaker off.
	//
	// The breaker can delay healthy requests, even those of other targets on the same host, and
	// slow down tests that fail many actions. See
	// https://github.com/intentlog/intentlog/blob/main/docs/outages.md#circuit-breakers.
	BreakerThreshold int
	// MaxResponse (Worker only) is the size of the largest response body to record in a receipt, in
	// bytes. A larger response is recorded without its body. Defaults to 256 KiB. Values above 1
	// MiB are treated as 1 MiB. For an error response, the limit is always 64 KiB. MaxResponse
	// doesn't apply to a receipt from a lookup or a report.
	MaxResponse int64
}

// InDoubt says what a Worker does with an action whose outcome can't be determined. The zero value
// holds the action until an operator decides. The other values are for requests that aren't worth a
// manual review, such as notifications. With those, the worker decides by itself, and the log
// records that the decision was automatic.
//
// InDoubt applies when the contract doesn't allow a retry, for example because the idempotency key
// has expired, and the contract's Lookup, if there is one, hasn't found the effect. After a refusal
// that the contract doesn't list as final, such as status 400, both values abandon the action
// without another request. After a 403 or [receipt.ReasonForbidden], both hold it for an operator.
// If a status means that your account is out of credit, list it in HTTP.RetryStatuses, and the
// requests will wait instead.
//
// If your program has no operator, set Intent.Expires too. After that time, both values abandon an
// action that is still in doubt, even if it is held or its Lookup is failing. The worker logs a
// warning for each action that it abandons.
//
// InDoubt never applies to a conflict, a contradiction or a pending action, or while the Lookup
// returns [receipt.ErrInFlight] or an absence that SettlesWithin will make final. It does apply if
// the request itself ends with ErrInFlight.
//
// Only a Worker that has the target applies it, so keep a target until its actions have ended.
// Package recovery ignores it.
type InDoubt uint8

// AtLeastOnce resends a request that got a 5xx or no response, up to ten times, if the contract
// allows no retry. That includes a request whose idempotency key has expired. The price is that the
// request may take effect up to 11 times.
//
// The waits between resends grow from seconds to hours, and add up to about a day, so an intent
// that expires sooner gets fewer resends. Meanwhile, calls return a [HeldError] whose AutoResolves
// is true, and the job's next action waits and may expire, so give each independent effect its own
// job. Worker.Run does the resending, so set Target.Auth even if your SDK has its own credentials.
// With Worker.Wrap, only your next call resends, so keep the message.
//
// If the contract has a Lookup, the worker calls it first. It waits a short while for a late
// request to turn up, and longer for a lookup that is down or throttled, but resends if it still
// hasn't found the effect, which can cause a duplicate. It doesn't wait for a lookup that lacks a
// permission. Neither delay applies in the last ten minutes before Intent.Expires. If you set that
// and rely on Worker.RunOnce, call RunOnce more often than every ten minutes.
//
// The action is held for an operator if the last resend fails too, or after a 2xx or 3xx that the
// contract doesn't describe. A 404 abandons the action, even if it comes from an ingress during a
// deploy. To have such a request resent, set HTTP.FromService to recognize the service's own
// responses.
//
// See
// https://github.com/intentlog/intentlog/blob/main/docs/contracts.md#when-a-review-isnt-worth-it.
const AtLeastOnce InDoubt = 1

// AtMostOnce abandons the action without another request. If the contract's Lookup is failing, it
// first waits for an answer. If an operator has asked for a retry, and the idempotency key expires
// before that is sent, it holds the action for a new decision.
const AtMostOnce InDoubt = 2

// Ignoring returns an Equivalent function that accepts differences only in the named fields of the
// query and of a JSON, form or multipart body, whether they are changed, added or removed:
//
//	Equivalent: intentlog.Ignoring("labels", "meta.sent_at")
//
// A name covers all that is inside the field, and items.at means that field in each element of the
// list items. In a form, meta.sent_at is meta[sent_at]. Everything else is compared, including the
// target, the headers and the length of a list. If parsing could hide a difference, as with a
// repeated key in JSON, the requests differ.
//
// Never name a field that tells two writes apart, such as an amount or a recipient. If an ID is
// reused by mistake, the second write would get the first one's outcome, and never be sent.
//
// Outside of Worker.Wrap, it is always the recorded body that is sent, so Ignoring can't correct a
// request. A wrapped call sends its own only if it replaces one that had no effect.
func Ignoring(fields ...string) func(saved, now intent.Intent) bool {
	fields = slices.Clone(fields)
	return func(saved, now intent.Intent) bool {
		if httpreq.OtherPart(saved, now) != "" {
			return false
		}
		others, ok := httpreq.OtherFields(saved, now, fields)
		return ok && len(others) == 0
	}
}

// Bearer returns an Auth function that sends a bearer token.
func Bearer(token string) func(*http.Request) error {
	return HeaderAuth("Authorization", "Bearer "+token)
}

// HeaderAuth returns an Auth function that sets a header, such as X-API-Key.
func HeaderAuth(name, value string) func(*http.Request) error {
	return func(r *http.Request) error {
		httpreq.SetHeader(r, name, value)
		return nil
	}
}

// BasicAuth returns an Auth function for HTTP basic authentication.
func BasicAuth(user, password string) func(*http.Request) error {
	return HeaderAuth("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
}

// TokenSource returns an Auth function that gets a token from source before each request. It
// accepts a TokenSource from golang.org/x/oauth2. The source should cache its token, and should
// limit how long it takes to fetch one.
func TokenSource[T interface{ SetAuthHeader(*http.Request) }](source interface{ Token() (T, error) }) func(*http.Request) error {
	return func(r *http.Request) error {
		fetched := make(chan error, 1)
		var token T

		// Token takes no context, so the only way to stop waiting for it is to leave it running.
		go func() {
			fetched <- protect.Call("the token source", func() (err error) {
				token, err = source.Token()
				return err
			})
		}()

		select {
		case err := <-fetched:
			if err == nil {
				token.SetAuthHeader(r)
			}
			return err
		case <-r.Context().Done():
			return fmt.Errorf("fetch a token: %w", r.Context().Err())
		}
	}
}

// BodyField returns an Auth function that puts a credential in a field of the body, which must be a
// JSON object or a form. List the field in the contract's HTTP.SecretFields too, to keep it out of
// the log.
func BodyField(name, value string) func(*http.Request) error {
	return func(r *http.Request) error { return httpreq.SetField(r, name, value) }
}
