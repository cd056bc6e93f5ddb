package otelintentlog_test

import (
	"context"
	"fmt"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/otelintentlog"
)

// This example prints the spans of one action, in the order in which they end. If your program has
// set OpenTelemetry's global providers, pass nil to New instead.
func Example() {
	ctx := context.Background()
	spans := tracetest.NewInMemoryExporter()
	tracer, err := otelintentlog.New(&otelintentlog.Options{
		TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSyncer(spans)),
	})
	if err != nil {
		panic(err)
	}

	send := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, nil }
	w, err := worker.Open(ctx, memstore.New(nil), &worker.Options{
		Targets: intentlog.Targets{"mail": {Send: send}},
		Tracer:  tracer,
	})
	if err != nil {
		panic(err)
	}
	defer w.Close()

	// Register the gauges, such as the number of held actions.
	if err := tracer.Observe(w); err != nil {
		panic(err)
	}

	_, err = w.Do(ctx, "order-1729", "email", intent.Intent{Target: "mail", Payload: []byte("Thank you!")})
	if err != nil {
		panic(err)
	}
	for _, span := range spans.GetSpans() {
		fmt.Println(span.Name)
	}
	// Output:
	// append
	// send mail
	// append
	// do mail
}
