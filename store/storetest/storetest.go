// Package storetest is a conformance suite for implementations of [store.Store] and
// [store.WorkerStore]. Run it from your store's tests, preferably with -race:
//
//	func TestConformance(t *testing.T) {
//		storetest.Run(t, func(t *testing.T) storetest.Harness {
//			st := memstore.New(nil)
//			again := func() (store.Store, error) { return st.Reopen(), nil }
//			return storetest.Harness{Store: st, Reopen: again, Another: again}
//		})
//	}
//
// Nothing else may write to the log during the test. The suite tolerates slow calls, failed appends
// and the delays that the interface permits. It skips the cases of a WorkerStore if the store isn't
// one, the deletion cases if Delete returns errors.ErrUnsupported, and the purge case if the store
// isn't a [store.Purger].
//
// Some mistakes, such as an ignored error from a commit, show only if calls happen to overlap or to
// be canceled at the right moment. So run the suite repeatedly, with -count, and on more than one
// CPU.
//
// The suite can't crash your database or break its connections. Your store needs its own tests to
// show that acknowledged events survive a crash, and that a read which breaks off returns an error.
package storetest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Harness gives a test case access to an empty log.
type Harness struct {
	Store store.Store // closed by the test

	// Reopen opens the log again after all its handles were closed. If nil, the test doesn't
	// reopen the log.
	Reopen func() (store.Store, error)

	// Another opens a second handle while Store is open, like another process. If it is nil,
	// the test uses only Store, and can't notice a lock that works only within one process.
	Another func() (store.Store, error)
}

// Run runs each case as a subtest of t. It calls open once per case, and open must return a new,
// empty log each time.
func Run(t *testing.T, open func(t *testing.T) Harness) {
	t.Helper()
	for _, c := range cases() {
		t.Run(c.name, func(t *testing.T) {
			skipped, err := c.check(open(t))
			if err != nil {
				t.Errorf("%v\n\trequirement: %s", err, c.why)
			}
			if skipped != "" {
				t.Skip(skipped)
			}
		})
	}
}

// deadline limits the duration of a case.
const deadline = time.Minute

// testCase tests one requirement.
type testCase struct {
	name string
	why  string
	run  func(l *log)
}

// workerCases returns the cases that need a [store.WorkerStore].
func workerCases() []testCase {
	return slices.Concat(viewCases, indexCases, dueCases, deleteCases, heartbeatCases)
}

func cases() []testCase { return slices.Concat(appendCases, readCases, lifecycleCases, workerCases()) }

// check runs the case, and then compares the complete log with the ledger. If the case doesn't
// apply to the store, skipped says why.
func (c *testCase) check(h Harness) (skipped string, err error) {
	_, isWorkerStore := h.Store.(store.WorkerStore)
	if !isWorkerStore && slices.ContainsFunc(workerCases(), func(other testCase) bool { return other.name == c.name }) {
		return "the store isn't a store.WorkerStore", h.Store.Close()
	}

	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	l := &log{ctx: ctx, st: h.Store, harness: h, jobs: map[string]*job{}}
	err = catch(func() { c.run(l) })
	if errors.Is(err, errors.ErrUnsupported) && strings.HasPrefix(c.name, "delete/") {
		skipped = "the store doesn't support deletion"
		err = nil
	}
	if err == nil && !l.closed {
		err = catch(l.audit)
	}

	if closed := catch(l.close); err == nil {
		err = closed
	}
	if violation := l.violation.Load(); violation != nil { // later errors are its consequences
		err = *violation
	}
	return skipped, err
}

// stop is the panic value that ends a case.
type stop struct{ err error }

// catch runs a part of a case and returns the error that stopped it.
func catch(part func()) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case stop:
			err = p.err
		default:
			panic(p)
		}
	}()
	part()
	return nil
}

func must(err error) {
	if err != nil {
		panic(stop{err})
	}
}

func get[T any](v T, err error) T {
	must(err)
	return v
}

// each runs part in n goroutines. If one of them fails, the case stops.
func each(n int, part func(i int)) {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { errs[i] = catch(func() { part(i) }) })
	}
	wg.Wait()
	must(errors.Join(errs...))
}

// eachOfMany is like each, but uses few enough goroutines for a store that opens a connection for
// each.
func eachOfMany(n int, part func(i int)) {
	const goroutines = 32
	each(goroutines, func(first int) {
		for i := first; i < n; i += goroutines {
			part(i)
		}
	})
}

// readDuringWrites runs write the given number of times, and read concurrently.
func readDuringWrites(times int, write, read func()) {
	startWrite := make(chan struct{})
	done := make(chan struct{})
	end := sync.OnceFunc(func() { close(done) })

	writer := func() {
		for range times {
			select {
			case <-startWrite:
				write()
			case <-done:
				return
			}
		}
	}

	reader := func() {
		for {
			select {
			case startWrite <- struct{}{}: // start a write together with this read
			case <-time.After(100 * time.Microsecond): // a write is slow: keep reading
			case <-done:
				return
			}
			read()
		}
	}

	parts := []func(){writer, reader, reader}
	each(len(parts), func(i int) {
		defer end()

		parts[i]()
	})
}

// maxDelay is the longest wait for a delayed result.
const maxDelay = 10 * time.Second

// clockTick is how much too short a duration may be by the store's clock. Some clocks advance only
// every 16 ms.
const clockTick = 25 * time.Millisecond

// await waits until cond returns true. what describes the condition.
func (l *log) await(what string, cond func() bool) {
	for begun := time.Now(); !cond(); time.Sleep(max(time.Millisecond, time.Since(begun)/16)) {
		if time.Since(begun) > maxDelay {
			l.fail("after %v, condition not met: %s", maxDelay, what)
		}
	}
}
