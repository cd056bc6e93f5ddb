package engine

import (
	"errors"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/receipt"
)

// This file tells apart the ways in which a request or a lookup can fail.

// isRefusal reports whether the service has refused a request in a way that proves nothing.
func isRefusal(result *decide.Result) bool {
	return result.Proof == decide.Unknown && (result.Reason == receipt.ReasonUnclearRefusal || result.Reason == receipt.ReasonForbidden)
}

// isTimeout reports whether err comes from a time limit of the lookup's own, such as that of its
// client.
func isTimeout(err error) bool {
	var cause interface{ Timeout() bool }
	return errors.As(err, &cause) && cause.Timeout()
}

// delayOf returns the limiter's refusal behind a result, or nil if the result has another cause.
func delayOf(result *decide.Result) *limit.DelayError {
	delay, _ := errors.AsType[*limit.DelayError](result.Err)
	return delay
}
