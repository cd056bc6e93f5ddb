package backlog

import (
	"context"
	"errors"
	"time"

	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// RecordedLoss returns the store's error if the log is marked as having lost events. It returns nil
// if the log can't be read, which the caller's own reads report.
func RecordedLoss(ctx context.Context, log store.Store) error {
	read := storeadmin.Of(log).Loss
	if read == nil {
		return nil
	}
	if err := read(ctx); errors.Is(err, store.ErrLogRegressed) {
		return err
	}
	return nil
}

// LossWarning returns one warning if the log is marked as having lost events, and otherwise none.
func LossWarning(ctx context.Context, log store.Store) []string {
	if RecordedLoss(ctx, log) == nil {
		return nil
	}
	return []string{"The log has lost events, and workers refuse to use it. Stop them all, then run intentctl restored."}
}

// MissingJobs returns the lines of a warning that a log which has lost its latest events is missing
// whole jobs, and since when. It writes nothing, and may read the whole log.
//
// If it can't find that time, the warning says why. That mustn't fail a repair, which doesn't
// depend on ended jobs, whether they are damaged or out of reach.
func MissingJobs(ctx context.Context, log store.WorkerStore) []string {
	const fate = "are missing from the log, and will be sent again if they are redelivered."

	switch ms, err := lastSurvivor(ctx, log); {
	case err != nil:
		return []string{"Jobs begun after the last surviving event " + fate, "The time of that event is unknown: " + err.Error()}
	case ms == 0:
		return []string{"No event has survived in the log, or in one of its buckets on Fluss. Any jobs that it had " + fate}
	default:
		return []string{
			"Jobs begun after the last surviving event, at " + time.UnixMilli(ms).UTC().Format(time.RFC3339) + ", " + fate,
			"If a program has written to the log since the loss, earlier jobs may be missing too.",
		}
	}
}

// lastSurvivor returns the commit time of the last event that a program has written, or 0.
func lastSurvivor(ctx context.Context, log store.WorkerStore) (ms int64, err error) {
	if find := storeadmin.Of(log).LastSurvivor; find != nil {
		return find(ctx, isByProgram)
	}

	err = jobs.ViewEach(ctx, log, true, func(h store.History) error {
		for i := range h.Records {
			if r := &h.Records[i]; r.CommitMS > ms && isByProgram(r) {
				ms = r.CommitMS
			}
		}
		return nil
	})
	return ms, err
}

// isByProgram reports whether an event can't be part of a repair. The runbook has an operator write
// holds and decisions after the loss, and then run the command again. Their times would hide the
// gap. A claim doesn't show whose it is, so it doesn't count either.
func isByProgram(r *store.Record) bool {
	switch r.Type {
	case store.ActionRequested, store.ComputeStarted, store.ComputeFinished:
		return true
	case store.ActionPending, store.ActionConfirmed, store.ActionRejected, store.Completed:
		return jobs.DecisionOf(r) == nil
	case store.HoldUnknown:
		var hold history.Hold
		return history.Decode(r.Detail, &hold) == nil && hold.Reason != receipt.ReasonRestored && hold.By == ""
	}
	return false
}
