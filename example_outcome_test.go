package intentlog_test

import (
	"errors"
	"fmt"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// This example tells the outcomes of a charge apart. A program gets these errors from Claim.Do or
// Worker.Do, and a test can create them to stand in for those.
func Example_outcomes() {
	describe := func(err error) string {
		held, isHeld := errors.AsType[*intentlog.HeldError](err)
		switch {
		case err == nil:
			return "paid"
		case errors.Is(err, intent.ErrInvalid): // Test this first, because it can match ErrNoEffect too.
			return "not sent; fix the request"
		case errors.Is(err, intentlog.ErrNoEffect):
			return "not paid; try another card"
		case errors.Is(err, receipt.ErrPending):
			return "waiting for the bank"
		case isHeld && !held.AutoResolves:
			return "waiting for an operator"
		default:
			return "not known yet"
		}
	}

	fmt.Println(describe(&intentlog.RejectedError{Action: "order-1729/charge", Reason: receipt.ReasonRejected}))
	fmt.Println(describe(&intentlog.PendingError{Action: "order-1730/charge"}))
	fmt.Println(describe(&intentlog.HeldError{Reason: receipt.ReasonKeyExpired}))
	fmt.Println(describe(errors.Join(intent.ErrInvalid, intentlog.ErrNoEffect)))
	// Output:
	// not paid; try another card
	// waiting for the bank
	// waiting for an operator
	// not sent; fix the request
}
