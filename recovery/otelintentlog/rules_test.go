package otelintentlog_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.yaml.in/yaml/v3"

	"github.com/intentlog/intentlog"
)

var word = regexp.MustCompile(`intentlog_[a-z_]+`)

// gather makes one call to a target, and returns the labels of the metrics and the values of the
// gauges, by their names in Prometheus.
func gather(t *testing.T, target intentlog.Target) (labels map[string][]string, values map[string]float64) {
	registry := prometheus.NewRegistry()
	reader, err := exporter.New(exporter.WithRegisterer(registry))
	require.NoError(t, err)
	labels, values = map[string][]string{}, map[string]float64{}
	runWorker(t, filepath.Join(t.TempDir(), "intents.db"), target, []metric.Option{metric.WithReader(reader)}, func(w *intentlog.Worker) {
		_, err := w.Do(t.Context(), "order-1729", "charge", charge)
		require.Error(t, err)
		families, err := registry.Gather()
		require.NoError(t, err)
		for _, f := range families {
			for _, m := range f.GetMetric() {
				name := f.GetName()
				if m.GetHistogram() != nil {
					name += "_count"
				}
				for _, l := range m.GetLabel() {
					labels[name] = append(labels[name], l.GetName())
				}
				values[name] = m.GetGauge().GetValue()
			}
		}
	})
	return labels, values
}

func TestPendingAlertsNobody(t *testing.T) {
	_, values := gather(t, payouts)
	require.Equal(t, 1.0, values["intentlog_actions_pending"])
	require.Positive(t, values["intentlog_pending_oldest_age_seconds"])
	for _, name := range []string{"intentlog_actions_held", "intentlog_jobs_open", "intentlog_oldest_age_seconds"} {
		require.Zero(t, values[name], name)
	}
}

// Each alert in rules.yml uses a metric and labels that exist.
func TestRules(t *testing.T) {
	labels, values := gather(t, intentlog.Target{Base: startService(t, 1)})
	require.Equal(t, 1.0, values["intentlog_actions_held"])
	require.Positive(t, values["intentlog_oldest_age_seconds"])
	require.Zero(t, values["intentlog_jobs_open"]+values["intentlog_actions_pending"])

	text, err := os.ReadFile("rules.yml")
	require.NoError(t, err)
	var file struct {
		Groups []struct {
			Rules []struct{ Alert, Expr string }
		}
	}
	require.NoError(t, yaml.Unmarshal(text, &file))
	require.Len(t, file.Groups, 1)
	require.Len(t, file.Groups[0].Rules, 3)
	require.Contains(t, file.Groups[0].Rules[2].Expr, `outcome="unknown"`, "a conflict must not page an operator")
	for _, rule := range file.Groups[0].Rules {
		require.NotContains(t, rule.Expr, "pending")
		words := word.FindAllString(rule.Expr, -1)
		i := slices.IndexFunc(words, func(w string) bool { return labels[w] != nil })
		require.GreaterOrEqual(t, i, 0, "%s: no metric of %q is there; there are %v", rule.Alert, rule.Expr, labels)
		for n, label := range words {
			if n != i {
				require.Contains(t, labels[words[i]], label, rule.Alert)
			}
		}
	}
}
