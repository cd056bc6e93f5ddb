package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/receipt"
)

// role says who started a resolver, which determines what its loop waits for. Resolvers that never
// run the loop, such as those of plans and webhooks, use forRun.
type role uint8

const (
	forRun      role = iota // Worker.Run: doesn't back off or wait for other workers, because the job is due again later
	forOperator             // RunOnce for given jobs, as in the console: waits for services and for other workers
	forCaller               // Do and the like: waits too, but returns a pending action at once
)

// resolver takes one open action as far as it can. It asks [decide.Next] what to do, does it, and
// asks again.
type resolver struct {
	engine  *Engine
	journal *journal
	action  string
	role    role
	begun   time.Time // when the resolver began, which may be long after journal.begun
	steps   int       // steps completed so far; see [resolver.secureClaim]

	want       *Request         // nil unless the caller has asked for this very action
	client     *httpcall.Client // the SDK that waits for the response; may be nil
	isSDKRetry bool             // see Request.IsSDKRetry
	call       comparison       // zero unless the call is wrapped

	// The action's request and its service. If there is no such service, noTarget says why.
	req      history.Request
	svc      *Service
	noTarget error

	replacements int          // the action's, when req was loaded
	replacement  *replacement // nil unless the call is to replace req

	// The evidence that this call has gathered, or nil: the result of its last request, and that of
	// a lookup since the last request that may have been processed. Steps leave their results here,
	// and the next decision gets them as [decide.Facts].
	response, lookup *decide.Result
	askedAt          time.Time
	keyReplaced      bool // by any of this call's requests; see [decide.Result]

	attempts  attempts
	postponed *limit.DelayError // see Outcome.Postponed

	pause       *history.Pause // as of the last check; nil if the target wasn't paused
	checkedAt   time.Time      // when a check last found no pause
	clearedAt   time.Time      // when the store confirmed the claim that last passed [resolver.checkAfterClaim]
	isRecording bool           // the resolver belongs to [Engine.Record]
	readiness   readiness      // what that has found out before its claim

	place      Place // nil unless Run's scheduler has started the resolver
	isAdmitted bool  // by place

	postponements *postponements // nil unless the resolver's plan shares its Postpone with others
}

func (j *journal) newResolver(action string, r role) *resolver {
	return &resolver{engine: j.engine, journal: j, action: action, role: r, begun: time.Now()}
}

// lookUp asks the service about the action, and reports whether the lookup failed after using up
// timeout. option names the setting that can raise it.
func (s *resolver) lookUp(ctx context.Context, a *history.Action, timeout time.Duration, option string) (ranOut bool) {
	begun := time.Now()
	s.prepareLookup(a)(ctx, timeout)
	if !s.lookup.Failed() || time.Since(begun) < timeout {
		return false
	}

	// The advice comes first, because a hold's message may have room for only the start of this one.
	s.lookup.Err = fmt.Errorf("timed out; if it needs longer, raise %s: %w", option, s.lookup.Err)
	return true
}

// prepareLookup reads what a lookup needs from the journal. The function that it returns makes the
// lookup, and doesn't use the journal.
func (s *resolver) prepareLookup(a *history.Action) func(_ context.Context, timeout time.Duration) {
	r := s.request(a)
	if a.Stop != nil {
		r.Intent.Expires = time.Now() // A lookup may be leaving the answer to a retry, which won't come.
	}
	if s.looksUpAsIs(a) {
		r.Intent.Header = s.want.AsSent().Header
	}
	span := s.span("lookup")
	askedAt := s.journal.clock.earliest()
	keyReplaced := s.keyReplaced || a.KeyReplaced
	sentOtherHeaders := a.MayHaveSent(history.SendsSigned, s.journal.hasUnusedGrant(a))

	return func(ctx context.Context, timeout time.Duration) {
		ctx, endSpan := s.engine.Options.Trace(ctx, span)
		s.askedAt = askedAt
		s.lookup = s.svc.lookUpFor(ctx, r, s.req, s.client, timeout)
		if keyReplaced && (s.lookup.Is(decide.Absent) || s.lookup.Err == errUnsentKey) {
			// The lookup may have asked for a key that the service never got. "No record" would
			// invite an operator to retry.
			err := errors.New("the Transport may have changed the idempotency key, so finding no record proves nothing; search the service by the request's contents")
			s.lookup = &decide.Result{Reason: receipt.ReasonNoLookup, Err: err}
		}
		if sentOtherHeaders && s.lookup.Is(decide.Absent) {
			s.lookup = &decide.Result{Reason: receipt.ReasonNoLookup, Err: errOtherHeaders}
		}
		endSpan(s.lookup.Err)
	}
}

func (s *resolver) span(kind string) Span {
	return Span{Kind: kind, Action: s.action, Target: s.req.Target, Attempt: s.journal.state.Attempt, First: s.req.Trace}
}

// findService loads the action's request and its service.
func (s *resolver) findService(ctx context.Context, a *history.Action) (err error) {
	if s.req.Action == "" {
		s.req, err = a.Request()
		if err != nil {
			return err
		}
		s.replacements = a.Replacements
		s.compareCall()
	}

	if s.svc == nil && s.noTarget == nil {
		s.svc, s.noTarget = s.engine.Service(ctx, s.req.Target)
	}
	if !a.NeedsTerms {
		s.req.Terms = a.Terms // Another call may have just recorded them.
	} else if s.svc != nil && !s.svc.TrustLog { // An enqueued action gets its terms from the current contract.
		s.noTarget = s.svc.setTerms(&s.req)
		if s.noTarget == nil {
			s.noTarget = s.svc.checkKeyUnused(s.journal.state, s.req)
		}
		if s.noTarget != nil {
			s.svc = nil
		}
	}
	return nil
}

// facts returns what the resolver knows about the action.
func (s *resolver) facts(a *history.Action) decide.Facts {
	const defaultPendingLimit = 7 * 24 * time.Hour
	f := decide.Facts{
		Action: a, Expires: s.req.Expires, Terms: s.svc.terms(a, s.req), NoTarget: s.noTarget, PendingLimit: defaultPendingLimit,
		Unused: s.journal.hasUnusedGrant(a), Response: s.response, Lookup: s.lookup, AskedAt: s.askedAt,
		Now: s.journal.clock.latest(), Jitter: rand.Float64(), IgnoresRetryAfter: s.isSDKRetry,
		IsCall: s.want != nil, JobDisputed: s.journal.state.Disputed() != nil, OthersMayLookUp: s.engine.Options.Incarnation == "",
	}

	if s.isOvertaken(a) {
		f.Response = evidenceOfEffect(s.response)
		f.Lookup = evidenceOfEffect(s.lookup)
	}
	if s.lookup == nil {
		f.AskedAt = s.journal.clock.earliest()
	}
	if s.keyReplaced {
		f.Terms = f.Terms.WithoutKey() // The next hold records that.
	}
	if last := time.UnixMilli(s.journal.state.LastMS); f.Now.Before(last) {
		f.Now = last
	}
	if s.journal.clock.setBack {
		f.LocalNow = time.Now()
	}
	if s.svc != nil {
		c := s.svc.Contract
		f.HasLookup = c.Lookup != nil
		f.CanJudge = c.ParseObject != nil
		f.InDoubt = s.svc.InDoubt
		f.PollInterval = c.PollInterval
		f.PendingLimit = cmp.Or(c.PendingLimit, f.PendingLimit)
		f.NoTarget = cmp.Or(f.NoTarget, s.svc.checkHost(a))
	}
	return f
}

// request returns the action's request for the user's functions.
func (s *resolver) request(a *history.Action) receipt.Request {
	r := requestOf(s.req)
	f := s.facts(a)
	r.Recorded = a.Recorded()
	r.Attempt = s.journal.state.Attempt
	r.MayHaveArrived = f.MayHaveArrived()
	// Once the pending object has failed, a lookup must search for another instead of polling it.
	if a.Accepted != "" && !a.HasFailed(a.Reference) {
		r.Pending, _ = history.ParseReceipt(a.Accepted, r.Key) // history.Read has validated it.
	}

	if kept := f.Terms.Kept(); kept > 0 && kept != receipt.Forever {
		r.Deadline = time.Now().Add(f.KeyLeft())
	}
	return r
}

// outcome returns the state of the action, including what the resolver knows beyond the log.
func (s *resolver) outcome() Outcome {
	if s.journal.state == nil {
		return Outcome{}
	}

	a := s.journal.state.Action(s.action)
	req := s.req
	if req.Action == "" || s.isOvertaken(a) {
		req, _ = a.Request() // history.Read has validated it.
	}
	req.Terms = a.Terms // The resolver may have chosen terms that it never recorded.
	own := s.ownReceipt(a)

	out := recordedWith(s.journal.state, a, req, own)
	out.WasTried = s.response != nil || s.attempts.backoffCause != nil
	out.IsOtherRequest = s.replacement != nil
	out.Postponed = s.postponed
	out.Lookup = s.lookup
	out.NoTarget = s.noTarget
	if h := a.CurrentHold(); h != nil {
		out.Message = holdMessage(*h, s.lookup)
	}
	if s.pause != nil && (a.Status == history.Requested || a.Status == history.Held) && a.Contradiction == nil {
		out.explainPause(s.pause)
		out.ParkedFor = s.parkedFor(a)
		return out
	}
	if !s.endedWithResponse() {
		if agrees(s.lookup, a) && s.lookup.Unredacted != nil {
			out.Receipt = s.lookup.ForCaller()
		}
		return out
	}

	out.Decision = decide.Send
	switch {
	case own != nil:
		out.IsOwnResponse = true
		out.Receipt = own // The recorded receipt may omit the body.
	case s.response.Proof != decide.Confirmed && s.response.Proof != decide.Pending:
		out.IsOwnResponse = out.Receipt == nil && out.Response.StatusCode == s.response.Response.StatusCode
		if out.IsOwnResponse && a.Status == history.Held && a.Hold.Repeated {
			out.Response.Body = s.response.Response.Body // The log has only that of an earlier response.
		}
	}
	return out
}

// endedWithResponse reports whether the call sent a request, and no lookup has found a receipt
// since.
func (s *resolver) endedWithResponse() bool {
	return s.response != nil && (s.lookup == nil || s.lookup.Receipt == nil)
}

// ownReceipt returns the receipt in the response to the call's last request, if the action's state
// agrees with it. Otherwise it returns nil.
func (s *resolver) ownReceipt(a *history.Action) *receipt.Receipt {
	if !s.endedWithResponse() || !agrees(s.response, a) {
		return nil
	}

	// A webhook or an operator may have named the object that the response doesn't name.
	own := s.response.ForCaller()
	if own.Reference == "" && cmp.Or(a.Reference, a.OperatorReference) != "" {
		own.Reference = Recorded(s.journal.state, a).Receipt.Reference
	}
	return own
}

// agrees reports whether a result has a receipt that fits the action's state. r may be nil.
func agrees(r *decide.Result, a *history.Action) bool {
	isConfirmed := r.Is(decide.Confirmed) && a.Status == history.Confirmed && !a.IsOther(r.Receipt.Reference)
	return isConfirmed || (r.Is(decide.Pending) && a.Status == history.Pending)
}
