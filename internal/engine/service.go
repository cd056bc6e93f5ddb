package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/duration"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/internal/protect"
	"github.com/intentlog/intentlog/receipt"
)

// Service is the engine's view of a target. Its methods call the user's functions.
type Service struct {
	Contract receipt.Contract
	// TrustLog means that the caller didn't supply the real contract, so the recorded terms apply.
	TrustLog bool

	// Either HTTP or Send sends the requests. If both are nil, the caller sends them itself.
	HTTP *httpcall.Service
	Send func(context.Context, receipt.Request) (*receipt.Receipt, error)
	// Timeout is the target's own, or zero. It limits Send, and can lengthen a worker's lookup.
	Timeout time.Duration
	Ready   func(context.Context) error // may be nil
	// Lease is how long a request of package recovery can be in flight, or zero if Options.Lease
	// applies.
	Lease time.Duration

	InDoubt    intentlog.InDoubt
	MaxSends   int                                 // for one action in one call; defaults to 3
	Equivalent func(saved, now intent.Intent) bool // compares requests with different bytes; may be nil
	Limiter    *limit.Limiter                      // may be nil
}

// NewService validates a target and converts it, for both a Worker and package recovery. A Worker
// then adds InDoubt and its limits. The caller checks the contract, because recovery.Record accepts
// one whose Lookup is supplied later.
func NewService(t intentlog.Target) (*Service, error) {
	err := cmp.Or(duration.Check("Timeout", t.Timeout, time.Millisecond), duration.Check("MaxDuration", t.MaxDuration, time.Millisecond))
	if err != nil {
		return nil, err
	}

	svc := &Service{Contract: t.Contract, Send: t.Send, Timeout: t.Timeout, Ready: t.Ready, Equivalent: t.Equivalent}
	if t.Send != nil || cmp.Or(t.Base, t.Contract.HTTP.Base) == "" {
		return svc, nil
	}

	svc.HTTP = &httpcall.Service{
		Contract: t.Contract, Base: t.Base, Auth: t.Auth, Transport: t.Transport,
		Timeout: t.Timeout, MaxDuration: t.MaxDuration, MaxResponse: t.MaxResponse,
	}
	return svc, svc.HTTP.Check()
}

// leaseFor returns the lease for a claim, or zero for Options.Lease. If it can, it ends in time for
// a retry that the contract makes safe. Otherwise the key or the intent would expire after a crash,
// and the action would need a review.
func (s *Service) leaseFor(f decide.Facts) time.Duration {
	f.Terms.Settles = 0 // Unlike the other guarantees, that one relies on the request having ended.
	switch left := f.RetryableFor(); {
	case s.Lease == 0:
		return 0
	case left > history.DefaultLease:
		return max(min(s.Lease, left/2), history.DefaultLease)
	}
	return max(s.Lease, history.DefaultLease)
}

// Service returns the service of a target.
func (e *Engine) Service(ctx context.Context, target string) (svc *Service, err error) {
	if e.Options.Services == nil {
		return nil, fmt.Errorf("%w: %s", intentlog.ErrUnknownTarget, ids.QuoteID(target))
	}

	err = protect.Call("FindTarget", func() (err error) {
		svc, err = e.Options.Services(context.WithoutCancel(ctx), target)
		return err
	})
	if _, panicked := errors.AsType[*protect.PanicError](err); panicked {
		err = fmt.Errorf("%w: %s: %w", intentlog.ErrUnknownTarget, ids.QuoteID(target), err)
	}
	return svc, err
}

// setTerms sets the terms of an unsent request from the current contract. It returns an error if
// the idempotency key is invalid or unsafe to send, or if the contract's HTTP.Check refuses the
// request.
func (s *Service) setTerms(req *history.Request) error {
	key := req.Terms.Key
	hasOwnKey := req.Wrapped && key != ""
	req.Terms = history.TermsOf(s.Contract, *req)
	if s.HTTP != nil {
		req.Terms.TestHost = s.HTTP.TestHost()
	}
	return protect.Call("HTTP.Key or HTTP.Check", func() (err error) {
		if hasOwnKey {
			err = httpcall.CheckOwnKey(s.Contract, key)
		} else {
			key, err = s.keyFor(req)
		}
		if err != nil {
			return err
		}

		if key != req.Action {
			req.Terms.Key = key
		}
		if check := s.Contract.HTTP.Check; check != nil {
			return check(requestOf(*req))
		}

		return nil
	})
}

// keyFor returns the idempotency key of a request that is about to be recorded or first sent.
func (s *Service) keyFor(req *history.Request) (string, error) {
	key, err := httpcall.KeyOf(s.Contract, req.Intent)
	if err != nil || s.Send != nil {
		return key, err
	}

	err = httpcall.CheckEmptyBody(s.Contract, req.AsSent())
	if req.Wrapped && (err != nil || !httpcall.UsesKey(s.Contract)) { // The program has sent no key, and the contract needs none.
		req.Terms.KeyHeader = "-"
		return key, nil
	}
	return key, err
}

// checkKeyUnused returns an error if an earlier action of the job has the idempotency key of req,
// whose terms must be set, and the same target. The service would take req for a retry of that
// action, and answer without performing it. s may be nil, in which case the key isn't known yet.
func (s *Service) checkKeyUnused(job *history.Job, req history.Request) error {
	if s == nil {
		return nil
	}

	key := cmp.Or(req.Terms.Key, req.Action)
	for _, a := range job.MayHaveKey(key, req.Action) {
		if s.hasKey(a, key) && a.Target() == req.Target && (a.Status.Open() || a.MayHaveArrived()) {
			_, name := ids.Split(a.ID)
			return fmt.Errorf("the job's action %.40q has the same idempotency key, so the service would drop this one; "+
				"if this is a retry, use that action's name, and otherwise give it its own key; cancel this one if it is enqueued", name)
		}
	}
	return nil
}

// hasKey reports whether key is an action's recorded key or, if it has none yet, the one in its
// header.
func (s *Service) hasKey(a *history.Action, key string) bool {
	if !a.NeedsTerms {
		return cmp.Or(a.Terms.Key, a.ID) == key
	}

	req, _ := a.Request() // history.Read has validated it.
	return slices.Contains(httpcall.KeysIn(s.Contract, req.Header), key)
}

// admit validates a request that isn't recorded yet, and sets its terms. Its errors wrap
// [intent.ErrInvalid].
func (s *Service) admit(req *history.Request) error {
	for _, name := range s.Contract.HTTP.SecretFields {
		if httpbody.MayHaveField(req.AsSent().Header, req.Payload, name) {
			return fmt.Errorf("%w %q: the body may contain the secret field %q, which can't be recorded; leave it out, and add it in Target.Auth, "+
				"for example with intentlog.BodyField; Claim.Do can't add it, so use Claim.Send instead",
				intent.ErrInvalid, req.Action, name)
		}
	}
	if err := s.setTerms(req); err != nil {
		return invalidError(req.Action, err)
	}
	return nil
}

func invalidError(action string, err error) error {
	return fmt.Errorf("%w %s: %w", intent.ErrInvalid, ids.QuoteID(action), err)
}

// terms returns the terms that apply to a recorded request now: the weaker of the recorded ones and
// those of the current contract. A stronger contract can't vouch for a request that was sent before
// it. s may be nil.
func (s *Service) terms(a *history.Action, req history.Request) history.Terms {
	if s == nil || s.TrustLog {
		return a.KnownTerms()
	}
	return req.Terms.Weaker(history.TermsOf(s.Contract, req))
}

// prepare builds an HTTP request and adds its credentials. If that fails, it returns a result that
// says why nothing was sent.
func (s *Service) prepare(ctx context.Context, out httpcall.Outgoing) (p *httpcall.Prepared, failure *decide.Result) {
	err := protect.Call("Target.Auth", func() (err error) {
		p, err = s.HTTP.Prepare(ctx, out)
		return err
	})
	if err != nil {
		reason, _ := errors.AsType[receipt.Reason](err)
		return nil, decide.NotSent(cmp.Or(reason, receipt.ReasonAuth), err)
	}
	return p, nil
}

// send sends one request: p if the service uses HTTP, and otherwise r. location is the destination
// of a redirect. See [httpcall.Service.Send].
func (s *Service) send(ctx context.Context, p *httpcall.Prepared, r receipt.Request) (result *decide.Result, location *url.URL) {
	if s.HTTP == nil {
		return s.callSend(ctx, r), nil
	}

	result = protectResult("the transport or a function of the contract", func() (result *decide.Result) {
		web := s.HTTP.For(p.Client()).Redactor() // the same service, but it remembers the credentials that it sends
		result, location = web.Send(ctx, p, r)
		web.Redact(result, r.Intent)
		web.NoteSandbox(result)
		return result
	})
	return result, location
}

// callSend sends one request with the target's Send function.
func (s *Service) callSend(ctx context.Context, r receipt.Request) *decide.Result {
	// Send may modify its argument, and a retry needs the original.
	r.Intent.Payload = bytes.Clone(r.Intent.Payload)
	r.Intent.Header = r.Intent.Header.Clone()

	timeout := cmp.Or(s.Timeout, 30*time.Second)
	begun := time.Now()
	result := callWithTimeout(ctx, timeout, "Target.Send", func(ctx context.Context) *decide.Result {
		got, err := s.Send(ctx, r)
		return decide.OfSend(s.Contract, r, got, err)
	})

	if result.Is(decide.Unknown) && result.Err != nil && time.Since(begun) >= timeout {
		result.Err = fmt.Errorf("%w; if Send needs longer than %v, raise Target.Timeout, and with package recovery, check that Options.Lease covers it", result.Err, timeout)
	}
	return result
}

// lookUp calls the contract's lookup for a recorded request. Its Get uses through, which may be nil.
func (s *Service) lookUp(ctx context.Context, r receipt.Request, recorded history.Request, through *httpcall.Service, timeout time.Duration) *decide.Result {
	var web *httpcall.Redactor
	if through != nil {
		web = through.Redactor()
	}

	var lackedAuth atomic.Bool
	r.Get = func(ctx context.Context, path string) (receipt.Response, error) {
		if web == nil {
			return receipt.Response{}, decide.Mark(fmt.Errorf("Request.Get needs a Base for target %q, and no Send function; set Base in Options.Targets, or give the lookup its own client", r.Intent.Target), receipt.ReasonUnknownTarget)
		}
		if recorded.Wrapped && !through.HasCredentials() {
			lackedAuth.Store(true)
			return receipt.Response{}, httpcall.ErrNeedsAuth
		}
		return web.Get(ctx, r, recorded.Missing, path)
	}

	return callWithTimeout(ctx, timeout, "the lookup", func(ctx context.Context) *decide.Result {
		got, err := s.Contract.Lookup(ctx, r)
		if got == nil && lackedAuth.Load() { // The lookup may have dropped that error.
			err = httpcall.ErrNeedsAuth
		}
		result := decide.OfLookup(s.Contract, r, got, err)
		if result.Is(decide.Absent) && web.AskedForUnsentKey(r, recorded.Terms.KeyHeader) {
			return &decide.Result{Reason: receipt.ReasonNoLookup, Err: errUnsentKey}
		}

		web.Redact(result, r.Intent)
		web.NoteSandbox(result)
		return result
	})
}

// errUnsentKey replaces an absence that proves nothing. "No record" would invite an operator to
// retry.
var errUnsentKey = errors.New("it searched for a key that the request didn't contain, so it can't have found the effect; search the service by the request's contents")

// where returns the result of the contract's Where, unless it is too long for the log.
func (s *Service) where(r receipt.Request) (text string) {
	const maxLength = 1000
	if s.Contract.Where != nil {
		_ = protect.Call("Where", func() error { text = s.Contract.Where(r); return nil }) // The hint is optional.
	}
	if len(text) > maxLength {
		return ""
	}
	return text
}

// callWithTimeout calls fn with a timeout. Some clients ignore their context, so it returns shortly
// after the timeout even if fn is still running, and discards the late result.
func callWithTimeout(ctx context.Context, timeout time.Duration, who string, fn func(context.Context) *decide.Result) *decide.Result {
	const grace = 100 * time.Millisecond // for a result that arrives at the deadline
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	done := make(chan *decide.Result, 1)
	go func() {
		// If fn calls runtime.Goexit, as t.Fatal does, only deferred code runs.
		result := &decide.Result{Reason: receipt.ReasonUnexpectedResponse, Err: ErrGoexit}
		defer func() { done <- result }()
		result = protectResult(who, func() *decide.Result { return fn(ctx) })
	}()

	select {
	case result := <-done:
		return result
	case <-ctx.Done():
	}

	select {
	case result := <-done:
		return result
	case <-time.After(grace):
		return &decide.Result{Reason: receipt.ReasonTransport, Err: ctx.Err()}
	}
}

// protectResult is like [protect.Call], for a function that returns a result. After a panic, the
// result is unknown.
func protectResult(who string, fn func() *decide.Result) (result *decide.Result) {
	err := protect.Call(who, func() error {
		result = fn()
		_ = result.Message() // This calls the user's Error method, which may panic too.
		return nil
	})
	if err != nil {
		return &decide.Result{Reason: receipt.ReasonUnexpectedResponse, Err: decide.Mark(err, receipt.ReasonUnexpectedResponse)}
	}
	return result
}

// requestOf converts a recorded request to the form that user functions receive.
func requestOf(req history.Request) receipt.Request {
	job, name := ids.Split(req.Action)
	return receipt.Request{Job: job, Name: name, Key: cmp.Or(req.Terms.Key, req.Action), Intent: req.AsSent()}
}
