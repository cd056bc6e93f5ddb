package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

const (
	backlogSize   = 10_000
	backlogFloor  = 80 // percent of the allowed rate, for one worker
	backlogPeriod = 30 * time.Second
	mailTakes     = 50 * time.Millisecond
	patience      = 2 * time.Second // of an impatient caller
)

// backlogCase is a target with a limit, and more work than that limit allows.
type backlogCase struct {
	name      string
	perSecond float64
	parallel  int
	workers   int
	enqueued  int
	// If caller is set, Do is called ten times a second with the context that it returns.
	caller func(context.Context, time.Duration) (context.Context, context.CancelFunc)
}

var backlogCases = []backlogCase{
	{name: "PerSecond 1", perSecond: 1, workers: 1, enqueued: backlogSize},
	{name: "PerSecond 100", perSecond: 100, workers: 1, enqueued: backlogSize},
	{name: "Parallel 4", parallel: 4, workers: 1, enqueued: backlogSize},
	{name: "PerSecond 5, callers time out", perSecond: 5, workers: 1, enqueued: backlogSize, caller: context.WithTimeout},
	{name: "PerSecond 5, callers cancel, none enqueued", perSecond: 5, workers: 1, caller: cancelAfter},
	{name: "PerSecond 1, three workers", perSecond: 1, workers: 3, enqueued: backlogSize},
}

// cancelAfter is like [context.WithTimeout], but the context has no deadline.
func cancelAfter(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	time.AfterFunc(d, cancel)
	return ctx, cancel
}

// backlogResult is what the workers have achieved in one case.
type backlogResult struct {
	Store string  `json:"store"`
	Case  string  `json:"case"`
	Used  float64 `json:"used_percent"` // of the allowed rate
	CPU   float64 `json:"cpu_percent"`  // of one core, without the database server; zero unless on Linux

	// The time from Enqueue until the request is sent, for a second target that has no limit.
	OtherMedian float64 `json:"other_median_ms"`
	OtherMax    float64 `json:"other_max_ms"`
}

// backlog measures how well workers use a target's limit. It runs in real time, because simulated time hides
// what happens when requests compete for a limiter or for the CPU.
func backlog(ctx context.Context, fs *flag.FlagSet, args []string, r *report) error {
	stores := fs.String("stores", "sqlite,postgres,fluss", "the stores to measure; fluss needs Java")
	only := fs.String("run", "", "only the cases whose name matches this `pattern`")
	if err := fs.Parse(args); err != nil {
		return err
	}
	match, err := regexp.Compile(*only)
	if err != nil {
		return err
	}

	for kind := range strings.SplitSeq(*stores, ",") {
		for _, c := range backlogCases {
			if !match.MatchString(c.name) {
				continue
			}

			got := backlogResult{Store: kind, Case: c.name}
			if err := withNewLog(ctx, kind, func(open logOpener) error { return c.run(ctx, open, &got) }); err != nil {
				return fmt.Errorf("%s, %s: %w", kind, c.name, err)
			}

			var verdict string
			if c.workers == 1 && got.Used < backlogFloor {
				verdict = fmt.Sprintf("; missed the floor of %d%%", backlogFloor)
			}
			r.print(got, "%-8s %-42s %3.0f%% of the limit, %3.0f%% of a core, second target after %.0f ms (at most %.0f)%s",
				kind, c.name, got.Used, got.CPU, got.OtherMedian, got.OtherMax, verdict)
		}
	}
	return nil
}

// run sets the case up, and measures it.
func (c backlogCase) run(ctx context.Context, open logOpener, got *backlogResult) error {
	var received atomic.Int64
	mail := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		received.Add(1)
		time.Sleep(mailTakes)
	}))
	defer mail.Close()

	otherSent := make(chan struct{}, 1)
	targets := intentlog.Targets{
		"mail": {Base: mail.URL, PerSecond: c.perSecond, Parallel: c.parallel},
		"other": {Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
			otherSent <- struct{}{}
			return nil, nil
		}},
	}

	workers := make([]*worker.Worker, c.workers)
	for i := range workers {
		log, err := open()
		if err != nil {
			return err
		}
		defer log.Close()

		workers[i], err = worker.Open(ctx, log, &worker.Options{WorkerID: fmt.Sprint("worker-", i), Targets: targets, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			return err
		}
		defer workers[i].Close()
	}

	message := intent.POST("mail", "/", payload)
	_, err := rate(c.enqueued, 64, func(i int) error { return workers[0].Enqueue(ctx, fmt.Sprint("mail-", i), "send", message) })
	if err != nil {
		return err
	}

	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for _, w := range workers {
		running.Go(func() { _ = w.Run(ctx) })
	}
	if c.caller != nil {
		running.Go(func() { c.callImpatiently(ctx, workers[0], message) })
	}

	if err := backoff.Sleep(ctx, c.warmUp()); err != nil {
		return err
	}

	var measurements errgroup.Group
	measurements.Go(func() error { return c.measureRate(ctx, &received, got) })
	measurements.Go(func() error { return measureOther(ctx, workers[0], otherSent, got) })
	return measurements.Wait()
}

// warmUp returns how long the workers need to reach a steady state.
func (c backlogCase) warmUp() time.Duration {
	if c.workers > 1 {
		return 45 * time.Second // They divide the limit after two heartbeats.
	}
	return 15 * time.Second // The first ten seconds' worth of requests are admitted at once.
}

// callImpatiently calls Do ten times a second until ctx ends.
func (c backlogCase) callImpatiently(ctx context.Context, w *worker.Worker, message intent.Intent) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for i := 0; backoff.Sleep(ctx, 100*time.Millisecond) == nil; i++ {
		calls.Go(func() {
			ctx, cancel := c.caller(ctx, patience)
			defer cancel()
			_, _ = w.Do(ctx, fmt.Sprint("call-", i), "send", message) // Most calls give up, and leave the request to Run.
		})
	}
}

// measureRate measures the requests that the service receives, and the CPU time.
func (c backlogCase) measureRate(ctx context.Context, received *atomic.Int64, got *backlogResult) error {
	allowed := c.perSecond
	if c.parallel > 0 {
		allowed = float64(c.parallel) / mailTakes.Seconds()
	}

	begun := time.Now()
	received.Store(0)
	_, cpuBefore := processorTime("self")
	if err := backoff.Sleep(ctx, backlogPeriod); err != nil {
		return err
	}
	_, cpuAfter := processorTime("self")
	elapsed := time.Since(begun)

	got.Used = 100 * float64(received.Load()) / (allowed * elapsed.Seconds())
	got.CPU = 100 * (cpuAfter - cpuBefore) / float64(elapsed.Microseconds())
	return nil
}

// measureOther enqueues one request after another for the second target, and measures how long each waits.
func measureOther(ctx context.Context, w *worker.Worker, sent <-chan struct{}, got *backlogResult) error {
	var waits []float64
	for begun := time.Now(); time.Since(begun) < backlogPeriod; time.Sleep(time.Second) {
		enqueued := time.Now()
		if err := w.Enqueue(ctx, fmt.Sprint("other-", len(waits)), "send", intent.Intent{Target: "other", Payload: payload}); err != nil {
			return err
		}

		select {
		case <-sent:
			waits = append(waits, time.Since(enqueued).Seconds()*1000)
		case <-time.After(2 * time.Minute):
			return errors.New("a request to the second target wasn't sent within two minutes")
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	got.OtherMedian = median(waits)
	got.OtherMax = slices.Max(waits)
	return nil
}
