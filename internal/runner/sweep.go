package runner

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/backoff"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/store"
)

// This file finds the holds that other processes have recorded, and that nobody else will report. A
// hold that needs a decision may never be due again, so Run wouldn't come across it.
//
// Each process that runs with an OnHold says so in its heartbeat. It looks after the holds under
// its own worker ID, and the one with the lowest incarnation ID also looks after those of all
// workers that don't alert, such as web servers that never call Run. If two processes disagree
// about who is running, a hold is reported twice, or by a later sweep.

const (
	sweepInterval = 30 * time.Second
	pruneInterval = 5 * time.Minute
)

// alerters are the processes that run with an OnHold, including this one, ordered by incarnation
// ID.
type alerters []store.Incarnation

func (r *Runner) alerters() alerters {
	all := slices.DeleteFunc(r.Heartbeat.Others(), func(other store.Incarnation) bool { return !limit.Alerts(other) })
	all = append(all, r.Heartbeat.Me)
	slices.SortFunc(all, func(a, b store.Incarnation) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

func (all alerters) has(incarnation string) bool {
	return slices.ContainsFunc(all, func(a store.Incarnation) bool { return a.ID == incarnation })
}

// first returns the lowest incarnation ID of a worker, or "" if that worker doesn't alert.
func (all alerters) first(worker string) string {
	for _, a := range all {
		if a.Worker == worker {
			return a.ID
		}
	}
	return ""
}

// ownerOf returns the incarnation that reports a hold under the given claim, or "" if its worker
// doesn't alert. Processes on one host share their worker ID, so the ID alone doesn't decide.
func (all alerters) ownerOf(claim history.Claim) string {
	if all.has(claim.Incarnation) {
		return claim.Incarnation
	}
	return all.first(claim.Worker)
}

// sweep queues the holds that this process has to report, at once and then at intervals, until ctx
// ends.
func (r *Runner) sweep(ctx context.Context) {
	r.adoptHolds(ctx, true)

	for pruned := time.Now(); backoff.Sleep(ctx, sweepInterval) == nil; {
		r.adoptHolds(ctx, false)
		if time.Since(pruned) >= pruneInterval {
			pruned = time.Now()
			r.pruneNotices(ctx)
		}
	}
}

// adoptHolds makes one sweep. It reads only the index.
func (r *Runner) adoptHolds(ctx context.Context, isStartup bool) {
	r.Heartbeat.Refresh(ctx)
	me := r.Heartbeat.Me
	all := r.alerters()

	held := store.Filter{States: []store.State{store.Held}}
	if all[0].ID != me.ID {
		held.Worker = me.Worker
	}

	// If the listing fails, the next sweep tries again.
	_ = engine.List(ctx, r.Log, held, func(e store.Entry) {
		if e.Worker != me.Worker && all.first(e.Worker) != "" {
			return
		}

		// The index has the time of the request, and not that of the hold. After startup, a hold
		// that is new to this process has usually just begun.
		since := time.Now()
		if isStartup {
			since = e.Since
		}
		r.notices.adopt(e, since, all)
	})
}

// pruneNotices removes the notices of jobs that operators or other workers have resolved. A job
// that is active again keeps its notice, because a failed retry shouldn't alert anyone a second
// time.
func (r *Runner) pruneNotices(ctx context.Context) {
	r.notices.mu.Lock()
	ended := maps.Clone(r.notices.byJob)
	r.notices.mu.Unlock()
	resolved := r.contradictions.jobs()
	if len(ended)+len(resolved) == 0 {
		return
	}

	err := engine.List(ctx, r.Log, store.Filter{States: []store.State{store.Active, store.Held}}, func(e store.Entry) {
		delete(ended, e.Job)
		delete(resolved, e.Job)
	})
	if err != nil {
		return
	}

	r.contradictions.forget(resolved)
	r.notices.mu.Lock()
	defer r.notices.mu.Unlock()

	maps.DeleteFunc(r.notices.byJob, func(job string, n *notice) bool { return ended[job] == n })
}
