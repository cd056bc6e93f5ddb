package receipttest

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// Service describes the service to test. Its first fields are like those of a worker's
// Target. The functions from Effects on are hooks: if one is nil, the cases that need it are
// [NotProbed].
type Service struct {
	Name string // name for the report; defaults to Base

	// Contract is the contract to test.
	Contract  receipt.Contract
	Base      string                    // defaults to the contract's HTTP.Base
	Auth      func(*http.Request) error // adds credentials; lookups are also tested without them
	Transport http.RoundTripper         // defaults to http.DefaultTransport
	// Send performs requests that are not sent by HTTP. If nil, HTTP is used.
	Send func(context.Context, receipt.Request) (*receipt.Receipt, error)
	// Request returns the n-th request, starting with 1. Each must be valid, go to the same
	// endpoint, and have a different payload. Defaults to a POST of the JSON object
	// {"receipttest":n} to Base.
	Request func(n int) intent.Intent

	// Effects returns the number of all effects in the service. It must not rely on receipts:
	// count the rows of a table, for example. It is called only while no request is in
	// flight. A pending effect counts.
	Effects func(ctx context.Context) (int, error)
	// Hold makes the service delay the next request between its arrival and its processing.
	Hold func() Held
	// Crash calls send, which sends one request, and stops the service while it processes the
	// request: as close as possible to the point between the effect and its receipt. Crash
	// returns once the service is running again.
	Crash func(ctx context.Context, send func()) error
	// Expire advances the service's clock by d, to age its idempotency keys.
	Expire func(ctx context.Context, d time.Duration) error
}

// Held is a request that [Service].Hold delays.
type Held interface {
	// Arrived waits until the service has received the request.
	Arrived(ctx context.Context) error
	// Deliver lets the service process the request, and waits until it has done so.
	Deliver(ctx context.Context) error
}

// Options configures [Probe]. Zero fields select the defaults.
type Options struct {
	Timeout  time.Duration // of one request or lookup; defaults to 10 s
	Backoff  time.Duration // wait before the second attempt, then doubling; defaults to 20 ms
	Parallel int           // concurrent requests; defaults to 8
	Rounds   int           // repetitions of cases that depend on timing; defaults to 4
}

func (o *Options) withDefaults() Options {
	var out Options
	if o != nil {
		out = *o
	}
	if out.Timeout <= 0 {
		out.Timeout = 10 * time.Second
	}
	if out.Backoff <= 0 {
		out.Backoff = 20 * time.Millisecond
	}
	if out.Parallel <= 1 {
		out.Parallel = 8
	}
	if out.Rounds <= 0 {
		out.Rounds = 4
	}
	return out
}

func aRequest(n int) intent.Intent {
	return intent.POST("", "", fmt.Appendf(nil, `{"receipttest":%d}`, n)).WithHeader("Content-Type", "application/json")
}
