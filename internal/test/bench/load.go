package main

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"sync"
	"time"
)

// This file exists twice, because the peers are a module of their own. A test keeps the copies
// identical, so that all systems are measured by the same code.

// load is a workload: callers that each make one call after another.
type load struct {
	Callers  int
	Service  time.Duration // how long the service takes to respond
	Duration time.Duration // of the measurement, which follows a warm-up
	WAL      string        // the path of the system's write-ahead log, if it uses SQLite
}

// result is what one system has achieved under one load.
type result struct {
	Calls       int     // including those of the warm-up
	Rate        float64 // calls per second
	Median, P99 float64 // of a call's duration, in milliseconds
}

// serve starts the service that the calls go to.
func (l load) serve() *httptest.Server {
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		time.Sleep(l.Service)
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, `{"ok":true}`)
	}))
}

// measure warms up, and then applies the load.
func (l load) measure(call func() error) (result, error) {
	warmUpCalls, err := l.warmUp(call)
	if err != nil {
		return result{}, err
	}

	begun := time.Now()
	took, err := l.apply(l.Duration, call)
	if err != nil {
		return result{}, err
	}
	elapsed := time.Since(begun)

	slices.Sort(took)
	return result{
		Calls:  warmUpCalls + len(took),
		Rate:   float64(len(took)) / elapsed.Seconds(),
		Median: took[len(took)/2].Seconds() * 1000,
		P99:    took[len(took)*99/100].Seconds() * 1000,
	}, nil
}

// warmUp applies the load for a moment, and then for as long as the write-ahead log keeps growing.
// It returns the number of calls.
//
// SQLite extends a new write-ahead log until its first checkpoint, and overwrites it from then on.
// Syncing a file that has grown can take longer. After a warm-up of fixed length, a fast disk would
// be measured in the steady state, and a slow one still in that first phase.
func (l load) warmUp(call func() error) (calls int, err error) {
	const limit = time.Minute

	var size int64
	for begun := time.Now(); time.Since(begun) < limit; {
		took, err := l.apply(min(l.Duration/2, 500*time.Millisecond), call)
		calls += len(took)
		if err != nil || l.WAL == "" {
			return calls, err
		}

		info, err := os.Stat(l.WAL)
		if err != nil || info.Size() == size {
			return calls, err
		}
		size = info.Size()
	}
	return calls, fmt.Errorf("%s is still growing after a warm-up of %v", l.WAL, limit)
}

// apply makes calls for a while, at least one for each caller, and returns their durations.
func (l load) apply(duration time.Duration, call func() error) ([]time.Duration, error) {
	took := make([][]time.Duration, l.Callers)
	errs := make([]error, l.Callers)
	end := time.Now().Add(duration)

	var callers sync.WaitGroup
	for i := range l.Callers {
		callers.Go(func() {
			for more := true; more; more = errs[i] == nil && time.Now().Before(end) {
				// Without a random wait, the callers of a slow service would move in step, and
				// share more commits than independent callers do.
				if l.Service > 0 {
					time.Sleep(rand.N(l.Service))
				}

				begun := time.Now()
				errs[i] = call()
				took[i] = append(took[i], time.Since(begun))
			}
		})
	}
	callers.Wait()
	return slices.Concat(took...), cmp.Or(errs...)
}
