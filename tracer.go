package intentlog

import (
	"context"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// Tracer receives a worker's steps, for spans and metrics. The module
// recovery/otelintentlog implements it for OpenTelemetry.
//
// Tracer methods must be safe for concurrent use. The worker waits for them, for at most a
// second. If a method takes longer, the worker ignores the Tracer until the method returns.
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
	//	send     sends one request; errors as from Target.Send
	//	lookup   calls the contract's lookup; errors as from receipt.Lookup
	//	append   writes events to the log
	Kind string

	Action  string // action ID; the job ID when a recover step starts; empty for append
	Target  string // target name; empty for append and when a recover step starts
	Attempt int32  // attempt of the job; zero for append, and when a do or recover step starts

	// First is the Traceparent of the call that recorded the action, perhaps in another
	// process. It is empty when a do or recover step starts.
	First string

	Events int // number of events; for append only
}

// ended ends a step.
type ended func(engine.Outcome, error)

// beginStep starts a step around a call of the engine.
func (w *Worker) beginStep(ctx context.Context, s Step) (under context.Context, end ended) {
	if w.opts.Tracer == nil {
		return ctx, func(engine.Outcome, error) {}
	}
	under, finish := w.step(ctx, s)
	return under, func(out engine.Outcome, err error) {
		if req, bad := out.Action.Request(); bad == nil && out.Action.ID != "" && (s.Kind == "recover" || out.Action.ID == s.Action) {
			s.Action, s.Target, s.First, s.Attempt = out.Action.ID, req.Target, req.Trace, out.Request.Attempt
		}
		finish(s, err)
	}
}

func (w *Worker) step(ctx context.Context, s Step) (under context.Context, finish func(Step, error)) {
	started := make(chan context.Context, 1)
	w.guard.Call(func() { started <- w.opts.Tracer.Start(ctx, s) })
	select {
	case under = <-started:
	default:
		return ctx, func(Step, error) {}
	}
	if under == nil {
		under = ctx
	}
	return under, func(s Step, err error) { w.guard.Call(func() { w.opts.Tracer.End(under, s, err) }) }
}

// traces connects the Tracer to the engine.
func (w *Worker) traces(opts *engine.Options) {
	if w.opts.Tracer == nil {
		return
	}
	opts.Traceparent = func(ctx context.Context) string {
		parent := make(chan string, 1)
		w.guard.Call(func() { parent <- w.opts.Tracer.Traceparent(ctx) })
		select {
		case text := <-parent:
			return text
		default:
			return ""
		}
	}
	opts.Trace = func(ctx context.Context, s engine.Step) (context.Context, func(error)) {
		under, finish := w.step(ctx, Step(s))
		return under, func(err error) { finish(Step(s), err) }
	}
}

// conclude ends the step and returns the caller's result. It also records a new hold, or
// the end of one.
func (w *Worker) conclude(ctx context.Context, out engine.Outcome, err error, end ended) (*receipt.Receipt, error) {
	r, err := ending(out, err)
	end(out, err)
	if out.Action.Status == history.Held {
		w.noteHold(ctx, out)
	} else if out.Action.ID != "" && !out.Action.Status.Open() {
		w.holds.remove(out.Request.Job)
	}
	return r, err
}
