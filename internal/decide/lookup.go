package decide

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/receipt"
)

// Kind is the outcome that a lookup found. The zero Kind is Unknown.
type Kind uint8

// The kinds of lookup results.
const (
	Unknown    Kind = iota // the lookup failed or gave no clear result
	Committed              // the request took effect; this result never changes
	Absent                 // there was no effect at the time; a request in flight may still take effect
	Working                // the service is still processing the request
	Mismatched             // the service has the key with a different request
	Refusal                // the service rejected the request permanently, without an effect
)

var kindNames = [...]string{"unknown", "committed", "absent", "in flight", "conflict", "refused"}

func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// LookupResult is the result of a lookup. The zero LookupResult is Unknown.
type LookupResult struct {
	Kind    Kind
	Receipt *receipt.Receipt // for Committed
	Reason  receipt.Reason   // for Unknown
	Err     error            // for Unknown and Refusal; may be nil
}

// Message returns the text of Err, clipped by [Clip].
func (f LookupResult) Message() string { return message(f.Err) }

// Explain returns what the result adds to the reason of a hold, in words for the log. It is
// empty if the reason says it all.
func (f LookupResult) Explain(reason receipt.Reason) string {
	switch {
	case f.Message() != "":
		return f.Message()
	case f.Kind == Working:
		return "still in progress"
	case f.Kind == Absent && (reason == receipt.ReasonInFlight || reason == receipt.ReasonKeyExpired):
		return "no record" // these reasons also have other causes
	}
	return ""
}

// AsError returns the result as an error of a [receipt.Lookup].
func (f LookupResult) AsError() error {
	switch f.Kind {
	case Committed:
		return nil
	case Absent:
		return receipt.ErrAbsent
	case Working:
		return receipt.ErrInFlight
	case Mismatched:
		return receipt.ErrConflict
	case Refusal:
		return because(receipt.ErrRejected, f.Err)
	}
	return because(f.Reason, f.Err)
}

// Ask calls a lookup and checks its result. The result is Unknown if lookup is nil, fails or
// panics, or if the receipt doesn't match the request. Ask returns when ctx ends, even if the
// lookup doesn't, and drops a later result.
func Ask(ctx context.Context, lookup receipt.Lookup, r receipt.Request) LookupResult {
	if lookup == nil {
		return LookupResult{Reason: receipt.ReasonNoLookup}
	}
	done := make(chan LookupResult, 1)
	go func() { done <- ask(ctx, lookup, r) }()
	select {
	case f := <-done:
		return f
	case <-ctx.Done():
		return LookupResult{Reason: receipt.ReasonTransport, Err: ctx.Err()}
	}
}

func ask(ctx context.Context, lookup receipt.Lookup, r receipt.Request) (f LookupResult) {
	defer func() {
		if p := recover(); p != nil {
			f = LookupResult{Reason: receipt.ReasonUnexpectedResponse, Err: panicked("lookup", p)}
		}
	}()
	got, err := lookup(ctx, r)
	switch {
	case denied(got, err):
		return LookupResult{Reason: receipt.ReasonUnexpectedResponse, Err: fmt.Errorf("lookup returned a receipt and the error: %w", err)}
	case errors.Is(err, receipt.ErrAbsent):
		return LookupResult{Kind: Absent}
	case errors.Is(err, receipt.ErrInFlight):
		return LookupResult{Kind: Working}
	case errors.Is(err, receipt.ErrRejected):
		return LookupResult{Kind: Refusal, Err: err}
	case errors.Is(err, receipt.ErrConflict):
		return LookupResult{Kind: Mismatched}
	case err != nil:
		if _, bare := err.(receipt.Reason); bare {
			return LookupResult{Reason: reasonOf(err, receipt.ReasonTransport)} // the error has no message of its own
		}
		return LookupResult{Reason: reasonOf(err, receipt.ReasonTransport), Err: err}
	case got == nil:
		return LookupResult{Reason: receipt.ReasonUnexpectedResponse, Err: errors.New("lookup returned neither a receipt nor an error")}
	case got.Reference == "" && got.Key == "":
		return LookupResult{Reason: receipt.ReasonUnexpectedResponse, Err: errors.New("lookup returned a receipt without a reference or a key")}
	}
	whole, err := fit(got, r)
	if err != nil {
		return LookupResult{Reason: receipt.ReasonUnexpectedResponse, Err: err}
	}
	whole.Digest = intent.Digest(r.Intent.Payload)
	return LookupResult{Kind: Committed, Receipt: whole}
}

// denied reports whether a result contradicts itself: a receipt for an effect, and an error
// that says that there is none.
func denied(got *receipt.Receipt, err error) bool {
	return got != nil && got.Reference != "" &&
		(errors.Is(err, receipt.ErrAbsent) || errors.Is(err, receipt.ErrUnprocessed) || errors.Is(err, receipt.ErrRejected))
}

// fit checks that a receipt matches the request, and returns a copy with Key set. Key and
// Digest of the original may be empty.
func fit(got *receipt.Receipt, r receipt.Request) (*receipt.Receipt, error) {
	switch {
	case got == nil:
		return nil, errors.New("receipt is missing")
	case got.Key != "" && got.Key != r.Key:
		return nil, fmt.Errorf("receipt has key %.80q, want %q", got.Key, r.Key)
	case got.Digest != "" && got.Digest != intent.Digest(r.Intent.Payload):
		return nil, fmt.Errorf("receipt has payload digest %.80q, want %q", got.Digest, intent.Digest(r.Intent.Payload))
	case len(got.Reference) > 1024:
		return nil, fmt.Errorf("receipt has a reference of %d bytes, at most 1024", len(got.Reference))
	}
	whole := *got
	whole.Key = r.Key
	return &whole, nil
}

// reasonOf returns the [receipt.Reason] in an error, or the given one if there is none.
func reasonOf(err error, or receipt.Reason) receipt.Reason {
	var reason receipt.Reason
	if errors.As(err, &reason) {
		switch reason {
		case receipt.ReasonTransport, receipt.ReasonThrottled, receipt.ReasonAuth, receipt.ReasonUnexpectedResponse,
			receipt.ReasonUnclearRefusal, receipt.ReasonKeyExpired, receipt.ReasonUnknownTarget, receipt.ReasonNoLookup:
			return reason
		}
		return receipt.ReasonUnexpectedResponse // a reason that user code must not return
	}
	return or
}

// panicked returns an error with the type of a panic value. The value itself may contain a
// payload, which must not get into the log.
func panicked(who string, p any) error { return fmt.Errorf("%s panicked (%T)", who, p) }

func message(err error) string {
	if err == nil {
		return ""
	}
	return Clip(headers.Redact(err.Error()))
}

// volatile matches the words that differ between two errors of one kind: those with digits,
// such as ports and request IDs.
var volatile = regexp.MustCompile(`\S*\d\S*`)

// SameMessage reports whether two messages describe the same kind of error.
func SameMessage(a, b string) bool {
	status := func(word string) string {
		if word = strings.Trim(word, ":,.()"); len(word) == 3 {
			return word
		}
		return ""
	}
	return volatile.ReplaceAllStringFunc(a, status) == volatile.ReplaceAllStringFunc(b, status)
}

// Clip makes text from outside safe for logs and terminals. It returns at most 256 bytes, and
// replaces characters that are not printable.
func Clip(s string) string {
	const most = 256
	var out []byte
	for _, c := range s {
		if !unicode.IsPrint(c) || c == utf8.RuneError {
			c = '?'
		}
		if len(out)+len(string(c)) > most {
			break
		}
		out = append(out, string(c)...)
	}
	return string(out)
}
