package receipt

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/intentlog/intentlog/internal/httpbody"
)

// A Receipt is the evidence that a request took effect, or that the service has accepted it. It
// usually holds the service's response; use [As] to decode the body.
//
// Printing a Receipt, logging it or encoding it as JSON omits the response's headers and body.
type Receipt struct {
	// Key is the request's idempotency key, and Digest is the SHA-256 of its payload in hex. The
	// library fills in both. Set them in your own functions only if the service reports them: a
	// receipt is then refused if they don't match the action.
	Key    string `json:"key,omitempty"`
	Digest string `json:"digest,omitempty"`

	// Reference is the service's ID for the effect, such as "ch_1". See [Contract.Reference].
	Reference string `json:"reference,omitempty"`

	// By is the name of the operator who confirmed the effect. It is empty if the service did.
	By string `json:"by,omitempty"`

	Response
}

// A Response is a service's HTTP response, or the part of it that was recorded.
type Response struct {
	// StatusCode is the HTTP status, or 0 if there was no HTTP response.
	StatusCode int `json:"code,omitempty"`

	// Header holds the response's headers and trailers. Only some of them are recorded, and never
	// cookies or credentials; see [HTTP.KeepHeaders].
	Header http.Header `json:"-"`

	// Body is the decompressed body, without a byte order mark if it is JSON. Like Header it is
	// left out of JSON, so that it can't end up in application logs.
	Body []byte `json:"-"`

	// BodyOmitted reports that the response had a body, but that it was too long to keep or
	// couldn't be decompressed, or that recovery.Erase has removed the body and the headers.
	BodyOmitted bool `json:"body_omitted,omitempty"`

	// Indirect reports that this isn't the response to the action's own request, but what a lookup
	// found or a webhook reported. Its Body may therefore have a different shape. The library sets
	// it; a Lookup doesn't have to.
	Indirect bool `json:"indirect,omitempty"`
}

// ErrNoBody reports that an action took effect, but that the body of its response isn't available.
// Use the receipt's Reference to fetch the details from the service. Calling again helps only after
// an operator has supplied the response.
var ErrNoBody = errors.New("the receipt has no body")

// As decodes the JSON body of a receipt into a T. It is designed to wrap a call of Worker.Do or
// Claim.Do, and returns err unchanged if that isn't nil:
//
//	charge, err := receipt.As[Charge](w.Do(ctx, "order-1729", "charge", in))
//
// If the receipt has no body, the error matches [ErrNoBody]. That happens when an operator
// confirmed the effect, when a lookup found only its ID, or when the response was too long to
// record. The action took effect nonetheless.
//
// If [Response.Indirect] is set, As decodes the object that a lookup or a webhook supplied.
func As[T any](r *Receipt, err error) (response T, _ error) {
	switch {
	case err != nil:
		return response, err
	case r == nil:
		return response, errors.New("receipt is nil")
	case len(r.Body) == 0 && r.By != "":
		return response, fmt.Errorf("%w: %s confirmed it, with reference %q", ErrNoBody, r.By, r.Reference)
	case len(r.Body) == 0:
		return response, fmt.Errorf("%w: status %d, reference %q", ErrNoBody, r.StatusCode, r.Reference)
	}

	if err := httpbody.Unmarshal(r.Body, &response); err != nil {
		return response, fmt.Errorf("request took effect, but its response can't be decoded as %T: %w", response, err)
	}
	return response, nil
}

// String describes the receipt without the body.
func (r Receipt) String() string {
	text := "receipt"
	if r.Reference != "" {
		text += fmt.Sprintf(" %q", r.Reference)
	}
	if r.Key != "" {
		text += fmt.Sprintf(" for %q", r.Key)
	}
	return fmt.Sprintf("%s (status %d, %d bytes)", text, r.StatusCode, len(r.Body))
}

// GoString implements [fmt.GoStringer], so that %#v omits the body too.
func (r Receipt) GoString() string { return "receipt.Receipt{" + r.String() + "}" }

// LogValue implements [slog.LogValuer]. It returns the same text as String.
func (r Receipt) LogValue() slog.Value { return slog.StringValue(r.String()) }

// String returns the status and the size of the body.
func (r Response) String() string {
	return fmt.Sprintf("status %d (%d bytes)", r.StatusCode, len(r.Body))
}

// GoString implements [fmt.GoStringer], so that %#v omits the body too.
func (r Response) GoString() string { return "receipt.Response{" + r.String() + "}" }

// LogValue implements [slog.LogValuer]. It returns the same text as String.
func (r Response) LogValue() slog.Value { return slog.StringValue(r.String()) }
