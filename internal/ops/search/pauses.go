package search

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/store"
)

// PauseChanges describes the latest pauses and resumes in the period of a search for decisions. They
// are about no request, so they are none of its results.
func (s Search) PauseChanges(ctx context.Context, log store.WorkerStore) (lines []string) {
	const maxLines = 50
	t := jobs.Read(ctx, log, ids.Pauses)
	if t.Err != nil && !errors.Is(t.Err, jobs.ErrNoJob) {
		return []string{display.Sentence("The pauses cannot be read: " + display.Line(t.Err.Error(), 300))}
	}

	earlier := 0
	for _, r := range slices.Backward(t.Records) {
		var claim history.Claim
		switch {
		case !s.isInPeriod(r.CommitMS) || history.Decode(r.Detail, &claim) != nil || claim.Pause == nil:
		case len(lines) == maxLines:
			earlier++
		default:
			lines = append(lines, display.Clock(time.UnixMilli(r.CommitMS), t.Now)+": "+explain.DescribeChange(*claim.Pause, t.Now))
		}
	}
	if earlier > 0 {
		lines = append(lines, "And "+display.Number(earlier)+" before those. The job "+ids.Pauses+" has all of them.")
	}
	return lines
}
