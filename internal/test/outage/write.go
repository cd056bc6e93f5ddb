package outage

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
)

// firstWriteFails is a log on which the append that would begin a job times out.
type firstWriteFails struct{ store.WorkerStore }

func (l firstWriteFails) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (time.Time, error) {
	if after.Events == 0 {
		return time.Time{}, context.DeadlineExceeded
	}
	return l.WorkerStore.Append(ctx, job, after, events, x)
}

// Redeliver repeats a job that has ended, in an empty log whose first write for it times out. It
// checks that the store takes the event that postpones the job's deletion, and that the job stays
// ended.
func Redeliver(t *testing.T, log store.WorkerStore) {
	ctx := t.Context()
	charge := intent.New("order", "charge", 1799)
	claim, err := recovery.Record(ctx, log, charge, intentlog.Target{}, nil)
	require.NoError(t, err)
	require.NoError(t, claim.Finish(ctx, nil, nil))

	_, err = recovery.Record(ctx, firstWriteFails{log}, charge, intentlog.Target{}, nil)
	var before *recovery.RecordedError
	require.ErrorAs(t, err, &before)
	require.NoError(t, before.Err)

	h, err := log.Load(ctx, "order")
	require.NoError(t, err)
	require.Equal(t, store.Started, h.Records[len(h.Records)-1].Type)

	open, err := log.List(ctx, store.Filter{})
	require.NoError(t, err)
	require.Empty(t, open)
	require.NoError(t, log.Delete(ctx, "order"))
}
