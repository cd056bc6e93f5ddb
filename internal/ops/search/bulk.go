package search

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/ops/filters"
	"github.com/intentlog/intentlog/internal/ops/jobs"
)

// This file finds the decisions that were made together, so that one of them doesn't crowd out all
// the others. The log records each by itself, so they are those that one operator has saved with the
// same verdict and reason, and faster than anybody could have looked at the next request.

const (
	maxBulkGap  = 3 * time.Second
	shownOfBulk = 3
)

// Bulk is one decision about many requests. A search with its Kind and its period finds just those.
type Bulk struct {
	jobs.Bulk
	filters.Period
	Kind string // for [Search.Bulk]
}

// decided is a hit with its decision.
type decided struct {
	hit
	*jobs.Decision
}

// kindOf returns a short text for what the decisions of a [Bulk] have in common.
func kindOf(d *jobs.Decision) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", d.Verdict, d.By, d.Why)))
}

func (s Search) hasKindOf(d *jobs.Decision) bool { return s.Bulk == "" || s.Bulk == kindOf(d) }

// fold moves the decisions that are alike to the hits, but only the last few of each [Bulk].
func (f *Found) fold() {
	for kind, rest := range f.alike {
		slices.SortStableFunc(rest, func(a, b decided) int { return b.At.Compare(a.At) })
		for len(rest) > 0 {
			n := 1
			for n < len(rest) && rest[n-1].At.Sub(rest[n].At) <= maxBulkGap {
				n++
			}

			if n > shownOfBulk {
				period := filters.Filter{Since: rest[n-1].At, Until: rest[0].At}.Period()
				f.Bulk = append(f.Bulk, Bulk{jobs.Bulk{Decision: rest[0].Decision, N: n}, period, kind})
			}
			for _, d := range rest[:min(n, shownOfBulk)] {
				f.hits = append(f.hits, d.hit)
			}
			rest = rest[n:]
		}
	}
	slices.SortFunc(f.Bulk, func(a, b Bulk) int { return b.At.Compare(a.At) })
}
