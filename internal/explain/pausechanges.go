package explain

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/store"
)

// PauseChanges describes the latest pauses and resumes in the period of a search for decisions. They
// are about no request, so they are none of its results.
func (s Search) PauseChanges(ctx context.Context, log store.WorkerStore) (lines []string) {
	const maxLines = 50
	t := read(ctx, log, ids.Pauses)
	if t.Err != nil && !errors.Is(t.Err, ErrNoJob) {
		return []string{sentence("The pauses cannot be read: " + Line(t.Err.Error(), 300))}
	}

	earlier := 0
	for _, r := range slices.Backward(t.Records) {
		var claim history.Claim
		switch {
		case !s.isInPeriod(r.CommitMS) || history.Decode(r.Detail, &claim) != nil || claim.Pause == nil:
		case len(lines) == maxLines:
			earlier++
		default:
			lines = append(lines, Clock(time.UnixMilli(r.CommitMS), t.Now)+": "+describeChange(*claim.Pause, t.Now))
		}
	}
	if earlier > 0 {
		lines = append(lines, "And "+Number(earlier)+" before those. The job "+ids.Pauses+" has all of them.")
	}
	return lines
}
