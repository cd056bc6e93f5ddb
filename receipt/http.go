package receipt

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"uuid"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/ids"
)

// HTTP is the part of a [Contract] that describes the format of a service's requests and responses.
// All fields are optional, and the zero value suits most services that accept an Idempotency-Key
// header. The one to look at first is FinalStatuses. [Contract.Judge] lists the order in which the
// fields are applied to a response.
type HTTP struct {
	// Base is the service's URL, such as "https://api.example.com/v1". The paths of intents,
	// patterns and lookups are relative to it. Target.Base overrides it, for example to use a
	// sandbox.
	Base string

	// KeyHeader is the name of the request header that carries the idempotency key. It defaults to
	// "Idempotency-Key". Use "-" to send no such header. If the service expects the key in the body
	// or the path instead, put your own or that of [Contract.Key] there, and set Check to verify
	// that. In a path, set Key to [UUIDKey], because the default key contains a slash.
	//
	// Some proxies resend a request that has an Idempotency-Key and no body. So if KeyHeader is
	// empty, a POST or PATCH without a body is refused, unless the contract declares KeyTTL or
	// Repeatable for it, or the intent has its own key in that header. The best remedy is a body,
	// such as {}, because Varnish resends a request without one even if it has no key.
	//
	// Worker.Wrap adds a key only if the contract has KeyHeader, Key, KeyTTL, Lookup or ParseObject.
	KeyHeader string

	// Key converts an action ID, such as "order-1729/charge", to the idempotency key that is sent.
	// By default the key is the action ID itself. Set it if the service restricts the length or the
	// format of keys; [UUIDKey] satisfies most services. Set it too if your program already passes
	// keys to an SDK that sends them in KeyHeader, because Worker.Call replaces those.
	//
	// If Key is set, a key in the body must come from [Contract.Key].
	//
	// An intent that has the header KeyHeader brings its own key. If Key is set as well, the two
	// must agree, or the intent is refused. The key is fixed when the action is recorded or, if it
	// was enqueued, when recovery first claims it.
	//
	// Different IDs must give different keys, or the service would drop the second action as a
	// duplicate. A key must be printable ASCII without spaces, and at most 301 bytes long.
	Key func(action string) string

	// Check validates a request before it is recorded. Use it to catch what the service would
	// reject, or what would void a guarantee, such as a body that lacks the idempotency key. If it
	// returns an error, nothing is sent and the caller gets intent.ErrInvalid. A request that was
	// enqueued without the contract is checked before it is first sent, and held if it fails.
	//
	// The library's own checks apply too, even if Check is nil.
	Check func(Request) error

	// RetryStatuses lists the statuses which prove that a request wasn't processed, so that it is
	// safe to send again even without any other guarantee. That must be true whether the service or
	// a gateway sent the response, so add 503 only if it is documented for both. Never add 502,
	// which a gateway also sends if the service dies after doing the work. For outages, set
	// Target.Ready instead.
	//
	// If it is nil, the list is 401, 407 and 429, which authentication layers and rate limiters
	// send before any work starts. Your list replaces that one, so include those three if you add a
	// status, such as a 402 that can only mean that your own account is out of credit.
	//
	// Use an empty, non-nil slice behind a gateway that resends requests, as nginx does by default
	// with a PUT. There, the first copy may have taken effect although the second got a 429. The
	// price is that after a 429, the action can't be canceled, and is retried only if the contract
	// makes that safe. Leave 429 out too if the service itself can send it after doing the work.
	RetryStatuses []int

	// FromService reports whether a response came from the service itself, and not from a gateway,
	// a proxy or a login page in front of it. It typically checks for the service's request ID
	// header. A response that fails the check proves nothing, unless its status is in
	// RetryStatuses: its 200 isn't a receipt, its 400 isn't a rejection, and its 404 to a lookup
	// doesn't mean that the effect is absent.
	//
	// If FromService is nil, all responses are trusted. [Contract.Replays] requires it.
	FromService func(Response) bool

	// FromServiceHint describes what FromService looks for, such as "a Request-Id header". It only
	// appears in the error for a response that fails the check, where it helps whoever is writing
	// a fake of the service.
	FromServiceHint string

	// ParseResponse decides what a response means when the status isn't enough. For example, a
	// service may report errors with status 200, or use 400 for both final and temporary errors. It
	// is called for responses that pass FromService and whose status isn't in RetryStatuses, but
	// not for those of a lookup. It returns one of the following:
	//
	//   - nil and nil, to decide by the status after all. A 2xx that looks like a failure is then
	//     held, unless the contract has a ParseObject.
	//   - A receipt and nil, if the request took effect. An empty Receipt is filled in from the
	//     response, and ParseObject still applies to its body.
	//   - An error of this package, such as [ErrRejected] or [ErrUnprocessed].
	//   - Any other error, if the outcome is unknown.
	ParseResponse func(Request, Response) (*Receipt, error)

	// FinalStatuses lists the 4xx statuses with which the service rejects a request permanently and
	// without any effect, such as 402 for a declined card. The action is then rejected, and the
	// caller gets intentlog.ErrNoEffect, provided that no earlier request of it may have arrived
	// (see [Contract.Replays]).
	//
	// If that response is lost, a lookup may find the declined object with status 200. Set
	// [Contract.ParseObject] to recognize it, or it is held at best, and may count as a success.
	//
	// Don't list a status that means that your own account is out of credit, or every request is
	// lost until you top it up. Put it in RetryStatuses. If it can also mean a declined card,
	// return [ErrUnprocessed] from ParseResponse when the body says that the problem is your
	// account.
	//
	// The list is empty by default, because some services return an error after doing part of the
	// work. Most client errors that aren't listed hold the action with [ReasonUnclearRefusal].
	//
	// The temporary statuses 401, 403, 407, 408, 425 and 429 aren't allowed. With a KeyTTL, neither
	// is 409, which may mean that the first request is still in progress. After any of these, the
	// request is retried if that is safe, possibly hours later. If a 403 can be final, as when an
	// order is refused for lack of funds, return [ErrRejected] for it from ParseResponse.
	FinalStatuses []int

	// Stored reports whether a rejection is one that the service stores under the idempotency key,
	// so that [Contract.Replays] applies to it. Stripe, for example, stores a declined card but not
	// a validation error. If Stored is nil, all rejections count as stored.
	Stored func(Response) bool

	// StreamEnd identifies the last event of a text/event-stream response, by its name or by its
	// complete data, such as "[DONE]". If a stream ends without that event, it was cut off and the
	// outcome is unknown. By default, any stream that ends without an error counts as complete.
	//
	// Use "-" if the effect already exists when the response headers arrive. The action is then
	// confirmed at once, and the stream isn't recorded.
	StreamEnd string

	// ObjectIsResponse reports whether an object from a Lookup or a webhook has the same shape as
	// the response to r, so that an SDK can decode it in place of a response that was lost. For
	// example, Stripe's webhook for a refund carries the same Refund that the request returns.
	// PayPal's webhook for a captured order carries the capture, but the request returns the order.
	//
	// Only Worker.Wrap, Worker.Call and the proxy use it. If it is nil or returns false, the action
	// is still confirmed, but the call gets [ErrNoBody].
	ObjectIsResponse func(r Request, object []byte) bool

	// NoEffect lists the patterns of requests that have no effect even though their method suggests
	// one, such as "POST /login" or "POST /search". When an SDK makes such a request, it is sent
	// without being recorded. [Endpoint] describes the syntax. GET and HEAD requests don't need to
	// be listed, and neither do OAuth token requests if they are form-encoded.
	//
	// Don't list a request that changes anything, even a cleanup such as deleting a message from a
	// queue. It would be sent again every time the function of Worker.Call runs.
	NoEffect []string

	// SignificantHeaders lists the request headers that change what a request does, such as
	// Stripe-Account. If an SDK repeats an action with a different value in one of them, it gets
	// intentlog.ErrMismatch. Content-Type is always significant. An SDK's other headers, such as
	// User-Agent, may vary between calls.
	SignificantHeaders []string

	// KeepHeaders lists additional response headers to record with a receipt, so that they are
	// still there when a repeated call is answered from the log. Common ones, such as Content-Type,
	// Location, ETag and request IDs, are always recorded, and Worker.Wrap records all that don't go
	// stale. Headers that may contain credentials aren't allowed.
	KeepHeaders []string

	// SecretFields lists the fields of request bodies that contain credentials, such as "api_key".
	// They are never recorded, so Target.Auth must add them to each request; see
	// intentlog.BodyField.
	//
	// Worker.Wrap and Worker.Call remove these fields from a form, or from the top level of a JSON
	// object, before they record the request, so their values are never compared. Any other request
	// that contains one is refused.
	//
	// Requests that are enqueued without the contract (through a store, by SQL, or by a worker that
	// lacks the target) can't be checked. If a successful response repeats one of these fields, it
	// is recorded as it is.
	SecretFields []string

	// BearerField names the field, one of SecretFields, that contains the same token as the header
	// "Authorization: Bearer", as Slack's "token" does. If an SDK's request had this field, the
	// worker fills it in from that header, so Target.Auth only needs to set the header. If the
	// SDK's token was a different one, the worker logs a warning.
	BearerField string
}

// retryStatuses returns RetryStatuses, or its default.
func (h HTTP) retryStatuses() []int {
	if h.RetryStatuses == nil {
		return []int{http.StatusUnauthorized, http.StatusProxyAuthRequired, http.StatusTooManyRequests}
	}
	return h.RetryStatuses
}

func (h HTTP) check() error {
	if err := h.checkHeaderNames(); err != nil {
		return err
	}
	if err := h.checkStatuses(); err != nil {
		return err
	}

	if i := slices.IndexFunc(h.SignificantHeaders, headers.Secret); i >= 0 {
		return fmt.Errorf("HTTP.SignificantHeaders: %s may contain a credential, which can't be recorded; remove it from the list", ids.Quote(h.SignificantHeaders[i]))
	}
	if i := slices.IndexFunc(h.KeepHeaders, headers.Secret); i >= 0 {
		return fmt.Errorf("HTTP.KeepHeaders: %s may contain a credential, which can't be recorded; remove it from the list", ids.Quote(h.KeepHeaders[i]))
	}
	if h.BearerField != "" && !slices.Contains(h.SecretFields, h.BearerField) {
		return fmt.Errorf("HTTP.BearerField: %s contains a credential; add it to HTTP.SecretFields", ids.Quote(h.BearerField))
	}

	if err := checkPatterns(h.NoEffect); err != nil {
		return fmt.Errorf("HTTP.NoEffect: %w", err)
	}
	return h.checkKey()
}

func (h HTTP) checkStatuses() error {
	for _, status := range h.RetryStatuses {
		if status < 400 || status > 599 {
			return fmt.Errorf("HTTP.RetryStatuses: status %d is not an error; list only statuses from 400 to 599", status)
		}
	}

	temporary := []int{
		http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired, http.StatusRequestTimeout,
		http.StatusTooEarly, http.StatusTooManyRequests,
	}
	for _, status := range h.FinalStatuses {
		if status/100 != 4 || slices.Contains(temporary, status) {
			return fmt.Errorf("HTTP.FinalStatuses: status %d doesn't prove a permanent rejection without an effect; "+
				"remove it, and use HTTP.ParseResponse if the body proves one", status)
		}
		if slices.Contains(h.RetryStatuses, status) {
			return fmt.Errorf("HTTP.FinalStatuses: status %d is also in RetryStatuses; remove it from one of them", status)
		}
	}
	return nil
}

// checkHeaderNames returns an error for a header that could never be sent or received. Otherwise a
// typo would show only when requests fail, or not at all.
func (h HTTP) checkHeaderNames() error {
	switch key := h.KeyHeader; {
	case key == "":
	case !headers.ValidName(key):
		return fmt.Errorf(`HTTP.KeyHeader: %s is not a valid header name; use a name such as "Idempotency-Key", or "-" for none`, ids.Quote(key))
	case headers.Connection(key) || headers.Contains([]string{"Authorization", "Content-Type", "Content-Encoding"}, key):
		return fmt.Errorf(`HTTP.KeyHeader: %s has its own meaning in HTTP and can't carry a key; use the header that the service documents, or "-" for none`, ids.Quote(key))
	}

	isInvalid := func(name string) bool { return !headers.ValidName(name) }
	if i := slices.IndexFunc(h.SignificantHeaders, isInvalid); i >= 0 {
		return fmt.Errorf("HTTP.SignificantHeaders: %s is not a valid header name", ids.Quote(h.SignificantHeaders[i]))
	}
	if i := slices.IndexFunc(h.KeepHeaders, isInvalid); i >= 0 {
		return fmt.Errorf("HTTP.KeepHeaders: %s is not a valid header name", ids.Quote(h.KeepHeaders[i]))
	}
	return nil
}

// checkKey returns an error if Key maps two sample actions to the same key, because the service
// would drop the second action as a duplicate. The samples target the usual mistakes: truncating
// long IDs, changing their case, and replacing or removing the slash.
func (h HTTP) checkKey() error {
	if h.Key == nil {
		return nil
	}

	longJob := strings.Repeat("j", 199)
	longName := strings.Repeat("n", 99)
	actions := []string{
		"job/name", "job/names", "jobs/name", "Job/name", "job/Name", "a/b/c", "job/name/2",
		longJob + "1/" + longName + "1", longJob + "2/" + longName + "1", longJob + "1/" + longName + "2",
	}
	for _, c := range []string{"", "-", "_", ".", ":", "--", "__"} {
		actions = append(actions, "a"+c+"b/c", "a/b"+c+"c", "job/name"+c+"2")
	}

	seen := map[string]string{}
	for _, action := range actions {
		key := h.Key(action)
		if other, known := seen[key]; known {
			return fmt.Errorf("HTTP.Key returns the same key for actions %q and %q; "+
				"if you store your keys, leave it nil and put each key in its intent's header or body; if you have never sent any, use receipt.UUIDKey, "+
				"and take any key in the body from Contract.Key", other, action)
		}
		seen[key] = action
	}
	return nil
}

// UUIDKey returns an [HTTP.Key] function that derives a 36-character UUID from each action ID. Use
// it for services that require UUIDs, limit the length of keys, or ignore their case.
//
// The library doesn't change a request's body or path, so a key in either must come from
// [Contract.Key]. Otherwise the lookup asks for a key that the service has never seen, and with
// SettlesWithin the request is repeated. Switching to UUIDKey changes such a body, so a redelivery
// of an earlier action gets intentlog.ErrMismatch. Before you switch, let enqueued actions finish,
// because they would get the new key and keep the old body.
//
// secret may be nil. If the service shares one key space among all its customers, pass at least 16
// random bytes, so that others can't guess your keys. Don't change the secret later: an action that
// is repeated after its job was deleted would get a new key.
//
// The key is the HMAC-SHA256 of 16 zero bytes followed by the action ID, formatted as a version 4
// UUID.
func UUIDKey(secret []byte) func(action string) string {
	secret = slices.Clone(secret)
	return func(action string) string {
		mac := hmac.New(sha256.New, secret)
		mac.Write(append(make([]byte, 16), action...))

		key := uuid.UUID(mac.Sum(nil))
		key[6] = key[6]&0x0f | 0x40 // the version
		key[8] = key[8]&0x3f | 0x80 // the variant of RFC 9562
		return key.String()
	}
}
