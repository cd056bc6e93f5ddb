package runner_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/worker"
)

var errReset = errors.New("connection reset")

// A fleet is a log, the Workers that share it, and the services that they call.
type fleet struct {
	t        *testing.T
	log      *memstore.Store
	enqueuer *worker.Worker // has no targets, and doesn't run
	logger   *slog.Logger   // of the Workers that are opened next

	mu       sync.Mutex
	targets  intentlog.Targets
	calls    map[string]int // of the store, by method
	requests []request
	workers  int
}

// request is a request that has reached a service.
type request struct {
	job, target string
	at          time.Time
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{t: t, targets: intentlog.Targets{}, calls: map[string]int{}, logger: slog.New(slog.DiscardHandler)}
	f.log = memstore.New(&memstore.Options{Fault: func(method, job string, _ []store.Event) (before, after error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if job == ids.Pauses {
			method += " of the pauses"
		}
		f.calls[method]++
		return nil, nil
	}})
	f.enqueuer = f.open(f.log.Reopen(), nil)
	return f
}

// simulate runs a test with a new fleet, in simulated time.
func simulate(t *testing.T, test func(t *testing.T, f *fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // for the services that ignore their context
		test(t, newFleet(t))
	})
}

// takes returns a Send that succeeds after d.
func takes(d time.Duration) func(context.Context, receipt.Request) (*receipt.Receipt, error) {
	return func(context.Context, receipt.Request) (*receipt.Receipt, error) {
		time.Sleep(d)
		return nil, nil
	}
}

func hangs(ctx context.Context, _ receipt.Request) (*receipt.Receipt, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// set adds or replaces a target. By default, its service succeeds after 50 ms.
func (f *fleet) set(name string, target intentlog.Target) {
	send := target.Send
	if send == nil {
		send = takes(50 * time.Millisecond)
	}
	target.Send = func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
		f.mu.Lock()
		f.requests = append(f.requests, request{r.Job, name, time.Now()})
		f.mu.Unlock()
		return send(ctx, r)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.targets[name] = target
}

func (f *fleet) find(_ context.Context, name string) (intentlog.Target, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.targets[name], nil
}

func (f *fleet) open(log store.WorkerStore, find func(context.Context, string) (intentlog.Target, error)) *worker.Worker {
	f.workers++
	w, err := worker.Open(f.t.Context(), log, &worker.Options{WorkerID: fmt.Sprint("w", f.workers), FindTarget: find, Logger: f.logger})
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = w.Close() })
	return w
}

// start runs n Workers until the test ends, and returns the first.
func (f *fleet) start(n int) (first *worker.Worker) {
	workers := make([]*worker.Worker, n)
	for i := range workers {
		workers[i] = f.open(f.log.Reopen(), f.find)
	}
	for _, w := range workers {
		go func() { _ = w.Run(f.t.Context()) }()
	}
	synctest.Wait()
	return workers[0]
}

func message(target string) intent.Intent {
	return intent.Intent{Target: target, Payload: []byte("hello")}
}

// enqueue enqueues the jobs TARGET-0, TARGET-1 and so on, each a moment after the one before.
func (f *fleet) enqueue(target string, jobs int) {
	for i := range jobs {
		f.enqueueJob(fmt.Sprint(target, "-", i), target)
	}
}

func (f *fleet) enqueueJob(job, target string) {
	require.NoError(f.t, f.enqueuer.Enqueue(f.t.Context(), job, "send", message(target)))
	time.Sleep(time.Millisecond)
}

// tenants adds n targets with the same settings, and enqueues the jobs of one after another.
func (f *fleet) tenants(n, jobs int, target intentlog.Target) {
	for i := range n {
		name := fmt.Sprint("tenant/", i)
		f.set(name, target)
		f.enqueue(name, jobs)
	}
}

// sent returns the requests to the targets whose names begin with prefix.
func (f *fleet) sent(prefix string) []request {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.requests), func(r request) bool { return !strings.HasPrefix(r.target, prefix) })
}

// sentDuring returns how many requests the targets with a prefix get in the next period.
func (f *fleet) sentDuring(period time.Duration, prefix string) int {
	before := len(f.sent(prefix))
	time.Sleep(period)
	return len(f.sent(prefix)) - before
}

// callsDuring returns how often a method of the store is called in the next period. An empty name
// counts all.
func (f *fleet) callsDuring(period time.Duration, method string) (n int) {
	f.mu.Lock()
	clear(f.calls)
	f.mu.Unlock()
	time.Sleep(period)

	f.mu.Lock()
	defer f.mu.Unlock()
	for name, calls := range f.calls {
		if method == "" || name == method {
			n += calls
		}
	}
	return n
}

// outcome returns the error of a job's action.
func (f *fleet) outcome(job string) error {
	_, err := f.enqueuer.Receipt(f.t.Context(), job, "send")
	return err
}

// requireConfirmedWithin waits until a job's action is confirmed.
func (f *fleet) requireConfirmedWithin(limit time.Duration, job string) {
	f.t.Helper()
	begun := time.Now()
	for f.outcome(job) != nil && time.Since(begun) < limit {
		time.Sleep(100 * time.Millisecond)
	}
	require.NoError(f.t, f.outcome(job), "after %v", limit)
	f.t.Logf("%s is confirmed after %v", job, time.Since(begun))
}

// requireDoWithin calls Do, which must succeed.
func (f *fleet) requireDoWithin(limit time.Duration, w *worker.Worker, job, target string) {
	f.t.Helper()
	begun := time.Now()
	_, err := w.Do(f.t.Context(), job, "send", message(target))
	require.NoError(f.t, err)
	require.LessOrEqual(f.t, time.Since(begun), limit)
}

// requireOtherServiceWithin enqueues a job for a healthy service that has no backlog.
func (f *fleet) requireOtherServiceWithin(limit time.Duration) {
	f.t.Helper()
	f.set("other", intentlog.Target{})
	f.enqueueJob("other", "other")
	f.requireConfirmedWithin(limit, "other")
}

// busiestSecond returns the largest number of requests in any one second.
func busiestSecond(requests []request) (most int) {
	first := 0
	for i, r := range requests {
		for r.at.Sub(requests[first].at) >= time.Second {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}
