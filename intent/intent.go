package intent

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/ids"
)

// MaxPayload is the maximum size of a payload, in bytes.
const MaxPayload = 1 << 20

// ErrInvalid reports that a request is malformed or contains something that can't be recorded. It
// was neither recorded nor sent, and retrying it unchanged won't help.
var ErrInvalid = errors.New("invalid intent")

// An Intent is a request that has a side effect in another service. Create one with [POST], [PUT],
// [PATCH], [DELETE] or [New]. These don't return errors. If the body can't be encoded, the error is
// kept in the Intent, and returned by [Intent.Check] and by any call that tries to record it.
//
// Printing an Intent, logging it or encoding it as JSON omits Payload and Header, because they
// often contain personal data. An Intent that was decoded from such JSON is therefore incomplete,
// and Check refuses it. To pass a request through a queue, pass the data that it is made from, or
// record it with Worker.Enqueue.
//
// Functions that receive an Intent must not modify its Payload or Header.
type Intent struct {
	// Action is the action's ID, in the form JOB/NAME. By default it is also the idempotency key.
	// Set it with [Intent.WithAction] for package recovery. A Worker sets it from its arguments,
	// and refuses an Intent that already has a different one.
	Action string `json:"action,omitempty"`

	// Target is the name under which the service is configured in intentlog.Targets. It is not a
	// URL.
	Target string `json:"target,omitempty"`

	// Method is the HTTP method. Path is the escaped path and query, relative to the target's Base.
	// Both are empty if the request isn't sent by HTTP.
	Method string `json:"method,omitempty"`
	Path   string `json:"path,omitempty"`

	// Header is recorded, and sent with every attempt. It must not contain credentials. Those are
	// added when the request is sent, by Target.Auth or by the request passed to Claim.Do.
	//
	// If it has the header that the contract names in HTTP.KeyHeader, by default Idempotency-Key,
	// that value becomes the action's key. It must be the same every time the intent is built. If
	// KeyHeader is "-", no header sets the key.
	Header http.Header `json:"-"`

	// Payload is the request body, of at most [MaxPayload] bytes.
	Payload []byte `json:"-"`

	// Expires is the time after which the request is no longer sent. Use it for requests that are
	// useless when late, such as a login code. An expired action is rejected if none of its
	// requests can have taken effect. If it stays in doubt, it is held, or a Worker abandons it if
	// its target sets InDoubt. The zero value means that it never expires.
	//
	// It is compared with the log's clock, to the millisecond. If the action is already recorded,
	// the recorded time applies and this one is ignored.
	Expires time.Time `json:"expires,omitzero"`

	err error // from a constructor, for Check to return
	jsonMark
}

// jsonMark makes the JSON of an Intent say "payload_omitted": true. Decoding that sets the field,
// so the Intent can't be sent with an empty body by mistake. A MarshalJSON method on Intent could
// do the same, but a struct that embeds an Intent would inherit it, and lose its other fields.
type jsonMark struct {
	PayloadOmitted alwaysTrue `json:"payload_omitted"`
}

type alwaysTrue bool

func (alwaysTrue) MarshalJSON() ([]byte, error) { return []byte("true"), nil }

// New returns an intent that has only an action ID and a payload, for a request that your program
// sends itself with package recovery, by any protocol. The payload is the [Canonical] JSON of body,
// so equal values produce equal bytes. A []byte must therefore contain JSON; for other data, use an
// [Intent] literal with a Payload, and call [Intent.WithAction].
//
// Canonicalizing sorts fields and removes whitespace, which breaks a signature over the original
// bytes. Sign the intent's Payload instead, or pass the signed bytes to [POST].
//
// New refuses a number that canonicalizing would change, such as the 1.50 that many decimal types
// write. To keep your type, use [POST] or an [Intent] literal, neither of which canonicalizes.
//
// The intent has no method or path, and its target is "". For an HTTP request, prefer [POST]
// with [Intent.WithAction]: the log then shows where the request goes, and recovery.Send or a
// Worker can send it.
func New(job, name string, body any) Intent {
	var in Intent
	in.Payload, in.err = Canonical(body)
	if errors.Is(in.err, ErrNotCanonical) {
		in.err = fmt.Errorf("%w (to keep the body as it is, use intent.POST or an Intent literal)", in.err)
	}
	return in.WithAction(job, name)
}

// POST returns an intent to send a POST request to path, which is relative to the target's Base and
// may include a query. The encoding of body depends on its type:
//
//   - nil sends no body.
//   - []byte is sent as is, without a Content-Type. Add one with [Intent.WithHeader].
//   - json.RawMessage is sent as is, as application/json.
//   - url.Values is sent as a URL-encoded form.
//   - Any other type is encoded with encoding/json.
//
// A string is refused, because it could mean either text or JSON. An io.Reader is refused too.
// Convert either to a []byte first.
//
// Unlike [New], POST doesn't canonicalize the body. If the action is already recorded, the two
// bodies are compared by their Content-Type: JSON may differ in whitespace and in the order of
// fields, forms in the order of fields, and multipart bodies in their boundary. Other bodies, and
// those that a store enqueues by SQL, must be identical. It is always the recorded bytes that are
// sent.
func POST(target, path string, body any) Intent {
	return newRequest(http.MethodPost, target, path, body)
}

// PUT is like [POST], but uses the HTTP method PUT. The method alone doesn't make a request safe
// to repeat: declare that in the target's contract.
func PUT(target, path string, body any) Intent {
	return newRequest(http.MethodPut, target, path, body)
}

// PATCH is like [POST], but uses the HTTP method PATCH.
func PATCH(target, path string, body any) Intent {
	return newRequest(http.MethodPatch, target, path, body)
}

// DELETE is like [POST], but uses the HTTP method DELETE. Most services expect a nil body.
func DELETE(target, path string, body any) Intent {
	return newRequest(http.MethodDelete, target, path, body)
}

func newRequest(method, target, path string, body any) Intent {
	in := Intent{Target: target, Method: method, Path: path}
	switch body := body.(type) {
	case nil:
	case []byte:
		in.Payload = body
	case json.RawMessage:
		in.Payload = body
		return in.WithHeader("Content-Type", "application/json")
	case url.Values:
		in.Payload = []byte(body.Encode())
		return in.WithHeader("Content-Type", "application/x-www-form-urlencoded")
	case string, io.Reader:
		in.err = fmt.Errorf("the body has type %T, which is not supported; convert it to a []byte, or to a json.RawMessage if it is JSON", body)
	default:
		in.Payload, in.err = json.Marshal(body)
		if in.err == nil {
			return in.WithHeader("Content-Type", "application/json")
		}
	}
	return in
}

// WithAction returns a copy of the intent whose Action is job + "/" + name.
//
// That ID must be unique in your log, even across targets, and in your account at the service. If
// you have tenants, include the tenant in job, as in acme/order-1729.
//
// job may have up to 200 bytes and name up to 100. Both consist of ASCII letters, digits and the
// characters . _ : - and job may also contain slashes. Otherwise [Intent.Check] returns an error.
// Convert an ID from another system, such as an email address, with [ID].
func (in Intent) WithAction(job, name string) Intent {
	in.Action = ids.Action(job, name)
	if in.err == nil {
		in.err = ids.CheckAction(job, name)
	}
	return in
}

// WithHeader returns a copy of the intent with a header value added. A Content-Type replaces the
// one that the intent has, because a request can have only one.
func (in Intent) WithHeader(name, value string) Intent {
	in.Header = in.Header.Clone()
	if in.Header == nil {
		in.Header = http.Header{}
	}
	if http.CanonicalHeaderKey(name) == "Content-Type" {
		in.Header.Del(name)
	}
	in.Header.Add(name, value)
	return in
}

// Check returns an error that wraps [ErrInvalid] if the intent can't be recorded, for example
// because its body couldn't be encoded or its header contains a credential. Every call that records
// an intent checks it first.
func (in Intent) Check() error {
	err := in.check()
	switch {
	case err == nil:
		return nil
	case in.Action == "":
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	default:
		return fmt.Errorf("%w %s: %w", ErrInvalid, ids.QuoteID(in.Action), err)
	}
}

func (in Intent) check() error {
	usesHTTP := in.Method != "" || in.Path != "" || len(in.Header) > 0
	switch year := in.Expires.UTC().Year(); {
	case in.err != nil:
		return in.err
	case bool(in.PayloadOmitted):
		return errors.New("it was decoded from JSON, which omits the payload, or its job was erased; build it again with a constructor such as intent.POST")
	case len(in.Payload) > MaxPayload:
		return fmt.Errorf("payload has %d bytes, but the limit is %d; store the data elsewhere and send a reference to it", len(in.Payload), MaxPayload)
	case !in.Expires.IsZero() && (year < 1970 || year > 9999):
		return fmt.Errorf("Intent.Expires is in the year %d; use a time from 1970 to 9999, or the zero time for no limit", year)
	case in.Target == "-":
		return errors.New(`target name "-" is reserved; choose another name`)
	case in.Target == "" && usesHTTP:
		return errors.New("target is empty; an HTTP request needs the name of a target")
	case in.Target == "":
		return nil
	}

	if err := ids.Check("target", in.Target, ids.Max); err != nil {
		return err
	}
	if err := headers.Check(in.Method, in.Path, in.Header); err != nil {
		return err
	}
	return headers.CheckSecrets(in.Path, in.Header)
}

// String returns the action, method, target and payload size, but not the payload.
func (in Intent) String() string {
	return fmt.Sprintf("%s %s %s (%d bytes)", ids.QuoteID(in.Action), in.Method, ids.QuoteID(in.Target), len(in.Payload))
}

// GoString implements [fmt.GoStringer], so that %#v omits the payload too.
func (in Intent) GoString() string { return "intent.Intent{" + in.String() + "}" }

// LogValue implements [slog.LogValuer]. It returns the same text as String.
func (in Intent) LogValue() slog.Value { return slog.StringValue(in.String()) }

// Digest returns the SHA-256 of a payload as 64 lowercase hex digits. This is the form that the log
// and receipts use.
func Digest(payload []byte) string {
	sum := sha256.Sum256(payload)
	return hex.EncodeToString(sum[:])
}
