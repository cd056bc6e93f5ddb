package otelintentlog_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/metric"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/otelintentlog"
)

// startService starts a service that drops the connections of its first requests.
func startService(t *testing.T, drops int32) string {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) > drops {
			w.WriteHeader(http.StatusCreated)
			return
		}
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			conn.Close()
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// runWorker opens a worker on a file, calls do, and returns the recorded spans.
func runWorker(t *testing.T, file string, target intentlog.Target, metrics []metric.Option, do func(*worker.Worker)) tracetest.SpanStubs {
	log, err := sqlitestore.Open(t.Context(), file, nil)
	require.NoError(t, err)
	defer log.Close()
	spans := tracetest.NewInMemoryExporter()
	provider := sdk.NewTracerProvider(sdk.WithSyncer(spans))
	tracer, err := otelintentlog.New(&otelintentlog.Options{TracerProvider: provider, MeterProvider: metric.NewMeterProvider(metrics...)})
	require.NoError(t, err)
	w, err := worker.Open(t.Context(), log, &worker.Options{WorkerID: "shop", Targets: intentlog.Targets{"bank": target}, Tracer: tracer})
	require.NoError(t, err)
	defer w.Close()
	require.NoError(t, tracer.Observe(w))
	do(w)
	return spans.GetSpans()
}

func named(t *testing.T, spans tracetest.SpanStubs, name string) tracetest.SpanStub {
	t.Helper()
	var found []tracetest.SpanStub
	for _, s := range spans {
		if s.Name == name {
			found = append(found, s)
		}
	}
	require.Len(t, found, 1, name)
	return found[0]
}

var charge = intent.POST("bank", "/charges", map[string]int{"amount": 1799})

func TestTracerLinksRetry(t *testing.T) {
	file := filepath.Join(t.TempDir(), "intents.db")
	target := intentlog.Target{Base: startService(t, 1), MaxSends: 1, Contract: receipt.Contract{KeyTTL: time.Hour}}

	before := runWorker(t, file, target, nil, func(w *worker.Worker) {
		_, err := w.Do(t.Context(), "order-1729", "charge", charge)
		require.ErrorAs(t, err, new(*intentlog.HeldError))
	})
	first := named(t, before, "do bank")
	send := named(t, before, "send bank")
	require.Equal(t, first.SpanContext.SpanID(), send.Parent.SpanID())
	require.Equal(t, trace.SpanKindClient, send.SpanKind)
	require.Equal(t, codes.Error, send.Status.Code)
	require.Empty(t, first.Links)

	after := runWorker(t, file, target, nil, func(w *worker.Worker) {
		decisions, err := w.RunOnce(t.Context())
		require.NoError(t, err)
		require.Len(t, decisions, 1)
		require.NoError(t, decisions[0].Err)
	})
	late := named(t, after, "recover bank")
	require.Equal(t, late.SpanContext.SpanID(), named(t, after, "send bank").Parent.SpanID())
	require.Equal(t, codes.Unset, late.Status.Code)
	require.Len(t, late.Links, 1)
	require.Equal(t, first.SpanContext.TraceID(), late.Links[0].SpanContext.TraceID())
	require.Equal(t, first.SpanContext.SpanID(), late.Links[0].SpanContext.SpanID())

	again := runWorker(t, file, target, nil, func(w *worker.Worker) {
		_, err := w.Do(t.Context(), "order-1729", "charge", charge) // a queue delivers it again
		require.NoError(t, err)
	})
	require.Equal(t, first.SpanContext.SpanID(), named(t, again, "do bank").Links[0].SpanContext.SpanID())
}

// payouts is a bank that accepts each request, and provides the result later.
var payouts = intentlog.Target{
	Contract: receipt.Contract{ParseObject: receipt.ByField("state", map[string]error{"paid": nil, "failed": receipt.ErrRejected})},
	Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		return &receipt.Receipt{Reference: "po_1"}, receipt.ErrPending
	},
}

func TestOutcomes(t *testing.T) {
	late := charge
	late.Expires = time.Now().Add(-time.Minute)
	spans := runWorker(t, filepath.Join(t.TempDir(), "intents.db"), payouts, nil, func(w *worker.Worker) {
		ctx := t.Context() // the spans show the errors
		_, _ = w.Do(ctx, "1", "pay", charge)
		_, _ = w.Do(ctx, "1", "next", charge)
		_ = w.Cancel(ctx, "1", "pay", intentlog.Cancellation{})
		_ = w.Report(ctx, "1", "pay", []byte(`{"state":"paid"}`))
		_ = w.Report(ctx, "1", "pay", []byte(`{"state":"failed"}`))
		_, _ = w.Do(ctx, "2", "pay", late)
		_ = w.Enqueue(ctx, "3", "pay", charge)
		_ = w.Cancel(ctx, "3", "pay", intentlog.Cancellation{})
	})
	var got []string
	for _, s := range spans {
		attributes := attribute.NewSet(s.Attributes...)
		outcome, _ := attributes.Value("intentlog.outcome")
		errorType, isError := attributes.Value("error.type")
		require.Equal(t, isError, s.Status.Code == codes.Error)
		if s.Name != "append" {
			got = append(got, fmt.Sprintf("%s: %s, error %q, %d links", s.Name, outcome.AsString(), errorType.AsString(), len(s.Links)))
		}
	}
	require.Equal(t, []string{
		`send bank: pending, error "", 0 links`,
		`do bank: pending, error "", 0 links`,
		`do bank: waiting, error "", 0 links`,
		`cancel: unknown, error "too_late", 0 links`,
		`report bank: confirmed, error "", 1 links`,
		`report: unknown, error "contradicted", 0 links`,
		`do bank: expired, error "expired", 0 links`,
		`cancel bank: canceled, error "", 0 links`,
	}, got)
}

func TestTracerWithoutProvider(t *testing.T) {
	tracer, err := otelintentlog.New(nil)
	require.NoError(t, err)
	ctx := tracer.Start(context.Background(), worker.Span{Kind: worker.SpanDo})
	require.Empty(t, tracer.Traceparent(ctx))
	tracer.End(ctx, worker.Span{Kind: worker.SpanDo}, nil)
}

func TestSpansOmitServiceMessage(t *testing.T) {
	const iban = "DE89370400440532013000"
	refuse := func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		return nil, fmt.Errorf("account %s is unknown", iban)
	}
	lookUp := func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) { return refuse(ctx, r) }
	target := intentlog.Target{Send: refuse, MaxSends: 1, Contract: receipt.Contract{Lookup: lookUp}}

	spans := runWorker(t, filepath.Join(t.TempDir(), "intents.db"), target, nil, func(w *worker.Worker) {
		_, err := w.Do(t.Context(), "order-1729", "charge", charge)
		require.ErrorContains(t, err, iban)
	})
	require.Equal(t, codes.Error, named(t, spans, "send bank").Status.Code)
	for _, s := range spans {
		require.NotContains(t, fmt.Sprint(s.Status, s.Attributes, s.Events), iban, s.Name)
	}
}
