package receipt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/httpbody"
)

// Respond writes a response in the receipt protocol. It is the server side of [Protocol]: call it
// in your own service to answer a request with the given idempotency key, or a lookup of that key.
//
// If the effect exists, pass its receipt, with Digest set to the intent.Digest of the request's
// body, and a nil err. The status is then 200, or 201 if r.StatusCode is 201. Otherwise pass
// [ErrAbsent], [ErrInFlight], [ErrConflict] or [ErrRejected] as err. The text of a wrapped
// ErrRejected is sent to the client. For any other error, Respond writes an empty 503.
func Respond(w http.ResponseWriter, key string, r *Receipt, err error) {
	doc := document{Contract: protocolVersion, Action: key}
	switch {
	case err == nil && r != nil:
		doc.State = committed
		doc.Receipt = &documentBody{Action: key, Digest: r.Digest, Reference: r.Reference}
	case errors.Is(err, ErrAbsent):
		doc.State = absent
	case errors.Is(err, ErrInFlight):
		doc.State = inFlight
	case errors.Is(err, ErrConflict):
		doc.State = conflict
	case errors.Is(err, ErrRejected):
		doc.State = rejected
		doc.Message = strings.TrimPrefix(err.Error(), ErrRejected.Error()+": ") // parseResponse adds it again
	default:
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}

	status := statusesOf[doc.State][0]
	if doc.State == committed && r.StatusCode == http.StatusCreated {
		status = r.StatusCode
	}

	text, _ := json.Marshal(doc) // strings always encode
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(text)
}

// Protocol returns the contract for a service that implements the receipt protocol, a small JSON
// format in which a service states exactly what happened to a request. Use it for services that you
// write yourself, with [Respond] on the server side. See the [specification].
//
// keyTTL is how long the service keeps idempotency keys. Lookups are sent to path followed by the
// key, such as /receipts/order-1729/charge for the path /receipts/. The key may contain slashes, so
// give the route a wildcard that matches them, such as "GET /receipts/{key...}" in net/http. A
// response that isn't a valid protocol document, such as a router's own 404, leaves the outcome
// unknown.
//
// [specification]: https://github.com/intentlog/intentlog/blob/main/docs/formats.md#the-receipt-protocol
func Protocol(path string, keyTTL time.Duration) Contract {
	return Contract{
		KeyTTL: keyTTL,
		HTTP: HTTP{
			KeyHeader:        "Idempotency-Key",
			FromService:      hasDocument,
			ParseResponse:    parseResponse,
			ObjectIsResponse: func(Request, []byte) bool { return true }, // A lookup returns the same document.
		},
		Lookup: func(ctx context.Context, r Request) (*Receipt, error) {
			key := &url.URL{Path: "/" + r.Key}
			resp, err := r.Get(ctx, strings.TrimSuffix(path, "/")+key.EscapedPath())
			if resp.StatusCode == 0 {
				return nil, err
			}

			doc, err := parseDocument(r.Key, resp)
			switch {
			case err != nil:
				return nil, err
			case doc.State == committed && resp.StatusCode == http.StatusOK:
				return doc.receipt(resp), nil
			case doc.State == absent:
				return nil, ErrAbsent
			case doc.State == inFlight && resp.StatusCode == http.StatusAccepted:
				return nil, ErrInFlight
			}
			return nil, fmt.Errorf("%w: lookup returned status %d with state %q", ReasonUnexpectedResponse, resp.StatusCode, doc.State)
		},
	}
}

// parseResponse implements [HTTP.ParseResponse].
func parseResponse(r Request, resp Response) (*Receipt, error) {
	doc, err := parseDocument(r.Key, resp)
	if err != nil {
		return nil, err
	}

	switch doc.State {
	case committed:
		return doc.receipt(resp), nil
	case inFlight:
		return nil, ErrInFlight
	case conflict:
		return nil, ErrConflict
	case rejected:
		return nil, fmt.Errorf("%w: %s", ErrRejected, doc.Message)
	}
	return nil, fmt.Errorf("%w: request returned state %q", ReasonUnexpectedResponse, doc.State)
}

// hasDocument implements [HTTP.FromService].
func hasDocument(resp Response) bool { return httpbody.Field(resp.Body, "contract") == protocolVersion }
