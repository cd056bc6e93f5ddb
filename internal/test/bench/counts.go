package main

import (
	"context"
	"runtime"
	"slices"
	"time"
)

// callCost is what one call takes when no other call is in flight.
type callCost struct {
	Commits      float64 // of transactions that write; the stores sync each
	QuietCommits float64 // the same, for a call that comes after a break
	WALBytes     float64
	Allocations  float64 // in this process, which also runs the service
	ServerCPU    float64 // in microseconds; zero without a server, or outside Linux
}

// count measures the cost of a call in a new log. location is a path, or the URL of a migrated
// database. The server's CPU time is averaged over cpuFor. afterAllocations, if not nil, is called
// when the rest of the process may allocate again.
func count(ctx context.Context, location string, through api, cpuFor time.Duration, afterAllocations func()) (callCost, error) {
	log, err := openLog(ctx, location)
	if err != nil {
		return callCost{}, err
	}
	defer log.Close()

	m, err := openMeter(ctx, location)
	if err != nil {
		return callCost{}, err
	}
	defer m.close()

	alone := load{Callers: 1}
	service := alone.serve()
	defer service.Close()

	call, end, err := through(ctx, log, service.URL)
	if err != nil {
		return callCost{}, err
	}
	defer end()

	got, err := m.count(call)
	if err != nil {
		return got, err
	}
	if afterAllocations != nil {
		afterAllocations()
	}

	got.QuietCommits, err = m.countQuiet(call)
	if err != nil || m.serverCPU == nil {
		return got, err
	}

	// These calls run without a break, because reading the meter keeps the server busy too.
	before := m.serverCPU()
	took, err := alone.apply(cpuFor, call)
	got.ServerCPU = (m.serverCPU() - before) / float64(len(took))
	return got, err
}

// count returns the counts per call in the median of many small batches. That leaves out the first
// calls, and work that depends on the clock, such as heartbeats.
func (m meter) count(call func() error) (callCost, error) {
	const batches, size = 41, 5

	var commits, walBytes, allocations []float64
	last, err := m.written()
	if err != nil {
		return callCost{}, err
	}

	for range batches {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range size {
			if err := call(); err != nil {
				return callCost{}, err
			}
		}
		runtime.ReadMemStats(&after)

		total, err := m.written()
		if err != nil {
			return callCost{}, err
		}
		commits = append(commits, float64(total.commits-last.commits)/size)
		walBytes = append(walBytes, float64(total.bytes-last.bytes)/size)
		allocations = append(allocations, float64(after.Mallocs-before.Mallocs)/size)
		last = total
	}
	return callCost{Commits: median(commits), WALBytes: median(walBytes), Allocations: median(allocations)}, nil
}

// countQuiet returns the commits of a call that finds no fresh reading of the pauses. It takes the
// lesser of two, because a heartbeat may fall into one.
func (m meter) countQuiet(call func() error) (float64, error) {
	const quiet = 1600 * time.Millisecond

	var commits []float64
	for range 2 {
		time.Sleep(quiet)
		before, err := m.written()
		if err != nil {
			return 0, err
		}
		if err := call(); err != nil {
			return 0, err
		}
		after, err := m.written()
		if err != nil {
			return 0, err
		}
		commits = append(commits, float64(after.commits-before.commits))
	}
	return slices.Min(commits), nil
}
