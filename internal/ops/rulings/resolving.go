package rulings

import (
	"slices"

	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/receipt"
)

// Resolving counts holds that may resolve automatically. Nobody was asked to look into those, so
// what an operator has found out about the others says nothing about them. If a lookup is failing,
// for example, a retry would repeat the requests that the lookup is about to confirm. A decision by
// filter, or for several named requests, therefore leaves them without [Ruling.TakesResolving].
type Resolving struct {
	Holds   int
	InDoubt int // those whose requests may have arrived
}

// LeftBy returns how many of the holds a ruling leaves.
func (r Resolving) LeftBy(ruling Ruling) int {
	if ruling.TakesResolving {
		return 0
	}

	switch ruling.Verdict {
	case history.Confirm, history.Reject:
		return r.Holds
	case history.Retry: // A request that can't have arrived can't be repeated either.
		return r.InDoubt
	}
	return 0
}

// IsResolving reports whether an action has a hold that may resolve automatically.
func IsResolving(a *jobs.Action) bool {
	return resolvingOf(jobs.Listed{Timeline: a.Timeline}, a).Holds > 0
}

// resolvingOf counts one action, if it may resolve automatically.
func resolvingOf(l jobs.Listed, a *jobs.Action) (r Resolving) {
	hold := a.CurrentHold()
	if hold == nil || !decide.AutoResolves(hold.Reason, l.IsManual(a)) {
		return r
	}

	r.Holds = 1
	if a.MayHaveArrived() {
		r.InDoubt = 1
	}
	return r
}

// spares reports whether the ruling leaves an action that is one of several. l is its job as the
// operator saw it.
func (r Ruling) spares(l jobs.Listed, a *jobs.Action) bool { return resolvingOf(l, a).LeftBy(r) > 0 }

// spared returns the answer for an action that a ruling spares.
func spared(a *jobs.Action) Answer {
	if a.Wrapped {
		return Answer{Result: MayResolve, reason: receipt.ReasonAwaitingCall}
	}
	return Answer{Result: MayResolve}
}

// Spared returns the actions that were left because they may resolve automatically.
func (as *Answers) Spared() []string {
	return slices.Concat(as.named(MayResolve, ""), as.named(MayResolve, awaitsCall))
}
