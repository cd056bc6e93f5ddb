package engine

import (
	"context"
	"slices"
	"sync"

	"github.com/intentlog/intentlog/internal/storeadmin"
)

// Most decisions of recovery.Recover change nothing, and Apply only schedules the job's next check.
// This file lets them share a commit.

// maxPostponed is how many jobs one commit postpones. Other writers wait for it.
const maxPostponed = 2000

// postponements schedules the next checks of several plans when the first of them is applied. The
// others have had their lookups too, so their checks are done even if the program never applies them.
type postponements struct {
	once   sync.Once
	checks []storeadmin.Postponement
}

// SharePostponements groups the decided plans that only schedule a check, if the store can do that
// for many jobs at once. Pass the plans in the order in which they will be applied.
func (e *Engine) SharePostponements(plans []*Plan) {
	if storeadmin.Of(e.store).PostponeAll == nil {
		return
	}

	unchanged := slices.DeleteFunc(slices.Clone(plans), func(p *Plan) bool { return p.s == nil || p.nextCheck == nil })
	for group := range slices.Chunk(unchanged, maxPostponed) {
		shared := &postponements{checks: make([]storeadmin.Postponement, len(group))}
		for i, p := range group {
			shared.checks[i] = *p.nextCheck
			p.s.postponements = shared
		}
	}
}

// write schedules the checks, unless an earlier call has tried to. After an error they are merely
// due too early.
func (p *postponements) write(ctx context.Context, e *Engine) {
	if ctx.Err() != nil {
		return // The next plan may be applied with a context that still works.
	}

	p.once.Do(func() {
		checks := p.checks
		p.checks = nil // A program may keep a single decision.
		_ = e.CallStore(ctx, func(ctx context.Context) error { return storeadmin.Of(e.store).PostponeAll(ctx, checks) })
	})
}
