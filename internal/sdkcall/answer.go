package sdkcall

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

// This file chooses what a wrapped program gets: the service's response wherever there is one that
// can't mislead it, so that its own error handling keeps working, and otherwise the action's error.

// answer returns the result of a wrapped write. err is what Worker.Do would return for out.
func answer(req *http.Request, s *httpcall.Service, client *httpcall.Client, out engine.Outcome, err error) (*http.Response, error) {
	own := client.Response()
	if isSuccess(out) {
		if own != nil && out.IsOwnResponse && !isReplaced(own, out) {
			return own, nil
		}
		return replayWrapped(req, s, out)
	}

	recorded, ok := failureToShow(out)
	switch {
	case !ok, out.WasTried && own == nil: // An earlier response doesn't describe this request.
		return nil, withCause(err, client.Failure())
	case own != nil && own.StatusCode == recorded.StatusCode:
		return own, nil
	case own != nil, recorded.BodyOmitted && recorded.StatusCode/100 == 2:
		return nil, err
	}

	resp := toHTTP(req, recorded)
	if recorded.BodyOmitted {
		omitBody(resp, errUnrecordedBody)
	}
	return resp, nil
}

// replayWrapped builds the response to an action that is confirmed or pending.
func replayWrapped(req *http.Request, s *httpcall.Service, out engine.Outcome) (*http.Response, error) {
	recorded, problem := recordedResponse(s, out)
	if problem == "" {
		return toHTTP(req, recorded), nil
	}
	if out.Earlier != nil {
		return toHTTP(req, *out.Earlier), nil
	}

	// Some clients ignore a body that they can't read, and would go on with an empty result.
	if out.Status != history.Confirmed {
		return nil, out.Err()
	}
	return nil, fmt.Errorf("action %q took effect, but %w", out.Request.Intent.Action, noBodyError(out, problem))
}

// failureToShow returns the last response of an action that hasn't succeeded, and reports whether
// the program should get it.
func failureToShow(out engine.Outcome) (_ receipt.Response, ok bool) {
	last, _ := out.Answer.Response() // history.Read has validated it.
	status := last.StatusCode

	switch {
	case out.Waiting != "", out.Pause != nil, out.Reason == receipt.ReasonUnknownTarget:
		return last, false // Only the error says what is in the way.
	case out.IsOtherRequest && status != http.StatusTooManyRequests:
		return last, false // The program would take it for the verdict on its corrected request.
	case history.IsContradiction(out.Reason), out.Reason == receipt.ReasonConflict:
		return last, false
	case out.Status == history.Rejected && out.Reason != receipt.ReasonRejected:
		return last, false // It was canceled, and its 429 would be retried forever.
	case out.Status == history.Rejected && out.By == "":
		return out.Response, out.Response.StatusCode != 0 && !out.Response.Indirect
	case out.Status == history.Rejected:
		isTemporary := status == http.StatusUnauthorized || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
		return last, status/100 == 4 && !isTemporary
	case out.Status != history.Held && out.Status != history.Abandoned, status == 0, headers.RepeatsRequest(status):
		return last, false
	}
	return last, !out.Answer.OthersMayHaveArrived || !isRefusal(last, out.Answer.Reason)
}

// isRefusal reports whether a program would conclude from a response that its write has no effect.
//
// A demand for credentials doesn't count. Only that response makes a program renew its token, and
// without a new one, no later request could find out what became of the first.
func isRefusal(resp receipt.Response, reason receipt.Reason) bool {
	if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusProxyAuthRequired {
		return false
	}
	return resp.StatusCode/100 == 4 || isFailedRPC(resp) || decide.IsRefusal(reason)
}

// withCause adds the transport's error to an action's, because programs and SDKs decide by its type
// whether to retry. cause may be nil.
func withCause(err, cause error) error {
	if cause == nil || errors.Is(cause, context.Canceled) || errors.Is(cause, intentlog.ErrNoEffect) {
		return err // The program would take those for its own cancellation, or for this action's outcome.
	}
	return &transportError{err, cause}
}

type transportError struct{ outcome, cause error }

func (e *transportError) Error() string   { return e.outcome.Error() }
func (e *transportError) Unwrap() []error { return []error{e.outcome, e.cause} }

// Timeout is what the method of [net/url.Error] asks, without unwrapping.
func (e *transportError) Timeout() bool {
	cause, ok := errors.AsType[net.Error](e.cause)
	return ok && cause.Timeout()
}
