package search

import (
	"slices"

	"github.com/intentlog/intentlog/internal/ops/match"
)

// This file has the near misses: requests that just fail the rules of a search. An operator who sees
// nothing concludes that an invoice wasn't paid, but an export with them would list strangers.

const maxNearMisses = 10

// nearMisses keeps the best near misses of a search, in order. A nil *nearMisses wants none.
type nearMisses struct{ hits []hit }

// reach returns the distance that a near miss must be below to be kept. Of those that tie, the first
// stay, so that a search needn't decode every job that has a common word or a short number.
func (n *nearMisses) reach() int {
	switch {
	case n == nil:
		return 0
	case len(n.hits) < maxNearMisses:
		return match.TooFar
	}
	return n.hits[maxNearMisses-1].Distance
}

// take keeps the near misses among the hits, and returns the others.
func (n *nearMisses) take(hits []hit) (found []hit) {
	for _, h := range hits {
		if h.IsFound() {
			found = append(found, h)
		} else if h.Distance < n.reach() {
			n.hits = append(n.hits, h)
			slices.SortStableFunc(n.hits, func(a, b hit) int { return b.Compare(a.Finding) })
			n.hits = n.hits[:min(len(n.hits), maxNearMisses)]
		}
	}
	return found
}
