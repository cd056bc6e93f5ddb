package provider

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/pattern"
	"github.com/intentlog/intentlog/receipt"
)

const day = 24 * time.Hour

// hasHeader returns a FromService function that requires a header whose value begins with prefix.
// It never accepts an HTML page, because the load balancers of most services add the same header
// to their own error pages.
func hasHeader(name, prefix string) func(receipt.Response) bool {
	return func(resp receipt.Response) bool {
		value := resp.Header.Get(name)
		return value != "" && strings.HasPrefix(value, prefix) && !isHTML(resp)
	}
}

func isHTML(resp receipt.Response) bool {
	return httpbody.MediaType(resp.Header.Get("Content-Type")) == "text/html"
}

func isSuccess(resp receipt.Response) bool { return resp.StatusCode/100 == 2 }

// withKnownSuccess exempts a contract from the guesses with which [receipt.Contract.Judge] doubts
// a 2xx. Creating a failed check at GitHub is a success, for example. Only a stream that ends in an
// error, and an error in place of the ID, are still left to Judge.
func withKnownSuccess(c receipt.Contract) receipt.Contract {
	parse := c.HTTP.ParseResponse
	c.HTTP.ParseResponse = func(r receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
		got, err := parse(r, resp)
		if got != nil || err != nil || !isSuccess(resp) || httpbody.StreamError(resp.Header, resp.Body) != nil {
			return got, err
		}
		if sign, found := httpbody.Failure(resp.Body, c.Reference, httpbody.Request{}); found && !sign.IsState {
			return nil, nil
		}
		return &receipt.Receipt{}, nil
	}
	return c
}

// matches reports whether a request matches one of the patterns. It compares the path that
// [pathOf] returns.
func matches(r receipt.Request, patterns ...string) bool {
	_, query, _ := strings.Cut(r.Intent.Path, "?")
	return pattern.MatchAny(patterns, pattern.Request{Method: r.Intent.Method, Path: pathOf(r) + "?" + query, Header: r.Intent.Header})
}

// pathOf returns the path of a request without its query and without redundant slashes, which a
// service may ignore. If an extra slash kept a contract from recognizing a payment, it would
// confirm the request without checking whether the payment had failed.
func pathOf(r receipt.Request) string {
	withoutQuery, _, _ := strings.Cut(r.Intent.Path, "?")
	return path.Clean("/" + withoutQuery)
}

// parentID returns the ID of the object that a request acts on, such as "O1" for
// /orders/O1/capture.
func parentID(r receipt.Request) string { return path.Base(path.Dir(pathOf(r))) }

// pendingObject returns the object with which the service accepted the request, or nil if the
// action has never been pending.
func pendingObject(r receipt.Request) []byte {
	if r.Pending == nil {
		return nil
	}
	return r.Pending.Body
}

// field returns a string or number from a JSON object, or "" if there is none. Dots in path
// separate the names of nested fields.
func field(object []byte, path string) string { return httpbody.Field(object, path) }

// decode returns as much of a JSON document as fits T. Callers treat a malformed document like one
// that lacks the fields they are looking for.
func decode[T any](document []byte) T {
	var v T
	_ = json.Unmarshal(document, &v)
	return v
}

// checkKeyLength returns an error if a request's idempotency key is too long for the service.
func checkKeyLength(r receipt.Request, limit int) error {
	if len(r.Key) > limit {
		return fmt.Errorf("the idempotency key is %d bytes long, but the service allows %d; "+
			"use shorter names, or set the contract's HTTP.Key to receipt.UUIDKey(nil) and take any key in the body from Contract.Key", len(r.Key), limit)
	}
	return nil
}

// errorCodes classifies the error codes of a service. Every listed code means that the request
// had no effect.
//
// Contracts list codes, not whole statuses, because services use the same status for an invalid
// request and for a suspended account. Rejecting on the status would discard the entire backlog
// while the account is suspended, and the same goes for any code that the service adds later.
//
// An error about the access to one resource, such as a channel, a queue or a sender's domain, is
// [forbidden].
type errorCodes struct {
	final       []string // the request itself is at fault
	alreadyDone []string // another request has already had the effect
	throttled   []string // the service may accept the same request later
	auth        []string // the key itself or the whole account needs attention
	access      []string // one resource can't be used for now

	authMessages   []string // identify the errors that have a final code, but are about the key
	accessMessages []string // identify the errors about the access to one resource
}

// judge returns what an error response with the given code proves. It returns nil if the code
// isn't listed, which leaves the decision to the status.
func (c errorCodes) judge(resp receipt.Response, code string) error {
	text := fmt.Sprintf("status %d: %s", resp.StatusCode, code)
	message := httpbody.Message(resp.Body)
	if message != "" && message != code {
		text += ": " + message
	}

	switch isFinal := slices.Contains(c.final, code); {
	case isSuccess(resp):
		return nil
	case slices.Contains(c.throttled, code):
		return unprocessed(receipt.ReasonThrottled, text)
	case slices.Contains(c.auth, code):
		return unprocessed(receipt.ReasonAuth, text)
	case slices.Contains(c.alreadyDone, code):
		return outcomef(receipt.ErrConflict, "%s", text)
	case resp.StatusCode/100 != 4:
		return nil
	case isFinal && containsAny(message, c.authMessages):
		return unprocessed(receipt.ReasonAuth, text)
	case slices.Contains(c.access, code), containsAny(message, c.accessMessages):
		return forbidden(text)
	case isFinal:
		return outcomef(receipt.ErrRejected, "%s", text)
	}
	return nil
}

// errUnjudgedReport is the error for a report about a request whose objects the contract doesn't
// know. Accepting it would confirm the action on any object at all, even one that has failed.
var errUnjudgedReport = errors.New("the contract can't judge reports for this request; " +
	"don't pass its webhooks to Report, and use Resolve or intentctl if the action is held")

// outcomef returns an error that matches an outcome or a reason from package receipt. Unlike
// wrapping with %w, it leaves the outcome out of the text, because whoever displays the error
// already names the outcome.
func outcomef(outcome error, format string, args ...any) error {
	return &outcomeError{outcome, fmt.Sprintf(format, args...)}
}

type outcomeError struct {
	outcome error
	text    string
}

func (e *outcomeError) Error() string { return e.text }
func (e *outcomeError) Unwrap() error { return e.outcome }

// unprocessed returns the error for a request that the service refused before doing any work, and
// that can therefore be sent again.
func unprocessed(reason receipt.Reason, text string) error {
	return outcomef(errors.Join(receipt.ErrUnprocessed, reason), "%s", text)
}

// unclear returns the error for a failure that needs a review, for example because it may have had
// some of its effect.
func unclear(format string, args ...any) error {
	return outcomef(receipt.ReasonUnclearRefusal, format, args...)
}

// forbidden returns the error for a request that may not use one resource. It needs a review. The
// request may still be wanted once the permission is back, so it is neither rejected nor abandoned.
// Nor does it wait for credentials, which would open the circuit breaker for the healthy requests,
// and could send it weeks later.
func forbidden(text string) error { return outcomef(receipt.ReasonForbidden, "%s", text) }

// getJSON sends a GET request and decodes the response into v.
func getJSON(ctx context.Context, r receipt.Request, path string, v any) error {
	resp, err := r.Get(ctx, path)
	if err != nil {
		return err
	}
	if err := httpbody.Unmarshal(resp.Body, v); err != nil {
		return outcomef(receipt.ReasonUnexpectedResponse, "decode the lookup's response: %v", err)
	}
	return nil
}

// alwaysResponse is the HTTP.ObjectIsResponse of a contract that accepts no reports, and whose
// lookup returns the object in the shape of the response.
func alwaysResponse(receipt.Request, []byte) bool { return true }

// found returns a receipt for an object that a lookup has found.
func found(object []byte) *receipt.Receipt {
	header := http.Header{"Content-Type": {"application/json"}}
	return &receipt.Receipt{StatusCode: http.StatusOK, Header: header, Body: object}
}

// containsAny reports whether text contains one of the phrases.
func containsAny(text string, phrases []string) bool {
	return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(text, phrase) })
}
