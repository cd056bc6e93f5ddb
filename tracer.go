package intentlog

import (
	"context"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
)

// Tracer receives a worker's steps, for spans and metrics. The module
// recovery/otelintentlog implements it for OpenTelemetry.
//
// Its methods must be safe for concurrent use. The worker waits for them.
type Tracer interface {
	// Start is called when a step begins. The step and its inner steps use the context
	// that Start returns.
	Start(ctx context.Context, s Step) context.Context
	// End is called with that context when the step has ended. A nil error means that
	// the request took effect, or, for an append, that the events were stored.
	End(ctx context.Context, s Step, err error)
	// Traceparent returns the span of ctx as a W3C traceparent, or an empty string. The
	// worker records it with each request: see Step.First.
	Traceparent(ctx context.Context) string
}

// Step is one operation of a worker that a [Tracer] receives.
type Step struct {
	// Kind is one of these:
	//
	//	do       performs an action for a caller; errors as from [Worker.Do]
	//	recover  resolves an open action; errors as from [Worker.Do]
	//	report   records a report; errors as from [Worker.Do], or why it was not recorded
	//	cancel   withdraws an action; errors likewise
	//	send     sends one request; errors as from Target.Send
	//	lookup   calls the contract's lookup; errors as from receipt.Lookup
	//	append   writes events to the log
	Kind string

	Action  string // action ID; the job ID when a recover step starts; empty for append
	Target  string // target name; empty for append, and when a recover, report or cancel step starts
	Attempt int32  // attempt of the job; zero for append, and when one of the first four starts

	// First is the Traceparent of the call that recorded the action, perhaps in another
	// process. It is empty when one of the first four starts.
	First string

	Events int // number of events; for append only
}

// traceAction starts a step that ends with the outcome of an action.
func (w *Worker) traceAction(ctx context.Context, s Step) (_ context.Context, end func(engine.Outcome, error)) {
	if w.tracer == nil {
		return ctx, func(engine.Outcome, error) {}
	}
	ctx = w.tracer.Start(ctx, s)
	return ctx, func(out engine.Outcome, err error) {
		if r := out.Request; r.Intent.Action != "" && out.Waiting == "" {
			s.Action, s.Target, s.First, s.Attempt = r.Intent.Action, r.Intent.Target, out.Trace, r.Attempt
		}
		if out.Status != history.Unrequested || err != nil {
			err = errorOf(out, err)
		}
		w.tracer.End(ctx, s, err)
	}
}

func (w *Worker) traceRecovery(ctx context.Context, job string) (_ context.Context, end func(engine.Outcome, error)) {
	return w.traceAction(ctx, Step{Kind: "recover", Action: job})
}

// traceSpan implements [engine.Trace].
func (w *Worker) traceSpan(ctx context.Context, s engine.Span) (_ context.Context, end func(error)) {
	if w.tracer == nil {
		return ctx, func(error) {}
	}
	ctx = w.tracer.Start(ctx, Step(s))
	return ctx, func(err error) { w.tracer.End(ctx, Step(s), err) }
}

func (w *Worker) traceparent(ctx context.Context) string {
	if w.tracer == nil {
		return ""
	}
	return w.tracer.Traceparent(ctx)
}
