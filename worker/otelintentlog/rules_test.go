package otelintentlog_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.yaml.in/yaml/v4"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/otelintentlog"
)

// A scenario puts a real worker into a state that should fire certain alerts if it lasts.
type scenario struct {
	name   string
	target intentlog.Target
	store  *sqlitestore.Options
	run    func(t *testing.T, w *worker.Worker, file string)
	alerts []string
}

func doOnce(t *testing.T, w *worker.Worker, _ string) {
	_, _ = w.Do(t.Context(), "order-1729", "charge", charge) // The metrics show the outcome.
}

// throttling answers every request with a 429.
type throttling struct{}

func (throttling) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{}, Body: http.NoBody}, nil
}

func callWrapped(t *testing.T, w *worker.Worker, _ string) {
	req, err := http.NewRequestWithContext(worker.WithID(t.Context(), "order-1729"), http.MethodPost, "https://bank.example/charges", strings.NewReader("{}"))
	require.NoError(t, err)
	resp, err := w.Wrap(throttling{}).RoundTrip(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
}

func failAfterAction(t *testing.T, w *worker.Worker, _ string) {
	failure := errors.New("no such customer")
	require.ErrorIs(t, w.Job(t.Context(), "order-1729", func(ctx context.Context, j *worker.Job) error {
		_, err := j.Do(ctx, "charge", charge)
		return errors.Join(err, failure)
	}), failure)
}

// pausing makes one call and enqueues another, and then pauses a target.
func pausing(target string) func(*testing.T, *worker.Worker, string) {
	return func(t *testing.T, w *worker.Worker, file string) {
		doOnce(t, w, file)
		require.NoError(t, w.Enqueue(t.Context(), "order-1730", "charge", charge))
		require.NoError(t, recovery.Pause(t.Context(), w.Log(), target, intentlog.Cancellation{}, time.Time{}))
	}
}

func answering(err error) intentlog.Target {
	return intentlog.Target{MaxSends: 1, Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		if err != nil {
			return nil, err
		}
		return &receipt.Receipt{}, nil
	}}
}

var scenarios = []scenario{
	{name: "confirmed", target: answering(nil), run: doOnce},
	{name: "rejected", target: answering(receipt.ErrRejected), run: doOnce},
	{name: "pending", target: payouts, run: doOnce},
	{name: "held", target: answering(errors.New("connection reset")), run: doOnce, alerts: []string{"IntentlogHeld", "IntentlogStuck"}},
	{
		name: "outage", target: answering(errors.New("connection reset")),
		run: func(t *testing.T, w *worker.Worker, _ string) {
			for i := range 5 {
				_, err := w.Do(t.Context(), fmt.Sprint("order-", i), "charge", charge)
				require.Error(t, err)
			}
		},
		alerts: []string{"IntentlogBreakerOpen", "IntentlogHeld", "IntentlogStuck"},
	},
	{
		name: "nobody_sends", target: answering(nil),
		run: func(t *testing.T, w *worker.Worker, _ string) {
			require.NoError(t, w.Enqueue(t.Context(), "order-1729", "charge", charge))
		},
		alerts: []string{"IntentlogBacklog", "IntentlogStuck"},
	},
	{name: "awaiting_call", target: intentlog.Target{Base: "https://bank.example", Transport: throttling{}}, run: callWrapped, alerts: []string{"IntentlogStuck"}},
	{name: "paused", target: answering(receipt.ErrUnprocessed), run: pausing(charge.Target)},
	{
		name: "paused_elsewhere", target: answering(receipt.ErrUnprocessed), run: pausing("mail"),
		alerts: []string{"IntentlogBacklog", "IntentlogHeld", "IntentlogStuck"},
	},
	{ // The end of the pause won't resolve this hold.
		name: "paused_in_review", target: answering(errors.New("connection reset")), run: pausing(charge.Target),
		alerts: []string{"IntentlogHeld", "IntentlogStuck"},
	},
	{name: "function_fails", target: answering(nil), run: failAfterAction, alerts: []string{"IntentlogUnfinished"}},
	{
		name: "callback_fails", target: answering(nil), run: doOnce,
		store:  &sqlitestore.Options{OnOutcome: func(context.Context, *sql.Tx, store.Outcome) error { return errors.New("no such table") }},
		alerts: []string{"IntentlogUndelivered"},
	},
	{
		name: "log_down", target: answering(nil),
		run: func(t *testing.T, w *worker.Worker, _ string) {
			require.NoError(t, w.Log().Close())
		},
		alerts: []string{"IntentlogLogUnreachable"},
	},
	{
		name: "wal_deleted", target: answering(nil),
		run: func(t *testing.T, w *worker.Worker, file string) {
			doOnce(t, w, file)
			require.NoError(t, os.Remove(file+"-wal"))
			_, err := w.Do(t.Context(), "order-1730", "charge", charge)
			require.ErrorIs(t, err, store.ErrLogRegressed)
		},
		alerts: []string{"IntentlogCannotAppend", "IntentlogLogRegressed"},
	},
}

// scrape runs a scenario, and returns what Prometheus would see if that state lasted for two hours,
// as input series for promtool: ages and counters keep growing, and other gauges stay as they are.
func (s scenario) scrape(t *testing.T) (series []object) {
	file := filepath.Join(t.TempDir(), "intents.db")
	log, err := sqlitestore.Open(t.Context(), file, s.store)
	require.NoError(t, err)
	defer log.Close()
	w, registry := exporting(t, log, s.target)
	defer w.Close()

	s.run(t, w, file)
	awaitTick()

	for name, value := range gather(t, registry) {
		var perMinute float64
		switch {
		case strings.Contains(name, "_count{"):
			perMinute = value
		case strings.Contains(name, "_age_seconds{") && value != 0:
			perMinute = 60
		}
		series = append(series, object{"series": name, "values": fmt.Sprintf("%f+%fx120", value, perMinute)})
	}
	return series
}

// exporting opens a worker that exports its metrics for Prometheus.
func exporting(t *testing.T, log store.WorkerStore, bank intentlog.Target) (*worker.Worker, *prometheus.Registry) {
	registry := prometheus.NewRegistry()
	reader, err := exporter.New(exporter.WithRegisterer(registry))
	require.NoError(t, err)
	tracer, err := otelintentlog.New(&otelintentlog.Options{MeterProvider: metric.NewMeterProvider(metric.WithReader(reader))})
	require.NoError(t, err)

	w, err := worker.Open(t.Context(), log, &worker.Options{Targets: intentlog.Targets{"bank": bank}, Tracer: tracer})
	require.NoError(t, err)
	require.NoError(t, tracer.Observe(w))
	return w, registry
}

// gather returns the value of each series. Of a histogram, it returns only the count.
func gather(t *testing.T, registry *prometheus.Registry) map[string]float64 {
	families, err := registry.Gather()
	require.NoError(t, err)

	values := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			name := family.GetName()
			value := m.GetGauge().GetValue()
			if m.GetHistogram() != nil {
				name += "_count"
				value = float64(m.GetHistogram().GetSampleCount())
			}

			var labels []string
			for _, label := range m.GetLabel() {
				labels = append(labels, fmt.Sprintf("%s=%q", label.GetName(), label.GetValue()))
			}
			values[name+"{"+strings.Join(labels, ",")+"}"] = value
		}
	}
	return values
}

// object is a part of a test file for promtool.
type object = map[string]any

func needPromtool(t *testing.T) {
	testenv.Feature(t, testenv.Promtool, func() error {
		_, err := exec.LookPath("promtool")
		return err
	})
}

// testRules has promtool run tests on rules.yml, and evaluate the rules at the given interval.
func testRules(t *testing.T, interval string, tests ...object) {
	t.Helper()
	rules, err := filepath.Abs("rules.yml")
	require.NoError(t, err)
	text, err := yaml.Marshal(object{"rule_files": []string{rules}, "evaluation_interval": interval, "tests": tests})
	require.NoError(t, err)

	file := filepath.Join(t.TempDir(), "test.yml")
	require.NoError(t, os.WriteFile(file, text, 0o600))
	promtool(t, "test", "rules", file)
}

// expectAlerts returns a check that a query, at the given time, finds exactly the named alerts.
func expectAlerts(query, at string, alerts ...string) object {
	var samples []object
	for _, alert := range alerts {
		samples = append(samples, object{"labels": fmt.Sprintf("{alertname=%q}", alert), "value": 1})
	}
	return object{"expr": "count by (alertname) (" + query + ")", "eval_time": at, "exp_samples": samples}
}

func promtool(t *testing.T, args ...string) {
	t.Helper()
	output, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// Prometheus evaluates rules.yml on the metrics of each scenario, and must fire exactly its alerts.
func TestRules(t *testing.T) {
	needPromtool(t)
	promtool(t, "check", "rules", "rules.yml")

	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			check := expectAlerts(`ALERTS{alertstate="firing"}`, "2h", s.alerts...)
			testRules(t, "1m", object{"interval": "1m", "input_series": s.scrape(t), "promql_expr_test": []object{check}})
		})
	}
}

func TestUnfinishedFiresAfterAnHour(t *testing.T) {
	needPromtool(t)
	s := scenario{target: answering(nil), run: failAfterAction}
	testRules(t, "1m", object{"interval": "1m", "input_series": s.scrape(t), "promql_expr_test": []object{
		expectAlerts("ALERTS", "58m"),
		expectAlerts(`ALERTS{alertstate="firing"}`, "61m", "IntentlogUnfinished"),
	}})
}

func TestEachAlertHasScenarioAndRunbook(t *testing.T) {
	text, err := os.ReadFile("rules.yml")
	require.NoError(t, err)
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Annotations map[string]string
			}
		}
	}
	require.NoError(t, yaml.Unmarshal(text, &file))
	require.Len(t, file.Groups, 1)

	runbooks, err := os.ReadFile("../../docs/operations.md")
	require.NoError(t, err)
	var tested []string
	for _, s := range scenarios {
		tested = append(tested, s.alerts...)
	}

	for _, rule := range file.Groups[0].Rules {
		require.Contains(t, tested, rule.Alert)
		require.True(t, strings.Contains(string(runbooks), "\n### "+rule.Alert+"\n"), "%s has no runbook", rule.Alert)
		require.Regexp(t, "/docs/operations.md#"+strings.ToLower(rule.Alert)+"$", rule.Annotations["runbook_url"])
	}
}
