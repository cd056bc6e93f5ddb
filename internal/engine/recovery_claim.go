package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/receipt"
)

// Claim lets a program that uses package recovery send one request. It is a resolver that has
// stopped just before its send. Either [Claim.Send] or [Claim.Do] sends the request, or the program
// does and passes the result to [Claim.Finish].
type Claim struct {
	Request receipt.Request

	mu    sync.Mutex
	s     *resolver
	grant int32

	result *decide.Result // nil until Send, Do or Finish is called
	isOwn  bool           // the result comes from Send or Do
	cause  error          // see Outcome.Cause

	isRecorded bool  // the log has a result
	outcome    error // of the action, as of the last result that was recorded

	// unclaimed reports that a doubt has followed a result which said that the request had no
	// effect, and that the doubt isn't recorded yet.
	unclaimed bool
	// wasUnsent reports that a result has said that the request wasn't processed, so that the log
	// may not count it.
	wasUnsent bool
}

func (s *resolver) newClaim(a *history.Action) *Claim {
	return &Claim{Request: s.request(a), s: s, grant: a.Grant}
}

// Send sends the claim's request with the target's settings, records the result, and returns the
// action's outcome.
func (c *Claim) Send(ctx context.Context) (Outcome, error) {
	return c.use(ctx, func() *decide.Result { return c.sendWithTarget(ctx) })
}

// Do is like Send, but uses the program's own client and request.
func (c *Claim) Do(client *http.Client, req *http.Request) (Outcome, error) {
	return c.use(req.Context(), func() *decide.Result { return c.sendWithClient(client, req) })
}

// use calls send and records its result. If the claim has been used before, it only records that
// earlier result, in case the log failed.
func (c *Claim) use(ctx context.Context, send func() *decide.Result) (Outcome, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.result == nil {
		// The program's transport may end this goroutine, and the request may have been sent by
		// then.
		c.result = &decide.Result{Reason: receipt.ReasonTransport, Err: ErrGoexit}
		c.isOwn = true
		c.result = send()
		c.cause = cmp.Or(c.cause, ctx.Err())
	}
	return c.record(ctx)
}

// Finish records the result of a request that the program has sent, and returns the action's
// outcome.
func (c *Claim) Finish(ctx context.Context, got *receipt.Receipt, sendErr error) (Outcome, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	// After Send or Do, the program knows nothing about the request that the claim doesn't.
	if !c.isOwn {
		c.interpret(got, sendErr)
	}
	return c.record(ctx)
}

// giveBack records that the claim's request was never sent, because ctx has ended. The error always
// matches that of ctx.
func (c *Claim) giveBack(ctx context.Context, grace time.Duration) error {
	extended, cancel := outlast(ctx, grace)
	defer cancel()

	c.result = decide.NotSent(receipt.ReasonUnreachable, fmt.Errorf("not sent: %w", ctx.Err()))
	if err := c.recordResult(extended); err != nil {
		return fmt.Errorf("%w; the request wasn't sent, but the log may not show that: %v", ctx.Err(), err)
	}
	return ctx.Err()
}

// interpret takes the arguments of Finish as the result of the claim's request.
func (c *Claim) interpret(got *receipt.Receipt, sendErr error) {
	// If ParseObject ends this goroutine, the request is in doubt.
	result := &decide.Result{Reason: receipt.ReasonUnexpectedResponse, Err: ErrGoexit}
	defer func() { c.addResult(result) }()

	result = protectResult("ParseObject", func() *decide.Result {
		return decide.OfSend(c.s.svc.Contract, c.Request, got, sendErr)
	})
}

// addResult combines a result with that of an earlier Finish, if there was one.
//
// A program may call Finish again because the log has failed. But it may also have sent a second
// request, although it must not. So a later result never makes the action look safer than an
// earlier one, unless it is a receipt.
func (c *Claim) addResult(result *decide.Result) {
	hadNoEffect := func(r *decide.Result) bool { return r.Is(decide.Unprocessed) || r.Is(decide.Rejected) }
	isReceipt := result.Is(decide.Confirmed) || (result.Is(decide.Pending) && !c.result.Is(decide.Confirmed))

	switch {
	case c.result == nil || isReceipt:
		c.result = result
	case hadNoEffect(c.result):
		c.result = result
		c.unclaimed = !hadNoEffect(result)
	}
}

// sendWithTarget sends the request as the target says, and returns what that has proved.
func (c *Claim) sendWithTarget(ctx context.Context) *decide.Result {
	svc := *c.s.svc
	c.cause = cmp.Or(c.checkTarget(), ctx.Err())
	if c.cause != nil {
		return decide.NotSent(receipt.ReasonUnreachable, c.cause)
	}

	if notSent := c.s.checkClaimsTarget(ctx); notSent != nil {
		return notSent
	}

	if svc.HTTP != nil {
		svc.HTTP = svc.HTTP.WithLongResponses()
		return c.sendHTTP(ctx, &svc, httpcall.Outgoing{Request: c.Request, Significant: c.s.req.Header})
	}

	if err := c.checkValid(ctx); err != nil {
		return decide.NotSent(receipt.ReasonUnreachable, err)
	}
	// Many clients ignore their context and succeed anyway. If ctx ended the wait, that success
	// would be lost.
	return svc.callSend(context.WithoutCancel(ctx), c.Request)
}

// checkTarget returns an error if the target doesn't say how to send the request.
func (c *Claim) checkTarget() error {
	switch svc, in := c.s.svc, c.Request.Intent; {
	case svc.Send != nil:
		return nil
	case svc.TrustLog:
		return fmt.Errorf("Claim.Send needs target %q: pass it to Recover in Options.Targets", in.Target)
	case in.Method == "":
		return errors.New("the intent has no HTTP method; send it with Claim.Do or set Target.Send, and build new intents with intent.POST")
	case svc.HTTP == nil:
		return fmt.Errorf("Claim.Send needs a URL for target %q: set Target.Base, or use Claim.Do", in.Target)
	}
	return nil
}

// sendWithClient sends the program's own request, and returns what that has proved.
func (c *Claim) sendWithClient(client *http.Client, req *http.Request) *decide.Result {
	svc, outgoing, err := c.serviceFor(client, req)
	if err != nil {
		c.cause = err
		if c.hasUnrecordedKey(req) {
			err = fmt.Errorf("not sent: %w; an earlier release may have sent that key, so check with the service", err)
			return &decide.Result{Proof: decide.Conflict, Reason: receipt.ReasonConflict, Err: err}
		}
		return decide.NotSent(receipt.ReasonUnreachable, err)
	}

	if notSent := c.s.checkClaimsTarget(req.Context()); notSent != nil {
		return notSent
	}
	return c.sendHTTP(req.Context(), svc, outgoing)
}

// sendHTTP sends one HTTP request. It follows the order of [resolver.send] and uses the same HTTP
// code, but has no limiter to ask for a permit.
func (c *Claim) sendHTTP(ctx context.Context, svc *Service, outgoing httpcall.Outgoing) *decide.Result {
	outgoing.BeginBy = c.s.beginBy()
	prepared, notSent := svc.prepare(ctx, outgoing)
	if notSent != nil {
		return notSent
	}

	if err := c.checkValid(ctx); err != nil {
		return decide.NotSent(receipt.ReasonUnreachable, err)
	}

	result, redirect := c.s.sendUnlessPaused(ctx, svc, prepared, c.Request)
	if result == nil {
		return decide.NotSent(receipt.ReasonUnreachable, errPaused)
	}
	if redirect != nil {
		// A claim follows no redirect. If this one counted as unsent, recovery would repeat it
		// whatever the contract says.
		result.Proof = decide.Unknown
	}
	return result
}

// hasUnrecordedKey reports whether the program has a key of its own for the action's first request,
// but hasn't recorded it. It may have sent that key before it used this library. If the action
// merely stayed unsent, recovery would send it with the default key, and the service would perform
// it again.
func (c *Claim) hasUnrecordedKey(req *http.Request) bool {
	r := c.Request
	return r.Key == r.Intent.Action && !r.MayHaveArrived && httpcall.HasOtherKey(req, r, c.s.svc.Contract)
}

// serviceFor returns a service that sends the program's request, or an error if that must not be
// sent.
func (c *Claim) serviceFor(client *http.Client, req *http.Request) (*Service, httpcall.Outgoing, error) {
	contract := c.s.svc.Contract
	if c.s.svc.TrustLog {
		// The contract's promises are recorded, but not its functions. Without them, an error that
		// comes with status 200 would pass for a receipt.
		return nil, httpcall.Outgoing{}, fmt.Errorf("Claim.Do needs the contract of target %q: pass it to Recover in Options.Targets", c.Request.Intent.Target)
	}

	difference, err := httpcall.Differs(req, c.Request, contract)
	if err != nil {
		return nil, httpcall.Outgoing{}, err
	}
	if difference != "" {
		return nil, httpcall.Outgoing{}, fmt.Errorf("%w: %s", intentlog.ErrMismatch, difference)
	}

	own, outgoing, err := httpcall.Own(contract, client, req, c.Request)
	return &Service{Contract: contract, HTTP: own}, outgoing, err
}

// checkValid returns an error if the claim no longer allows a request. A program may hold on to a
// claim for a long time. Meanwhile the idempotency key may expire, or another program may take the
// job over and send the request itself, or an operator may pause the target.
//
// It corresponds to secureClaim and the final check in [resolver.send], but never appends a new
// claim. A claim that is used at once costs no round trip.
func (c *Claim) checkValid(ctx context.Context) error {
	s := c.s
	if elapsed(s.clearedAt) > moment {
		check := func() error { return s.checkPause(ctx) }
		confirm := func() error { return s.journal.update(ctx, func() error { return s.journal.verify(ctx) }) }
		if err := s.checkAfterClaim(s.clearedAt, check, confirm); err != nil {
			return err
		}
	}

	a := s.journal.state.Action(s.action)
	if !s.mayBegin(a) || decide.Next(s.facts(a)).Verb != decide.Send {
		return errors.New("the claim is no longer valid; call Recover")
	}
	return nil
}

// record appends what the request has proved, and returns the action's outcome.
func (c *Claim) record(ctx context.Context) (Outcome, error) {
	// The context may be the one that has ended the request.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(backoff.NoteDeadline(ctx, ctx)), maxStoreCall)
	defer cancel()

	if err := c.recordResult(ctx); err != nil {
		return Outcome{}, actionError(c.s.action, err)
	}

	c.unclaimed = false
	out := c.s.outcome()
	out.Cause = c.cause
	c.isRecorded = true
	c.outcome = out.Err()
	return out, nil
}

// Result reports whether Send, Do or Finish has recorded a result, and returns the outcome that it
// did. It waits for one of those that is running.
func (c *Claim) Result() (isRecorded bool, outcome error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.isRecorded, c.outcome
}

// Fate is what has become of a claim's request.
type Fate uint8

// The fates.
const (
	Unprocessed Fate = iota // it wasn't sent, or was turned away
	Lost                    // it may have arrived, and the service hasn't answered it
	Answered                // the service has handled it, if only by refusing it
)

// Fate returns what has become of the claim's request, as far as the log knows.
func (c *Claim) Fate() Fate {
	c.mu.Lock()
	defer c.mu.Unlock()

	switch {
	case !c.isRecorded:
		return Lost
	case c.result.Is(decide.Unprocessed):
		return Unprocessed
	case !c.result.Is(decide.Unknown) || isRefusal(c.result) || c.result.Response.StatusCode == http.StatusForbidden:
		return Answered
	}
	return Lost
}

// recordResult appends the request's result, or fails once ctx has ended.
func (c *Claim) recordResult(ctx context.Context) error {
	c.wasUnsent = c.wasUnsent || c.result.Is(decide.Unprocessed)
	c.s.noteResponse(c.grant, c.result)

	// A transaction gives up as soon as it can't read the job, which happens in any switchover. But
	// only this process knows the result, so it keeps trying until the time limit.
	for tries := 0; ; tries++ {
		err := c.appendResult(ctx)
		if !isTransient(err) || backoff.Sleep(ctx, backoff.Exponential(minBackoff, maxBackoff, tries)) != nil {
			return err
		}
	}
}

// appendResult runs the transaction that records the request's result.
func (c *Claim) appendResult(ctx context.Context) error {
	s := c.s
	s.journal.resume()
	return s.journal.update(ctx, func() error {
		a := s.journal.state.Action(s.action)
		if s.pause != nil {
			return s.giveGrantBack(ctx, a)
		}

		step, ok := c.nextStep(a)
		if !ok {
			return nil
		}
		return s.record(ctx, a, step)
	})
}

// nextStep returns the step that records the request's result, or false if there is nothing to
// record.
func (c *Claim) nextStep(a *history.Action) (_ decide.Step, ok bool) {
	facts := c.s.facts(a)
	next := decide.Next(facts)
	switch {
	case next.HasReceipt():
		return next, true // A receipt counts even if another call has claimed the job since.
	case c.unclaimed && a.Grant != c.grant:
		next = decide.Unclaimed(facts)
		return next, next.Verb != decide.Done
	case next.Verb == decide.Done:
		return next, false
	case next.Verb != decide.Reject:
		// A Worker would continue with a lookup or a retry. Here that is left to Recover, which may
		// be given a lookup that the contract doesn't have.
		next = decide.Later(facts, c.result)
	}

	if a.Grant != 0 {
		return next, c.s.journal.madeClaim() // Otherwise another call may be sending a request.
	}

	// The end of the request is already recorded, for example by a webhook that overtook the
	// response. A failure is still news, but only if the log counts the request. If it doesn't,
	// this failure would pass for that of another request.
	return next, next.HasFailure() && !c.wasUnsent
}
