package worker_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// A number of seconds without a unit compiles, and means nanoseconds.
var badDurations = []time.Duration{30, 86_400, -time.Hour}

func TestOpenRefusesShortDurations(t *testing.T) {
	for _, d := range badDurations {
		for field, opts := range map[string]worker.Options{"Retention": {Retention: d}, "TakeoverAfter": {TakeoverAfter: d}} {
			_, err := worker.Open(t.Context(), memstore.New(nil), &opts)
			require.ErrorContains(t, err, field+" is "+d.String())
		}
	}
	for _, d := range []time.Duration{30 * 24 * 3600, 30 * 24 * 3600 * 1000, time.Minute} {
		_, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Retention: d})
		require.ErrorContains(t, err, "at least 1m1s")
	}
}

func TestTargetRefusesShortDurations(t *testing.T) {
	svc := &fakeService{}
	for _, d := range badDurations {
		for field, target := range map[string]intentlog.Target{
			"Timeout":       {Timeout: d, Send: svc.send},
			"MaxDuration":   {MaxDuration: d, Base: bankURL},
			"SettlesWithin": svc.target(receipt.Contract{SettlesWithin: d, Lookup: svc.lookup}),
		} {
			_, err := worker.Open(t.Context(), memstore.New(nil), &worker.Options{Targets: intentlog.Targets{"bank": target}})
			require.ErrorContains(t, err, field+" is "+d.String())

			w := open(t, memstore.New(nil), "w", svc.target(keysForDay), func(o *worker.Options) {
				o.FindTarget = func(context.Context, string) (intentlog.Target, error) { return target, nil }
			})
			_, err = w.Do(t.Context(), "order", "charge", intent.POST("tenant", "/payments", 1))
			require.ErrorContains(t, err, field+" is "+d.String())
		}
	}
	require.Zero(t, svc.sent())
}

func TestRetentionShorterThanKeyTTL(t *testing.T) {
	const warning = "jobs are deleted before the service forgets their idempotency keys"
	byEndpoint := receipt.Contract{Endpoints: []receipt.Endpoint{{Patterns: []string{"POST /refunds"}}, {Patterns: []string{"POST /payments"}, KeyTTL: 24 * time.Hour}}}
	for name, row := range map[string]struct {
		retention time.Duration
		contract  receipt.Contract
		warns     bool
	}{
		"shorter":     {time.Hour, keysForDay, true},
		"by_endpoint": {time.Hour, byEndpoint, true},
		"equal":       {24 * time.Hour, keysForDay, false},
		"forever":     {0, keysForDay, false},
		"no_keys":     {time.Hour, receipt.Contract{}, false},
	} {
		runBubble(t, name, func(t *testing.T) {
			var logged strings.Builder
			target := (&fakeService{}).target(row.contract)
			w := open(t, memstore.New(nil), "w", target, func(o *worker.Options) {
				o.Retention = row.retention
				o.Logger = slog.New(slog.NewTextHandler(&logged, nil))
				o.FindTarget = func(context.Context, string) (intentlog.Target, error) { return target, nil }
			})
			require.Equal(t, row.warns, strings.Contains(logged.String(), warning))

			// A program may have thousands of tenants, so one warning covers all those with the
			// same KeyTTL.
			target.Contract = receipt.Contract{KeyTTL: 48 * time.Hour}
			logged.Reset()
			for _, tenant := range []string{"acme", "bolt"} {
				_, err := w.Do(t.Context(), tenant, "charge", intent.POST(tenant, "/payments", 1))
				require.NoError(t, err)
			}
			require.Equal(t, int(min(row.retention, 1)), strings.Count(logged.String(), warning))
		})
	}
}
