package intentlog

import (
	"context"
	"time"

	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// Stats counts the open jobs of a log.
type Stats struct {
	Held    int // jobs with a held action
	Active  int // jobs with an action in progress or waiting for a worker
	Waiting int // jobs to continue with [Worker.Job]

	Holds  []HeldStats // held actions, by target and reason
	Oldest time.Time   // when the oldest open request was recorded; zero if there is none
}

// HeldStats counts the held actions of one target and one reason.
type HeldStats struct {
	Target       string
	Reason       receipt.Reason
	AutoResolves bool // whether [Worker.Run] may resolve them without an operator
	Held         int
}

// Stats counts the open jobs of the log. The counts include the jobs of all workers, so
// export them from one worker only, or take the maximum.
func (w *Worker) Stats(ctx context.Context) (s Stats, err error) {
	groups, err := w.log.Count(ctx, store.Filter{})
	for _, g := range groups {
		switch g.State {
		case store.Held:
			reason := receipt.Reason(g.Reason)
			s.Held += g.Jobs
			s.Holds = append(s.Holds, HeldStats{g.Target, reason, !g.Manual && resolvesItself(reason), g.Jobs})
		case store.Waiting:
			s.Waiting += g.Jobs
			continue
		default:
			s.Active += g.Jobs
		}
		if s.Oldest.IsZero() || g.Oldest.Before(s.Oldest) {
			s.Oldest = g.Oldest
		}
	}
	return s, err
}
