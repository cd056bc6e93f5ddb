// Package sdkcall implements Worker.Call, Worker.Client and Worker.Wrap. It classifies each HTTP request that an
// SDK makes before the request is sent. One request is the action, which is recorded. Requests that
// have no effect are forwarded, and all others are refused.
//
// The classification relies on what the caller and the contract have declared, and on two standards:
// safe methods (RFC 9110) and token requests (RFC 6749). Wrap has no pattern to go by, so it also
// recognizes other logins, in login.go. Nothing depends on a response.
//
// transport.go classifies requests, call.go performs the action, and replay.go builds a response
// from the log when the action is already recorded. For Wrap, wrap.go, write.go and answer.go do the
// same three things, and forward the other writes instead of refusing them. attempt.go has what the
// two share.
package sdkcall

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/pattern"
	"github.com/intentlog/intentlog/receipt"
)

// A Call is one run of the function that was passed to Worker.Call. Set the exported fields, and
// then call [Call.Run].
type Call struct {
	Action  string
	Target  string
	Service *httpcall.Service
	Pattern pattern.Pattern
	Expires time.Time

	// Perform performs the action as Worker.Do does, and returns the same error. Unlike Do, it
	// waits for the engine to finish even if its context is canceled.
	Perform func(context.Context, engine.Request) (engine.Outcome, error)

	// lock lets one request of the action proceed at a time, and is held until that request's
	// outcome is recorded. It guards attempts. It is a channel so that waiting for it can be
	// canceled.
	lock     chan struct{}
	attempts callAttempts

	// refused is canceled when a request is first refused, with that error as its cause. returned
	// is canceled when the function returns. mu decides which of the two happened first.
	refused, returned context.Context
	refuse            context.CancelCauseFunc
	mu                sync.Mutex
}

// callAttempts adds what a [Result] needs.
type callAttempts struct {
	attempts
	made     bool  // At least one has reached the engine.
	err      error // the action's outcome after the last one
	noBody   error // why the successful response had no body, if it had none
	failures int   // the number of error responses that the SDK has received
}

// Result describes what happened during [Call.Run].
type Result struct {
	Made    bool  // The function made the action's request.
	Err     error // if Made, the action's outcome, as from Worker.Do
	Refusal error // the error of the first refused request, or nil
	NoBody  error // why the SDK got no body for a confirmed action; matches receipt.ErrNoBody
}

type callKey struct{}

// Run calls fn, and returns the result along with fn's error. If the action's request is still in
// flight when fn returns, Run waits for it. If ctx is canceled first, the result's Err says so.
func (c *Call) Run(ctx context.Context, fn func(context.Context) error) (_ Result, fnErr error) {
	var markReturned context.CancelFunc
	c.lock = make(chan struct{}, 1)
	c.refused, c.refuse = context.WithCancelCause(context.Background())
	c.returned, markReturned = context.WithCancel(context.Background())
	defer markReturned() // in case fn panics

	fnErr = fn(context.WithValue(withoutID(ctx), callKey{}, c))

	c.mu.Lock()
	markReturned()
	c.mu.Unlock()

	// Take the lock for good. Try without ctx first, so that an outcome that is already known is
	// reported even if ctx is canceled.
	select {
	case c.lock <- struct{}{}:
	default:
		select {
		case c.lock <- struct{}{}:
		case <-ctx.Done():
			return Result{Made: true, Err: fmt.Errorf("action %q: %w", c.Action, ctx.Err()), Refusal: context.Cause(c.refused)}, fnErr
		}
	}
	return Result{Made: c.attempts.made, Err: c.attempts.err, Refusal: context.Cause(c.refused), NoBody: c.attempts.noBody}, fnErr
}

// reject records that a request was refused with err, and returns err. From then on the action
// isn't sent. A refusal after the function has returned doesn't affect the result.
func (c *Call) reject(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.returned.Err() == nil {
		c.refuse(err)
	}
	return err
}

// acquire takes the lock for a request of the action. If that request must not be sent, it returns
// an error and doesn't hold the lock.
func (c *Call) acquire(ctx context.Context) error {
	late := fmt.Errorf("%w: the function of action %q has returned; wait for the SDK inside that function", intentlog.ErrUnexpectedRequest, c.Action)
	select {
	case c.lock <- struct{}{}:
	case <-c.returned.Done():
		return late
	case <-ctx.Done():
		return httpcall.ContextError(ctx)
	}

	var err error
	switch {
	case c.returned.Err() != nil:
		err = late
	case c.refused.Err() != nil:
		err = fmt.Errorf("action %q not sent after an earlier refusal: %w", c.Action, context.Cause(c.refused))
	case c.attempts.succeeded:
		err = c.reject(fmt.Errorf("action %q: %w: use one Call for each effect", c.Action, intentlog.ErrActionReused))
	}
	if err != nil {
		<-c.lock
	}
	return err
}

// Perform sends a request as the action of the [Call] in its context, without classifying it. The
// proxy uses it, because its clients mark the action themselves. path is relative to the target's
// Base.
func Perform(req *http.Request, path string) (*http.Response, error) {
	return req.Context().Value(callKey{}).(*Call).perform(req, path, nil)
}

// perform sends a request as the action, and returns the response for the SDK. path is relative to
// the target's Base. wrapped is the program's own transport, or nil.
func (c *Call) perform(req *http.Request, path string, wrapped http.RoundTripper) (*http.Response, error) {
	path = strings.Clone(path)
	req, want, err := begin(req, c.acquire, wrapped, func(req *http.Request, body []byte) history.Request {
		return c.Service.Save(req, body, path, slices.Collect(maps.Keys(c.Pattern.Header)))
	})
	if err != nil {
		return nil, err
	}

	want.Target = c.Target
	want.Expires = c.Expires
	return await(req, want.Client, c.lock, func(_ context.Context, fn func()) { go fn() }, func() (*http.Response, error) { return c.try(req, want) })
}

// try passes one of the SDK's attempts to the engine, and returns the response or the error that
// the SDK should see. The caller holds the lock.
func (c *Call) try(req *http.Request, want engine.Request) (*http.Response, error) {
	ctx, stop := context.WithCancel(req.Context())
	defer stop()
	defer context.AfterFunc(c.refused, stop)()

	before := c.attempts
	c.attempts.made = true
	c.attempts.err = engine.ErrGoexit // This remains only if Perform never returns.
	out, err := c.attempts.perform(want, func(want engine.Request) (engine.Outcome, error) { return c.Perform(ctx, want) })

	if errors.Is(err, intentlog.ErrClosed) && before.made && out.Status == history.Unrequested {
		// The worker is shutting down and refused the SDK's retry, so the previous outcome stands.
		c.attempts.err = errors.Join(before.err, err)
		return nil, c.attempts.err
	}
	if errors.Is(err, intentlog.ErrMismatch) || errors.Is(err, intent.ErrInvalid) {
		c.refuse(err)
		if before.made {
			c.attempts = before // This was a different request, so the action's outcome is unchanged.
			return nil, err
		}
	}

	c.attempts.err = err
	sdkSeesIt := req.Context().Err() == nil && (out.IsOwnResponse || !want.Client.HasStream())
	c.attempts.succeeded = isSuccess(out) && sdkSeesIt

	// The SDK gets the service's own response if that is what decided the outcome. Otherwise it
	// gets one built from the log, or just the error if any response would be misleading.
	own := want.Client.Response()
	resp := own
	var noBody error
	if !isSuccess(out) && !c.mayShowFailure(out) {
		resp = nil
	} else if own == nil || !out.IsOwnResponse || isReplaced(own, out) {
		resp, noBody = c.replay(req, out)
	}

	if resp != nil && !want.Client.HasStream() {
		c.attempts.noBody = noBody
	}
	return handOver(req, want.Client, out, resp, err)
}

func isSuccess(out engine.Outcome) bool {
	return out.Waiting == "" && (out.Status == history.Confirmed || out.Status == history.Pending)
}

// isReplaced reports whether the contract has turned an error response, such as "already exists",
// into a successful receipt.
func isReplaced(own *http.Response, out engine.Outcome) bool {
	return own.StatusCode/100 != 2 && out.Receipt != nil && out.Receipt.StatusCode/100 == 2
}

// mayShowFailure reports whether the SDK should get the service's response to an action that hasn't
// succeeded, and counts the failure. If not, the SDK gets the action's error.
//
// An SDK takes a 4xx to mean that nothing happened. That would be wrong if, for example, the
// response answers a retry and the first request may have succeeded.
func (c *Call) mayShowFailure(out engine.Outcome) bool {
	// An SDK that retries without a limit would otherwise get the same response from the log
	// forever.
	const maxFailures = 12
	c.attempts.failures++
	if c.attempts.failures > maxFailures || out.Waiting != "" {
		return false
	}

	resp := out.Response
	switch {
	case resp.Indirect:
		return false // It came from a lookup or a webhook, and doesn't answer the SDK's request.
	case out.Status == history.Rejected:
		return resp.StatusCode != 0 && out.By == ""
	case resp.StatusCode >= 500:
		return true // A 5xx doesn't claim that nothing happened.
	case resp.StatusCode >= 400, isFailedRPC(resp):
		return !out.OthersMayHaveArrived
	}
	return false
}

func isFailedRPC(resp receipt.Response) bool {
	status := resp.Header.Get("Grpc-Status")
	return status != "" && status != "0"
}
