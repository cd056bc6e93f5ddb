// Package otelintentlog exports a worker's traces and metrics to OpenTelemetry. It is a separate
// module, so that programs that don't use it don't depend on OpenTelemetry.
//
// Create a [Tracer], pass it to the worker, and then register the gauges (error handling omitted):
//
//	t, err := otelintentlog.New(nil)
//	w, err := worker.Open(ctx, log, &worker.Options{Tracer: t, Targets: targets})
//	err = t.Observe(w)
//
// # Spans
//
// A span is named after the operation and the target, such as "send bank". When an action is
// repeated, recovered, reported or canceled, that span links to the call that first recorded the
// action, even if that was in another process.
//
// Spans and metrics contain neither payloads nor the error messages of services, which can quote
// payloads. To read such a message, look the action up in the console or with intentctl trace.
//
// # Metrics
//
// [Tracer.Observe] lists the gauges. In addition, each kind of operation has a histogram of its
// duration in seconds:
//
//	intentlog.do.duration        calls that perform an action, such as Worker.Do
//	intentlog.recover.duration   attempts to recover an open action
//	intentlog.report.duration    calls of Worker.Report
//	intentlog.cancel.duration    calls of Worker.Cancel
//	intentlog.send.duration      requests to services
//	intentlog.lookup.duration    lookups
//	intentlog.append.duration    appends to the log
//
// Their attributes are intentlog.target (except for appends), intentlog.outcome and, if the
// operation failed, error.type. Pending and canceled actions don't count as failures. The outcomes
// are:
//
//	confirmed, pending, held, rejected,  the state of the action
//	expired, canceled, abandoned
//	waiting                              an earlier action of the job is still open
//	absent                               the action isn't recorded, or a lookup or recovery found nothing
//	unprocessed, in_flight               the service didn't process the request, or is still processing it
//	stored, not_stored                   the result of an append
//	unknown                              any other result
//
// An append with the outcome unknown has the error.type context_canceled if its context had ended,
// as when the caller of Worker.Enqueue gives up, and otherwise unknown.
//
// # Alerts
//
// The file [rules.yml] in this module contains alert rules for Prometheus, and the operations guide
// has a [runbook] for each.
//
// [rules.yml]: https://github.com/intentlog/intentlog/blob/main/worker/otelintentlog/rules.yml
// [runbook]: https://github.com/intentlog/intentlog/blob/main/docs/operations.md#runbooks
package otelintentlog

import (
	"context"
	"fmt"
	"strings"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/intentlog/intentlog/worker"
)

// scope is the name of the instrumentation scope for spans and metrics.
const scope = "github.com/intentlog/intentlog/worker/otelintentlog"

// Options configures a [Tracer]. A nil *Options selects the defaults.
type Options struct {
	TracerProvider trace.TracerProvider // defaults to the global provider
	MeterProvider  metric.MeterProvider // defaults to the global provider
}

// Tracer implements [worker.Tracer]. Several workers can share one.
type Tracer struct {
	tracer    trace.Tracer
	meter     metric.Meter
	durations map[worker.SpanKind]metric.Float64Histogram // by kind of operation
}

// New returns a Tracer to set as Options.Tracer of a worker. opts may be nil. It returns an error
// if the meter provider can't create the histograms.
func New(opts *Options) (*Tracer, error) {
	if opts == nil {
		opts = &Options{}
	}

	spans := opts.TracerProvider
	metrics := opts.MeterProvider
	if spans == nil {
		spans = otel.GetTracerProvider()
	}
	if metrics == nil {
		metrics = otel.GetMeterProvider()
	}

	t := &Tracer{tracer: spans.Tracer(scope), meter: metrics.Meter(scope), durations: map[worker.SpanKind]metric.Float64Histogram{}}
	for kind, what := range map[worker.SpanKind]string{
		worker.SpanDo:      "Duration of calls that perform an action.",
		worker.SpanRecover: "Duration of attempts to recover an open action.",
		worker.SpanReport:  "Duration of recording a result that a service has reported.",
		worker.SpanCancel:  "Duration of cancellations.",
		worker.SpanSend:    "Duration of requests to other services.",
		worker.SpanLookup:  "Duration of lookups.",
		worker.SpanAppend:  "Duration of appends to the log.",
	} {
		var err error
		t.durations[kind], err = t.meter.Float64Histogram("intentlog."+string(kind)+".duration", metric.WithUnit("s"), metric.WithDescription(what),
			metric.WithExplicitBucketBoundaries(.0001, .0005, .001, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60))
		if err != nil {
			return nil, fmt.Errorf("otelintentlog: create histograms: %w", err)
		}
	}
	return t, nil
}

// startKey is the context key for the start time of an operation.
type startKey struct{}

// Start implements [worker.Tracer].
func (t *Tracer) Start(ctx context.Context, s worker.Span) context.Context {
	kind := trace.SpanKindInternal
	if callsService(s) {
		kind = trace.SpanKindClient
	}
	ctx, _ = t.tracer.Start(ctx, spanName(s), trace.WithSpanKind(kind), trace.WithAttributes(spanAttributes(s)...))
	return context.WithValue(ctx, startKey{}, time.Now())
}

func callsService(s worker.Span) bool {
	return s.Kind == worker.SpanSend || s.Kind == worker.SpanLookup
}

func spanName(s worker.Span) string { return strings.TrimSpace(string(s.Kind) + " " + s.Target) }

func spanAttributes(s worker.Span) []attribute.KeyValue {
	if s.Kind == worker.SpanAppend {
		return []attribute.KeyValue{attribute.Int("intentlog.events", s.Events)}
	}
	return []attribute.KeyValue{attribute.String("intentlog.action", s.Action), attribute.String("intentlog.target", s.Target)}
}

// End implements [worker.Tracer].
func (t *Tracer) End(ctx context.Context, s worker.Span, err error) {
	outcome, errorType := outcomeOf(ctx, s, err)
	attributes := []attribute.KeyValue{attribute.String("intentlog.outcome", outcome)}
	if s.Kind != worker.SpanAppend {
		attributes = append(attributes, attribute.String("intentlog.target", s.Target))
	}
	if errorType != "" {
		attributes = append(attributes, attribute.String("error.type", errorType))
	}
	if at, ok := ctx.Value(startKey{}).(time.Time); ok && t.durations[s.Kind] != nil {
		t.durations[s.Kind].Record(ctx, time.Since(at).Seconds(), metric.WithAttributes(attributes...))
	}

	span := trace.SpanFromContext(ctx)
	span.SetName(spanName(s)) // Some operations don't know their target when they start.
	span.SetAttributes(append(attributes, spanAttributes(s)...)...)
	if s.Attempt > 0 {
		span.SetAttributes(attribute.Int("intentlog.attempt", int(s.Attempt)))
	}
	if errorType != "" {
		span.SetStatus(codes.Error, statusOf(s, err, errorType))
	}

	// Sends and lookups are children of a span that already has the link.
	first := spanOf(s.First)
	isLaterCall := first.IsValid() && first.SpanID() != span.SpanContext().SpanID()
	if isLaterCall && !callsService(s) {
		span.AddLink(trace.Link{SpanContext: first, Attributes: []attribute.KeyValue{attribute.String("intentlog.link", "first attempt")}})
	}

	span.End()
}

// statusOf returns the description of a failed span. Only an append's error is safe to export: the
// others may contain a service's message, which can quote the payload.
func statusOf(s worker.Span, err error, errorType string) string {
	if s.Kind == worker.SpanAppend {
		return err.Error()
	}
	return errorType
}

// Traceparent implements [worker.Tracer].
func (t *Tracer) Traceparent(ctx context.Context) string {
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier["traceparent"]
}

// spanOf parses a W3C traceparent. The result is invalid if the text is.
func spanOf(traceparent string) trace.SpanContext {
	ctx := propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier{"traceparent": traceparent})
	return trace.SpanContextFromContext(ctx)
}
