package worker

import (
	"context"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/protect"
)

// Tracer observes a worker's operations, for tracing and metrics. The module
// worker/otelintentlog implements it for OpenTelemetry.
//
// Its methods must be safe for concurrent use. The worker waits for them. If one panics, the worker
// continues without that span, and logs the first such panic.
type Tracer interface {
	// Start is called when an operation begins. The operation, and any that are nested in
	// it, use the context that Start returns.
	Start(ctx context.Context, s Span) context.Context
	// End is called with that context when the operation has ended. A nil error means that the
	// request took effect, that an append stored its events, or that a recover span found nothing
	// to do. The error's text may contain a service's message, which can quote the payload.
	End(ctx context.Context, s Span, err error)
	// Traceparent returns the span of ctx as a W3C traceparent, or an empty string. The
	// worker records it with each request: see Span.First.
	Traceparent(ctx context.Context) string
}

// SpanKind identifies the operation that a [Span] describes. Later versions may add kinds.
type SpanKind string

// The kinds of span. The first four end with the same errors as [Worker.Do]; SpanReport and
// SpanCancel may also end with an error of [Worker.Report] or [Worker.Cancel], such as
// [intentlog.ErrTooLate].
const (
	SpanDo      SpanKind = "do"      // performs an action for a caller
	SpanRecover SpanKind = "recover" // resolves an open action in the background
	SpanReport  SpanKind = "report"  // records a report
	SpanCancel  SpanKind = "cancel"  // withdraws an action
	SpanSend    SpanKind = "send"    // sends one request; ends with the errors of Target.Send
	SpanLookup  SpanKind = "lookup"  // calls the contract's lookup; ends with its errors
	SpanAppend  SpanKind = "append"  // writes events to the log
)

// Span describes one operation of a worker to a [Tracer].
//
// Some fields come from the log, so they are still empty in the call of Start, and are filled in
// for End. That applies to Attempt and First in do, recover, report and cancel spans, and to Target
// in the last three. An append span has only Kind and Events.
type Span struct {
	Kind SpanKind

	Action  string // the action's ID, or the job's ID at the start of a recover span
	Target  string // the target's name
	Attempt int32  // how many times the job has been claimed; see [receipt.Request]

	// First is the Traceparent of the call that recorded the action, perhaps in another process.
	First string

	// Events is the number of events of an append. It is 0 for the append that checks for pauses,
	// whose span starts only once it has failed.
	Events int
}

// traceAction starts a span that ends with the outcome of an action.
func (w *Worker) traceAction(ctx context.Context, s Span) (_ context.Context, end func(engine.Outcome, error)) {
	ctx, started := w.startSpan(ctx, s)
	if !started {
		return ctx, func(engine.Outcome, error) {}
	}

	return ctx, func(out engine.Outcome, err error) {
		if r := out.Request; r.Intent.Action != "" && out.Waiting == "" {
			s.Action = r.Intent.Action
			s.Target = r.Intent.Target
			s.Attempt = r.Attempt
			s.First = out.Trace
		}
		if out.Status != history.Unrequested || err != nil {
			err = errorOf(out, err)
		}
		w.callTracer(ctx, "Tracer.End", func() { w.tracer.End(ctx, s, err) })
	}
}

func (w *Worker) traceRecovery(ctx context.Context, job string) (_ context.Context, end func(engine.Outcome, error)) {
	return w.traceAction(ctx, Span{Kind: SpanRecover, Action: job})
}

// traceSpan implements [engine.Trace].
func (w *Worker) traceSpan(ctx context.Context, s engine.Span) (_ context.Context, end func(error)) {
	span := Span{Kind: SpanKind(s.Kind), Action: s.Action, Target: s.Target, Attempt: s.Attempt, First: s.First, Events: s.Events}
	ctx, started := w.startSpan(ctx, span)
	if !started {
		return ctx, func(error) {}
	}

	return ctx, func(err error) {
		w.callTracer(ctx, "Tracer.End", func() { w.tracer.End(ctx, span, err) })
	}
}

// startSpan calls the Tracer's Start, and reports whether a span has started. If not, End must not
// be called: it would end the span that ctx already had.
func (w *Worker) startSpan(ctx context.Context, s Span) (_ context.Context, started bool) {
	var inSpan context.Context
	w.callTracer(ctx, "Tracer.Start", func() { inSpan = w.tracer.Start(ctx, s) })
	if inSpan == nil {
		return ctx, false
	}
	return inSpan, true
}

func (w *Worker) traceparent(ctx context.Context) (traceparent string) {
	w.callTracer(ctx, "Tracer.Traceparent", func() { traceparent = w.tracer.Traceparent(ctx) })
	return traceparent
}

// callTracer calls a method of the Tracer, if there is one, and recovers from a panic. The Tracer
// runs on the worker's goroutines, for example between a response and the append of its receipt.
func (w *Worker) callTracer(ctx context.Context, method string, call func()) {
	if w.tracer == nil {
		return
	}

	err := protect.Call(method, func() error {
		call()
		return nil
	})
	if err != nil {
		w.tracerPanic.Do(func() { w.logger.ErrorContext(ctx, "tracer panicked; spans are missing", "error", err) })
	}
}
