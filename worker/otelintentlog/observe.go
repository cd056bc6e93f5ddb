package otelintentlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/intentlog/intentlog/worker"
)

// maxStatsTime is how long a collection waits for the log before it reports it as unreachable. It
// must stay below five seconds, a common timeout for scrapes. A scrape that times out loses all
// metrics, including the one that reports the outage.
const maxStatsTime = 4 * time.Second

// Observe registers gauges that are read from [worker.Worker.Stats] at each collection. These are
// reported even if the log is unreachable:
//
//	intentlog.log.reachable           1 if the worker can read its log, otherwise 0
//	intentlog.log.regressed           1 if the worker has found that the log lost events, otherwise 0
//	intentlog.breaker.open.age        how long a circuit breaker has been open, by intentlog.target
//
// The others describe the log, and are missing while it is unreachable:
//
//	intentlog.jobs.open               open jobs that are neither held nor pending
//	intentlog.oldest.age              age of the oldest open action that isn't pending
//	intentlog.actions.held            held actions, by intentlog.target and intentlog.reason
//	intentlog.actions.pending         pending actions
//	intentlog.pending.oldest.age      age of the oldest pending action
//	intentlog.waiting.oldest.age      longest time since the last event of a job whose function must run again
//	intentlog.backlog                 jobs with a request to send or in flight, by intentlog.target
//	intentlog.backlog.oldest.age      age of the oldest of those requests, by intentlog.target
//	intentlog.outcomes.undelivered    jobs with an outcome that OnOutcome hasn't accepted; at most 1,000
//	intentlog.undelivered.oldest.age  age of the oldest undelivered outcome
//
// Ages are in seconds, and zero if there is nothing to measure. A gauge with attributes has values
// only for the targets that it applies to. All workers of a log report the same counts and
// breakers, so aggregate them with max, not sum.
//
// Collection succeeds even if the log is down. The gauges stay registered until the meter provider
// shuts down.
func (t *Tracer) Observe(w *worker.Worker) error {
	var errs error
	var all []metric.Observable
	gauge := func(name, unit, description string) metric.Float64ObservableGauge {
		g, err := t.meter.Float64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(description))
		errs = errors.Join(errs, err)
		all = append(all, g)
		return g
	}

	g := &gauges{
		reachable:         gauge("intentlog.log.reachable", "", "Whether the worker can read its log."),
		regressed:         gauge("intentlog.log.regressed", "", "Whether the worker has found that the log lost events."),
		breakerAge:        gauge("intentlog.breaker.open.age", "s", "How long the target's oldest open circuit breaker has been open."),
		open:              gauge("intentlog.jobs.open", "{job}", "Open jobs that are neither held nor pending."),
		oldest:            gauge("intentlog.oldest.age", "s", "Age of the oldest open action that isn't pending."),
		held:              gauge("intentlog.actions.held", "{action}", "Actions on hold."),
		pending:           gauge("intentlog.actions.pending", "{action}", "Actions that a service has accepted but not completed."),
		oldestPending:     gauge("intentlog.pending.oldest.age", "s", "Age of the oldest pending action."),
		oldestWaiting:     gauge("intentlog.waiting.oldest.age", "s", "Longest time since the last event of a job whose function must run again."),
		backlog:           gauge("intentlog.backlog", "{job}", "Jobs with a request that is waiting to be sent or in flight."),
		oldestInBacklog:   gauge("intentlog.backlog.oldest.age", "s", "Age of the oldest request in the backlog, unless its target is paused."),
		undelivered:       gauge("intentlog.outcomes.undelivered", "{job}", "Jobs with an outcome that OnOutcome hasn't accepted yet."),
		oldestUndelivered: gauge("intentlog.undelivered.oldest.age", "s", "Age of the oldest undelivered outcome."),
	}
	if errs != nil {
		return fmt.Errorf("otelintentlog: create gauges: %w", errs)
	}

	// The callback never returns an error. If it did, OpenTelemetry's periodic reader would drop
	// the whole collection, including the metrics of the rest of the program.
	_, err := t.meter.RegisterCallback(func(ctx context.Context, o metric.Observer) error {
		g.observe(ctx, o, w)
		return nil
	}, all...)
	if err != nil {
		return fmt.Errorf("otelintentlog: register gauges: %w", err)
	}
	return nil
}

type gauges struct {
	reachable, regressed, breakerAge metric.Float64ObservableGauge
	open, oldest, held               metric.Float64ObservableGauge
	pending, oldestPending           metric.Float64ObservableGauge
	oldestWaiting                    metric.Float64ObservableGauge
	backlog, oldestInBacklog         metric.Float64ObservableGauge
	undelivered, oldestUndelivered   metric.Float64ObservableGauge
}

func (g *gauges) observe(ctx context.Context, o metric.Observer, w *worker.Worker) {
	// The reader also drops a collection that misses its deadline, so leave it half of the time.
	timeout := maxStatsTime
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	stats, err := w.Stats(ctx)
	o.ObserveFloat64(g.reachable, oneIf(err == nil))
	o.ObserveFloat64(g.regressed, oneIf(stats.LogRegressed))
	g.observeBreakers(o, stats.Breakers)
	if err != nil {
		return // Zeros would claim that nothing is held.
	}

	o.ObserveFloat64(g.open, float64(stats.Active+stats.Waiting))
	o.ObserveFloat64(g.oldest, secondsSince(stats.Oldest))
	o.ObserveFloat64(g.pending, float64(stats.Pending))
	o.ObserveFloat64(g.oldestPending, secondsSince(stats.OldestPending))
	o.ObserveFloat64(g.oldestWaiting, secondsSince(stats.OldestWaiting))
	o.ObserveFloat64(g.undelivered, float64(stats.Undelivered))
	o.ObserveFloat64(g.oldestUndelivered, secondsSince(stats.OldestUndelivered))
	g.observeHolds(o, stats.Holds)

	for _, b := range stats.Backlog {
		target := metric.WithAttributes(attribute.String("intentlog.target", b.Target))
		o.ObserveFloat64(g.backlog, float64(b.Jobs), target)
		if !b.Paused {
			o.ObserveFloat64(g.oldestInBacklog, secondsSince(b.Oldest), target)
		}
	}
}

// observeBreakers reports the oldest breaker of each target. Endpoints are not an attribute,
// because a path may contain a name or an email address.
func (g *gauges) observeBreakers(o metric.Observer, breakers []worker.BreakerStats) {
	ages := map[string]float64{}
	for _, b := range breakers {
		ages[b.Target] = max(ages[b.Target], secondsSince(b.Since))
	}

	for target, age := range ages {
		o.ObserveFloat64(g.breakerAge, age, metric.WithAttributes(attribute.String("intentlog.target", target)))
	}
}

// observeHolds adds up the holds of each target and reason, which Stats splits further.
func (g *gauges) observeHolds(o metric.Observer, holds []worker.HeldStats) {
	type group struct{ target, reason string }
	counts := map[group]int{}
	for _, h := range holds {
		counts[group{h.Target, string(h.Reason)}] += h.Held
	}

	for key, count := range counts {
		o.ObserveFloat64(g.held, float64(count), metric.WithAttributes(
			attribute.String("intentlog.target", key.target), attribute.String("intentlog.reason", key.reason)))
	}
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}

func secondsSince(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return time.Since(t).Seconds()
}
