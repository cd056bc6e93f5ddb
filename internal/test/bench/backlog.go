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
	smallBacklog  = 4000 // just enough to last for a measurement with Parallel 4
	backlogWarmUp = 10 * time.Second
	backlogPeriod = 30 * time.Second
	mailTakes     = 50 * time.Millisecond
	patience      = 2 * time.Second // of an impatient caller
	longestWait   = time.Minute     // after which a measurement gives up

	usedFloor    = 80 // percent of the allowed rate
	keptFloor    = 80 // percent of the rate with a small backlog
	longestRetry = 30 * time.Second
)

// backlogCase is a target with more work than it can take at once.
type backlogCase struct {
	name       string
	perSecond  float64
	parallel   int
	workers    int
	enqueued   int
	comparedTo int     // if set, the case also runs with only this many enqueued
	tenants    int     // if set, the jobs are spread over this many targets, each with the limit
	maxCPU     float64 // percent of a core; zero if there is no such floor
	// If caller is set, Do is called ten times a second with the context that it returns.
	caller func(context.Context, time.Duration) (context.Context, context.CancelFunc)
}

var backlogCases = []backlogCase{
	{name: "PerSecond 1", perSecond: 1, workers: 1, enqueued: backlogSize, maxCPU: 10},
	{name: "PerSecond 100", perSecond: 100, workers: 1, enqueued: backlogSize},
	{name: "Parallel 4", parallel: 4, workers: 1, enqueued: backlogSize},
	{name: "Parallel 4, 50,000 enqueued", parallel: 4, workers: 1, enqueued: 50_000, comparedTo: smallBacklog},
	{name: "PerSecond 5, callers time out", perSecond: 5, workers: 1, enqueued: backlogSize, caller: context.WithTimeout},
	{name: "PerSecond 5, callers cancel, none enqueued", perSecond: 5, workers: 1, caller: cancelAfter},
	{name: "PerSecond 1, three workers", perSecond: 1, workers: 3, enqueued: backlogSize},
	{name: "PerSecond 15, three workers", perSecond: 15, workers: 3, enqueued: backlogSize},
	{name: "PerSecond 1, 20 tenants", perSecond: 1, workers: 1, enqueued: backlogSize, tenants: 20},
	{name: "no limit", workers: 1, enqueued: backlogSize},
}

// allowed returns the requests per second that the case's limits allow, or zero if it has none.
func (c backlogCase) allowed() float64 {
	if c.parallel > 0 {
		return float64(c.parallel) / mailTakes.Seconds()
	}
	return c.perSecond * float64(max(c.tenants, 1))
}

// message returns the request of the backlog's i-th job. The jobs of each tenant come in one run.
func (c backlogCase) message(i int) intent.Intent {
	return intent.POST(fmt.Sprint("mail/", i*c.tenants/backlogSize), "/", payload)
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
	Rate  float64 `json:"requests_per_second"`
	Used  float64 `json:"used_percent"`          // of the allowed rate; zero if there is no limit
	Kept  float64 `json:"kept_percent,omitzero"` // of the rate with a small backlog
	CPU   float64 `json:"cpu_percent"`           // of one core, without the database server; zero unless on Linux

	Other waits `json:"other,omitzero"` // from Enqueue until the request is sent, for a second target that has no limit
	Do    waits `json:"do,omitzero"`    // a call on the busy target
	Retry waits `json:"retry,omitzero"` // from a lost response on the busy target until Run's retry
}

// waits summarizes the repetitions of one measurement. One that gave up counts as longestWait.
type waits struct {
	Median float64 `json:"median_ms"`
	Max    float64 `json:"max_ms"`
}

func waitsOf(all []time.Duration) waits {
	var ms []float64
	for _, d := range all {
		ms = append(ms, d.Seconds()*1000)
	}
	if len(ms) == 0 {
		return waits{}
	}
	return waits{median(ms), slices.Max(ms)}
}

// describe returns a result as text, with the floors that it has missed.
func (c backlogCase) describe(got backlogResult) string {
	text := fmt.Sprintf("%3.0f%% of the limit", got.Used)
	if c.allowed() == 0 {
		text = fmt.Sprintf("%.0f requests/s", got.Rate)
	}
	text += fmt.Sprintf(", %3.0f%% of a core", got.CPU)
	if c.comparedTo > 0 {
		text += fmt.Sprintf(", %.0f%% of the rate with %d enqueued", got.Kept, c.comparedTo)
	}

	for i, w := range []waits{got.Other, got.Do, got.Retry} {
		if w != (waits{}) {
			text += fmt.Sprintf(", %s %.0f ms (at most %.0f)", []string{"second target", "Do", "retry"}[i], w.Median, w.Max)
		}
	}

	if c.allowed() > 0 && got.Used < usedFloor {
		text += fmt.Sprintf("; missed the floor of %d%% of the limit", usedFloor)
	}
	if c.comparedTo > 0 && got.Kept < keptFloor {
		text += fmt.Sprintf("; missed the floor of %d%% of the rate with a small backlog", keptFloor)
	}
	if c.maxCPU > 0 && got.CPU > c.maxCPU {
		text += fmt.Sprintf("; missed the floor of %.0f%% of a core", c.maxCPU)
	}
	if got.Retry.Max > float64(longestRetry.Milliseconds()) {
		text += fmt.Sprintf("; missed the floor of %v for a retry", longestRetry)
	}
	return text
}

// backlog measures how well workers use a target's limit. It runs in real time, because simulated
// time hides what happens when requests compete for a limiter or for the CPU.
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

			got, err := c.measure(ctx, kind)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", kind, c.name, err)
			}

			r.print(got, "%-8s %-42s %s", kind, c.name, c.describe(got))
		}
	}
	return nil
}

// measure runs the case on a new log of the given kind.
func (c backlogCase) measure(ctx context.Context, kind string) (backlogResult, error) {
	got := backlogResult{Store: kind, Case: c.name}
	err := withNewLog(ctx, kind, func(open logOpener) error { return c.run(ctx, open, &got) })
	if err != nil || c.comparedTo == 0 {
		return got, err
	}

	small := c
	small.enqueued = c.comparedTo
	small.comparedTo = 0
	baseline, err := small.measure(ctx, kind)
	got.Kept = 100 * got.Rate / baseline.Rate
	return got, err
}

// mailService is the busy service. It loses the response to a request for the path /lose, unless
// that is a retry.
type mailService struct {
	received atomic.Int64
	lost     sync.Map // the idempotency key of each such request, and when it arrived
	retried  chan time.Duration
}

func (s *mailService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.received.Add(1)
	time.Sleep(mailTakes)
	if r.URL.Path != "/lose" {
		return
	}

	first, isRetry := s.lost.LoadOrStore(r.Header.Get("Idempotency-Key"), time.Now())
	if !isRetry {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	s.retried <- time.Since(first.(time.Time))
}

// run sets the case up, and measures it.
func (c backlogCase) run(ctx context.Context, open logOpener, got *backlogResult) error {
	const maxProbes = int(backlogPeriod/time.Second) + 1
	service := &mailService{retried: make(chan time.Duration, maxProbes)}
	mail := httptest.NewServer(service)
	defer mail.Close()

	otherSent := make(chan struct{}, maxProbes)
	targets := intentlog.Targets{"other": {Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		otherSent <- struct{}{}
		return nil, nil
	}}}
	for i := range max(c.tenants, 1) {
		// MaxSends leaves the retry to Run.
		targets[fmt.Sprint("mail/", i)] = intentlog.Target{Base: mail.URL, Contract: keysForever, MaxSends: 1, PerSecond: c.perSecond, Parallel: c.parallel}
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

	_, err := rate(c.enqueued, 64, func(i int) error { return workers[0].Enqueue(ctx, fmt.Sprint("mail-", i), "send", c.message(i)) })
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
		running.Go(func() { c.callImpatiently(ctx, workers[0]) })
	}

	if c.allowed() == 0 { // The backlog doesn't last, so the measurement ends with it.
		return c.measureRate(ctx, service, got, func() bool { return service.received.Load() >= backlogSize })
	}
	if err := backoff.Sleep(ctx, backlogWarmUp); err != nil {
		return err
	}

	end := time.Now().Add(backlogPeriod)
	isOver := func() bool { return time.Now().After(end) }
	var measurements errgroup.Group
	measurements.Go(func() error { return c.measureRate(ctx, service, got, isOver) })
	measurements.Go(func() error { return measureOther(ctx, workers[0], otherSent, got, isOver) })
	if c.caller == nil {
		measurements.Go(func() error { return measureBusy(ctx, workers[0], service, got, isOver) })
	}
	return measurements.Wait()
}

// callImpatiently calls Do ten times a second until ctx ends.
func (c backlogCase) callImpatiently(ctx context.Context, w *worker.Worker) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for i := 0; backoff.Sleep(ctx, 100*time.Millisecond) == nil; i++ {
		calls.Go(func() {
			ctx, cancel := c.caller(ctx, patience)
			defer cancel()
			_, _ = w.Do(ctx, fmt.Sprint("call-", i), "send", c.message(0)) // Most calls give up, and leave the request to Run.
		})
	}
}

// measureRate measures the requests that the service receives, and the CPU time.
func (c backlogCase) measureRate(ctx context.Context, service *mailService, got *backlogResult, isOver func() bool) error {
	begun := time.Now()
	before := service.received.Load()
	_, cpuBefore := processorTime("self")
	for !isOver() {
		if err := backoff.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	_, cpuAfter := processorTime("self")
	elapsed := time.Since(begun)

	got.Rate = float64(service.received.Load()-before) / elapsed.Seconds()
	if c.allowed() > 0 {
		got.Used = 100 * got.Rate / c.allowed()
	}
	got.CPU = 100 * (cpuAfter - cpuBefore) / float64(elapsed.Microseconds())
	return nil
}

// measureOther enqueues one request after another for the second target, and measures how long each
// waits.
func measureOther(ctx context.Context, w *worker.Worker, sent <-chan struct{}, got *backlogResult, isOver func() bool) error {
	var all []time.Duration
	for ; !isOver(); time.Sleep(time.Second) {
		enqueued := time.Now()
		if err := w.Enqueue(ctx, fmt.Sprint("other-", len(all)), "send", intent.Intent{Target: "other", Payload: payload}); err != nil {
			return err
		}

		select {
		case <-sent:
		case <-time.After(longestWait):
		case <-ctx.Done():
			return ctx.Err()
		}
		all = append(all, time.Since(enqueued))
	}

	got.Other = waitsOf(all)
	return nil
}

// measureBusy makes one call after another on the busy target, and loses its response. It measures
// how long the call takes, and then how long Run takes to retry it.
func measureBusy(ctx context.Context, w *worker.Worker, service *mailService, got *backlogResult, isOver func() bool) error {
	var calls, retries []time.Duration
	for ; !isOver(); time.Sleep(time.Second) {
		begun := time.Now()
		_, err := w.Do(ctx, fmt.Sprint("urgent-", len(calls)), "send", intent.POST("mail/0", "/lose", payload))
		if !errors.As(err, new(*intentlog.HeldError)) {
			return fmt.Errorf("a call whose response is lost returned %v, and not a hold", err)
		}
		calls = append(calls, time.Since(begun))

		select {
		case wait := <-service.retried:
			retries = append(retries, wait)
		case <-time.After(longestWait):
			retries = append(retries, longestWait)
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	got.Do = waitsOf(calls)
	got.Retry = waitsOf(retries)
	return nil
}
