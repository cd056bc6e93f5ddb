package otelintentlog_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

// An incident is a fault of the log that begins and ends while a worker receives calls.
type incident struct {
	name  string
	fault fault
	lasts time.Duration

	call  call
	every time.Duration
	first time.Duration // when the first call is made

	pages []string // the alerts that must page; no others may
}

const (
	faultBegins    = 10 * time.Minute
	incidentEnds   = 45 * time.Minute
	longFault      = 25 * time.Minute
	scrapeInterval = 15 * time.Second
	scrapeTimeout  = 5 * time.Second
)

var cannotAppend = []string{"IntentlogCannotAppend"}

var incidents = []incident{
	{name: "appends fail for 10 s", fault: failAppends, lasts: 10 * time.Second, call: do, every: 5 * time.Second},
	{name: "appends fail for 50 s", fault: failAppends, lasts: 50 * time.Second, call: do, every: 5 * time.Second},
	{name: "appends fail for 20 s with few calls", fault: failAppends, lasts: 20 * time.Second, call: do, every: 5 * time.Minute},
	{name: "appends fail for 50 s with few calls", fault: failAppends, lasts: 50 * time.Second, call: do, every: 5 * time.Minute},
	{name: "appends fail for 20 s and a rare caller gives up", fault: failAppends, lasts: 20 * time.Second, call: impatient(enqueue), every: 5 * time.Minute},
	{name: "appends fail for the first call", fault: failAppends, lasts: 20 * time.Second, call: do, every: 5 * time.Minute, first: faultBegins},
	{name: "the server restarts for 50 s", fault: failAll, lasts: 50 * time.Second, call: do, every: 5 * time.Second},
	{name: "one caller in a hundred hangs up", call: enqueueOrHangUp, every: time.Second},

	{name: "the server is frozen", fault: hangAll, lasts: longFault, call: do, every: time.Hour, pages: []string{"IntentlogLogUnreachable"}},
	{name: "the disk is full", fault: failAppends, lasts: longFault, call: do, every: 5 * time.Second, pages: cannotAppend},
	{name: "the disk is full with few calls", fault: failAppends, lasts: longFault, call: do, every: 10 * time.Minute, pages: cannotAppend},
	{name: "one bucket of ten hangs", fault: hangBucket, lasts: longFault, call: do, every: 5 * time.Second, pages: cannotAppend},
	{name: "appends hang and Do gives up", fault: hangAppends, lasts: longFault, call: impatient(do), every: 5 * time.Second, pages: cannotAppend},
	{name: "appends hang and Enqueue gives up", fault: hangAppends, lasts: 7 * time.Minute, call: impatient(enqueue), every: 5 * time.Second, pages: cannotAppend},
	{name: "appends hang and rare callers give up", fault: hangAppends, lasts: longFault, call: impatient(enqueue), every: 5 * time.Minute, pages: cannotAppend},
}

// A short fault must not page. A long one must, and the page must end some minutes after it.
func TestIncidents(t *testing.T) {
	needPromtool(t)
	for _, in := range incidents {
		t.Run(in.name, func(t *testing.T) {
			var scrapes []map[string]float64
			synctest.Test(t, func(t *testing.T) { scrapes = in.simulate(t) })

			const paging = `ALERTS{alertstate="firing",severity="page"}`
			end := (incidentEnds - time.Minute).String()
			checks := []object{expectAlerts("max_over_time("+paging+"[1h])", end, in.pages...), expectAlerts(paging, end)}
			testRules(t, "15s", object{"interval": "15s", "input_series": seriesOf(scrapes, 0, 1), "promql_expr_test": checks})

			// With a scrape a minute, the result must not depend on where in the minute it falls.
			var tests []object
			for first := range 4 {
				tests = append(tests, object{"interval": "1m", "input_series": seriesOf(scrapes, first, 4), "promql_expr_test": checks})
			}
			testRules(t, "1m", tests...)
		})
	}
}

// simulate runs the incident, and returns the result of each scrape. That is nil after a timeout.
func (in incident) simulate(t *testing.T) (scrapes []map[string]float64) {
	begun := time.Now()
	log := &faultyLog{WorkerStore: memstore.New(nil), fault: in.fault, lasts: in.lasts, starts: []time.Time{begun.Add(faultBegins)}}
	if in.pages == nil {
		// Prometheus can't see a counter's first increase, so a rule may miss only the first fault.
		log.starts = append(log.starts, begun.Add(faultBegins+15*time.Minute))
	}
	w, registry := exporting(t, log, answering(nil))

	ctx, cancel := context.WithCancel(t.Context())
	var calls sync.WaitGroup
	calls.Go(func() { _ = w.Run(ctx) })
	calls.Go(func() {
		for n, wait := 0, in.first; backoff.Sleep(ctx, wait) == nil; n, wait = n+1, in.every {
			calls.Go(func() { in.call(ctx, w, n) })
		}
	})

	for at := 7 * time.Second; at < incidentEnds; at += scrapeInterval {
		time.Sleep(time.Until(begun.Add(at)))
		values := gather(t, registry)
		if time.Since(begun) >= at+scrapeTimeout {
			values = nil
		}
		scrapes = append(scrapes, values)
	}

	cancel()
	calls.Wait()
	require.NoError(t, w.Close())
	return scrapes
}

// seriesOf converts every step-th scrape to input series for promtool.
func seriesOf(scrapes []map[string]float64, first, step int) (series []object) {
	names := map[string]bool{}
	for _, values := range scrapes {
		for name := range values {
			names[name] = true
		}
	}

	for name := range names {
		var samples []string
		for i := first; i < len(scrapes); i += step {
			sample := "stale"
			if value, ok := scrapes[i][name]; ok {
				sample = fmt.Sprintf("%f", value)
			}
			samples = append(samples, sample)
		}
		series = append(series, object{"series": name, "values": strings.Join(samples, " ")})
	}
	return series
}

// A call is the program's n-th call of its worker. The metrics show its result.
type call func(ctx context.Context, w *worker.Worker, n int)

func do(ctx context.Context, w *worker.Worker, n int) {
	_, _ = w.Do(ctx, fmt.Sprint("order-", n), "charge", charge)
}

func enqueue(ctx context.Context, w *worker.Worker, n int) {
	_ = w.Enqueue(ctx, fmt.Sprint("order-", n), "charge", charge)
}

func enqueueOrHangUp(ctx context.Context, w *worker.Worker, n int) {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	if n%100 == 0 {
		time.AfterFunc(roundTrip/2, hangUp)
	}
	enqueue(ctx, w, n)
}

func impatient(c call) call {
	return func(ctx context.Context, w *worker.Worker, n int) {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		c(ctx, w, n)
	}
}

// A fault returns errHangs or another error if it affects a call of the store. job may be empty.
type fault func(method, job string) error

var (
	errFails = errors.New("the server refuses")
	errHangs = errors.New("the server doesn't answer")
)

func failAll(_, _ string) error          { return errFails }
func hangAll(_, _ string) error          { return errHangs }
func failAppends(method, _ string) error { return map[string]error{"Append": errFails}[method] }
func hangAppends(method, _ string) error { return map[string]error{"Append": errHangs}[method] }

func hangBucket(_, job string) error {
	if strings.HasSuffix(job, "0") {
		return errHangs
	}
	return nil
}

// roundTrip is how long a faultyLog takes to answer while it is healthy.
const roundTrip = 10 * time.Millisecond

// faultyLog is a log that has a fault for a while after each of starts.
type faultyLog struct {
	store.WorkerStore
	fault  fault
	starts []time.Time
	lasts  time.Duration
}

// reach returns nil once a call has reached the log.
func (l *faultyLog) reach(ctx context.Context, method, job string) error {
	if err := backoff.Sleep(ctx, roundTrip); err != nil {
		return err
	}

	for _, start := range l.starts {
		age := time.Since(start)
		if age < 0 || age >= l.lasts {
			continue
		}

		err := l.fault(method, job)
		if errors.Is(err, errHangs) {
			return backoff.Sleep(ctx, l.lasts-age)
		}
		return err
	}
	return nil
}

func (l *faultyLog) Append(ctx context.Context, job string, after store.Head, events []store.Event, index store.Index) (time.Time, error) {
	if err := l.reach(ctx, "Append", job); err != nil {
		return time.Time{}, err
	}
	return l.WorkerStore.Append(ctx, job, after, events, index)
}

func (l *faultyLog) Load(ctx context.Context, job string) (store.History, error) {
	if err := l.reach(ctx, "Load", job); err != nil {
		return store.History{}, err
	}
	return l.WorkerStore.Load(ctx, job)
}

func (l *faultyLog) Count(ctx context.Context, f store.Filter) ([]store.Group, error) {
	if err := l.reach(ctx, "Count", ""); err != nil {
		return nil, err
	}
	return l.WorkerStore.Count(ctx, f)
}
