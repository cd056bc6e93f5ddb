package decide

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/intentlog/intentlog/receipt"
)

// Result is the outcome of one request. The zero Result is Lost.
type Result uint8

// The results of a request.
const (
	Lost        Result = iota // the outcome is unknown; the request may have arrived
	Unsent                    // the request was not sent
	Unprocessed               // the service did nothing and accepts a retry
	Accepted                  // the request took effect
	Refused                   // the service rejected the request permanently, without an effect
	Conflict                  // the service has the key with a different request
	InFlight                  // the service is still processing a request with the key
)

var resultNames = [...]string{"lost", "unsent", "unprocessed", "accepted", "refused", "conflict", "in flight"}

func (r Result) String() string {
	if int(r) < len(resultNames) {
		return resultNames[r]
	}
	return fmt.Sprintf("result(%d)", uint8(r))
}

// Response is the result of one request, with its evidence. The zero Response is Lost.
type Response struct {
	Result  Result
	Receipt *receipt.Receipt // for Accepted
	Reason  receipt.Reason   // for other results; may be empty
	Err     error            // for other results; may be nil
	Reply   receipt.Response // the service's response; zero if there was none
	After   time.Duration    // the delay before a retry that the service asked for
}

// Message returns the text of Err, clipped by [Clip].
func (a Response) Message() string { return message(a.Err) }

// ResponseOf converts the results of a Target's Send or of [receipt.HTTP].ParseResponse.
func ResponseOf(r *receipt.Receipt, err error) Response {
	switch {
	case err == nil && r == nil:
		return Response{Result: Accepted, Receipt: &receipt.Receipt{}}
	case err == nil:
		return Response{Result: Accepted, Receipt: r}
	}
	a := Response{Err: err, Reason: receipt.ReasonTransport}
	switch {
	case denied(r, err):
		a.Reason = receipt.ReasonUnexpectedResponse
	case errors.Is(err, receipt.ErrRejected):
		a.Result, a.Reason = Refused, receipt.ReasonUnclearRefusal
	case errors.Is(err, receipt.ErrUnprocessed):
		a.Result, a.Reason = Unprocessed, reasonOf(err, receipt.ReasonThrottled)
	case errors.Is(err, receipt.ErrConflict):
		a.Result, a.Reason = Conflict, receipt.ReasonConflict
	case errors.Is(err, receipt.ErrInFlight):
		a.Result, a.Reason = InFlight, receipt.ReasonInFlight
	default:
		a.Reason = reasonOf(err, a.Reason)
	}
	return a
}

// AsError returns the result as an error of a Target's Send.
func (a Response) AsError() error {
	switch a.Result {
	case Accepted:
		return nil
	case Refused:
		return because(receipt.ErrRejected, a.Err)
	case Unsent, Unprocessed:
		return because(receipt.ErrUnprocessed, a.Err)
	case Conflict:
		return because(receipt.ErrConflict, a.Err)
	case InFlight:
		return because(receipt.ErrInFlight, a.Err)
	}
	return because(a.Reason, a.Err)
}

// because returns an error that matches both what and err.
func because(what, err error) error {
	if err == nil || errors.Is(err, what) {
		return what
	}
	return fmt.Errorf("%w: %w", what, err)
}

// Do calls a Target's Send. It returns soon after ctx ends, even if send doesn't, and drops a
// later result.
func Do(ctx context.Context, send func(context.Context, receipt.Request) (*receipt.Receipt, error), r receipt.Request) Response {
	const grace = 100 * time.Millisecond // for a result that arrives at the deadline
	r.Intent.Payload, r.Intent.Header = bytes.Clone(r.Intent.Payload), r.Intent.Header.Clone()
	done := make(chan Response, 1)
	go func() {
		done <- Send(ctx, func(ctx context.Context, r receipt.Request) Response { return ResponseOf(send(ctx, r)) }, r)
	}()
	select {
	case a := <-done:
		return a
	case <-ctx.Done():
	}
	select {
	case a := <-done:
		return a
	case <-time.After(grace):
		return Response{Reason: receipt.ReasonTransport, Err: ctx.Err()}
	}
}

// Send sends a request and checks the result. The result is Lost if send panics, or if the
// receipt doesn't match the request.
func Send(ctx context.Context, send func(context.Context, receipt.Request) Response, r receipt.Request) (a Response) {
	defer func() {
		if p := recover(); p != nil {
			a = Response{Reason: receipt.ReasonUnexpectedResponse, Err: panicked("sender", p)}
		}
	}()
	a = send(ctx, r)
	if a.Result == Accepted {
		whole, err := fit(a.Receipt, r)
		if err != nil {
			return Response{Reason: receipt.ReasonUnexpectedResponse, Err: err, Reply: a.Reply}
		}
		a.Receipt = whole
	}
	if a.Result > InFlight {
		return Response{Reason: receipt.ReasonUnexpectedResponse, Err: fmt.Errorf("sender returned unknown %s", a.Result)}
	}
	return a
}

// Definite reports whether a response is a definite error for the caller. Some services return errors
// with status 200.
func Definite(status int, reason receipt.Reason) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusConflict, http.StatusTooEarly:
		return false
	case http.StatusOK:
		return reason == receipt.ReasonUnclearRefusal || reason == receipt.ReasonAuth || reason == receipt.ReasonThrottled
	}
	return status >= 300 && status < 500
}
