package runner

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
)

// contradictions tracks the alerts about holds for contradictory evidence. They can't share the
// job's [notice], because a job may have several of them besides the hold of its open action, and
// each must be reported even if it replaces an earlier one. The zero value is ready to use.
type contradictions struct {
	mu    sync.Mutex
	byJob map[string]*contradictionNotice
}

type contradictionNotice struct {
	reported []string // the IDs of the holds that OnHold has received
	// A job is read again if add was called since the last read that found nothing to report.
	added, checked int
}

func isContradiction(out engine.Outcome) bool { return history.IsContradiction(out.Reason) }

// add notes that a job has a contradiction with the given hold ID.
func (all *contradictions) add(job, hold string) {
	all.mu.Lock()
	defer all.mu.Unlock()

	if all.byJob == nil {
		all.byJob = map[string]*contradictionNotice{}
	}
	if all.byJob[job] == nil {
		all.byJob[job] = &contradictionNotice{}
	}
	if n := all.byJob[job]; !slices.Contains(n.reported, hold) {
		n.added++
	}
}

// jobs returns a copy of the notices, by job.
func (all *contradictions) jobs() map[string]contradictionNotice {
	all.mu.Lock()
	defer all.mu.Unlock()

	copies := make(map[string]contradictionNotice, len(all.byJob))
	for job, n := range all.byJob {
		copies[job] = *n
	}
	return copies
}

// forget removes the notices of jobs whose holds have been resolved, except those that were added
// to after the resolved snapshot was taken.
func (all *contradictions) forget(resolved map[string]contradictionNotice) {
	all.mu.Lock()
	defer all.mu.Unlock()

	maps.DeleteFunc(all.byJob, func(job string, n *contradictionNotice) bool {
		before, isResolved := resolved[job]
		return isResolved && before.added == n.added
	})
}

// update changes a job's notice, if it still has one.
func (all *contradictions) update(job string, change func(*contradictionNotice)) {
	all.mu.Lock()
	defer all.mu.Unlock()

	if n := all.byJob[job]; n != nil {
		change(n)
	}
}

func (all *contradictions) markReported(holds []engine.Outcome) {
	for _, h := range holds {
		all.update(h.Request.Job, func(n *contradictionNotice) { n.reported = append(n.reported, h.HoldID) })
	}
}

// dueContradictions returns about limit contradictions that OnHold has not received yet.
func (r *Runner) dueContradictions(ctx context.Context, limit int) (due []engine.Outcome) {
	for job, before := range r.contradictions.jobs() {
		if before.added == before.checked || len(due) >= limit {
			continue
		}
		holds, _, err := r.holdsOf(ctx, job)
		if err != nil {
			continue // The next round tries again.
		}

		holds = slices.DeleteFunc(holds, func(h engine.Outcome) bool {
			return !isContradiction(h) || slices.Contains(before.reported, h.HoldID)
		})
		if len(holds) == 0 {
			r.contradictions.update(job, func(n *contradictionNotice) { n.checked = before.added })
		}
		due = append(due, holds...)
	}
	return due
}
