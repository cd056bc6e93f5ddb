package erase

import (
	"context"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/store"
)

// Old returns the jobs from before the cutoff that still have their data, including those that
// [Jobs] will refuse. If the log is damaged, it returns the jobs that it could read, together with
// [store.ErrCorrupt].
func Old(ctx context.Context, log store.Store, cutoff time.Time) (jobs []string, err error) {
	err = log.Scan(ctx, true, func(h store.History) error {
		if events, err := plan(&h, cutoff); len(events) > 0 || err != nil {
			jobs = append(jobs, h.Job)
		}
		return nil
	})
	return jobs, err
}

// isOld reports whether a job ended before the cutoff, or has been open since then. The last event
// wouldn't show the latter, because each retry of an old request adds one.
func isOld(h *store.History, cutoff time.Time) bool {
	if h.Records[len(h.Records)-1].CommitMS < cutoff.UnixMilli() {
		return true
	}
	if h.Records[0].CommitMS >= cutoff.UnixMilli() {
		return false
	}

	index, err := history.IndexOf(h)
	return err != nil || (index.State != store.Ended && index.Since.Before(cutoff))
}
