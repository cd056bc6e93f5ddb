package explain

import (
	"context"
	"errors"

	"github.com/intentlog/intentlog/internal/storeadmin"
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
