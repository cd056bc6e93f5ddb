package worker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/pattern"
	"github.com/intentlog/intentlog/internal/sdkcall"
)

// OutcomeHeader is the header that [Worker.Client] adds to the response of an action. Its value is
// the recorded outcome: "confirmed", "pending", "rejected", "held" or "abandoned". A streamed
// response may lack it, because its outcome usually isn't known until it ends.
const OutcomeHeader = "Intentlog-Outcome"

// Call performs one action of a job through an SDK. The function fn calls the SDK, which must send
// its requests with [Worker.Client], and request identifies the one request that is the action:
//
//	charge := intent.Match("stripe", "POST /v1/payment_intents")
//	err := w.Call(ctx, "order-1729", "charge", charge, func(ctx context.Context) (err error) {
//		pi, err = sc.V1PaymentIntents.Create(ctx, params)
//		return err
//	})
//
// A nil error means that the request took effect and that fn succeeded. After a crash or a
// redelivery, make the same call again. If the action has already completed, nothing is sent and
// the SDK receives the recorded response.
//
// Call replaces the SDK's idempotency key in the header HTTP.KeyHeader, even one that you chose. If
// your program already sends its own keys there, make the contract's HTTP.Key return them.
// Otherwise work that an earlier release has started can take effect twice. A key in the body is
// sent as it is, so with a random one, a redelivery gets [intentlog.ErrMismatch]. Use the one that
// Contract.Key returns for the action.
//
// # Requests
//
// Call classifies each request that fn makes by the first of these rules that applies:
//
//  1. If the contract lists it in HTTP.NoEffect, it is sent without being recorded.
//  2. If it matches the pattern, it is the action, even if it is a GET.
//  3. If it has a safe method such as GET, or is a form-encoded OAuth 2.0 token request, it is sent
//     without being recorded.
//  4. Otherwise it is refused with [intentlog.ErrUnexpectedRequest].
//
// The action is always signed by Target.Auth, if that is set, while unrecorded requests keep the
// SDK's own Authorization header. Give both the same credential.
//
// If fn repeats the request, Call treats that as the SDK's retry. Once fn has received a success,
// another match is refused with [intentlog.ErrActionReused]. A match that differs from the recorded
// request is refused with [intentlog.ErrMismatch], and one whose body exceeds 1 MiB with
// [intent.ErrInvalid]. After any refusal, the call doesn't send the action again.
//
// Use one Call for each effect. For SDK methods that make several requests, and for setting up a
// client, see https://github.com/intentlog/intentlog/blob/main/docs/clients.md.
//
// # Errors
//
// Call returns the error that [Worker.Do] would return for the request, joined with the error from
// fn and with any refusal, even one that fn ignored. Only the action's outcome can make it match
// [intentlog.ErrNoEffect]. If fn doesn't make the request, Call reports the recorded outcome, or
// [intentlog.ErrNoRequest] if there is none and fn returned nil.
//
// An SDK's error doesn't mean that the request is over. After a 429, for example, [Worker.Run] will
// still send it. Before you fall back to another provider, withdraw it with [Worker.Cancel], unless
// the error matches ErrNoEffect.
//
// [receipt.ErrNoBody] means that the action took effect, but that there is no response to replay,
// for example because an operator confirmed it. Don't use what fn produced; call [Worker.Receipt]
// instead.
//
// Call waits until the outcome is recorded, unless ctx ends first. A request that starts after fn
// has returned is refused.
func (w *Worker) Call(ctx context.Context, job, name string, request intent.Pattern, fn func(context.Context) error) error {
	if err := ids.CheckAction(job, name); err != nil {
		return decide.Mark(fmt.Errorf("%w: %w", intent.ErrInvalid, err), intentlog.ErrNoEffect)
	}

	// As in Do, the request can outlive the call.
	job = strings.Clone(job)
	name = strings.Clone(name)
	request.Target = strings.Clone(request.Target)
	request.Request = strings.Clone(request.Request)

	run := runOf(ctx, w, job)
	if err := checkUse(ctx, run); err != nil {
		return err
	}

	ctx = run.contextFor(ctx, step{name: name})
	return run.useName(name, func() error {
		answer, err := w.call(ctx, run, job, name, request, fn)
		_ = run.answer(step{name: name}, answer)
		return err
	})
}

// call runs the function of a [Worker.Call]. Besides the error of the Call, it returns the answer
// by which a [Job] judges the step, which is normally the action's outcome alone. run may be nil.
func (w *Worker) call(ctx context.Context, run *Job, job, name string, request intent.Pattern, fn func(context.Context) error) (answer, err error) {
	call, err := w.newCall(ctx, ids.Action(job, name), request)
	if err != nil {
		err = fmt.Errorf("action %s: %w", ids.QuoteID(ids.Action(job, name)), withoutNoEffect(err))
		return err, err
	}
	call.Perform = func(sdkCtx context.Context, want engine.Request) (engine.Outcome, error) {
		leave, err := w.enter()
		if err != nil {
			return engine.Outcome{}, err
		}
		defer leave()

		if err := checkUse(sdkCtx, run); err != nil {
			return engine.Outcome{}, err
		}
		want.Name = name
		return w.perform(backoff.NoteDeadline(sdkCtx, ctx), run, job, want)
	}

	result, fnErr := call.Run(ctx, fn)
	others := joinErrors(withoutNoEffect(result.Refusal), withoutNoEffect(fnErr))
	outcome := result.Err
	if !result.Made {
		outcome = w.recordedOutcome(run.contextFor(ctx, step{name: name}), job, name, call) // fn may have used up its time.
	}

	noRequest := errors.Is(outcome, intentlog.ErrNoRequest)
	switch {
	case noRequest && ctx.Err() != nil:
		// The context ended before the request was complete. ErrNoRequest would be permanent.
		outcome = w.gaveUp(ctx, call.Action)
	case noRequest && others != nil:
		return withoutRequest(call.Action, others, result.Refusal), others // They explain why there was no request.
	case result.NoBody != nil:
		// Don't rely on fn to report this. Some SDKs ignore a body that they can't read.
		outcome = fmt.Errorf("action %q took effect, but %w", call.Action, result.NoBody)
	case outcome != nil && errors.Is(outcome, ctx.Err()):
		outcome = w.gaveUp(ctx, call.Action)
	}
	return outcome, joinErrors(outcome, others)
}

// newCall parses the pattern of a [Worker.Call] and looks up its target.
func (w *Worker) newCall(ctx context.Context, action string, request intent.Pattern) (*sdkcall.Call, error) {
	p, err := pattern.Parse(request.Request)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", intent.ErrInvalid, err)
	}

	svc, err := w.engine.Service(ctx, request.Target)
	if err != nil {
		return nil, err
	}
	if svc.HTTP == nil {
		return nil, fmt.Errorf("%w: target %q sends through Target.Send instead of HTTP; use Worker.Do", intent.ErrInvalid, request.Target)
	}
	return &sdkcall.Call{Action: action, Target: request.Target, Service: svc.HTTP, Pattern: p, Expires: request.Expires}, nil
}

// recordedOutcome returns the recorded outcome of an action whose request fn didn't make.
func (w *Worker) recordedOutcome(ctx context.Context, job, name string, call *sdkcall.Call) error {
	out, err := w.engine.Action(ctx, job, name)
	if errors.Is(err, intentlog.ErrNotRecorded) {
		return fmt.Errorf("action %s: %w: want %s for target %s; check that the SDK uses Worker.Client and the function's context",
			ids.QuoteID(call.Action), intentlog.ErrNoRequest, ids.Quote(call.Pattern.String()), ids.QuoteID(call.Target))
	}
	if err != nil || out.IsPlaceholder {
		return errorOf(out, err)
	}

	// The name may have been used for another request, whose outcome says nothing about this one.
	if err := call.CheckRecorded(out.Request.Intent); err != nil {
		return err
	}
	if err := w.engine.CheckSandbox(ctx, out); err != nil {
		return err
	}
	return errorOf(out, nil)
}

// Client returns an HTTP client that makes the requests of an existing SDK durable. Pass the client
// to the SDK, and call the SDK inside [Worker.Call]:
//
//	sc := stripe.NewClient(key, stripe.WithBackends(stripe.NewBackends(w.Client())))
//
// Outside a Call, the client sends only requests that have no effect, as described by rules 1 and 3
// of [Worker.Call]. If the URL of such a request is under the Base of one of Options.Targets, that
// target's Auth signs it, unless it has its own Authorization header or asks for a token. If
// several targets share that Base and no Call says which one is meant, the request isn't signed.
//
// The SDK receives the service's responses and returns its usual errors. If there is no response,
// or if the response would be misleading, the SDK receives the action's error instead. Examples of
// misleading responses are the rejection of a retry when the first request may have taken effect,
// and a 2xx that proves nothing.
func (w *Worker) Client() *http.Client {
	return &http.Client{Transport: &sdkcall.Transport{Services: w.targets.http}}
}

// ClientFor is like [Worker.Client], for SDKs that don't pass the caller's context on to their
// requests. Call it inside the function of [Worker.Call], with that function's context. Every
// request that the client sends then belongs to that Call.
func (w *Worker) ClientFor(ctx context.Context) *http.Client {
	return &http.Client{Transport: &sdkcall.Transport{Services: w.targets.http, Bound: ctx}}
}
