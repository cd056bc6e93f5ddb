package otelintentlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/intentlog/intentlog"
)

// Observe registers gauges for the worker's log:
//
//	intentlog.jobs.open           open jobs that are neither held nor pending
//	intentlog.actions.held        held actions, by intentlog.target and intentlog.reason
//	intentlog.oldest.age          age of the oldest action that is open and not pending
//	intentlog.actions.pending     pending actions
//	intentlog.pending.oldest.age  age of the oldest of them
//
// An age counts from when the request was recorded, and is zero if there is no such action. All
// workers of one log report the same values, so aggregate them with max, not sum. The gauges stay
// registered until the meter provider shuts down.
func (t *Tracer) Observe(w *intentlog.Worker) error {
	var errs error
	gauge := func(name, unit, description string) metric.Float64ObservableGauge {
		g, err := t.meter.Float64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(description))
		errs = errors.Join(errs, err)
		return g
	}
	open := gauge("intentlog.jobs.open", "{job}", "Open jobs that are neither held nor pending.")
	held := gauge("intentlog.actions.held", "{action}", "Held actions, for which nothing is sent for now.")
	oldest := gauge("intentlog.oldest.age", "s", "Age of the oldest action that is open and not pending.")
	pending := gauge("intentlog.actions.pending", "{action}", "Actions that a service has accepted, and whose result comes later.")
	oldestPending := gauge("intentlog.pending.oldest.age", "s", "Age of the oldest pending action.")
	if errs != nil {
		return fmt.Errorf("otelintentlog: %w", errs)
	}
	_, err := t.meter.RegisterCallback(func(ctx context.Context, o metric.Observer) error {
		s, err := w.Stats(ctx)
		if err != nil {
			return fmt.Errorf("otelintentlog: %w", err)
		}
		o.ObserveFloat64(open, float64(s.Active+s.Waiting))
		o.ObserveFloat64(oldest, secondsSince(s.Oldest))
		o.ObserveFloat64(pending, float64(s.Pending))
		o.ObserveFloat64(oldestPending, secondsSince(s.OldestPending))
		type group struct{ target, reason string }
		groups := map[group]int{}
		for _, h := range s.Holds {
			groups[group{h.Target, string(h.Reason)}] += h.Held
		}
		for g, n := range groups {
			o.ObserveFloat64(held, float64(n), metric.WithAttributes(
				attribute.String("intentlog.target", g.target), attribute.String("intentlog.reason", g.reason)))
		}
		return nil
	}, open, held, oldest, pending, oldestPending)
	if err != nil {
		return fmt.Errorf("otelintentlog: %w", err)
	}
	return nil
}

func secondsSince(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return time.Since(t).Seconds()
}
