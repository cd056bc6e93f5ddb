package engine

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// This file decides how long a call waits and how often it tries before it leaves an action to a
// later call. None of it affects whether a request is safe.

// attempts is what a call has tried so far for one action. It is unrelated to the Attempt of an
// event, which is the number of a claim.
type attempts struct {
	// backoffCause is why the call must back off before its next request or lookup. It is nil if
	// the call can continue at once.
	backoffCause *decide.Result
	redirect     *url.URL // where the last response said to send the request

	sends           int // requests that count toward MaxSends; see noteAttempt
	backoffs        int
	redirects       int // in a row
	retired         int // requests that a retired connection has turned away; see [resolver.resendsAtOnce]
	throttled       int // requests that a rate limit has turned away
	reauthenticated bool
	wasThrottled    bool // that happened in the last call before this one
	hadRetryAfter   bool // a response had a Retry-After, which may not be recorded
}

// noteAttempt counts a request, and decides whether the next one must back off.
func (s *resolver) noteAttempt(result *decide.Result, redirect *url.URL) {
	s.attempts.hadRetryAfter = s.attempts.hadRetryAfter || result.RetryAfter > 0
	if result.Proof == decide.Unprocessed && result.Reason == receipt.ReasonThrottled {
		s.attempts.throttled++
	}

	s.attempts.redirect = redirect
	s.attempts.backoffCause = nil
	if redirect != nil {
		s.attempts.redirects++
		return
	}

	if s.client.IsWrapped() && result.IsRetired {
		s.attempts.retired++
	}
	if s.resendsAtOnce() {
		return
	}

	s.attempts.redirects = 0
	switch {
	case refusesCredentials(result) && s.canReauthenticate():
		s.attempts.reauthenticated = true // The token may have expired on the way, so Auth gets one more try.
	case result.Proof == decide.Unprocessed && result.Reason == receipt.ReasonUnreachable:
		s.attempts.backoffCause = result
	default: // This includes a success, after which there is no next request to delay.
		s.attempts.backoffCause = result
		s.attempts.sends++
	}
}

// resendsAtOnce reports whether a wrapped call repeats a request that an HTTP/2 server has turned
// away by retiring its connection. Without the wrapping, net/http would do that, as often.
func (s *resolver) resendsAtOnce() bool {
	const maxResends = 6
	return s.client.IsWrapped() && s.response.IsRetired && s.attempts.retired <= maxResends
}

func (s *resolver) canReauthenticate() bool {
	return !s.attempts.reauthenticated && (s.svc.HTTP == nil || s.svc.HTTP.Auth != nil)
}

// hasSentEnough reports whether any further request is left to a later call.
func (s *resolver) hasSentEnough() bool {
	const defaultMaxSends = 3
	if s.client.HasStream() || s.attempts.sends >= cmp.Or(max(s.svc.MaxSends, 0), defaultMaxSends) {
		return true
	}

	if s.client.IsWrapped() { // Its program decides whether to try again.
		return s.response != nil && s.attempts.redirect == nil && !s.resendsAtOnce()
	}

	cause := s.attempts.backoffCause
	if cause == nil {
		return false
	}

	// An SDK retries by itself, and its caller expects the SDK's own timing.
	const backoffsForSDK = 2
	sdkMayRetry := s.client != nil && cause.Proof == decide.Unprocessed
	if sdkMayRetry && (cause.Response.StatusCode != 0 || s.attempts.backoffs >= backoffsForSDK) {
		return true
	}

	// A short wait fixes neither bad credentials nor a response that the contract doesn't describe.
	return cause.Reason == receipt.ReasonAuth || !decide.AutoResolves(cause.Reason, false)
}

// backOff waits before the next attempt. If the call can't wait that long, it leaves the action to
// a later call and reports that it is done.
func (s *resolver) backOff(ctx context.Context, a *history.Action) (done bool, err error) {
	wait := s.backoffFor(s.attempts.backoffCause)
	delay := delayOf(s.attempts.backoffCause)
	if left := s.leftForBreaker(ctx); left > 0 && delay != nil && delay.Closed != nil {
		wait = min(wait, left)
	} else if !s.mayWait(ctx, wait, s.attempts.backoffCause) {
		return true, s.leaveForLater(ctx, a)
	}

	// Before a long sleep, record a hold to give an unused grant back: see [maxClaimedWait]. After
	// the sleep, appendClaim resolves that hold to get a new grant.
	if s.journal.hasUnusedGrant(a) && (delay != nil || elapsed(s.journal.appendedAt)+wait > maxClaimedWait) {
		if err := s.leaveForLater(ctx, a); err != nil {
			return false, err
		}
	}

	var breakerClosed <-chan struct{}
	if delay != nil {
		breakerClosed = delay.Closed
	}
	if s.engine.sleep(ctx, wait, breakerClosed) == nil {
		s.attempts.backoffCause = nil
		s.attempts.backoffs++
	}
	return false, nil
}

// awaitHold waits out a hold that only needs a little time, and reports whether it did.
// That is so while the service is still processing the request, or has sent a Retry-After.
func (s *resolver) awaitHold(ctx context.Context, hold decide.Step) bool {
	var cause *decide.Result
	switch {
	case hold.AwaitsRetryAfter && s.client == nil: // An SDK gets the recorded response, and waits by itself.
		cause = &decide.Result{Reason: receipt.ReasonThrottled, RetryAfter: hold.Wait}
	case hold.Reason == receipt.ReasonInFlight && s.lookup.Is(decide.InFlight):
		cause = s.lookup
	default:
		return false
	}

	wait := s.backoffFor(cause)
	if !s.mayWait(ctx, wait, cause) || s.engine.sleep(ctx, wait, nil) != nil {
		return false
	}
	s.lookup = nil
	s.attempts.backoffCause = nil
	s.attempts.backoffs++
	return true
}

// backoffFor returns how long to wait after a failure.
func (s *resolver) backoffFor(cause *decide.Result) time.Duration {
	wait := max(cause.RetryAfter, backoff.Exponential(minBackoff, maxBackoff, s.attempts.backoffs))
	if delay := delayOf(cause); delay != nil {
		wait = delay.Wait
	}

	// The call wakes up in time to record an expiry.
	if left := s.req.Expires.Sub(s.journal.clock.latest()); left > 0 {
		wait = min(wait, left)
	}
	return wait
}

// mayWait reports whether the call has time for a wait. It should return the action's state
// before the caller's deadline, and it waits for maxBusy in total. A caller with a deadline also
// waits out a longer Retry-After.
func (s *resolver) mayWait(ctx context.Context, wait time.Duration, cause *decide.Result) bool {
	deadline, hasDeadline := ctx.Deadline()
	if s.role == forRun || s.client.IsWrapped() || (hasDeadline && time.Until(deadline) <= wait+wait/4) {
		return false
	}

	delay := delayOf(cause)
	isRetryAfter := cause.RetryAfter > 0 || (delay != nil && delay.Closed == nil)
	return (hasDeadline && isRetryAfter) || elapsed(s.begun)+wait <= maxBusy
}

// leftForBreaker returns how much longer a wrapped call waits for an open circuit breaker, or zero
// for any other call. Half of the program's timeout is left for the request.
//
// The call waits even if no probe is due in time. If it failed at once, a worker would use up the
// attempts of its whole queue between two probes.
func (s *resolver) leftForBreaker(ctx context.Context) time.Duration {
	if !s.client.IsWrapped() {
		return 0
	}

	patience := maxBusy
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, deadline.Sub(s.begun)/2)
	}
	return patience - elapsed(s.begun)
}

// releasingGrantIfSlow calls wait, which may block for an unknown time. If the call has an unused
// grant and the wait turns out to be long, the grant is given back in the meantime: see
// [maxClaimedWait].
//
// A timer does that on another goroutine, so wait must not use the journal. Both have finished when
// releasingGrantIfSlow returns, and the error is that of giving the grant back.
func (s *resolver) releasingGrantIfSlow(ctx context.Context, a *history.Action, wait func()) (err error) {
	if !s.journal.hasUnusedGrant(a) {
		wait()
		return nil
	}

	released := make(chan error, 1)
	timer := time.AfterFunc(maxClaimedWait, func() {
		err := ErrGoexit
		defer func() { released <- err }()

		uncanceled := context.WithoutCancel(ctx)
		noWorker := history.Claim{Program: s.journal.program}
		err = s.journal.append(uncanceled, noWorker)
		if errors.Is(err, errStartOver) {
			// An Enqueue changes the job without ending the grant, so try again. The conflict is
			// still reported, because the caller's view of the action is out of date.
			err = cmp.Or(s.journal.release(uncanceled, noWorker), err)
		}
	})
	defer func() {
		if !timer.Stop() {
			err = <-released
		}
	}()

	wait()
	return nil
}
