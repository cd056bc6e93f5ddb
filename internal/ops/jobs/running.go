package jobs

import (
	"context"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// Between two of its actions, the index lists a Worker.Job as waiting, whether its function is
// running or its process has died. This file tells the two apart as Worker.Unfinished does: the
// function is running if the process that the job's claim names has a recent heartbeat.

// Heartbeats holds the time since the last heartbeat of each worker process, by its incarnation.
type Heartbeats map[string]time.Duration

// ReadHeartbeats returns the heartbeats of the log's workers. It returns nil if the store doesn't
// offer them or they can't be read, of which the overview warns.
func ReadHeartbeats(ctx context.Context, log store.WorkerStore) Heartbeats {
	listWorkers := storeadmin.Of(log).Workers
	if listWorkers == nil {
		return nil
	}
	workers, err := listWorkers(ctx)
	if err != nil {
		return nil
	}

	beats := Heartbeats{}
	for _, w := range workers {
		beats[w.ID] = w.Silent
	}
	return beats
}

// Timeline is like [NewTimeline], but the state of the job shows whether its process has died.
func (b Heartbeats) Timeline(h store.History) *Timeline {
	t := NewTimeline(h)
	t.heartbeats = b
	return t
}

// addHeartbeats reads the heartbeats if one of the jobs may be running its function.
func addHeartbeats(ctx context.Context, log store.WorkerStore, timelines ...*Timeline) {
	isClaimed := func(t *Timeline) bool { return t.Job.Claim.Program && t.State() == InProgress }
	if !slices.ContainsFunc(timelines, isClaimed) {
		return
	}

	beats := ReadHeartbeats(ctx, log)
	for _, t := range timelines {
		t.heartbeats = beats
	}
}

// hasHeartbeat reports whether the process that has claimed the job is known to be alive. The
// claim's lease is that worker's TakeoverAfter, which also determines how often it sends
// heartbeats.
func (t *Timeline) hasHeartbeat() bool {
	silent, known := t.heartbeats[t.Job.Claim.Incarnation]
	return known && silent <= t.Job.Claim.Lease()
}

// Running returns the jobs that match f and that the index lists as waiting, although their
// functions are known to be running. It ignores f.States. A run that ends releases its claim, so
// only the few jobs that are running or have crashed need to be read.
func Running(ctx context.Context, log store.WorkerStore, f store.Filter) (map[string]bool, error) {
	running := map[string]bool{}
	f.States = []store.State{store.Waiting}
	err := EachPage(ctx, log, f, func(page []store.Entry) error {
		claimed := slices.DeleteFunc(page, func(e store.Entry) bool { return e.Worker == "" })
		timelines := ReadEntries(ctx, log, claimed, nil)
		for _, t := range timelines {
			if t.State() == InProgress && t.hasHeartbeat() {
				running[t.ID] = true
			}
		}
		return ReadError(timelines)
	})
	return running, err
}
