package engine

import (
	"context"
	"errors"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/receipt"
)

// send sends the action's request once. It is the only way in which a worker sends one.
//
// The result is left in s.response, for the next step. If something stands in the way, send returns
// without sending, and the next step decides again. So a nil error doesn't mean that a request was
// sent.
func (s *resolver) send(ctx context.Context, a *history.Action) error {
	// The limiter learns how the request went when its permit is released.
	var feedback limit.Result
	var permit *limit.Permit
	var prepared *httpcall.Prepared
	defer func() {
		// A request that gets no further than Ready or Auth uses its turn too. Otherwise nothing
		// would pace their calls to a service that is failing, or the callers who give up while
		// Auth waits for a rate limiter of its own.
		if feedback.Failure != "" || (prepared != nil && ctx.Err() != nil) {
			permit.Use()
		}
		permit.Release(feedback)
	}()

	// First get a permit, check that the service is ready, and get the credentials. Each can take
	// long, so they come before the claim.
	var notSent *decide.Result
	admission := s.admission(a) // These four read the journal, which the function below must not do.
	beginBy := s.beginBy()
	outgoing := s.outgoing(a)
	lookUpAgain := s.repeatedLookup(a, beginBy)
	err := s.releasingGrantIfSlow(ctx, a, func() {
		permit, notSent = s.acquirePermit(ctx, admission, beginBy)
		if notSent == nil {
			notSent, feedback = s.checkReady(ctx, permit)
		}
		if notSent == nil && lookUpAgain != nil {
			lookUpAgain(ctx)
			notSent = renew(permit)
		}
		if notSent == nil {
			prepared, notSent, feedback = s.addCredentials(ctx, outgoing)
		}
	})
	switch {
	case err != nil:
		return err
	case s.engine.interruption(ctx) != nil && !isNotReady(notSent): // A failed check is worth recording anyway.
		return nil // The next step notices that too, and ends the call.
	case notSent != nil:
		s.attempts.backoffCause = notSent
		return nil
	}

	// Then claim the request in the log, or check that the call's claim is still the latest.
	// A pause may have begun during any of these waits.
	err = s.secureClaim(context.WithoutCancel(ctx), func() error {
		err := s.heedPause(ctx)
		if err == nil && s.engine.interruption(ctx) != nil {
			return errStartOver // Nothing will be sent, and the next step ends the call.
		}
		return err
	})
	if err != nil {
		return err
	}

	// Decide once more, because the idempotency key or the intent may have expired in the meantime,
	// or a repeated lookup may have found the effect.
	a = s.journal.state.Action(s.action)
	if !s.mayBegin(a) || decide.Next(s.facts(a)).Verb != decide.Send || s.engine.interruption(ctx) != nil {
		return nil
	}

	permit.Use()
	if result := s.transmit(ctx, a, prepared); result != nil {
		feedback = s.feedbackOf(a, result)
	}
	return nil
}

// admission describes the next request to the target's limiter.
func (s *resolver) admission(a *history.Action) limit.Request {
	// A retry that an operator has forced can be made only once, so it must not be spent on a
	// service that is known to be down.
	isForced := a.Allowed && !isResend(a)
	// A resend has waited out its own backoff. If it is turned away, only the breaker limits its
	// attempts.
	wasTurnedAway := isResend(a) && a.Status == history.Held
	f := s.facts(a)
	isSafeRetry := a.Requests() > 0 && !isForced && !wasTurnedAway && f.MayHaveArrived()
	return limit.Request{
		Method:    s.req.Method,
		Path:      s.req.Path,
		SafeRetry: isSafeRetry,
		SDKRetry:  s.isSDKRetry,
		Wrapped:   s.client.IsWrapped(),
		Backlog:   s.role == forRun,
		Scheduled: s.place != nil,

		RetryableFor:  f.RetryableFor(),
		FirstOfCall:   s.role == forCaller && s.response == nil,
		HadRetryAfter: a.HadRetryAfter || s.attempts.hadRetryAfter,
	}
}

// isResend reports whether the next request is one that AtLeastOnce has allowed, and not an
// operator.
func isResend(a *history.Action) bool { return a.Allowed && a.OperatorRetries == 0 }

// outgoing describes the next request to the HTTP code.
func (s *resolver) outgoing(a *history.Action) httpcall.Outgoing {
	if s.svc.HTTP == nil {
		return httpcall.Outgoing{}
	}

	out := httpcall.Outgoing{
		Request: s.request(a), Significant: s.req.Header, Missing: s.req.Missing,
		Client: s.client, Location: s.attempts.redirect, Redirects: s.attempts.redirects, BeginBy: s.beginBy(),
		AsIs: s.sendsAsIs(a), IsOnlyEquivalent: s.call.differs, WithoutKey: a.Wrapped && a.Terms.KeyHeader == "-" && !a.KeyReplaced,
	}
	if s.replacement != nil { // It will be the record by the time that it is sent.
		out.Request.Intent = s.replacement.AsSent()
		out.AsIs = true
	}
	return out
}

// acquirePermit waits until the target's limits admit a request. If they don't, it returns why.
func (s *resolver) acquirePermit(ctx context.Context, req limit.Request, beginBy time.Time) (_ *limit.Permit, notSent *decide.Result) {
	ctx, cancel := EndWith(ctx, s.engine.Options.Lifetime.Open)
	defer cancel()

	// A request leaves the line when it expires, so that it delays neither its caller nor the
	// requests behind it.
	if !beginBy.IsZero() {
		ctx, cancel = context.WithDeadline(ctx, beginBy)
		defer cancel()
	}

	s.setWaiting(true)
	permit, err := s.svc.Limiter.Acquire(ctx, req)
	s.setWaiting(false)
	if delay, ok := errors.AsType[*limit.DelayError](err); ok {
		return nil, decide.NotSent(delay.Reason, delay)
	}
	if err != nil {
		return nil, decide.NotSent(receipt.ReasonThrottled, err)
	}
	return permit, nil
}

// checkReady calls the target's Ready. If the request may not be sent after that, it returns why.
func (s *resolver) checkReady(ctx context.Context, permit *limit.Permit) (notSent *decide.Result, _ limit.Result) {
	if s.svc.Ready == nil {
		return nil, limit.Result{}
	}

	// If the caller's deadline applied, a few impatient callers could open the breaker of a healthy
	// service.
	ctx, cancel := EndWith(context.WithoutCancel(ctx), s.engine.Options.Lifetime.Open)
	defer cancel()

	notSent = s.svc.checkReady(ctx)
	switch {
	case isNotReady(notSent): // This isn't an outage of the host, because the check may be failing for only one tenant.
		return notSent, limit.Result{Failure: notSent.Reason, NotReady: notSent.Message(), RetryableFor: receipt.Forever}
	case notSent != nil:
		return notSent, limit.Result{}
	}

	// An overloaded service passes its check slowly. Meanwhile, other requests may have opened the
	// breaker.
	return renew(permit), limit.Result{}
}

// renew asks the limiter again after a delay. If the request may no longer be sent, it returns why.
func renew(permit *limit.Permit) (notSent *decide.Result) {
	if delay, ok := errors.AsType[*limit.DelayError](permit.Renew()); ok {
		return decide.NotSent(delay.Reason, delay)
	}
	return nil
}

// repeatedLookup returns a function that repeats a failed lookup before a resend, or nil if there
// is no need.
//
// AtLeastOnce and operators allow a resend even if the lookup fails. But a resend that waits out an
// outage is sent just when the lookup works again, and could find the effect. The lookup may also
// stay broken, so repeating it must not cost the resend: the call keeps its permit, and the lookup
// gets at most half of the time that is left.
func (s *resolver) repeatedLookup(a *history.Action, beginBy time.Time) func(context.Context) {
	hasWaited := s.attempts.backoffs > 0 || (a.Status == history.Held && s.svc.Ready != nil) // in this call, or in earlier ones
	if !a.Allowed || !s.lookup.Failed() || !hasWaited {
		return nil
	}

	// If the service's rate limit counts lookups, the repeat may use up the very call that the
	// resend needs, every time.
	if s.attempts.wasThrottled || s.attempts.throttled >= 2 {
		return nil
	}

	lookUp := s.prepareLookup(a)
	timeout := s.lookupTimeout(a)
	if isTimeout(s.lookup.Err) {
		timeout = time.Second // It may hang again, and other requests may be waiting for the permit.
	}

	return func(ctx context.Context) {
		deadline, _ := ctx.Deadline()
		for _, end := range []time.Time{deadline, beginBy} {
			if !end.IsZero() {
				timeout = min(timeout, time.Until(end)/2)
			}
		}
		if timeout <= 0 || s.engine.interruption(ctx) != nil {
			return // Nothing will be sent.
		}

		ctx, detach := s.engine.requestContext(ctx)
		defer detach()
		lookUp(ctx, timeout)
	}
}

// addCredentials builds the HTTP request and calls the target's Auth. If that fails, it returns
// why.
func (s *resolver) addCredentials(ctx context.Context, out httpcall.Outgoing) (_ *httpcall.Prepared, notSent *decide.Result, _ limit.Result) {
	if s.svc.HTTP == nil {
		return nil, nil, limit.Result{}
	}

	// Auth may be fetching a token that other calls need too, so the caller can't cancel it.
	ctx, cancel := EndWith(context.WithoutCancel(ctx), s.engine.Options.Lifetime.Open)
	defer cancel()

	// Auth may also wait for a rate limiter. In a long line, every turn would go to a request that
	// has expired.
	if !out.BeginBy.IsZero() {
		ctx, cancel = context.WithDeadline(ctx, out.BeginBy)
		defer cancel()
	}

	prepared, notSent := s.svc.prepare(ctx, out)
	if notSent != nil && notSent.Reason == receipt.ReasonAuth && ctx.Err() == nil {
		return nil, notSent, limit.Result{Failure: receipt.ReasonAuth, RetryableFor: receipt.Forever}
	}
	return prepared, notSent, limit.Result{}
}

// transmit hands the request to the service, and notes the result. That is nil if a pause has begun
// while the request was waiting for a connection.
func (s *resolver) transmit(ctx context.Context, a *history.Action, prepared *httpcall.Prepared) *decide.Result {
	request := s.request(a)
	if s.client.IsWrapped() && s.client.HasKey(s.svc.Contract) {
		// The program may have sent its key before it was wrapped, so a replay is the answer, and no
		// conflict.
		request.MayHaveArrived = true
	}

	ctx, detach := s.engine.requestContext(ctx)
	defer detach()
	ctx, endSpan := s.engine.Options.Trace(ctx, s.span("send"))

	// The grant counts as used until a result proves otherwise. User code can end this goroutine
	// before there is one, and whatever is recorded then must not say that nothing was sent.
	usedBefore := s.journal.usedGrant
	s.journal.usedGrant = a.Grant
	result, redirect := s.sendUnlessPaused(ctx, s.svc, prepared, request)
	s.journal.usedGrant = usedBefore // There is a result now, so noteResponse decides.
	if result == nil {
		endSpan(nil)
		return nil
	}
	s.noteResponse(a.Grant, result)
	s.noteAttempt(result, redirect)

	endSpan(result.Err)
	return result
}

// feedbackOf returns what the result of a request says about the health of the service.
func (s *resolver) feedbackOf(a *history.Action, result *decide.Result) limit.Result {
	status := result.Response.StatusCode
	isUnanswered := status == 0 && (result.Reason == receipt.ReasonTransport || result.Reason == receipt.ReasonUnreachable)
	failure := limit.Result{Failure: result.Reason, IsOutage: status >= 500 || isUnanswered, RetryAfter: result.RetryAfter}

	switch {
	case s.attempts.redirect != nil:
		return limit.Result{Answered: true}
	case refusesCredentials(result) && !s.usesTargetCredentials():
		return limit.Result{} // Other callers may have given their SDKs better ones.
	case result.Proof == decide.Unprocessed:
		failure.RetryableFor = receipt.Forever
		failure.IsRateLimit = result.Reason == receipt.ReasonThrottled && !failure.IsOutage
		return failure
	case isRefusal(result):
		return limit.Result{Answered: true, RetryAfter: result.RetryAfter}
	case result.Proof == decide.Unknown && isResend(a):
		// This request has failed before, so it may be to blame, and not the service.
		return limit.Result{RetryAfter: result.RetryAfter}
	case result.Proof == decide.Unknown:
		failure.RetryableFor = s.facts(a).RetryableFor()
		return failure
	default:
		return limit.Result{Answered: true}
	}
}

// refusesCredentials reports whether a request was not processed because of its credentials, as
// with status 401.
func refusesCredentials(result *decide.Result) bool {
	return result.Proof == decide.Unprocessed && result.Reason == receipt.ReasonAuth
}

// usesTargetCredentials reports whether the request is authenticated by the target's settings, and
// not by the SDK that made it.
func (s *resolver) usesTargetCredentials() bool {
	return s.client == nil || (s.svc.HTTP.Auth != nil && !s.client.Wrapped)
}
