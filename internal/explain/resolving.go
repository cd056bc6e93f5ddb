package explain

import (
	"github.com/intentlog/intentlog/internal/decide"
	"github.com/intentlog/intentlog/internal/history"
)

// Resolving counts holds that may resolve automatically. Nobody was asked to look into those, so
// what an operator has found out about the others says nothing about them. If a lookup is failing,
// for example, a retry would repeat the requests that the lookup is about to confirm. A decision by
// filter therefore leaves them, unless the filter has [Query.Auto].
type Resolving struct {
	Holds   int
	InDoubt int // those whose requests may have arrived
}

// LeftBy returns how many of the holds a verdict leaves.
func (r Resolving) LeftBy(verdict string) int {
	switch verdict {
	case history.Confirm, history.Reject:
		return r.Holds
	case history.Retry: // A request that can't have arrived can't be repeated either.
		return r.InDoubt
	}
	return 0
}

// resolving counts one action, if it may resolve automatically and the query doesn't ask for that.
func (b Batch) resolving(l Listed, a *Action) (r Resolving) {
	hold := a.CurrentHold()
	if b.Auto != nil || hold == nil || !decide.AutoResolves(hold.Reason, l.IsManual(a)) {
		return r
	}

	r.Holds = 1
	if a.MayHaveArrived() {
		r.InDoubt = 1
	}
	return r
}
