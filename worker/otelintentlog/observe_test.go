package otelintentlog_test

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/otelintentlog"
)

// collector is a push exporter that keeps the gauges of the last export, summed by name.
type collector struct{ gauges map[string]float64 }

func (*collector) ForceFlush(context.Context) error { return nil }
func (*collector) Shutdown(context.Context) error   { return nil }

func (*collector) Temporality(kind metric.InstrumentKind) metricdata.Temporality {
	return metric.DefaultTemporalitySelector(kind)
}

func (*collector) Aggregation(kind metric.InstrumentKind) metric.Aggregation {
	return metric.DefaultAggregationSelector(kind)
}

func (c *collector) Export(_ context.Context, data *metricdata.ResourceMetrics) error {
	c.gauges = map[string]float64{}
	for _, scope := range data.ScopeMetrics {
		for _, m := range scope.Metrics {
			gauge, _ := m.Data.(metricdata.Gauge[float64])
			for _, point := range gauge.DataPoints {
				c.gauges[m.Name] += point.Value
			}
		}
	}
	return nil
}

// pushing returns a worker whose program has one gauge of its own, and a function that pushes all
// metrics through OpenTelemetry's periodic reader.
func pushing(t *testing.T, log store.WorkerStore, opts ...metric.PeriodicReaderOption) (w *worker.Worker, push func() map[string]float64) {
	var exported collector
	provider := metric.NewMeterProvider(metric.WithReader(metric.NewPeriodicReader(&exported, opts...)))
	t.Cleanup(func() { require.NoError(t, provider.Shutdown(context.Background())) })
	carts, err := provider.Meter("shop").Float64Gauge("shop.carts")
	require.NoError(t, err)
	carts.Record(t.Context(), 7)

	tracer, err := otelintentlog.New(&otelintentlog.Options{MeterProvider: provider})
	require.NoError(t, err)
	w, err = worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": payouts}, Tracer: tracer})
	require.NoError(t, err)
	t.Cleanup(func() { _ = w.Close() })
	require.NoError(t, tracer.Observe(w))

	return w, func() map[string]float64 {
		require.NoError(t, provider.ForceFlush(t.Context()))
		return exported.gauges
	}
}

// awaitTick waits until the wall clock has moved on, so that what has just happened has an age.
// Some systems advance it only every 16 ms.
func awaitTick() {
	for begun := time.Now().UnixMilli(); time.Now().UnixMilli() <= begun; {
		time.Sleep(time.Millisecond)
	}
}

var whileUnreachable = map[string]float64{"shop.carts": 7, "intentlog.log.reachable": 0, "intentlog.log.regressed": 0}

func TestObserveLogDown(t *testing.T) {
	log, err := sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "intents.db"), nil)
	require.NoError(t, err)
	w, push := pushing(t, log)

	_, err = w.Do(t.Context(), "order-1", "charge", charge)
	require.ErrorAs(t, err, new(*intentlog.PendingError))
	require.NoError(t, w.Enqueue(t.Context(), "order-2", "charge", charge))
	require.NoError(t, w.Enqueue(t.Context(), "order-3", "charge", charge))

	awaitTick()
	gauges := push()
	require.Equal(t, 1.0, gauges["intentlog.log.reachable"])
	require.Equal(t, 1.0, gauges["intentlog.actions.pending"])
	require.Positive(t, gauges["intentlog.pending.oldest.age"])
	require.Equal(t, 2.0, gauges["intentlog.jobs.open"])
	require.Equal(t, 2.0, gauges["intentlog.backlog"])

	require.NoError(t, log.Close())
	require.Equal(t, whileUnreachable, push())
}

// silentLog is a log whose server doesn't answer queries.
type silentLog struct{ store.WorkerStore }

func (silentLog) Count(ctx context.Context, _ store.Filter) ([]store.Group, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestObserveLogSilent(t *testing.T) {
	for _, timeout := range []time.Duration{time.Second, 30 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			_, push := pushing(t, silentLog{memstore.New(nil)}, metric.WithTimeout(timeout))
			require.Equal(t, whileUnreachable, push())
		})
	}
}
