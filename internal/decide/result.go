package decide

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

// Proof is what a [Result] proves. The zero Proof is Unknown.
type Proof uint8

// The proofs. Each corresponds to an error of package receipt.
const (
	Unknown     Proof = iota // nothing: a request may have arrived, or a lookup has failed
	Unprocessed              // the request was not sent, or not processed
	Confirmed                // the request took effect
	Pending                  // the service has accepted the request; the result comes later
	Rejected                 // one request was rejected permanently, without an effect
	Conflict                 // the service has seen the key with a different request
	InFlight                 // the service is still handling a request with the key
	Absent                   // the lookup finds no effect now; a request may still arrive
)

var proofNames = [...]string{"unknown", "unprocessed", "confirmed", "pending", "rejected", "conflict", "in flight", "absent"}

func (p Proof) String() string { return proofNames[p] }

// Result is what one request, lookup or report proves. If the receipt and the error that it is made
// from contradict each other, it proves nothing. The zero Result is Unknown.
type Result struct {
	Proof   Proof
	Receipt *receipt.Receipt // for Confirmed and Pending; for Rejected, it may name the failed object
	Reason  receipt.Reason   // why the outcome is still open, if it is
	Err     error            // nil only for Confirmed

	// Unredacted is the response in Receipt as it came, if a credential was overwritten there. It
	// must not be recorded. See [Result.ForCaller].
	Unredacted *receipt.Response

	Response   receipt.Response // the service's response; zero if there was none
	RetryAfter time.Duration    // the wait that the service asked for
	Stored     bool             // for Rejected: the service stores this response under the key, if it replays any

	// SafeText is the part of Response whose links Message doesn't hide. It may be empty.
	SafeText string
	// KeyReplaced reports that the request may have been processed without its recorded idempotency
	// key.
	KeyReplaced bool
	// IsRetired reports, for Unprocessed, that an HTTP/2 server was closing the connection
	// gracefully, so that another would probably work.
	IsRetired bool
	// Sandbox has the signs that a receipt comes from a test environment.
	Sandbox history.Sandbox
	// IsObject reports, for Rejected, that the service has an object that has failed. Otherwise it
	// may only have refused this one request.
	IsObject bool
	// Attempt is the claim under which the request was sent, or the lookup was made. It is zero if
	// the result may be about the object of any request: for a report, and for a lookup that was
	// told which object to read.
	Attempt int32

	path    string // the intent's Path, which Message doesn't hide; may be empty
	message string // what Message returns, if [Result.Brief] has dropped what it is made from
}

// Brief returns the result of a lookup without the page that it has read, unless the log may record
// that page. [Next] treats both results alike.
func (r *Result) Brief() *Result {
	if r.Receipt != nil || r.Message() == "" {
		return r
	}

	brief := *r
	brief.message = r.Message()
	brief.Response = receipt.Response{StatusCode: r.Response.StatusCode}
	brief.SafeText = ""
	brief.Err = errors.New(brief.message)
	if r.MayBeBlind() {
		brief.Err = Mark(brief.Err, receipt.ReasonNoLookup)
	}
	return &brief
}

// ForCaller returns a copy of the receipt for the call that has received it. A success may repeat a
// credential where the caller needs it, as in a download link.
func (r *Result) ForCaller() *receipt.Receipt {
	own := *r.Receipt
	if r.Unredacted != nil {
		own.Response = *r.Unredacted
	}
	return &own
}

// Message returns the text of Err, safe for the log. It is empty if Err only names a reason.
func (r *Result) Message() string {
	if r == nil || r.Err == nil || r.Err == r.Reason {
		return ""
	}
	if r.message != "" {
		return r.message
	}
	return ErrorText(r.Err, r.path, r.SafeText)
}

// ErrorText returns the text of an error from outside, in the form to record. See
// [headers.HideURLs] for ownPath and safe.
func ErrorText(err error, ownPath string, safe ...string) string {
	text := err.Error()
	if e, ok := errors.AsType[*url.Error](err); ok && !strings.Contains(e.URL, "://") { // as after a redirect
		text = strings.ReplaceAll(text, strconv.Quote(e.URL), `"xxxxx"`)
	}
	return Clip(headers.Redact(headers.HideURLs(text, ownPath, safe...)))
}

// Is reports whether r has the given proof. r may be nil.
func (r *Result) Is(p Proof) bool { return r != nil && r.Proof == p }

// Failed reports whether the result of a lookup is no answer, although the next may be one. r may
// be nil.
func (r *Result) Failed() bool {
	return r.Is(Unknown) && r.Reason != receipt.ReasonNoLookup && r.Reason != receipt.ReasonKeyExpired
}

// isUnclear reports whether the contract knows the state in r, but not whether it had an effect. r
// may be nil.
func (r *Result) isUnclear() bool { return r.Is(Unknown) && r.Reason == receipt.ReasonUnclearRefusal }

// MayBeBlind reports whether a lookup has found nothing, but might not have seen the effect even if
// it exists. Such an absence never becomes final. r may be nil.
func (r *Result) MayBeBlind() bool { return r.Is(Absent) && errors.Is(r.Err, receipt.ReasonNoLookup) }

// isThrottled reports whether a lookup was turned away because of a rate limit. r may be nil.
func (r *Result) isThrottled() bool { return r.Is(Unknown) && r.Reason == receipt.ReasonThrottled }

// isOutage reports whether a lookup has failed in a way that passes without anybody's help. r may
// be nil.
func (r *Result) isOutage() bool {
	return r.Is(Unknown) && reasons[r.Reason].transient && r.Reason != receipt.ReasonAuth
}

// NotSent returns the result of a request that was never sent.
func NotSent(reason receipt.Reason, err error) *Result {
	return &Result{Proof: Unprocessed, Reason: reason, Err: Mark(err, receipt.ErrUnprocessed)}
}

// Mark returns an error with the text of err that also matches kind.
func Mark(err, kind error) error { return marked{err, kind} }

type marked struct {
	error
	kind error
}

func (e marked) Unwrap() []error { return []error{e.error, e.kind} }

// OfSend interprets what [receipt.Contract.Judge] or a Target's Send has returned for a request.
func OfSend(c receipt.Contract, r receipt.Request, got *receipt.Receipt, err error) *Result {
	if got == nil && err == nil {
		got = &receipt.Receipt{}
	}
	result := interpret(c, r, got, err)
	if result.Proof == Absent {
		result.Proof = Unknown // Only a lookup can show an absence.
	}

	// This reason rules out every retry, so a lookup that lacks a permission must not give it.
	if result.Is(Unknown) && errors.Is(result.Err, receipt.ReasonForbidden) {
		result.Reason = receipt.ReasonForbidden
	}
	result.Attempt = r.Attempt
	return result
}

// OfLookup interprets what a [receipt.Lookup] has returned.
func OfLookup(c receipt.Contract, r receipt.Request, got *receipt.Receipt, err error) *Result {
	if got == nil && err == nil {
		return unexpected(errors.New("lookup returned neither a receipt nor an error; return receipt.ErrAbsent if the service has no record"))
	}
	if err == nil && len(got.Body) == 0 && c.ParseObject != nil {
		// The object may be pending or failed, as with a 202 that only says "ask again".
		return unexpected(errors.New("lookup returned a receipt without a Body, so ParseObject can't judge it; return the service's object as the Body"))
	}

	result := interpret(c, r, got, err)
	if result.Is(Confirmed) && c.ParseObject == nil {
		result = doubtObject(c, r, result)
	}
	if r.Pending == nil {
		result.Attempt = r.Attempt
	}

	switch {
	case err == nil && result.Receipt != nil && result.Receipt.Reference == "" && got.Key == "" && result.Proof != Pending:
		return withoutID(c, r, result)
	case result.Proof == Rejected && result.Receipt.Reference == "" && r.Pending != nil:
		result.Receipt.Reference = r.Pending.Reference
	case result.Proof == Unprocessed: // This describes the lookup's own request, not the action's.
		result.Proof = Unknown
	}
	return indirect(result)
}

// doubtObject replaces the success of a lookup whose object looks like a failure. Errors don't
// count, because the lookup has found the object, and they may only be warnings.
func doubtObject(c receipt.Contract, r receipt.Request, success *Result) *Result {
	sent := httpbody.Request{Path: r.Intent.Path, Header: r.Intent.Header, Body: r.Intent.Payload}
	sign, found := httpbody.Failure(success.Receipt.Body, c.Reference, sent)
	if !found || !sign.IsState {
		return success
	}

	err := fmt.Errorf("found an object, but %s (handle that in Contract.ParseObject)", sign.Text)
	return &Result{Reason: receipt.ReasonUnclearRefusal, Err: Mark(err, receipt.ReasonUnclearRefusal), Response: success.Response}
}

// withoutID replaces a final verdict on a lookup's body that has neither an ID nor a key. Such a
// body ends no action, because it may be an empty list, or an error of the lookup itself.
func withoutID(c receipt.Contract, r receipt.Request, verdict *Result) *Result {
	switch {
	case verdict.Is(Confirmed) && c.Reference != "":
		return unexpected(fmt.Errorf("the response has no ID in the field %q", c.Reference))
	case verdict.Is(Confirmed):
		return unexpected(errors.New("lookup returned a receipt without a reference or a key: set Contract.Reference, or the receipt's Reference"))
	}

	// A service that assigns IDs only on success may mean it, and the action would then stay
	// pending in silence.
	reason := receipt.ReasonUnexpectedResponse
	if r.Pending != nil {
		reason = receipt.ReasonUnclearRefusal
	}
	err := fmt.Errorf("the response has no ID, so it may not be about this action, but it says: %v", verdict.Err)
	return &Result{Reason: reason, Err: Mark(err, reason), path: r.Intent.Path}
}

// OfReport interprets the object in a service's report.
func OfReport(c receipt.Contract, r receipt.Request, object receipt.Response) *Result {
	r.Reported = true
	got, err := c.JudgeObject(r, receipt.Receipt{Response: object})
	return indirect(interpret(receipt.Contract{}, r, got, err)) // The empty contract avoids judging it twice.
}

// indirect marks the responses in the result of a lookup or a report, so that they are never
// mistaken for the response to the action's own request.
func indirect(result *Result) *Result {
	isPresent := func(resp receipt.Response) bool { return resp.StatusCode != 0 || len(resp.Body) > 0 }
	result.Response.Indirect = isPresent(result.Response)
	if result.Receipt != nil {
		result.Receipt.Indirect = isPresent(result.Receipt.Response)
	}
	return result
}

func interpret(c receipt.Contract, r receipt.Request, got *receipt.Receipt, err error) *Result {
	isObject := false
	switch {
	case err == nil && len(got.Body) > 0:
		got, err = c.JudgeObject(r, *got)
		isObject = true
	case proofOf(err) == Rejected && got != nil && len(got.Body) > 0:
		// Contract.Judge has rejected the response, either because ParseObject found a failed
		// object or because the request was refused. Ask ParseObject again to find out which.
		_, verdict := c.JudgeObject(r, *got)
		isObject = proofOf(verdict) == Rejected
	}

	result := &Result{Proof: proofOf(err), Reason: reasonOf(err), Err: err, Stored: c.HTTP.Stored == nil, path: r.Intent.Path}
	if got != nil {
		result.Response = got.Response
	}
	if judged, ok := errors.AsType[*receipt.ResponseError](err); ok {
		result.Response = judged.Response
		result.RetryAfter = judged.RetryAfter
		result.Stored = judged.Stored
	}

	switch result.Proof {
	case Absent, Unprocessed:
		if got != nil && got.Reference != "" {
			return unexpected(fmt.Errorf("a receipt came with the error: %v", err))
		}
	case Confirmed, Pending, Rejected:
		result.Receipt, err = checked(got, r)
		if err != nil {
			return unexpected(err)
		}
		// A body without an ID or a key may be the service's general form of an error.
		result.IsObject = isObject && got != nil && (result.Receipt.Reference != "" || got.Key != "")
	}
	return result
}

func unexpected(err error) *Result {
	return &Result{Reason: receipt.ReasonUnexpectedResponse, Err: Mark(err, receipt.ReasonUnexpectedResponse)}
}

// proofOf returns what an error proves. If it wraps several of package receipt's errors, the most
// cautious one wins.
func proofOf(err error) Proof {
	switch {
	case err == nil:
		return Confirmed
	case errors.Is(err, receipt.ErrConflict):
		return Conflict
	case errors.Is(err, receipt.ErrPending):
		return Pending
	case errors.Is(err, receipt.ErrInFlight):
		return InFlight
	case errors.Is(err, receipt.ErrRejected):
		return Rejected
	case errors.Is(err, receipt.ErrUnprocessed):
		return Unprocessed
	case errors.Is(err, receipt.ErrAbsent):
		return Absent
	}
	return Unknown
}

// reasonOf returns the reason of a hold that an error would cause.
func reasonOf(err error) receipt.Reason {
	fallback := receipt.ReasonTransport
	switch proofOf(err) {
	case Confirmed, Pending:
		return ""
	case Conflict:
		return receipt.ReasonConflict
	case InFlight:
		return receipt.ReasonInFlight
	case Rejected:
		return receipt.ReasonRetryRejected // A rejection causes a hold only if there was another request.
	case Unprocessed:
		fallback = receipt.ReasonThrottled
	}

	switch reason, ok := errors.AsType[receipt.Reason](err); {
	case !ok:
		return fallback
	case reasons[reason].fromCallers:
		return reason
	}
	return receipt.ReasonUnexpectedResponse
}

// checked returns a copy of a receipt with its Key and Digest set, or an error if the receipt is
// that of another request. got may be nil.
func checked(got *receipt.Receipt, r receipt.Request) (*receipt.Receipt, error) {
	const maxReference = 1024
	own := *cmp.Or(got, &receipt.Receipt{})
	digest := intent.Digest(r.Intent.Payload)
	switch {
	case own.Key != "" && own.Key != r.Key:
		return nil, fmt.Errorf("receipt has key %.80q, want %q", own.Key, r.Key)
	case own.Digest != "" && own.Digest != digest:
		return nil, fmt.Errorf("receipt has payload digest %.80q, want %q", own.Digest, digest)
	case len(own.Reference) > maxReference:
		return nil, fmt.Errorf("receipt has a reference of %d bytes; the limit is %d", len(own.Reference), maxReference)
	}

	own.Key = r.Key
	own.Digest = digest
	own.By = Clip(own.By)
	// The log stores text. A reference that it would change could never equal the recorded one.
	own.Reference = strings.ToValidUTF8(own.Reference, "\uFFFD")
	if ids.IsZeroReference(own.Reference) {
		own.Reference = ""
	}
	return &own, nil
}

// volatile matches the words that differ between two errors of one kind: those with digits,
// such as ports and request IDs.
var volatile = regexp.MustCompile(`\S*\d\S*`)

// sameKind reports whether two messages describe the same kind of error.
func sameKind(a, b string) bool {
	keepStatus := func(word string) string {
		word = strings.Trim(word, ":,.()")
		if len(word) == 3 {
			return word
		}
		return ""
	}
	return volatile.ReplaceAllStringFunc(a, keepStatus) == volatile.ReplaceAllStringFunc(b, keepStatus)
}

// Clip makes text from outside safe for logs and terminals. It returns at most 256 bytes, and
// replaces characters that are not printable.
func Clip(s string) string {
	const most = 256
	var out []byte
	for _, c := range s {
		if !history.IsPrintable(c) || c == utf8.RuneError {
			c = '?'
		}
		if len(out)+utf8.RuneLen(c) > most {
			break
		}
		out = utf8.AppendRune(out, c)
	}
	return string(out)
}
